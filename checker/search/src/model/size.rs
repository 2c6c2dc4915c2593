//! Estimates the memory of a value of any type.

use std::hash::{Hash, Hasher};

/// What a string or a collection costs besides its content: its header, and the overhead of an allocation. It is charged for
/// each `usize`, because that is how they hash their lengths.
const ALLOCATION_BYTES: usize = 48;

struct Counter(usize);

impl Hasher for Counter {
    fn finish(&self) -> u64 {
        self.0 as u64
    }

    fn write(&mut self, bytes: &[u8]) {
        // Collections have spare capacity.
        self.0 += 2 * bytes.len();
    }

    fn write_usize(&mut self, _: usize) {
        self.0 += ALLOCATION_BYTES;
    }

    fn write_u8(&mut self, byte: u8) {
        // A string ends with this byte instead.
        self.0 += if byte == 0xff { ALLOCATION_BYTES } else { 1 };
    }
}

/// The size of a value with what it owns. Everything that distinguishes two states is hashed, so little is missed.
pub(super) fn estimate<T: Hash>(value: &T) -> usize {
    let mut counter = Counter(size_of::<T>());
    value.hash(&mut counter);
    counter.0
}
