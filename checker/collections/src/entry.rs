//! Access to one entry of a map.

use crate::map::{Position, SortedMap};

/// The result of [`SortedMap::entry`].
#[derive(Debug)]
pub enum Entry<'a, K, V> {
    /// The map does not have the key.
    Vacant(VacantEntry<'a, K, V>),
    /// The map has the key.
    Occupied(OccupiedEntry<'a, K, V>),
}

impl<'a, K, V> Entry<'a, K, V> {
    /// Modifies the value if there is one.
    pub fn and_modify(mut self, modify: impl FnOnce(&mut V)) -> Self {
        if let Self::Occupied(entry) = &mut self {
            modify(entry.get_mut());
        }
        self
    }

    /// The value, after inserting `value` if there was none.
    pub fn or_insert(self, value: V) -> &'a mut V {
        match self {
            Self::Vacant(entry) => entry.insert(value),
            Self::Occupied(entry) => entry.into_mut(),
        }
    }

    /// The value, after inserting the result of `value` if there was none.
    pub fn or_insert_with(self, value: impl FnOnce() -> V) -> &'a mut V {
        match self {
            Self::Vacant(entry) => entry.insert(value()),
            Self::Occupied(entry) => entry.into_mut(),
        }
    }

    /// The value, after inserting the default if there was none.
    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }
}

/// A key that a map does not have.
#[derive(Debug)]
pub struct VacantEntry<'a, K, V> {
    pub(crate) map: &'a mut SortedMap<K, V>,
    pub(crate) at: Position,
    pub(crate) key: K,
}

impl<'a, K, V> VacantEntry<'a, K, V> {
    /// Inserts the key with a value.
    pub fn insert(self, value: V) -> &'a mut V {
        self.map.insert_at(self.at, self.key, value)
    }
}

/// An entry that a map has.
#[derive(Debug)]
pub struct OccupiedEntry<'a, K, V> {
    pub(crate) map: &'a mut SortedMap<K, V>,
    pub(crate) at: Position,
}

impl<'a, K, V> OccupiedEntry<'a, K, V> {
    /// The key.
    pub fn key(&self) -> &K {
        &self.map.at(self.at).0
    }

    /// The value.
    pub fn get(&self) -> &V {
        &self.map.at(self.at).1
    }

    /// The mutable value.
    pub fn get_mut(&mut self) -> &mut V {
        self.map.value_at_mut(self.at)
    }

    /// The mutable value, with the lifetime of the map.
    pub fn into_mut(self) -> &'a mut V {
        self.map.value_at_mut(self.at)
    }

    /// Removes the entry and returns its value.
    pub fn remove(self) -> V {
        self.remove_entry().1
    }

    /// Removes the entry and returns it.
    pub fn remove_entry(self) -> (K, V) {
        self.map.remove_at(self.at)
    }
}
