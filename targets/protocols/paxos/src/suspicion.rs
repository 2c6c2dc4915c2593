//! Failure detection and leader election.
//!
//! Paxos is safe with any number of proposers, but two that keep preempting each other make no progress
//! (§2.4). A node therefore waits for a randomized election timeout, and then starts a ballot only if a
//! majority also suspects the leader. Like Raft's pre-vote, this keeps a partitioned node from disrupting the
//! cluster when it rejoins.

use std::collections::BTreeSet;

use rand_chacha::rand_core::Rng;
use splitbrain_consensus::NodeId;

use crate::message::Message;
use crate::paxos::RoleState;
use crate::{Ballot, Paxos};

impl Paxos {
    /// Restarts the election timer with a randomized timeout.
    pub(crate) fn reset_election_timer(&mut self) {
        let min_us = self.options.election_timeout_us;
        self.election_deadline = self.now.plus_micros(min_us + self.rng.next_u64() % min_us);
    }

    /// Follows the leader of `ballot`, which is at least the promised ballot.
    pub(crate) fn follow(&mut self, leader: NodeId, ballot: Ballot) {
        let is_own_ballot = matches!(&self.role, RoleState::Leader(own) if own.ballot == ballot);
        assert!(
            !is_own_ballot || self.options.mutant.is_some(),
            "two leaders in one ballot (§2.5)"
        );
        self.promise(ballot);
        if !matches!(self.role, RoleState::Follower { leader: Some(known) } if known == leader) {
            self.become_follower(Some(leader));
        }
        self.leader_contact_at = self.now;
        self.reset_election_timer();
    }

    /// Abandons this node's ballot, if it has one.
    pub(crate) fn become_follower(&mut self, leader: Option<NodeId>) {
        self.role = RoleState::Follower { leader };
        self.reset_election_timer();
        self.drop_waiting();
    }

    /// Asks the other nodes whether they also suspect the leader.
    pub(crate) fn suspect(&mut self) {
        self.become_follower(None);
        if !self.members.contains(&self.id) {
            return;
        }
        self.role = RoleState::Suspicious {
            concurring: BTreeSet::from([self.id]),
        };
        let ballot = self.acceptor.promised;
        self.broadcast(&Message::Suspect { ballot });
        self.campaign_if_suspected();
    }

    /// Handles `Suspect`. A node that is the leader or has a live leader ignores it. The exception is a
    /// `Suspect` from that leader itself, which an acceptor with a higher promised ballot has rejected.
    pub(crate) fn on_suspect(&mut self, from: NodeId, ballot: Ballot) {
        let has_recent_contact =
            self.now.micros_since(self.leader_contact_at) < self.options.election_timeout_us;
        let has_other_leader = match &self.role {
            RoleState::Leader(_) => true,
            RoleState::Follower { leader: Some(leader) } => *leader != from && has_recent_contact,
            _ => false,
        };
        if !has_other_leader {
            let promised = self.acceptor.promised;
            self.out.send(from, Message::Concur { ballot, promised });
        }
    }

    pub(crate) fn on_concur(&mut self, from: NodeId, ballot: Ballot, promised: Ballot) {
        self.highest = self.highest.max(promised);
        if let RoleState::Suspicious { concurring } = &mut self.role
            && ballot == self.acceptor.promised
        {
            concurring.insert(from);
            self.campaign_if_suspected();
        }
    }

    fn campaign_if_suspected(&mut self) {
        if let RoleState::Suspicious { concurring } = &self.role
            && self.is_majority(|id| concurring.contains(&id))
        {
            self.campaign();
        }
    }

    /// Handles a rejection by an acceptor that has promised a higher ballot. A candidate backs off, so that
    /// its competitor can finish. A leader immediately seeks support for a new ballot, because the higher one
    /// may have failed.
    pub(crate) fn on_refused(&mut self, ballot: Ballot, promised: Ballot) {
        self.highest = self.highest.max(promised);
        match &self.role {
            RoleState::Candidate(candidate) if candidate.ballot == ballot => self.become_follower(None),
            RoleState::Leader(leader) if leader.ballot == ballot => self.suspect(),
            _ => {}
        }
    }
}
