//! Sparse file content. Holes cost neither memory nor time, because etcd and ZooKeeper preallocate 64 MB for each
//! log.

use std::collections::BTreeMap;
use std::ops::Range;

const PAGE: usize = 4096;

/// The bytes of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Content {
    len: usize,
    /// The pages that were written, by offset. Bytes beyond `len` are zero.
    pages: BTreeMap<usize, Box<[u8; PAGE]>>,
}

impl Content {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// The length without trailing zeros, which are usually preallocated space.
    pub(super) fn used(&self) -> usize {
        let mut pages = self.pages.iter().rev();
        pages
            .find_map(|(begins, page)| Some(begins + page.iter().rposition(|byte| *byte != 0)? + 1))
            .unwrap_or(0)
    }

    /// Reads up to `size` bytes at offset `at`.
    pub(crate) fn read(&self, at: usize, size: usize) -> Vec<u8> {
        let (start, end) = (at.min(self.len), at.saturating_add(size).min(self.len));
        let mut bytes = vec![0; end - start];
        for (begins, page) in self.pages.range(start - start % PAGE..end) {
            let (from, to) = (start.max(*begins), end.min(begins + PAGE));
            bytes[from - start..to - start].copy_from_slice(&page[from - begins..to - begins]);
        }
        bytes
    }

    pub(super) fn write(&mut self, mut at: usize, mut bytes: &[u8]) {
        self.len = self.len.max(at + bytes.len());
        while !bytes.is_empty() {
            let within = at % PAGE;
            let (part, rest) = bytes.split_at(bytes.len().min(PAGE - within));
            let page = self
                .pages
                .entry(at - within)
                .or_insert_with(|| Box::new([0; PAGE]));
            page[within..within + part.len()].copy_from_slice(part);
            (at, bytes) = (at + part.len(), rest);
        }
    }

    /// Truncates the file, or extends it with zeros.
    pub(super) fn resize(&mut self, len: usize) {
        self.pages.split_off(&len);
        if let Some(last) = self.pages.get_mut(&(len - len % PAGE)) {
            last[len % PAGE..].fill(0);
        }
        self.len = len;
    }

    /// Whether writing this range changes neither the length nor the set of allocated pages.
    pub(super) fn is_allocated(&self, range: Range<usize>) -> bool {
        let mut pages = (range.start - range.start % PAGE..range.end).step_by(PAGE);
        range.end <= self.len && pages.all(|start| self.pages.contains_key(&start))
    }

    /// Sets a range to zeros, and frees the pages within it. The length does not change.
    pub(super) fn clear(&mut self, range: &Range<usize>) {
        let len = self.len;
        self.pages
            .retain(|start, _| *start < range.start || len.min(start + PAGE) > range.end);
        for (begins, page) in self.pages.range_mut(range.start - range.start % PAGE..range.end) {
            page[range.start.saturating_sub(*begins)..PAGE.min(range.end - begins)].fill(0);
        }
    }

    /// Flips one bit of the byte at offset `at`, which must be within the file.
    pub(super) fn flip(&mut self, at: usize, bit: u64) {
        self.write(at, &[self.read(at, 1)[0] ^ (1 << bit)]);
    }

    /// The allocated pages, each with its offset.
    pub(super) fn parts(&self) -> impl Iterator<Item = (usize, &[u8])> {
        self.pages
            .iter()
            .map(|(begins, page)| (*begins, &page[..PAGE.min(self.len - begins)]))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_hole_uses_no_space() {
        let mut content = Content::default();
        content.write(1 << 30, b"end");
        assert_eq!(content.parts().collect::<Vec<_>>(), [(1 << 30, &b"end"[..])]);
    }

    #[test]
    fn preallocated_space_is_not_used() {
        let mut content = Content::default();
        content.write(0, &[0; 3 * PAGE]);
        assert_eq!(content.used(), 0);
        content.write(PAGE, b"a\0b");
        content.resize(1 << 20);
        assert_eq!(content.used(), PAGE + 3);
    }

    /// Offsets near page boundaries.
    fn place() -> impl Strategy<Value = usize> {
        (0..4_usize, 0..5_usize).prop_map(|(page, delta)| (page * PAGE + delta).saturating_sub(2))
    }

    proptest! {
        #[test]
        fn content_matches_a_plain_byte_vector(steps in prop::collection::vec((any::<bool>(), place(), place(), place()), 1..12)) {
            let (mut content, mut plain) = (Content::default(), Vec::new());
            for (byte, (writes, at, size, from)) in (1..).zip(steps) {
                if writes {
                    content.write(at, &vec![byte; size]);
                    plain.resize(plain.len().max(at + size), 0);
                    plain[at..at + size].fill(byte);
                } else {
                    content.resize(at);
                    plain.resize(at, 0);
                }
                prop_assert!(content.read(0, usize::MAX) == plain);
                prop_assert!(content.read(from, size) == plain[from.min(plain.len())..plain.len().min(from + size)]);
            }
        }
    }
}
