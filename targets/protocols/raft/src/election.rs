//! Leader election with pre-vote (§5.2, §5.4.1; thesis §4.2.3, §9.6).

use std::collections::BTreeSet;

use splitbrain_consensus::{NodeId, branches};

use crate::benchmark::BenchmarkMutant;
use crate::message::{Index, LogPosition, Message, Term};
use crate::role::{Candidacy, RoleState};
use crate::{Mutant, Raft};

impl Raft {
    /// Starts a pre-vote after the election timeout elapsed without a message from a leader.
    pub(crate) fn on_election_timeout(&mut self) {
        self.reset_election_timer();
        // Thesis §4.2.2: until the configuration that removes a node is committed, that node may be the only
        // one whose log can win. It still campaigns, but its own vote does not count.
        if !self.memberships.is_voter_from(self.commit_index, self.id) {
            // The leader may have stopped replicating to this node. Forget the leader, so that client
            // requests are rejected instead of timing out.
            self.become_follower(self.term, None);
            return;
        }
        let is_campaigning = matches!(self.role, RoleState::Candidate(Candidacy { pre: false, .. }));
        branches::report("raft/campaign-timed-out", is_campaigning);
        self.drop_reads_of_former_leader();
        self.role = RoleState::Candidate(Candidacy {
            pre: true,
            granted_by: BTreeSet::from([self.id]),
        });
        if self.has_won() {
            self.campaign(false);
            return;
        }
        let term = Term(self.term.0 + 1);
        let last = self.last_position();
        self.for_other_voters(|raft, to| raft.send(to, Message::PreVote { term, last }));
    }

    /// Starts an election in a new term. `RequestVote` is sent only once the candidate's own vote is durable.
    /// Otherwise it could vote for another candidate in the same term after a restart.
    pub(crate) fn campaign(&mut self, transfer: bool) {
        self.term = Term(self.term.0 + 1);
        self.voted_for = Some(self.id);
        self.acked_round = 0;
        self.record_vote();
        self.reset_election_timer();
        self.drop_reads_of_former_leader();
        self.role = RoleState::Candidate(Candidacy {
            pre: false,
            granted_by: BTreeSet::from([self.id]),
        });
        let (term, last) = (self.term, self.last_position());
        self.for_other_voters(|raft, to| raft.send_after(to, Message::RequestVote { term, last, transfer }));
    }

    pub(crate) fn on_pre_vote(&mut self, from: NodeId, term: Term, last: LogPosition) {
        let granted = term > self.term && self.is_up_to_date(last) && !self.has_live_leader();
        let term = if granted { term } else { self.term };
        self.send(from, Message::PreVoteReply { term, granted });
    }

    pub(crate) fn on_pre_vote_reply(&mut self, from: NodeId, term: Term, granted: bool) {
        if term == self.term && self.is(Mutant::PreVoteCounted) {
            self.on_request_vote_reply(from, granted);
        }
        let next_term = Term(self.term.0 + 1);
        if let RoleState::Candidate(Candidacy {
            pre: true,
            granted_by,
        }) = &mut self.role
            && granted
            && term == next_term
        {
            granted_by.insert(from);
            if self.has_won() {
                self.campaign(false);
            }
        }
    }

    /// Handles a `RequestVote` in the current term.
    pub(crate) fn on_request_vote(&mut self, from: NodeId, last: LogPosition) {
        let can_vote = self.voted_for.is_none_or(|candidate| candidate == from);
        let granted = can_vote && self.is_up_to_date(last);
        branches::report("raft/vote-already-given", !can_vote);
        branches::report("raft/vote-refused-for-log", can_vote && !granted);
        let reply = Message::RequestVoteReply {
            term: self.term,
            granted,
        };
        if granted && self.voted_for.is_none() {
            self.voted_for = Some(from);
            self.record_vote();
            self.reset_election_timer();
        }
        // §5.2: the vote is durable before the response is sent. The response to a duplicate request waits
        // too.
        self.send_after(from, reply);
    }

    pub(crate) fn on_request_vote_reply(&mut self, from: NodeId, granted: bool) {
        if let RoleState::Candidate(Candidacy {
            pre: false,
            granted_by,
        }) = &mut self.role
            && granted
        {
            granted_by.insert(from);
            self.lead_if_elected();
        }
    }

    /// Becomes leader once a quorum has voted for this node and its own vote is durable. Without the latter,
    /// a sole voter could lead the same term again after a restart.
    pub(crate) fn lead_if_elected(&mut self) {
        let campaigns = matches!(self.role, RoleState::Candidate(Candidacy { pre: false, .. }));
        if campaigns && self.has_won() && self.durable.covers(Index(0)) {
            branches::report(
                "raft/elected-in-joint-membership",
                !self.memberships.current().outgoing.is_empty(),
            );
            self.become_leader();
        }
    }

    /// Whether this node is the leader or has recently heard from one. If so, it ignores vote requests. This
    /// keeps removed or partitioned nodes from disrupting the cluster (thesis §4.2.3), and leases depend on
    /// it (thesis §6.4.1).
    pub(crate) fn has_live_leader(&self) -> bool {
        let recent = |at| self.now.micros_since(at) < self.options.election_timeout_us;
        self.role.leader_state().is_some() || self.heard_from_leader_at.is_some_and(recent)
    }

    /// §5.4.1: whether a log that ends at `last` is at least as up-to-date as this node's.
    fn is_up_to_date(&self, last: LogPosition) -> bool {
        last >= self.last_position() || self.is(Mutant::VoteWithoutLogCheck)
    }

    /// The last log position, as compared in elections.
    fn last_position(&self) -> LogPosition {
        let mut last = self.log.last();
        if self.has(BenchmarkMutant::CompactedLogHasNoTerm) && last == self.log.base() {
            last.term = Term(0);
        }
        last
    }

    fn has_won(&self) -> bool {
        let RoleState::Candidate(candidacy) = &self.role else {
            return false;
        };
        self.is_quorum(|id| candidacy.granted_by.contains(&id))
    }

    fn for_other_voters(&mut self, mut send: impl FnMut(&mut Self, NodeId)) {
        let membership = self.memberships.current();
        let voters: Vec<_> = membership
            .all()
            .filter(|id| membership.is_voter(*id) && *id != self.id)
            .collect();
        for id in voters {
            send(self, id);
        }
    }
}
