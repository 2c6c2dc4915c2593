//! Deprecated aliases of the standard collections, for programs that were written against version 0.1.0.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet, btree_map};

/// An ordered map.
#[deprecated = "use `std::collections::BTreeMap`"]
pub type SortedMap<K, V> = BTreeMap<K, V>;

/// An ordered set.
#[deprecated = "use `std::collections::BTreeSet`"]
pub type SortedSet<T> = BTreeSet<T>;

// Re-exported, because the variants of `Entry` cannot be imported through an alias.
pub use btree_map::{Entry, IntoIter, Iter, IterMut, Keys, OccupiedEntry, VacantEntry, Values};

/// The stable sorts of slices under other names.
pub trait SortIndirect<T> {
    /// Equivalent to `sort_by`.
    #[deprecated = "use `sort_by`"]
    fn sort_indirect_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    /// Equivalent to `sort_by_key`.
    #[deprecated = "use `sort_by_key`"]
    #[expect(deprecated, reason = "it is the only required method")]
    fn sort_indirect_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        self.sort_indirect_by(|left, right| key(left).cmp(&key(right)));
    }

    /// Equivalent to `sort`.
    #[deprecated = "use `sort`"]
    #[expect(deprecated, reason = "it is the only required method")]
    fn sort_indirect(&mut self)
    where
        T: Ord,
    {
        self.sort_indirect_by(T::cmp);
    }
}

impl<T> SortIndirect<T> for [T] {
    fn sort_indirect_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        self.sort_by(compare);
    }
}
