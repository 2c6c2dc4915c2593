//! The simulator's invariant checks see only the members. There is no log or leader to inspect, so correctness is
//! checked from the clients' history.

use splitbrain_consensus::{Inspect, NodeId, Words};

use crate::Gossip;

impl Inspect for Gossip {
    const WORDS: Words = Words::WITHOUT_LOG;

    fn voters(&self) -> Vec<NodeId> {
        self.members.clone()
    }
}
