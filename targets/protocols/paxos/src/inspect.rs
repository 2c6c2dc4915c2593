//! Exposes a Paxos node's state to the simulator's invariants.

use splitbrain_consensus::sim::invariants::digest;
use splitbrain_consensus::{EntryView, Inspect, NodeId, Promise, Terminology, Version};

use crate::Paxos;
use crate::message::Slot;
use crate::paxos::RoleState;

impl Inspect for Paxos {
    const TERMINOLOGY: Terminology = Terminology {
        term: "ballot",
        entry: "value",
        format_position: |version| format!("slot {}", version.0),
        elected: "promised",
        one_leader: "one-leader",
        log_matching: "log-matching",
        leader_completeness: "leader-completeness",
        agreement: "agreement",
        has_log_matching: false,
        has_primary_order: false,
    };

    fn entry(&self, position: u64) -> Option<EntryView> {
        let vote = &self.acceptor.log.get(Slot(position))?.vote;
        Some(EntryView {
            term: vote.ballot.0,
            version: Version(position),
            digest: digest(&vote.value),
        })
    }

    fn base(&self) -> u64 {
        self.acceptor.log.base().0
    }

    fn committed(&self) -> u64 {
        self.learner.chosen.0
    }

    fn last(&self) -> u64 {
        self.acceptor.log.last().0
    }

    fn promise(&self) -> Promise {
        Promise {
            term: self.acceptor.promised.0,
            to_another: !matches!(self.role, RoleState::Candidate(_) | RoleState::Leader(_)),
        }
    }

    fn voters(&self) -> Vec<NodeId> {
        self.members.clone()
    }
}
