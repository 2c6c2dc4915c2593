//! Hinted handoff (Dynamo): a fallback node stores the writes for an unreachable replica, and delivers them when it
//! returns.

use std::collections::BTreeMap;

use splitbrain_consensus::NodeId;

use crate::Quorum;
use crate::message::{Cell, Message};

/// The maximum number of hints sent to a replica at once. The rest follow when these are acknowledged.
const HINT_BATCH_MAX: usize = 100;

impl Quorum {
    /// Pairs each unresponsive replica of `key` with a fallback node, round-robin from the next nodes on the ring.
    pub(crate) fn fallbacks(&self, key: u64, unresponsive: &[NodeId]) -> Vec<(NodeId, NodeId)> {
        let others = self.ring.others(key);
        let fallbacks = others.iter().cycle();
        // The result is empty if there are no other nodes.
        unresponsive.iter().copied().zip(fallbacks.copied()).collect()
    }

    /// Sends the stored hints to their replicas.
    pub(crate) fn deliver_hints(&mut self) {
        let mut counts: BTreeMap<NodeId, usize> = BTreeMap::new();
        let is_next = |(home, ..): &(NodeId, u64, Cell)| {
            let count = counts.entry(*home).or_default();
            *count += 1;
            *count <= HINT_BATCH_MAX
        };
        let hints: Vec<(NodeId, u64, Cell)> = self.storage.hints().filter(is_next).collect();
        for (home, key, cell) in hints {
            self.send(home, Message::HandOff { key, cell });
        }
    }
}
