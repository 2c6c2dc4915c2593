//! The node state that the simulator's invariant checks inspect.

use splitbrain_consensus::{EntryView, Inspect, NodeId, Promise, Terminology, Version};

use crate::Pbft;
use crate::message::Seq;

impl Inspect for Pbft {
    const TERMINOLOGY: Terminology = Terminology {
        term: "view",
        entry: "request",
        format_position: |version| format!("sequence number {}", version.0),
        elected: "primary",
        one_leader: "one-primary",
        log_matching: "log-matching",
        leader_completeness: "primary-completeness",
        agreement: "agreement",
        has_log_matching: false,
        has_primary_order: false,
    };

    fn entry(&self, position: u64) -> Option<EntryView> {
        let slot = self.log.get(Seq(position))?;
        Some(EntryView {
            term: self.view.0,
            version: Version(position),
            digest: slot.held()?.short(),
        })
    }

    fn base(&self) -> u64 {
        self.log.stable.0
    }

    fn committed(&self) -> u64 {
        self.execution.executed.0
    }

    fn last(&self) -> u64 {
        self.log.last().0.max(self.execution.executed.0)
    }

    fn promise(&self) -> Promise {
        Promise {
            term: self.view.0,
            to_another: !self.is_designated_primary(),
        }
    }

    fn voters(&self) -> Vec<NodeId> {
        self.size.members().to_vec()
    }
}
