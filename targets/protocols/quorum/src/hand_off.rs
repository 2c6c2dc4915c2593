//! Hinted hand-off (Dynamo): while a replica cannot be reached, another node keeps its writes, and brings them when
//! it is back.

use std::collections::BTreeMap;

use splitbrain_consensus::NodeId;

use crate::Quorum;
use crate::message::{Cell, Message};

/// So many hints are brought to a replica at once. The others follow when these have arrived.
const HINTS_AT_ONCE: usize = 100;

impl Quorum {
    /// Who stands in for the replicas of `key` that have not answered: the nodes behind them on the ring, in turn.
    pub(crate) fn stand_ins(&self, key: u64, silent: &[NodeId]) -> Vec<(NodeId, NodeId)> {
        let others = self.ring.others(key);
        let stand_ins = others.iter().cycle();
        // Without others the circle is empty, and so is this.
        silent.iter().copied().zip(stand_ins.copied()).collect()
    }

    /// Brings what it keeps to those that it is for.
    pub(crate) fn bring_hints(&mut self) {
        let mut counts: BTreeMap<NodeId, usize> = BTreeMap::new();
        let is_next = |(home, ..): &(NodeId, u64, Cell)| {
            let count = counts.entry(*home).or_default();
            *count += 1;
            *count <= HINTS_AT_ONCE
        };
        let hints: Vec<(NodeId, u64, Cell)> = self.shelf.hints().filter(is_next).collect();
        for (home, key, cell) in hints {
            self.tell(home, Message::HandOff { key, cell });
        }
    }
}
