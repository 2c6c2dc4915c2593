//! A multi-version store, with one revision counter for all keys.

use std::collections::BTreeMap;
use std::ops::Bound;

use serde::{Deserialize, Serialize};

use crate::operation::{Bytes, Found, Order, Range, Refused};

/// A key's value and metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyValue {
    /// The value.
    pub value: Bytes,
    /// The revision that created the key.
    pub create_revision: u64,
    /// The revision of its last put.
    pub mod_revision: u64,
    /// How often it was put since it was created.
    pub version: u64,
    /// The lease that it is attached to, or 0 for none.
    pub lease: u64,
}

/// A change of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The key.
    pub key: Bytes,
    /// The new value, or `None` if the key was deleted.
    pub now: Option<KeyValue>,
}

/// The revision of a change, and which of its transaction's changes it is.
type Place = (u64, u32);

/// All retained changes, with an index by key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Store {
    revision: u64,
    compacted: u64,
    changes: BTreeMap<Place, Change>,
    keys: BTreeMap<Bytes, Vec<Place>>,
}

impl Default for Store {
    /// An empty store is at revision 1, as in etcd.
    fn default() -> Self {
        Self {
            revision: 1,
            compacted: 0,
            changes: BTreeMap::new(),
            keys: BTreeMap::new(),
        }
    }
}

type Bounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

/// The bounds of a key range, as [`Range::end`] defines them, or `None` if it is empty.
fn bounds<'a>(key: &'a [u8], end: &'a [u8]) -> Option<Bounds<'a>> {
    match end {
        [] => Some((Bound::Included(key), Bound::Included(key))),
        [0] => Some((Bound::Included(key), Bound::Unbounded)),
        _ if key < end => Some((Bound::Included(key), Bound::Excluded(end))),
        _ => None,
    }
}

/// Whether a key is within a range.
pub(crate) fn is_within(of: &[u8], key: &[u8], end: &[u8]) -> bool {
    match end {
        [] => of == key,
        [0] => of >= key,
        _ => of >= key && of < end,
    }
}

impl Store {
    pub(crate) fn revision(&self) -> u64 {
        self.revision
    }

    /// The key's value at a revision.
    fn at(&self, places: &[Place], revision: u64) -> Option<&KeyValue> {
        let until = places.partition_point(|(of, _)| *of <= revision);
        self.changes[places[..until].last()?].now.as_ref()
    }

