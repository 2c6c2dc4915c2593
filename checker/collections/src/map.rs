//! The ordered map.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;
use std::mem;
use std::ops::{Bound, Index, RangeBounds};

use serde::de::{MapAccess, Visitor};
use serde::ser::SerializeMap as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::entry::{Entry, OccupiedEntry, VacantEntry};
use crate::iter::{IntoIter, Iter, IterMut, Keys, Values};

/// The most entries in a chunk. Tests use a small value, so that small maps have many chunks.
const CHUNK_MAX: usize = if cfg!(test) { 4 } else { 64 };

/// Up to this many entries are searched linearly, because those branches are easier to predict.
const LINEAR_MAX: usize = if cfg!(test) { 2 } else { 8 };

/// The index of a chunk and an index within that chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position(pub(crate) usize, pub(crate) usize);

/// A map that is ordered by key, with a subset of the interface of `BTreeMap`.
///
/// It is a sorted list of sorted chunks. A lookup takes two binary searches. An insertion or removal moves the entries of
/// one chunk, and the list of chunks only if that chunk is split or becomes empty.
#[derive(Clone)]
pub struct SortedMap<K, V> {
    /// No chunk is empty.
    pub(crate) chunks: Vec<Vec<(K, V)>>,
    len: usize,
}

impl<K, V> SortedMap<K, V> {
    /// An empty map. It does not allocate.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            chunks: Vec::new(),
            len: 0,
        }
    }

    /// The number of entries.
    #[inline]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there is no entry.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        *self = Self::new();
    }

    /// The entries, in ascending order of their keys.
    #[inline]
    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter::new(self, Position(0, 0), self.end())
    }

    /// The entries with mutable values, in ascending order of their keys.
    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        IterMut::new(self, Position(0, 0))
    }

    /// The keys, in ascending order.
    #[inline]
    pub fn keys(&self) -> Keys<'_, K, V> {
        Keys(self.iter())
    }

    /// The values, in ascending order of their keys.
    #[inline]
    pub fn values(&self) -> Values<'_, K, V> {
        Values(self.iter())
    }

    /// The mutable values, in ascending order of their keys.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.iter_mut().map(|(_, value)| value)
    }

    /// Consumes the map and returns its values, in ascending order of their keys.
    pub fn into_values(self) -> impl Iterator<Item = V> {
        self.into_iter().map(|(_, value)| value)
    }

    /// The entry with the smallest key.
    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next()
    }

    /// The entry with the largest key.
    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next_back()
    }

    /// The entry with the smallest key, for modification or removal.
    pub fn first_entry(&mut self) -> Option<OccupiedEntry<'_, K, V>> {
        if self.is_empty() {
            return None;
        }
        Some(OccupiedEntry {
            map: self,
            at: Position(0, 0),
        })
    }

    /// Removes the entry with the smallest key.
    pub fn pop_first(&mut self) -> Option<(K, V)> {
        Some(self.first_entry()?.remove_entry())
    }

    /// Removes the entries for which `keep` returns false. It visits them in ascending order of their keys.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.retain_dyn(&mut keep);
    }

    fn retain_dyn(&mut self, keep: &mut dyn FnMut(&K, &mut V) -> bool) {
        let mut kept_chunks = 0;
        for index in 0..self.chunks.len() {
            let chunk = &mut self.chunks[index];
            self.len -= chunk.len();
            chunk.retain_mut(|(key, value)| keep(key, value));
            self.len += chunk.len();
            if !chunk.is_empty() {
                self.chunks.swap(kept_chunks, index);
                kept_chunks += 1;
            }
        }
        self.chunks.truncate(kept_chunks);
    }

    /// The position after the last entry.
    #[inline]
    fn end(&self) -> Position {
        Position(self.chunks.len(), 0)
    }

    /// The position that follows that of an entry.
    #[inline]
    pub(crate) fn after(&self, Position(chunk, index): Position) -> Position {
        if index + 1 < self.chunks[chunk].len() {
            Position(chunk, index + 1)
        } else {
            Position(chunk + 1, 0)
        }
    }

    #[inline]
    pub(crate) fn at(&self, Position(chunk, index): Position) -> &(K, V) {
        &self.chunks[chunk][index]
    }

    #[inline]
    pub(crate) fn value_at_mut(&mut self, Position(chunk, index): Position) -> &mut V {
        &mut self.chunks[chunk][index].1
    }

    /// Inserts an entry before the one at a position, or at the end.
    pub(crate) fn insert_at(&mut self, Position(mut chunk, mut index): Position, key: K, value: V) -> &mut V {
        if chunk == self.chunks.len() {
            // A full last chunk is not split, so that ascending keys fill their chunks.
            if chunk > 0 && self.chunks[chunk - 1].len() < CHUNK_MAX {
                chunk -= 1;
                index = self.chunks[chunk].len();
            } else {
                self.chunks.insert(chunk, Vec::new());
            }
        } else if self.chunks[chunk].len() == CHUNK_MAX {
            let upper = self.chunks[chunk].split_off(CHUNK_MAX / 2);
            self.chunks.insert(chunk + 1, upper);
            if index > CHUNK_MAX / 2 {
                chunk += 1;
                index -= CHUNK_MAX / 2;
            }
        }
        self.chunks[chunk].insert(index, (key, value));
        self.len += 1;
        self.value_at_mut(Position(chunk, index))
    }

    pub(crate) fn remove_at(&mut self, Position(chunk, index): Position) -> (K, V) {
        let entry = self.chunks[chunk].remove(index);
        if self.chunks[chunk].is_empty() {
            self.chunks.remove(chunk);
        }
        self.len -= 1;
        entry
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    /// The position of a key, or else that of the next larger key or the end.
    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        // Plain loops generate a fraction of the code of `binary_search_by`.
        let chunks = self.chunks.as_slice();
        let (mut chunk, mut high) = (0, chunks.len());
        while chunk + 1 < high {
            let middle = (chunk + high) / 2;
            match key.cmp(chunks[middle].as_slice()[0].0.borrow()) {
                Ordering::Less => high = middle,
                _ => chunk = middle,
            }
        }
        let entries = if chunk < chunks.len() {
            chunks[chunk].as_slice()
        } else {
            return Err(Position(0, 0));
        };
        let (mut low, mut high) = (0, entries.len());
        while low < high {
            let middle = if high - low <= LINEAR_MAX {
                low
            } else {
                (low + high) / 2
            };
            match key.cmp(entries[middle].0.borrow()) {
                Ordering::Less => high = middle,
                Ordering::Equal => return Ok(Position(chunk, middle)),
                Ordering::Greater => low = middle + 1,
            }
        }
        Err(if low < entries.len() {
            Position(chunk, low)
        } else {
            Position(chunk + 1, 0)
        })
    }

    /// The value of a key.
    #[inline]
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.search(key) else { return None };
        Some(&self.at(at).1)
    }

    /// The mutable value of a key.
    #[inline]
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.search(key) else { return None };
        Some(self.value_at_mut(at))
    }

    /// Whether the map has a key.
    #[inline]
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.search(key).is_ok()
    }

    /// Sets the value of a key and returns the previous one. An equal key that is already present is not replaced.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.search(&key) {
            Ok(at) => Some(mem::replace(self.value_at_mut(at), value)),
            Err(at) => {
                self.insert_at(at, key, value);
                None
            }
        }
    }

    /// Removes a key and returns its value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.search(key) else { return None };
        Some(self.remove_at(at).1)
    }

    /// The entry of a key, for insertion, modification or removal.
    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        match self.search(&key) {
            Ok(at) => Entry::Occupied(OccupiedEntry { map: self, at }),
            Err(at) => Entry::Vacant(VacantEntry { map: self, at, key }),
        }
    }

    /// The entries whose keys are in a range. An inverted range is empty.
    pub fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(&self, range: R) -> Iter<'_, K, V>
    where
        K: Borrow<Q>,
    {
        let front = self.front(range.start_bound());
        let back = match range.end_bound() {
            Bound::Included(key) => self.boundary(key, true),
            Bound::Excluded(key) => self.boundary(key, false),
            Bound::Unbounded => self.end(),
        };
        Iter::new(self, front, back.max(front))
    }

    /// The entries whose keys are in a range, with mutable values.
    pub fn range_mut(&mut self, range: impl RangeBounds<K>) -> impl Iterator<Item = (&K, &mut V)> {
        let front = self.front(range.start_bound());
        IterMut::new(self, front).take_while(move |(key, _)| range.contains(key))
    }

    /// Removes and returns the entries in a range for which `is_removed` returns true. It does so lazily, in ascending
    /// order of their keys.
    pub fn extract_if(
        &mut self,
        range: impl RangeBounds<K>,
        mut is_removed: impl FnMut(&K, &mut V) -> bool,
    ) -> impl Iterator<Item = (K, V)> {
        let mut at = self.front(range.start_bound());
        std::iter::from_fn(move || {
            while at != self.end() && range.contains(&self.at(at).0) {
                let (key, value) = &mut self.chunks[at.0][at.1];
                if is_removed(key, value) {
                    let entry = self.remove_at(at);
                    if at.1 > 0 {
                        at = self.after(Position(at.0, at.1 - 1));
                    }
                    return Some(entry);
                }
                at = self.after(at);
            }
            None
        })
    }

    /// The position at which a range starts.
    fn front<Q: Ord + ?Sized>(&self, start: Bound<&Q>) -> Position
    where
        K: Borrow<Q>,
    {
        match start {
            Bound::Included(key) => self.boundary(key, false),
            Bound::Excluded(key) => self.boundary(key, true),
            Bound::Unbounded => Position(0, 0),
        }
    }

    /// The position of the first entry that is not less than `key`, or that is greater if `is_after`.
    fn boundary<Q: Ord + ?Sized>(&self, key: &Q, is_after: bool) -> Position
    where
        K: Borrow<Q>,
    {
        match self.search(key) {
            Ok(at) if is_after => self.after(at),
            Ok(at) | Err(at) => at,
        }
    }

    /// Removes and returns the entries from `key` on.
    pub fn split_off<Q: Ord + ?Sized>(&mut self, key: &Q) -> Self
    where
        K: Borrow<Q>,
    {
        let Position(chunk, index) = self.boundary(key, false);
        let mut upper = Self::new();
        upper.chunks = self.chunks.split_off(chunk);
        if index > 0 {
            let rest = upper.chunks[0].split_off(index);
            self.chunks.push(mem::replace(&mut upper.chunks[0], rest));
        }
        for chunk in &upper.chunks {
            upper.len += chunk.len();
        }
        self.len -= upper.len;
        upper
    }
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: Debug, V: Debug> Debug for SortedMap<K, V> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_map().entries(self).finish()
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SortedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other)
    }
}

