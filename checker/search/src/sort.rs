//! A stable sort by integer keys, for the operations of a history.
//!
//! [`SortByInts::sort_by_ints`] packs each key and its position into one integer, sorts those, and permutes the
//! elements. It reads each key once, and takes linear time if the keys are nearly sorted, as timestamps are. On large
//! histories it is therefore faster than `sort_by_key`; `cargo bench -p splitbrain-search --bench sort` compares them.

use std::cmp::Reverse;

/// A key whose order is that of an unsigned integer of at most 128 bits.
pub trait IntKey: Ord {
    /// The width of the integer.
    const BITS: u32;

    /// The integer. Keys compare as their integers do.
    fn packed(self) -> u128;
}

macro_rules! int_keys {
    ($($int:ty),*) => {$(
        #[allow(clippy::cast_lossless, reason = "`usize` has no `From`")]
        impl IntKey for $int {
            const BITS: u32 = <$int>::BITS;

            #[inline]
            fn packed(self) -> u128 {
                self.abs_diff(<$int>::MIN) as u128
            }
        }
    )*};
}

int_keys!(u8, u16, u32, u64, usize, i64);

impl IntKey for bool {
    const BITS: u32 = 1;

    #[inline]
    fn packed(self) -> u128 {
        self.into()
    }
}

impl<K: IntKey> IntKey for Option<K> {
    const BITS: u32 = K::BITS + 1;

    fn packed(self) -> u128 {
        self.map_or(0, |key| key.packed() + 1)
    }
}

impl<K: IntKey> IntKey for Reverse<K> {
    const BITS: u32 = K::BITS;

    fn packed(self) -> u128 {
        (u128::MAX >> (u128::BITS - K::BITS)) - self.0.packed()
    }
}

impl<A: IntKey, B: IntKey> IntKey for (A, B) {
    const BITS: u32 = A::BITS + B::BITS;

    fn packed(self) -> u128 {
        self.0.packed() << B::BITS | self.1.packed()
    }
}

impl<A: IntKey, B: IntKey, C: IntKey> IntKey for (A, B, C) {
    const BITS: u32 = A::BITS + B::BITS + C::BITS;

    fn packed(self) -> u128 {
        ((self.0, self.1), self.2).packed()
    }
}

/// Slices up to this length are sorted in place, without allocating.
const INSERTION_MAX: usize = 12;

/// Adds [`sort_by_ints`](Self::sort_by_ints) to slices.
pub trait SortByInts<T> {
    /// Equivalent to `sort_by_key`, for slices of at most `u32::MAX` elements.
    fn sort_by_ints<K: IntKey>(&mut self, key: impl Fn(&T) -> K);
}

impl<T> SortByInts<T> for [T] {
    fn sort_by_ints<K: IntKey>(&mut self, key: impl Fn(&T) -> K) {
        const { assert!(K::BITS <= u128::BITS) };
        let Some(unsorted) = (1..self.len()).find(|at| key(&self[*at]) < key(&self[at - 1])) else {
            return;
        };
        if self.len() <= INSERTION_MAX {
            for mut at in unsorted..self.len() {
                while at > 0 && key(&self[at]) < key(&self[at - 1]) {
                    self.swap(at, at - 1);
                    at -= 1;
                }
            }
            return;
        }
        let order = order(self.len(), K::BITS, &|at| key(&self[at]).packed());
        permute(self, order);
    }
}

/// Moves the element at `order[i]` to position `i`.
fn permute<T>(elements: &mut [T], mut order: Vec<u32>) {
    // Follow each cycle of the permutation, and mark the positions that are done.
    for start in 0..order.len() {
        let mut at = start;
        loop {
            let from = std::mem::replace(&mut order[at], at as u32) as usize;
            if from == start || from == at {
                break;
            }
            elements.swap(at, from);
            at = from;
        }
    }
}

/// The positions `0..len`, ordered by their keys and then by position.
#[inline(never)]
fn order(len: usize, bits: u32, key: &dyn Fn(usize) -> u128) -> Vec<u32> {
    let positions = 0..u32::try_from(len).expect("a history has fewer than 2^32 operations");
    if bits <= u128::BITS - u32::BITS {
        let packed = positions.map(|at| key(at as usize) << u32::BITS | u128::from(at));
        let mut packed: Vec<u128> = packed.collect();
        sort_packed(&mut packed);
        packed.iter().map(|packed| *packed as u32).collect()
    } else {
        let mut pairs: Vec<(u128, u32)> = positions.map(|at| (key(at as usize), at)).collect();
        pairs.sort_unstable();
        pairs.iter().map(|(_, at)| *at).collect()
    }
}

/// Sorts in linear time if most numbers are near their final position, as the times of a history are.
pub fn sort_packed(numbers: &mut [u128]) {
    const MOVES_PER_NUMBER_MAX: usize = 16;
    let mut moves = 0;
    for next in 1..numbers.len() {
        let (number, mut at) = (numbers[next], next);
        while at > 0 && numbers[at - 1] > number {
            numbers[at] = numbers[at - 1];
            at -= 1;
        }
        numbers[at] = number;
        moves += next - at;
        if moves > MOVES_PER_NUMBER_MAX * next {
            return numbers.sort_unstable();
        }
    }
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha8Rng;
    use rand_chacha::rand_core::{Rng, SeedableRng};

    use super::*;

    fn agrees<K: IntKey>(key: impl Fn(&u64) -> K) {
        let mut random = ChaCha8Rng::seed_from_u64(1);
        for len in (0..40).chain([1_000]) {
            let mut generate = |at: usize| [0, u64::MAX, random.next_u64(), random.next_u64()][at % 4];
            let mut sorted: Vec<u64> = (0..len).map(&mut generate).collect();
            let mut expected = sorted.clone();
            expected.sort_by_key(&key);
            sorted.sort_by_ints(&key);
            assert_eq!(sorted, expected);
        }
    }

    #[test]
    fn the_order_is_that_of_the_standard_stable_sort() {
        agrees(|n| *n);
        agrees(|n| n.cast_signed());
        agrees(|n| n % 5);
        agrees(|n| (n % 3 > 0).then_some(*n));
        agrees(|n| (Reverse(n % 7), *n));
        agrees(|n| Reverse((n % 2, *n)));
        agrees(|n| (n % 2 == 0, (n % 3) as u32, Reverse(n >> 60)));
    }
}
