//! Failure detection: who leads, and when to miss it.
//!
//! Paxos is safe whoever proposes, but comes to no end where two proposers outbid each other (§2.4). So a node waits for its
//! leader for a random time, and then proposes itself only if a majority misses the leader too: a node that was cut off
//! disturbs nobody when it returns.

use std::collections::BTreeSet;

use rand_chacha::rand_core::Rng;
use splitbrain_consensus::NodeId;

use crate::message::Message;
use crate::paxos::RoleState;
use crate::{Ballot, Paxos};

impl Paxos {
    /// Starts the wait for a leader anew, with a random length.
    pub(crate) fn reset_patience(&mut self) {
        let least = self.options.patience_us;
        self.patience_ends = self.now.plus_micros(least + self.rng.next_u64() % least);
    }

    /// Heard from the leader of a ballot that is no earlier than the one promised.
    pub(crate) fn follow(&mut self, leader: NodeId, ballot: Ballot) {
        let rivals = matches!(&self.role, RoleState::Leader(own) if own.ballot == ballot);
        assert!(
            !rivals || self.options.mutant.is_some(),
            "two leaders in one ballot (§2.5)"
        );
        self.promise(ballot);
        if !matches!(self.role, RoleState::Follower { leader: Some(known) } if known == leader) {
            self.become_follower(Some(leader));
        }
        self.heard_at = self.now;
        self.reset_patience();
    }

    /// Neither leads nor campaigns any more.
    pub(crate) fn become_follower(&mut self, leader: Option<NodeId>) {
        self.role = RoleState::Follower { leader };
        self.reset_patience();
        self.drop_waiting();
    }

    /// No word from a leader for too long: asks whether the others miss it too.
    pub(crate) fn suspect(&mut self) {
        self.become_follower(None);
        if !self.members.contains(&self.id) {
            return;
        }
        self.role = RoleState::Suspicious {
            concurring: BTreeSet::from([self.id]),
        };
        let ballot = self.acceptor.promised;
        self.tell_others(&Message::Suspect { ballot });
        self.campaign_if_missed();
    }

    /// Another node misses its leader. Whoever leads, or hears from a leader, lets it wait; unless that leader is the very
    /// node that asks, and was refused by somebody who has promised a later ballot.
    pub(crate) fn on_suspect(&mut self, from: NodeId, ballot: Ballot) {
        let heard_lately = self.now.micros_since(self.heard_at) < self.options.patience_us;
        let hears_another = match &self.role {
            RoleState::Leader(_) => true,
            RoleState::Follower { leader: Some(leader) } => *leader != from && heard_lately,
            _ => false,
        };
        if !hears_another {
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
            self.campaign_if_missed();
        }
    }

    fn campaign_if_missed(&mut self) {
        if let RoleState::Suspicious { concurring } = &self.role
            && self.is_majority(|id| concurring.contains(&id))
        {
            self.campaign();
        }
    }

    /// Somebody has promised a later ballot than this node's. A candidate waits, so that its rival can come to an end. A
    /// leader asks at once whether it is still wanted: the later ballot may be one that failed.
    pub(crate) fn on_refused(&mut self, ballot: Ballot, promised: Ballot) {
        self.highest = self.highest.max(promised);
        match &self.role {
            RoleState::Candidate(candidate) if candidate.ballot == ballot => self.become_follower(None),
            RoleState::Leader(leader) if leader.ballot == ballot => self.suspect(),
            _ => {}
        }
    }
}
