//! The follower's side of log replication (§5.3).

use splitbrain_consensus::NodeId;

use crate::benchmark::BenchmarkMutant;
use crate::message::{AppendOutcome, Entry, Index, LogPosition, Message};
use crate::role::RoleState;
use crate::{Mutant, Raft};

impl Raft {
    /// Recognizes `leader` as the leader of this term and resets the election timer.
    pub(crate) fn follow(&mut self, leader: NodeId) {
        assert!(
            self.role.leader_state().is_none() || self.is_mutated(),
            "two leaders in one term (§5.2, election safety)"
        );
        if !matches!(self.role, RoleState::Follower { leader: Some(known) } if known == leader) {
            self.become_follower(self.term, Some(leader));
        }
        self.heard_from_leader_at = Some(self.now);
        self.reset_election_timer();
    }

    pub(crate) fn on_append_entries(
        &mut self,
        from: NodeId,
        prev: LogPosition,
        entries: Vec<Entry>,
        leader_commit: Index,
        round: u64,
    ) {
        self.follow(from);
        // A message that only updates the commit index needs no response.
        let needs_response = !entries.is_empty() || round > self.acked_round;
        self.acked_round = self.acked_round.max(round);
        let verified = Index(prev.index.0 + entries.len() as u64);
        // Entries up to the base are committed, so the leader has them too (§5.4, Leader Completeness).
        let base = self.log.base().index;
        let agrees = prev.index < base || self.log.term_at(prev.index) == Some(prev.term);
        let outcome = if agrees {
            self.append_new_entries(entries.into_iter().skip_while(|entry| entry.index <= base));
            self.commit_index = self.commit_index.max(leader_commit.min(verified));
            self.apply_committed();
            AppendOutcome::Matched {
                match_index: verified,
            }
        } else {
            self.conflict_at(prev.index)
        };
        let durable_index = match outcome {
            AppendOutcome::Matched { match_index } => match_index,
            AppendOutcome::Conflict { .. } => Index(0),
        };
        if needs_response || !agrees {
            self.respond_to_leader(
                from,
                durable_index,
                Message::AppendEntriesReply {
                    term: self.term,
                    round,
                    outcome,
                },
            );
        }
    }

    /// Sends a response once this node's term and its log up to `durable_index` are durable.
    pub(crate) fn respond_to_leader(&mut self, leader: NodeId, durable_index: Index, response: Message) {
        if self.durable.covers(durable_index) {
            self.send(leader, response);
        } else {
            self.send_after(leader, response);
        }
    }

    /// Appends new entries. A conflict deletes the existing entry and all that follow it (figure 2).
    fn append_new_entries(&mut self, entries: impl Iterator<Item = Entry>) {
        for entry in entries {
            if entry.index <= self.log.last_index() {
                let same = self.log.term_at(entry.index) == Some(entry.term);
                if same || self.is(Mutant::ConflictNotTruncated) {
                    continue;
                }
                self.truncate(entry.index);
            }
            self.append(entry);
        }
    }

    fn conflict_at(&self, prev_index: Index) -> AppendOutcome {
        match self.log.term_at(prev_index) {
            Some(term) => AppendOutcome::Conflict {
                prev_index,
                term: Some(term),
                first_index: self.log.first_index_of_term_at(prev_index),
            },
            None => AppendOutcome::Conflict {
                prev_index,
                term: None,
                first_index: self.log.last_index().next(),
            },
        }
    }

    /// Sends the current term to a stale leader, which then steps down. The round is not echoed: by the time
    /// the response arrives, that node may lead this term and would mistake the old round for a new one.
    pub(crate) fn reject_deposed_leader(&mut self, from: NodeId) {
        if self.has(BenchmarkMutant::OlderLeaderIgnored) {
            return;
        }
        let outcome = AppendOutcome::Conflict {
            prev_index: Index(0),
            term: None,
            first_index: Index(1),
        };
        let response = Message::AppendEntriesReply {
            term: self.term,
            round: 0,
            outcome,
        };
        self.respond_to_leader(from, Index(0), response);
    }
}
