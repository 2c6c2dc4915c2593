//! Election safety: at most one leader is elected in a term (Raft §5.2), or established in an epoch (ZAB). A
//! node that is elected again in the same term after a restart counts as a second leader, because it may not
//! remember what it sent before.

use std::collections::BTreeMap;

use super::Violation;
use crate::{Incarnation, NodeId, Terminology};

#[derive(Debug)]
pub(super) struct OneLeader {
    terminology: Terminology,
    by_term: BTreeMap<u64, (NodeId, Incarnation)>,
}

impl OneLeader {
    pub(super) fn new(terminology: Terminology) -> Self {
        Self {
            terminology,
            by_term: BTreeMap::new(),
        }
    }

    /// Whether this incarnation of a node is or was the leader of `term`.
    pub(super) fn is_of(&self, term: u64, leader: (NodeId, Incarnation)) -> bool {
        self.by_term.get(&term) == Some(&leader)
    }

    pub(super) fn elected(&mut self, leader: (NodeId, Incarnation), term: u64) -> Result<(), Violation> {
        let first = *self.by_term.entry(term).or_insert(leader);
        if first == leader {
            return Ok(());
        }
        let (first, node) = (first.0, leader.0);
        let Terminology {
            elected, term: noun, ..
        } = self.terminology;
        let description = match first == node {
            true => format!("{node} was {elected} in {noun} {term} both before and after a restart"),
            false => format!("{first} and {node} were both {elected} in {noun} {term}"),
        };
        Err(Violation {
            invariant: self.terminology.one_leader,
            description,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::invariants::TERMINOLOGY;

    #[test]
    fn a_second_leader_of_a_term_is_noticed() {
        let mut invariant = OneLeader::new(TERMINOLOGY);
        let leader = |node, incarnation| (NodeId(node), Incarnation(incarnation));
        assert!(invariant.elected(leader(1, 1), 1).is_ok());
        assert!(invariant.elected(leader(2, 1), 2).is_ok());
        assert!(invariant.elected(leader(1, 1), 1).is_ok());
        assert!(invariant.elected(leader(3, 1), 2).is_err());
        assert!(invariant.elected(leader(2, 2), 2).is_err());
    }
}
