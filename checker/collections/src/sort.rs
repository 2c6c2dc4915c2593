//! A stable sort that is compiled once.

use std::cmp::Ordering;

/// Stable sorts that order the indices of a slice through a trait object and then permute its elements. They allocate,
/// and take a few times as long as the standard ones, so they are meant for code outside of inner loops.
pub trait SortIndirect<T> {
    /// Equivalent to `sort_by`.
    fn sort_indirect_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    /// Equivalent to `sort_by_key`.
    fn sort_indirect_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        self.sort_indirect_by(|left, right| key(left).cmp(&key(right)));
    }

    /// Equivalent to `sort`.
    fn sort_indirect(&mut self)
    where
        T: Ord,
    {
        self.sort_indirect_by(T::cmp);
    }
}

impl<T> SortIndirect<T> for [T] {
    fn sort_indirect_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        let order = order(self.len(), &|left, right| compare(&self[left], &self[right]));
        permute(order, &mut |left, right| self.swap(left, right));
    }
}

/// The indices `0..len` in sorted order, or none if they are already sorted.
#[inline(never)]
fn order(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    if (1..len).all(|index| compare(index - 1, index).is_le()) {
        return Vec::new();
    }
    let mut order: Vec<usize> = (0..len).collect();
    order.sort_by(|left, right| compare(*left, *right));
    order
}

/// Moves the element at `order[index]` to `index`, one cycle of the permutation at a time.
#[inline(never)]
fn permute(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..order.len() {
        let mut index = start;
        while order[index] != start {
            let source = std::mem::replace(&mut order[index], index);
            swap(index, source);
            index = source;
        }
        order[index] = index;
    }
}