impl<K: Eq, V: Eq> Eq for SortedMap<K, V> {}

impl<K: PartialOrd, V: PartialOrd> PartialOrd for SortedMap<K, V> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.iter().partial_cmp(other)
    }
}

impl<K: Ord, V: Ord> Ord for SortedMap<K, V> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.iter().cmp(other)
    }
}

impl<K: Hash, V: Hash> Hash for SortedMap<K, V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_usize(self.len);
        for entry in self {
            entry.hash(state);
        }
    }
}

impl<K: Ord + Borrow<Q>, Q: Ord + ?Sized, V> Index<&Q> for SortedMap<K, V> {
    type Output = V;

    #[inline]
    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the map has the key")
    }
}

impl<K: Ord, V> Extend<(K, V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for SortedMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        Self::from_iter(entries)
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = IntoIter<K, V>;

    fn into_iter(self) -> Self::IntoIter {
        IntoIter::new(self)
    }
}

impl<'a, K, V> IntoIterator for &'a SortedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut SortedMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}

impl<K: Serialize, V: Serialize> Serialize for SortedMap<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.len))?;
        for (key, value) in self {
            map.serialize_entry(key, value)?;
        }
        map.end()
    }
}

impl<'de, K: Ord + Deserialize<'de>, V: Deserialize<'de>> Deserialize<'de> for SortedMap<K, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(MapVisitor(PhantomData))
    }
}

struct MapVisitor<K, V>(PhantomData<(K, V)>);

impl<'de, K: Ord + Deserialize<'de>, V: Deserialize<'de>> Visitor<'de> for MapVisitor<K, V> {
    type Value = SortedMap<K, V>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
        let mut map = SortedMap::new();
        while let Some((key, value)) = entries.next_entry()? {
            map.insert(key, value);
        }
        Ok(map)
    }
}
