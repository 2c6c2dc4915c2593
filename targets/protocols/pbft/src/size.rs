//! Quorum sizes for Byzantine fault tolerance.

use splitbrain_consensus::NodeId;

use crate::message::View;

/// The members of a cluster and the thresholds that follow from their number.
#[derive(Clone, Debug)]
pub struct Size {
    members: Vec<NodeId>,
}

impl Size {
    /// Sorts and deduplicates `members`.
    #[must_use]
    pub fn new(mut members: Vec<NodeId>) -> Self {
        members.sort_unstable();
        members.dedup();
        Self { members }
    }

    /// The members, ascending.
    #[must_use]
    pub fn members(&self) -> &[NodeId] {
        &self.members
    }

    /// f: the number of Byzantine replicas tolerated, less than a third of the members.
    #[must_use]
    pub fn max_faulty(&self) -> usize {
        self.members.len().saturating_sub(1) / 3
    }

    /// The quorum size, 2f + 1 out of 3f + 1. Any two quorums share more than f replicas.
    #[must_use]
    pub fn quorum(&self) -> usize {
        (self.members.len() + self.max_faulty()) / 2 + 1
    }

    /// f + 1, the size of a weak certificate: it includes at least one correct replica.
    #[must_use]
    pub fn weak(&self) -> usize {
        self.max_faulty() + 1
    }

    /// n − f: the most replies that a node can wait for.
    #[must_use]
    pub fn all_but_faulty(&self) -> usize {
        self.members.len() - self.max_faulty()
    }

    /// The primary of `view`.
    #[must_use]
    pub fn primary(&self, view: View) -> NodeId {
        let turn = view.0.saturating_sub(1) % self.members.len().max(1) as u64;
        self.members[turn as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size(nodes: u16) -> Size {
        Size::new((1..=nodes).map(NodeId).collect())
    }

    #[test]
    fn quorums_intersect_in_a_correct_replica_and_are_available() {
        for nodes in 1..=31 {
            let (size, n) = (size(nodes), usize::from(nodes));
            assert!(2 * size.quorum() - n > size.max_faulty(), "{n} nodes");
            assert!(size.all_but_faulty() >= size.quorum(), "{n} nodes");
        }
        let figures = |nodes| {
            let size = size(nodes);
            (
                size.max_faulty(),
                size.quorum(),
                size.weak(),
                size.all_but_faulty(),
            )
        };
        assert_eq!(figures(4), (1, 3, 2, 3));
        assert_eq!(figures(7), (2, 5, 3, 5));
        assert_eq!(figures(3), (0, 2, 1, 3));
    }

    #[test]
    fn the_primary_rotates() {
        let size = size(4);
        let led: Vec<_> = (1..=5).map(|view| size.primary(View(view)).0).collect();
        assert_eq!(led, [1, 2, 3, 4, 1]);
    }
}
