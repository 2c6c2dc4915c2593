//! Sequences that grow at their end, as the strings of a key-value store ([`super::kv`]) and lists ([`super::lists`]) do.
//!
//! What no op ever read, not even as the beginning of what it read, no op tells from anything else of that kind. So the
//! states are the beginnings of all that was read, the nodes of a tree, and one more for everything else. That makes a
//! search near deterministic: the reads tell the order of the appends.

use rustc_hash::FxHashMap;

/// The empty sequence.
pub(super) const EMPTY: u32 = 0;
/// Whatever is no beginning of anything that was read.
pub(super) const UNREAD: u32 = u32::MAX;

/// The beginnings of all that was read.
#[derive(Default)]
pub(super) struct Tree {
    children: FxHashMap<(u32, u32), u32>,
    /// Of each node but the empty one: its parent and last element.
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

    /// Inserts all of `sequences`, and tells the node of each. Reads mostly return what the one before them returned, and
    /// a little more: that is compared at once, not element by element.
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

    /// What becomes of `node` by `elements`.
    pub(super) fn grow(&self, node: u32, elements: &[u32]) -> u32 {
        let step = |node: u32, element: &u32| self.child(node, *element);
        let grown = elements.iter().try_fold(node, step);
        grown.filter(|_| node != UNREAD).unwrap_or(UNREAD)
    }

    /// The sequence without its last element, and that; `None` of the empty one.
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
