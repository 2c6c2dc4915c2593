//! An ordered map, an ordered set and a stable sort that generate little code for each type.
//!
//! The compiler generates about 6,000 lines of LLVM IR for each type of `BTreeMap` or `BTreeSet`, and over 2,000 for each
//! call of `sort_by` or `collect` into one of them. With some 250 such types, that was a tenth of a cold build.
//!
//! [`SortedMap`] and [`SortedSet`] behave like the standard types, including their iteration order, `Debug` output and
//! serialized form. Use the standard types in stable public interfaces, and for millions of keys in random order.

mod entry;
mod iter;
mod map;
mod set;
mod sort;

pub use entry::{Entry, OccupiedEntry, VacantEntry};
pub use iter::{IntoIter, Iter, IterMut, Keys, Values};
pub use map::SortedMap;
pub use set::SortedSet;
pub use sort::SortIndirect;

#[cfg(test)]
mod tests;
