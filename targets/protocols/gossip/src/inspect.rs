//! What the simulator's invariants see: who the members are. There is neither a log nor a leader that they could say anything of, so
//! the simulator judges by what clients saw.

use splitbrain_consensus::{Inspect, NodeId, Words};

use crate::Gossip;

impl Inspect for Gossip {
    const WORDS: Words = Words::WITHOUT_LOG;

    fn voters(&self) -> Vec<NodeId> {
        self.members.clone()
    }
}
