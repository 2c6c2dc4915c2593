//! Node roles and the transitions between them.

use std::collections::BTreeSet;

use splitbrain_consensus::{NodeId, Role};

use crate::benchmark::BenchmarkMutant;
use crate::leader::LeaderState;
use crate::message::Term;
use crate::{Mutant, Raft};

/// A node's role, with the state that is specific to it.
#[derive(Debug)]
pub(crate) enum RoleState {
    /// `leader` is `None` until the node learns who leads the current term.
    Follower { leader: Option<NodeId> },
    /// Collects votes or pre-votes.
    Candidate(Candidacy),
    /// The leader of the current term.
    Leader(Box<LeaderState>),
}

/// The votes that a candidate has received.
#[derive(Debug)]
pub(crate) struct Candidacy {
    /// Whether this is the pre-vote phase, whose votes are not binding (thesis §9.6).
    pub(crate) pre: bool,
    pub(crate) granted_by: BTreeSet<NodeId>,
}

impl RoleState {
    pub(crate) fn leader_state(&self) -> Option<&LeaderState> {
        match self {
            Self::Leader(state) => Some(state),
            _ => None,
        }
    }

    pub(crate) fn leader_state_mut(&mut self) -> Option<&mut LeaderState> {
        match self {
            Self::Leader(state) => Some(state),
            _ => None,
        }
    }
}

impl Raft {
    /// The protocol-independent role.
    pub(crate) fn shared_role(&self) -> Role {
        match &self.role {
            RoleState::Leader(_) => Role::Leader,
            RoleState::Candidate(_) => Role::Candidate,
            RoleState::Follower { .. } if self.memberships.current().learners.contains(&self.id) => {
                Role::Observer
            }
            RoleState::Follower { .. } => Role::Follower,
        }
    }

    /// The current leader, if known.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        match &self.role {
            RoleState::Leader(_) => Some(self.id),
            RoleState::Follower { leader } => *leader,
            RoleState::Candidate(_) => None,
        }
    }

    /// Becomes a follower in `term`, which is the current term or a later one (§5.1).
    pub(crate) fn become_follower(&mut self, term: Term, leader: Option<NodeId>) {
        assert!(term >= self.term, "the term must not decrease");
        if term > self.term {
            self.term = term;
            self.voted_for = None;
            self.acked_round = 0;
            self.record_vote();
        }
        if self.has(BenchmarkMutant::TransferOutlivesTerm) {
            let transfer = self
                .role
                .leader_state()
                .and_then(|leader| leader.transfer.as_ref());
            self.transfer_stuck |= transfer.is_some_and(|transfer| !transfer.timeout_now_sent);
        }
        let was_leader = self.role.leader_state().is_some();
        if was_leader || self.leader() != leader {
            self.drop_reads_of_former_leader();
        }
        if was_leader || matches!(self.role, RoleState::Candidate(_)) {
            self.reset_election_timer();
        }
        self.incoming_snapshot = None;
        self.role = RoleState::Follower { leader };
    }

    /// For a mutant: becomes leader without an election, if this node voted for itself in a term that has
    /// entries.
    pub(crate) fn resume_leadership(&mut self) {
        if self.voted_for == Some(self.id) && self.log.last().term == self.term {
            self.role = RoleState::Candidate(Candidacy {
                pre: false,
                granted_by: BTreeSet::new(),
            });
            self.become_leader();
        }
    }

    /// Becomes the leader of the current term after winning its election.
    pub(crate) fn become_leader(&mut self) {
        assert!(
            matches!(self.role, RoleState::Candidate(Candidacy { pre: false, .. })),
            "only a candidate can become leader"
        );
        self.drop_reads_of_former_leader();
        self.role = RoleState::Leader(Box::new(LeaderState::new(self)));
        // §8: committing an entry of its own term lets the new leader determine which earlier entries are
        // committed.
        if !self.is(Mutant::CommitOlderTerm) && !self.is(Mutant::ReadIndexWithoutOwnTerm) {
            self.append_as_leader(crate::message::Payload::Noop);
        }
        self.start_round();
    }
}
