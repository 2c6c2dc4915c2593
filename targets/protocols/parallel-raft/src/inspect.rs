//! The node state that the simulator's invariant checks inspect.

use splitbrain_consensus::sim::invariants::digest;
use splitbrain_consensus::{EntryView, Inspect, NodeId, Promise, Terminology, Version};

use crate::ParallelRaft;
use crate::message::Index;
use crate::node::RoleState;

impl Inspect for ParallelRaft {
    const TERMINOLOGY: Terminology = Terminology {
        term: "term",
        entry: "entry",
        format_position: |version| format!("index {}", version.0),
        elected: "elected",
        one_leader: "one-leader",
        log_matching: "log-matching",
        leader_completeness: "leader-completeness",
        agreement: "state-machine-safety",
        // Logs have holes, and a new leader rewrites earlier entries with its own term.
        has_log_matching: false,
        has_primary_order: false,
    };

    fn entry(&self, position: u64) -> Option<EntryView> {
        let entry = &self.log.get(Index(position))?.entry;
        Some(EntryView {
            term: entry.term.0,
            version: Version(position),
            digest: digest(&entry.payload),
        })
    }

    fn base(&self) -> u64 {
        self.log.base().0
    }

    fn committed(&self) -> u64 {
        self.log.committed_prefix().0
    }

    fn last(&self) -> u64 {
        self.log.last().0
    }

    fn promise(&self) -> Promise {
        Promise {
            term: self.term.0,
            to_another: matches!(self.role, RoleState::Follower { leader: None }),
        }
    }

    fn voters(&self) -> Vec<NodeId> {
        self.members.clone()
    }
}
