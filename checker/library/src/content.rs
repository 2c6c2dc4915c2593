//! Compares values of any type by the data that they hash.

use std::hash::{Hash, Hasher};

/// The bytes of a value, without the lengths, variants and string terminators that only delimit them.
#[derive(Default)]
struct Content(Vec<u8>);

impl Hasher for Content {
    fn finish(&self) -> u64 {
        0
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0.extend(bytes);
    }

    fn write_usize(&mut self, _: usize) {}

    fn write_isize(&mut self, _: isize) {}

    fn write_u8(&mut self, byte: u8) {
        self.0.extend((byte != 0xff).then_some(byte));
    }
}

/// Whether `part` is a nonempty beginning of `whole`, as a shorter string or list is.
pub(crate) fn begins<T: Hash>(part: &T, whole: &T) -> bool {
    let [part, whole] = [part, whole].map(|value| {
        let mut content = Content::default();
        value.hash(&mut content);
        content.0
    });
    !part.is_empty() && whole.starts_with(&part)
}
