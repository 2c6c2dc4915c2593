//! Compact state for rules that do not keep the calls.

use std::hash::Hash;

use rustc_hash::FxHashMap;

use crate::call::Datum;

/// An optional position of a call, in half the size of an `Option<u32>`.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct OptionalCall(u32);

impl OptionalCall {
    pub(super) fn some(at: u32) -> Self {
        Self(at + 1)
    }

    pub(super) fn get(self) -> Option<u32> {
        self.0.checked_sub(1)
    }

    /// Sets the position unless there is one.
    pub(super) fn set_first(&mut self, at: u32) {
        *self = Self::some(self.get().unwrap_or(at));
    }
}

/// The state of each object of a history, in order of first occurrence.
#[derive(Default)]
pub(super) struct Objects<T> {
    numbers: FxHashMap<Option<Datum>, usize>,
    pub(super) list: Vec<(Option<Datum>, T)>,
}

impl<T: Default> Objects<T> {
    pub(super) fn entry(&mut self, key: &Option<Datum>) -> &mut T {
        let number = self.numbers.get(key).copied().unwrap_or_else(|| {
            self.numbers.insert(key.clone(), self.list.len());
            self.list.push((key.clone(), T::default()));
            self.list.len() - 1
        });
        &mut self.list[number].1
    }
}

/// The array of a [`Table`] has at most this many slots for each entry,
const SLOTS_PER_ENTRY: usize = 4;
/// and this many more.
const SPARE_SLOTS: usize = 64;

/// A map from a scope, such as a log, and a value to `V`. An absent entry is equivalent to `V::default()`.
///
/// Generators count upwards, so small non-negative integers index an array. Other values, and integers whose slot
/// belongs to another scope, are hashed.
#[derive(Default)]
pub(in crate::model) struct Table<S, V> {
    dense: Vec<(S, V)>,
    sparse: FxHashMap<S, FxHashMap<Datum, V>>,
    dense_entries: usize,
    sparse_entries: usize,
}

fn slot(key: &Datum) -> Option<usize> {
    usize::try_from(key.as_int()?).ok()
}

impl<S: Copy + Default + Eq + Hash, V: Copy + Default + PartialEq> Table<S, V> {
    fn is_vacant(&self, slot: usize) -> bool {
        self.dense
            .get(slot)
            .is_none_or(|(_, value)| *value == V::default())
    }

    fn own_slot(&self, scope: S, key: &Datum) -> Option<usize> {
        slot(key).filter(|slot| !self.is_vacant(*slot) && self.dense[*slot].0 == scope)
    }

    fn hashed(&self, scope: S, key: &Datum) -> Option<&V> {
        self.sparse.get(&scope)?.get(key)
    }

    pub(in crate::model) fn get(&self, scope: S, key: &Datum) -> V {
        match self.own_slot(scope, key) {
            Some(slot) => self.dense[slot].1,
            None => self.hashed(scope, key).copied().unwrap_or_default(),
        }
    }

    pub(in crate::model) fn entry(&mut self, scope: S, key: &Datum) -> &mut V {
        if let Some(slot) = self.own_slot(scope, key) {
            return &mut self.dense[slot].1;
        }
        let slots_max = SLOTS_PER_ENTRY * (self.dense_entries + self.sparse_entries) + SPARE_SLOTS;
        if let Some(slot) = slot(key).filter(|slot| *slot < slots_max && self.is_vacant(*slot))
            && self.hashed(scope, key).is_none()
        {
            self.dense
                .resize(self.dense.len().max(slot + 1), Default::default());
            self.dense_entries += 1;
            self.dense[slot].0 = scope;
            return &mut self.dense[slot].1;
        }
        let entry = self.sparse.entry(scope).or_default().entry(key.clone());
        entry.or_insert_with(|| {
            self.sparse_entries += 1;
            V::default()
        })
    }

    /// The entries, in no particular order.
    pub(in crate::model) fn iter(&self) -> impl Iterator<Item = (S, Datum, &V)> {
        let dense = (0..).zip(&self.dense);
        let dense = dense.map(|(key, (scope, value))| (*scope, Datum::Int(key), value));
        let sparse = (self.sparse.iter())
            .flat_map(|(scope, entries)| entries.iter().map(|(key, value)| (*scope, key.clone(), value)));
        dense.chain(sparse).filter(|(.., value)| **value != V::default())
    }

    /// The values, in no particular order.
    pub(in crate::model) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        let dense = self.dense.iter_mut().map(|(_, value)| value);
        let sparse = self.sparse.values_mut().flat_map(|entries| entries.values_mut());
        dense.chain(sparse).filter(|value| **value != V::default())
    }

    /// An estimate of its memory.
    pub(in crate::model) fn bytes(&self) -> usize {
        size_of_val(&self.dense[..]) + 2 * self.sparse_entries * size_of::<(Datum, V)>()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_table_behaves_like_a_map() {
        let (mut table, mut map) = (Table::<u8, u32>::default(), BTreeMap::new());
        // Large integers are hashed at first, and later fall within the array.
        for step in 0..20_000_i64 {
            let key = match step * 7919 % 1013 - 5 {
                number if number % 11 == 0 => Datum::string(&number.to_string()),
                number => Datum::Int(number),
            };
            let scope = (step % 3) as u8;
            let expected = map.entry((scope, key.clone())).or_insert(0);
            assert_eq!(table.get(scope, &key), *expected);
            *expected += 1;
            *table.entry(scope, &key) += 1;
        }
        let entries = table.iter().map(|(scope, key, value)| ((scope, key), *value));
        assert_eq!(entries.collect::<BTreeMap<_, _>>(), map);
        assert_eq!(table.values_mut().count(), map.len());
    }
}
