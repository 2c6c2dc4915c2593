//! Append-only sequences, such as the strings of a key-value store ([`super::kv`]) and lists ([`super::lists`]).
//!
//! Sequences that are not a prefix of any value read are indistinguishable to all ops. The states are therefore the
//! prefixes of the values read, which form a tree, plus one state for all other sequences. This makes the search almost
//! deterministic, because the reads determine the order of the appends.

use rustc_hash::FxHashMap;

/// The empty sequence.
pub(super) const EMPTY: u32 = 0;
/// Any sequence that is not a prefix of a value that was read.
pub(super) const UNREAD: u32 = u32::MAX;

/// The prefixes of all values that were read.
#[derive(Default)]
pub(super) struct Tree {
    children: FxHashMap<(u32, u32), u32>,
    /// The parent and the last element of each node except the empty one.
    nodes: Vec<(u32, u32)>,
}

impl Tree {
    /// The number of nodes, including the empty one.
    pub(super) fn len(&self) -> usize {
        self.nodes.len() + 1
    }

    pub(super) fn child(&self, node: u32, element: u32) -> Option<u32> {
        self.children.get(&(node, element)).copied()
    }

    pub(super) fn insert(&mut self, node: u32, sequence: &[u32]) -> u32 {
        sequence.iter().fold(node, |node, element| {
            *self.children.entry((node, *element)).or_insert_with(|| {
                self.nodes.push((node, *element));
                u32::try_from(self.nodes.len())
                    .ok()
                    .filter(|node| *node != UNREAD)
                    .expect("a file holds fewer elements")
            })
        })
    }

    /// Inserts all `sequences` and returns the node of each. A read usually extends the result of the previous read, so
    /// the common prefix is compared as one slice.
    pub(super) fn insert_all<'a>(&mut self, sequences: impl Iterator<Item = &'a [u32]>) -> Vec<u32> {
        let mut last: (&[u32], u32) = (&[], EMPTY);
        let node = |sequence: &'a [u32]| {
            let (known, rest) = match sequence.strip_prefix(last.0) {
                Some(rest) => (last.1, rest),
                None => (EMPTY, sequence),
            };
            let node = self.insert(known, rest);
            last = (sequence, node);
            node
        };
        sequences.map(node).collect()
    }

    /// The node that results from appending `elements` to `node`.
    pub(super) fn grow(&self, node: u32, elements: &[u32]) -> u32 {
        let step = |node: u32, element: &u32| self.child(node, *element);
        let grown = elements.iter().try_fold(node, step);
        grown.filter(|_| node != UNREAD).unwrap_or(UNREAD)
    }

    /// Splits a sequence into its parent node and its last element. Returns `None` for the empty sequence.
    pub(super) fn last(&self, node: u32) -> Option<(u32, u32)> {
        let at = (node as usize).checked_sub(1)?;
        Some(self.nodes[at])
    }

    pub(super) fn elements(&self, mut node: u32) -> Vec<u32> {
        let mut elements = Vec::new();
        while let Some((parent, element)) = self.last(node) {
            elements.push(element);
            node = parent;
        }
        elements.reverse();
        elements
    }
}
