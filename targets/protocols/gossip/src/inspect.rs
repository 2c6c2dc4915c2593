//! The simulator's invariant checks see only the members. There is no log or leader to inspect, so correctness is
//! checked from the clients' history.

use splitbrain_consensus::{Inspect, NodeId, Terminology, Version};

use crate::Gossip;

impl Inspect for Gossip {
    const TERMINOLOGY: Terminology = Terminology::WITHOUT_LOG;

    fn registers(&self) -> Vec<(u64, i64, Version)> {
        self.replica.registers()
    }

    fn voters(&self) -> Vec<NodeId> {
        self.members.clone()
    }
}
