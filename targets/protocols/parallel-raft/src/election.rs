//! Leader election, with pre-vote. Each vote carries the voter's log, which the new leader merges.
//!
//! Unlike in Raft, a candidate's log need not be up to date, because the voters supply what it lacks. They cannot
//! supply compacted entries, so a member votes only for a candidate whose committed prefix covers those. PolarFS
//! similarly elects the node with the newest checkpoint.

use std::collections::BTreeMap;

use splitbrain_consensus::NodeId;

use crate::ParallelRaft;
use crate::message::{Index, Message, Report, Term};
use crate::node::RoleState;

/// The votes of a candidate.
#[derive(Debug, Default)]
pub(crate) struct Candidacy {
    /// Whether these are pre-votes, which are not binding.
    pub(crate) pre: bool,
    /// The log of each voter. It is empty for a pre-vote.
    granted: BTreeMap<NodeId, Report>,
}

impl ParallelRaft {
    /// Starts a pre-vote when the election timeout expires (Ongaro's thesis, §9.6).
    pub(crate) fn election_timeout_passed(&mut self) {
        self.become_follower(None);
        if !self.members.contains(&self.id) {
            return;
        }
        self.role = RoleState::Candidate(Candidacy {
            pre: true,
            ..Candidacy::default()
        });
        let (term, whole) = (Term(self.term.0 + 1), self.log.committed_prefix());
        self.broadcast(&Message::PreVote { term, whole });
        self.on_pre_vote_granted(self.id, term);
    }

    pub(crate) fn on_pre_vote(&mut self, from: NodeId, term: Term, whole: Index) {
        if term > self.term && whole >= self.log.base() && !self.has_recent_leader() {
            self.out.send(from, Message::PreVoteGranted { term });
        }
    }

    pub(crate) fn on_pre_vote_granted(&mut self, from: NodeId, term: Term) {
        if let RoleState::Candidate(candidacy) = &mut self.role
            && candidacy.pre
            && term.0 == self.term.0 + 1
        {
            candidacy.granted.insert(from, Report::default());
            if self.has_won() {
                self.campaign();
            }
        }
    }

    /// Starts a new term and requests votes. The requests are sent only once the candidate's own vote is durable, or it
    /// could vote again in the same term after a restart.
    fn campaign(&mut self) {
        self.term = Term(self.term.0 + 1);
        self.voted_for = Some(self.id);
        self.record_vote();
        self.reset_election_timer();
        self.role = RoleState::Candidate(Candidacy::default());
        let (term, whole) = (self.term, self.log.committed_prefix());
        for id in self.others() {
            self.out.send_after(id, Message::RequestVote { term, whole });
        }
        self.vote(self.id, whole);
    }

    /// Handles a vote request for the current term.
    pub(crate) fn on_request_vote(&mut self, from: NodeId, whole: Index) {
        let is_free = self.voted_for.is_none_or(|candidate| candidate == from);
        if !is_free || whole < self.log.base() {
            return;
        }
        if self.voted_for.is_none() {
            self.voted_for = Some(from);
            self.record_vote();
            self.reset_election_timer();
        }
        self.vote(from, whole);
    }

    /// Sends the vote with this node's entries after `whole`, once both are durable.
    fn vote(&mut self, candidate: NodeId, whole: Index) {
        let entries = self.log.entries_from(whole.next());
        let report = Report {
            began: self.follower.began,
            entries: entries.map(|(index, entry)| (index, entry.clone())).collect(),
        };
        let term = self.term;
        self.out.send_after(candidate, Message::Vote { term, report });
    }

    pub(crate) fn on_vote(&mut self, from: NodeId, report: Report) {
        if let RoleState::Candidate(candidacy) = &mut self.role
            && !candidacy.pre
        {
            candidacy.granted.insert(from, report);
            if self.has_won() {
                self.become_leader();
            }
        }
    }

    /// Becomes leader, merging the logs of the voters.
    fn become_leader(&mut self) {
        if let RoleState::Candidate(candidacy) = &mut self.role {
            let mut reports = std::mem::take(&mut candidacy.granted);
            let own = reports.remove(&self.id).unwrap_or_default();
            self.become_leader_with(&own, &reports.into_values().collect::<Vec<_>>());
        }
    }

    /// Whether this node is the leader or has recently heard from one. If so, it refuses pre-votes (Ongaro's thesis,
    /// §4.2.3).
    fn has_recent_leader(&self) -> bool {
        let recent = |at| self.now.micros_since(at) < self.options.election_timeout_us;
        matches!(self.role, RoleState::Leader(_)) || self.last_contact.is_some_and(recent)
    }

    /// The majority must include the candidate's own durable vote, or it could lead the same term again after a
    /// restart.
    fn has_won(&self) -> bool {
        let RoleState::Candidate(candidacy) = &self.role else {
            return false;
        };
        let has_voted = |id| candidacy.granted.contains_key(&id);
        has_voted(self.id) && self.is_majority(has_voted)
    }

    /// Moves to `term` and steps down, if `term` is later than the current one.
    pub(crate) fn adopt_term(&mut self, term: Term) {
        if term > self.term {
            self.term = term;
            self.voted_for = None;
            self.record_vote();
            self.become_follower(None);
        }
    }

    /// Steps down to follower.
    pub(crate) fn become_follower(&mut self, leader: Option<NodeId>) {
        self.role = RoleState::Follower { leader };
        self.reset_election_timer();
        self.drop_waiting();
        self.refuse_unconfirmed_reads();
    }
}
