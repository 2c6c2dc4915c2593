//! The links that partitions block, published in a file for programs that relay messages over TCP. TCP would only delay a message
//! until the partition heals, so such a relay must drop it instead.
//!
//! The file has two bytes for each sender and each receiver, in that order: the number of faults that block the link, and a counter
//! that changes whenever either direction is blocked or unblocked.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use crate::node::Node;

#[derive(Debug)]
pub(super) struct BlockedLinks {
    file: File,
    nodes: usize,
    links: Vec<[u8; 2]>,
}

impl BlockedLinks {
    pub(super) fn create(path: &Path, nodes: usize) -> io::Result<Self> {
        let mut created = Self {
            file: File::create(path)?,
            nodes,
            links: vec![[0; 2]; nodes * nodes],
        };
        created.change(&[], 0)?;
        Ok(created)
    }

    /// Adds `faults` to the count of each link, given as its receiver and its sender.
    pub(super) fn change(&mut self, links: &[(Node, Node)], faults: i8) -> io::Result<()> {
        for (to, from) in links {
            let [there, back] = [(from, to), (to, from)].map(|(a, b)| a.index() * self.nodes + b.index());
            self.links[there][0] = self.links[there][0].saturating_add_signed(faults);
            for link in [there, back] {
                self.links[link][1] = self.links[link][1].wrapping_add(1);
            }
        }
        self.file.write_all_at(self.links.as_flattened(), 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_blocked_until_its_last_fault_is_healed() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut blocked = BlockedLinks::create(file.path(), 2).unwrap();
        let mut after = |faults| {
            blocked.change(&[(Node(2), Node(1))], faults).unwrap();
            std::fs::read(file.path()).unwrap()[2..6].to_vec()
        };
        let states = [1, 1, -1, -1].map(&mut after);
        assert_eq!(states, [[1, 1, 0, 1], [2, 2, 0, 2], [1, 3, 0, 3], [0, 4, 0, 4]]);
    }
}
