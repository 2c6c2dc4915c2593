//! How many nodes must agree, so that it does not matter who lies.

use splitbrain_consensus::NodeId;

use crate::message::View;

/// The members, and the numbers that follow from how many they are.
#[derive(Clone, Debug)]
pub struct Size {
    members: Vec<NodeId>,
}

impl Size {
    /// Of these members.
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

    /// f: how many of them may lie, fewer than a third.
    #[must_use]
    pub fn traitors(&self) -> usize {
        self.members.len().saturating_sub(1) / 3
    }

    /// How many are a quorum: 2f + 1 of 3f + 1. Any two quorums share more nodes than may lie.
    #[must_use]
    pub fn quorum(&self) -> usize {
        (self.members.len() + self.traitors()) / 2 + 1
    }

    /// f + 1: one of so many tells the truth.
    #[must_use]
    pub fn weak(&self) -> usize {
        self.traitors() + 1
    }

    /// All but f: as many as can be waited for.
    #[must_use]
    pub fn present(&self) -> usize {
        self.members.len() - self.traitors()
    }

    /// Who leads a view.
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
    fn quorums_share_an_honest_node_and_can_be_had_without_the_liars() {
        for nodes in 1..=31 {
            let (size, n) = (size(nodes), usize::from(nodes));
            assert!(2 * size.quorum() - n > size.traitors(), "{n} nodes");
            assert!(size.present() >= size.quorum(), "{n} nodes");
        }
        let figures = |nodes| {
            let size = size(nodes);
            (size.traitors(), size.quorum(), size.weak(), size.present())
        };
        assert_eq!(figures(4), (1, 3, 2, 3));
        assert_eq!(figures(7), (2, 5, 3, 5));
        assert_eq!(figures(3), (0, 2, 1, 3));
    }

    #[test]
    fn members_lead_in_turns() {
        let size = size(4);
        let led: Vec<_> = (1..=5).map(|view| size.primary(View(view)).0).collect();
        assert_eq!(led, [1, 2, 3, 4, 1]);
    }
}