    /// The keys of a range that existed at a revision, in ascending order.
    pub(crate) fn keys<'a>(
        &'a self,
        key: &'a [u8],
        end: &'a [u8],
        revision: u64,
    ) -> impl Iterator<Item = (&'a Bytes, &'a KeyValue)> {
        let keys = bounds(key, end).map(|bounds| self.keys.range::<[u8], _>(bounds));
        let keys = keys.into_iter().flatten();
        keys.filter_map(move |(key, places)| Some((key, self.at(places, revision)?)))
    }

    /// The key's current value.
    pub(crate) fn get(&self, key: &[u8]) -> Option<&KeyValue> {
        self.at(self.keys.get(key)?, u64::MAX)
    }

    /// Whether a revision can be read.
    pub(crate) fn check(&self, revision: u64) -> Result<(), Refused> {
        match revision {
            0 => Ok(()),
            requested if requested > self.revision => Err(Refused::Future {
                asked: requested,
                present: self.revision,
            }),
            requested if requested < self.compacted => Err(Refused::Compacted {
                asked: requested,
                oldest: self.compacted,
            }),
            _ => Ok(()),
        }
    }

    /// Reads keys. A transaction sees its own earlier writes.
    pub(crate) fn range(&self, range: &Range) -> Result<Found, Refused> {
        self.check(range.revision)?;
        let revision = match range.revision {
            0 => u64::MAX,
            revision => revision,
        };
        let mut found: Vec<_> = self.keys(&range.key, &range.end, revision).collect();
        let count = found.len() as u64;
        if range.count_only {
            let kvs = Vec::new();
            return Ok(Found { kvs, count });
        }
        let (order, is_descending) = range.order;
        match order {
            Order::Key => {}
            Order::Version => found.sort_by_key(|(_, held)| held.version),
            Order::Create => found.sort_by_key(|(_, held)| held.create_revision),
            Order::Mod => found.sort_by_key(|(_, held)| held.mod_revision),
            Order::Value => found.sort_by(|(_, one), (_, other)| one.value.cmp(&other.value)),
        }
        if is_descending {
            found.reverse();
        }
        if range.limit > 0 {
            found.truncate(usize::try_from(range.limit).unwrap_or(usize::MAX));
        }
        let copy = |(key, held): (&Bytes, &KeyValue)| {
            let mut held = held.clone();
            if range.keys_only {
                held.value.clear();
            }
            (key.clone(), held)
        };
        let kvs = found.into_iter().map(copy).collect();
        Ok(Found { kvs, count })
    }

    /// Returns about `max` changes of a range at most, starting at a revision and never splitting one, and
    /// the first revision that was not examined.
    pub(crate) fn changes(
        &self,
        (key, end): (&[u8], &[u8]),
        from: u64,
        max: usize,
    ) -> Result<(Vec<(u64, Change)>, u64), Refused> {
        if from <= self.compacted {
            return Err(Refused::Compacted {
                asked: from,
                oldest: self.compacted + 1,
            });
        }
        let mut found: Vec<(u64, Change)> = Vec::new();
        for ((revision, _), change) in self.changes.range((from, 0)..) {
            if found.len() >= max && found.last().is_some_and(|(last, _)| last != revision) {
                return Ok((found, *revision));
            }
            if is_within(&change.key, key, end) {
                found.push((*revision, change.clone()));
            }
        }
        Ok((found, from.max(self.revision + 1)))
    }

    /// Discards the values that were overwritten or deleted up to a revision.
    pub(crate) fn compact(&mut self, until: u64) -> Result<(), Refused> {
        self.check(until)?;
        if until <= self.compacted {
            return Err(Refused::Compacted {
                asked: until,
                oldest: self.compacted,
            });
        }
        self.compacted = until;
        let changes = &mut self.changes;
        self.keys.retain(|_, places| {
            let old = places.partition_point(|(of, _)| *of <= until);
            // The key's value at that revision remains readable.
            let is_held = old > 0 && changes[&places[old - 1]].now.is_some();
            for place in places.drain(..old - usize::from(is_held)) {
                changes.remove(&place);
            }
            !places.is_empty()
        });
        Ok(())
    }

    /// Begins a transaction, whose changes are all of the next revision.
    pub(crate) fn write(&mut self) -> Writing<'_> {
        Writing {
            store: self,
            parts: 0,
        }
    }
}

/// A transaction that may write.
pub(crate) struct Writing<'a> {
    pub(crate) store: &'a mut Store,
    parts: u32,
}

impl Writing<'_> {
    fn change(&mut self, key: Bytes, now: Option<KeyValue>) {
        let place = (self.store.revision + 1, self.parts);
        self.parts += 1;
        self.store.keys.entry(key.clone()).or_default().push(place);
        self.store.changes.insert(place, Change { key, now });
    }

    /// Stores a value, and returns the previous one.
    pub(crate) fn put(&mut self, key: Bytes, value: Bytes, lease: u64) -> Option<KeyValue> {
        let mod_revision = self.store.revision + 1;
        let before = self.store.get(&key).cloned();
        let (create_revision, version) = match &before {
            Some(held) => (held.create_revision, held.version + 1),
            None => (mod_revision, 1),
        };
        let now = KeyValue {
            value,
            create_revision,
            mod_revision,
            version,
            lease,
        };
        self.change(key, Some(now));
        before
    }

    /// Deletes the existing keys of a range, and returns them.
    pub(crate) fn delete(&mut self, key: &[u8], end: &[u8]) -> Vec<(Bytes, KeyValue)> {
        let gone = self.store.keys(key, end, u64::MAX);
        let gone: Vec<_> = gone.map(|(key, held)| (key.clone(), held.clone())).collect();
        for (key, _) in &gone {
            self.change(key.clone(), None);
        }
        gone
    }

    /// Commits the transaction. The revision advances only if it changed something.
    pub(crate) fn end(self) {
        self.store.revision += u64::from(self.parts > 0);
    }
}
