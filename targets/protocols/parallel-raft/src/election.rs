//! Elections: pre-vote and vote. A vote brings the voter's log along, which the new leader merges.
//!
//! Any member can lead, however its log ends: what it lacks the voters tell it. But they can only tell what they still hold.
//! So a member votes only for one who knows at least all that its snapshot stands for; PolarFS elects the node with the
//! newest checkpoint.

use std::collections::BTreeMap;

use splitbrain_consensus::NodeId;

use crate::ParallelRaft;
use crate::message::{Index, Message, Report, Term};
use crate::node::RoleState;

/// The votes of a candidate.
#[derive(Debug, Default)]
pub(crate) struct Candidacy {
    /// Whether these are pre-votes, which bind nobody.
    pub(crate) pre: bool,
    /// By voter: its log. With a pre-vote comes none.
    granted: BTreeMap<NodeId, Report>,
}

impl ParallelRaft {
    /// No word from a leader for too long: asks whether a campaign could succeed (Ongaro's thesis, §9.6).
    pub(crate) fn election_timeout_passed(&mut self) {
        self.become_follower(None);
        if !self.members.contains(&self.id) {
            return;
        }
        self.role = RoleState::Candidate(Candidacy {
            pre: true,
            ..Candidacy::default()
        });
        let (term, whole) = (Term(self.term.0 + 1), self.log.whole());
        self.tell_others(&Message::PreVote { term, whole });
        self.on_pre_vote_granted(self.id, term);
    }

    pub(crate) fn on_pre_vote(&mut self, from: NodeId, term: Term, whole: Index) {
        if term > self.term && whole >= self.log.base() && !self.hears_a_leader() {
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

    /// Starts a new term and asks for votes in it. The requests leave once the candidate's own vote is on disk: else it could
    /// vote for another in the same term after a restart.
    fn campaign(&mut self) {
        self.term = Term(self.term.0 + 1);
        self.voted_for = Some(self.id);
        self.record_vote();
        self.reset_patience();
        self.role = RoleState::Candidate(Candidacy::default());
        let (term, whole) = (self.term, self.log.whole());
        for id in self.others() {
            self.out.send_after(id, Message::RequestVote { term, whole });
        }
        self.vote(self.id, whole);
    }

    /// Handles a request in this node's own term.
    pub(crate) fn on_request_vote(&mut self, from: NodeId, whole: Index) {
        let is_free = self.voted_for.is_none_or(|candidate| candidate == from);
        if !is_free || whole < self.log.base() {
            return;
        }
        if self.voted_for.is_none() {
            self.voted_for = Some(from);
            self.record_vote();
            self.reset_patience();
        }
        self.vote(from, whole);
    }

    /// Tells the vote, and what this node holds after `whole`, once both are on disk.
    fn vote(&mut self, candidate: NodeId, whole: Index) {
        let entries = self.log.entries_from(whole.next());
        let report = Report {
            began: self.followed.began,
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
                self.lead();
            }
        }
    }

    /// Leads with the merged log of all who voted.
    fn lead(&mut self) {
        if let RoleState::Candidate(candidacy) = &mut self.role {
            let mut reports = std::mem::take(&mut candidacy.granted);
            let own = reports.remove(&self.id).unwrap_or_default();
            self.lead_with(&own, &reports.into_values().collect::<Vec<_>>());
        }
    }

    /// A leader is heard, or this node is one: it deposes nobody then (Ongaro's thesis, §4.2.3).
    fn hears_a_leader(&self) -> bool {
        let recent = |at| self.now.micros_since(at) < self.options.election_timeout_us;
        matches!(self.role, RoleState::Leader(_)) || self.heard_at.is_some_and(recent)
    }

    /// Its own vote counts when it is on disk, and is needed: else it could lead the same term again after a restart.
    fn has_won(&self) -> bool {
        let RoleState::Candidate(candidacy) = &self.role else {
            return false;
        };
        let has_voted = |id| candidacy.granted.contains_key(&id);
        has_voted(self.id) && self.is_majority(has_voted)
    }

    /// Follows a later term. Whoever leads or campaigns here has lost.
    pub(crate) fn adopt(&mut self, term: Term) {
        if term > self.term {
            self.term = term;
            self.voted_for = None;
            self.record_vote();
            self.become_follower(None);
        }
    }

    /// Neither leads nor campaigns any more.
    pub(crate) fn become_follower(&mut self, leader: Option<NodeId>) {
        self.role = RoleState::Follower { leader };
        self.reset_patience();
        self.drop_waiting();
        self.drop_asked();
    }
}
