//! The leader's side of log replication (§5.3, §5.4.2): it tracks each follower's progress, sends entries and
//! advances the commit index. Entries are pipelined to followers whose logs are known to match.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::{NodeId, Refusal, RequestDeduplicator, Time, branches};

use crate::benchmark::BenchmarkMutant;
use crate::membership::Membership;
use crate::message::{AppendOutcome, Entry, Index, LogPosition, Message, Payload, Term};
use crate::reads::LeaderRead;
use crate::transfer::Transfer;
use crate::{Mutant, Raft};

/// Volatile state on the leader.
#[derive(Debug)]
pub(crate) struct LeaderState {
    /// The replication progress of every other member.
    pub(crate) progress: BTreeMap<NodeId, Progress>,
    /// The latest heartbeat round. Numbering restarts in each term.
    pub(crate) round: u64,
    /// Whether a read is waiting for a new round.
    pub(crate) round_requested: bool,
    /// The start time of each round, in order. The first is the latest round that a quorum has acknowledged.
    pub(crate) rounds: VecDeque<(u64, Time)>,
    pub(crate) next_heartbeat: Time,
    /// Reads that are waiting for a round or for the first commit of this term, in round order.
    pub(crate) reads: VecDeque<LeaderRead>,
    pub(crate) forwarded: RequestDeduplicator,
    pub(crate) transfer: Option<Transfer>,
    /// Set once the leader has sent `TimeoutNow`, because voters in that election do not wait for the lease
    /// to expire.
    pub(crate) lease_revoked: bool,
    /// The target configuration of the membership change in progress.
    pub(crate) membership_target: Option<Membership>,
}

/// A follower's replication progress.
#[derive(Debug)]
pub(crate) struct Progress {
    pub(crate) next_index: Index,
    pub(crate) match_index: Index,
    mode: Mode,
    /// Whether the current round's heartbeat has yet to be sent.
    heartbeat_due: bool,
    /// The last commit index sent to the follower.
    sent_commit: Index,
    pub(crate) acked_round: u64,
    pub(crate) acked_at: Time,
    /// Whether the follower has accepted a snapshot chunk and has not yet reached the commit index.
    pub(crate) is_catching_up: bool,
}

/// How the leader replicates to a follower.
#[derive(Debug)]
enum Mode {
    /// The match index is unknown, so only one message is in flight.
    Probe { sent: bool },
    /// The logs match, so entries are pipelined. Holds the last index of each non-empty message in flight.
    Replicate { in_flight: VecDeque<Index> },
    /// The follower needs a snapshot, which is sent one chunk at a time.
    Snapshot {
        last: LogPosition,
        offset: u64,
        sent: bool,
    },
}

impl LeaderState {
    pub(crate) fn new(raft: &Raft) -> Self {
        let mut state = Self {
            progress: BTreeMap::new(),
            round: 0,
            round_requested: false,
            rounds: VecDeque::new(),
            next_heartbeat: raft.now,
            reads: VecDeque::new(),
            forwarded: RequestDeduplicator::default(),
            transfer: raft.transfer_stuck.then(|| Transfer::stuck(raft)),
            lease_revoked: false,
            membership_target: None,
        };
        state.sync_members(
            raft.id,
            raft.memberships.current(),
            raft.log.last_index(),
            raft.now,
        );
        state
    }

    /// Adds and removes progress entries to match the configuration.
    fn sync_members(&mut self, leader: NodeId, membership: &Membership, last: Index, now: Time) {
        self.progress
            .retain(|id, _| membership.all().any(|member| member == *id));
        for id in membership.all().filter(|id| *id != leader) {
            self.progress.entry(id).or_insert_with(|| Progress {
                next_index: last.next(),
                match_index: Index(0),
                mode: Mode::Probe { sent: false },
                heartbeat_due: true,
                sent_commit: Index(0),
                acked_round: 0,
                acked_at: now,
                is_catching_up: false,
            });
        }
    }
}

impl Progress {
    fn probe(&mut self, next: Index) {
        self.next_index = next;
        self.mode = Mode::Probe { sent: false };
    }

    /// Records that the follower's log matches up to `match_index`.
    fn matched(&mut self, match_index: Index) {
        self.match_index = self.match_index.max(match_index);
        match &mut self.mode {
            Mode::Snapshot { last, .. } if self.match_index < last.index => {}
            Mode::Replicate { in_flight } => {
                while in_flight.pop_front_if(|sent| *sent <= match_index).is_some() {}
                self.next_index = self.next_index.max(self.match_index.next());
            }
            Mode::Probe { .. } | Mode::Snapshot { .. } => {
                self.next_index = self.match_index.next();
                self.mode = Mode::Replicate {
                    in_flight: VecDeque::new(),
                };
            }
        }
    }

    /// Whether a conflict at `prev_index` is current, rather than a stale response to a superseded request.
    fn is_current_conflict(&self, prev_index: Index) -> bool {
        match self.mode {
            Mode::Probe { .. } => prev_index == self.next_index.previous(),
            Mode::Replicate { .. } => prev_index > self.match_index,
            Mode::Snapshot { .. } => false,
        }
    }
}

impl Raft {
    /// Appends an entry in the current term. The next `ready` replicates it.
    pub(crate) fn append_as_leader(&mut self, payload: Payload) {
        let changes_members = matches!(payload, Payload::Membership(_));
        let index = self.log.last_index().next();
        self.append(Entry {
            index,
            term: self.term,
            payload,
        });
        if changes_members {
            let (id, now, last) = (self.id, self.now, self.log.last_index());
            let membership = self.memberships.current().clone();
            if let Some(leader) = self.role.leader_state_mut() {
                leader.sync_members(id, &membership, last, now);
            }
        }
    }

    /// Starts a round of heartbeats.
    pub(crate) fn start_round(&mut self) {
        let (now, interval) = (self.now, self.options.heartbeat_interval_us);
        let Some(leader) = self.role.leader_state_mut() else {
            return;
        };
        leader.round += 1;
        leader.round_requested = false;
        leader.rounds.push_back((leader.round, now));
        leader.next_heartbeat = now.plus_micros(interval);
        for progress in leader.progress.values_mut() {
            progress.heartbeat_due = true;
        }
        // A leader that is the only voter acknowledges its own round.
        self.on_round_acked();
    }

    /// Handles the leader's timers.
    pub(crate) fn leader_tick(&mut self) {
        let waits_forever = self.has(BenchmarkMutant::TransferOutlivesTerm);
        let Some(leader) = self.role.leader_state_mut() else {
            return;
        };
        if leader.transfer.as_ref().is_some_and(|transfer| {
            self.now >= transfer.deadline && (transfer.timeout_now_sent || !waits_forever)
        }) {
            leader.transfer = None;
        }
        if self.now >= leader.next_heartbeat {
            self.start_round();
            self.advance_membership_change();
        }
        // Checked on every tick, because each read postpones the heartbeat timer.
        self.step_down_without_quorum();
    }

    /// Steps down if no quorum has responded recently, so that clients do not wait in vain (thesis §6.2).
    fn step_down_without_quorum(&mut self) {
        let Some(leader) = self.role.leader_state() else {
            return;
        };
        let acked_at = |id| {
            leader
                .progress
                .get(&id)
                .map_or(self.now, |progress| progress.acked_at)
        };
        let acked = |id| self.now.micros_since(acked_at(id)) < self.options.leader_quorum_timeout_us;
        if !self.is_quorum(acked) {
            branches::report("raft/leader-lost-quorum", true);
            if self.has(BenchmarkMutant::PendingWritesRejected) {
                self.reject_pending_writes();
            }
            self.become_follower(self.term, None);
        }
    }

    /// For a mutant: reports that the uncommitted writes of this node's clients had no effect.
    fn reject_pending_writes(&mut self) {
        let pending = self.log.iter().filter_map(|entry| match entry.payload {
            Payload::Command { id, .. } if entry.index > self.commit_index && self.is_local_request(id) => {
                Some(id)
            }
            _ => None,
        });
        for id in pending.collect::<Vec<_>>() {
            self.refuse(id, Refusal::Unavailable);
        }
    }

    /// Sends each follower the entries that it lacks, up to its in-flight limit.
    pub(crate) fn replicate_to_followers(&mut self) {
        let Some(leader) = self.role.leader_state() else {
            return;
        };
        if leader.round_requested {
            self.start_round();
        }
        let Some(leader) = self.role.leader_state() else {
            return;
        };
        let followers: Vec<_> = leader.progress.keys().copied().collect();
        for id in followers {
            while let Some(message) = self.next_message_for(id) {
                self.send(id, message);
            }
        }
    }

    /// For a mutant: whether a follower that needs a snapshot gets only heartbeats. The snapshot is sent once, when the
    /// follower is responding.
    fn awaits_snapshot_response(&self, id: NodeId) -> bool {
        let leader = self
            .role
            .leader_state()
            .filter(|_| self.has(BenchmarkMutant::SnapshotNotRetried));
        leader
            .and_then(|leader| leader.progress.get(&id))
            .is_some_and(|progress| {
                let is_silent = self.now.micros_since(progress.acked_at) >= self.options.election_timeout_us;
                match progress.mode {
                    Mode::Snapshot { sent, .. } => sent || is_silent,
                    _ => is_silent && progress.next_index <= self.log.base().index,
                }
            })
    }

    /// For a mutant: the heartbeat, if one is due, for a follower that needs a snapshot.
    fn heartbeat_during_snapshot(&mut self, id: NodeId) -> Option<Message> {
        let leader = self.role.leader_state_mut()?;
        let progress = leader.progress.get_mut(&id)?;
        let prev = match progress.mode {
            Mode::Snapshot { last, .. } => last,
            _ => self.log.base(),
        };
        std::mem::take(&mut progress.heartbeat_due).then_some(Message::AppendEntries {
            term: self.term,
            prev,
            entries: Vec::new(),
            commit_index: self.commit_index,
            round: leader.round,
        })
    }

    /// The next message to send to the follower, if any. Repeated calls eventually return `None`, because
    /// each one fills the window or marks the probe, chunk or heartbeat as sent.
    fn next_message_for(&mut self, id: NodeId) -> Option<Message> {
        let (term, commit_index, base) = (self.term, self.commit_index, self.log.base());
        if self.awaits_snapshot_response(id) {
            return self.heartbeat_during_snapshot(id);
        }
        let leader = self.role.leader_state_mut()?;
        let round = leader.round;
        let progress = leader.progress.get_mut(&id)?;
        let due = std::mem::take(&mut progress.heartbeat_due);
        if progress.next_index <= base.index && !matches!(progress.mode, Mode::Snapshot { .. }) {
            progress.mode = Mode::Snapshot {
                last: LogPosition::default(),
                offset: 0,
                sent: false,
            };
        }
        let prev_index = progress.next_index.previous();
        let prev = |log: &crate::log::Log| LogPosition {
            term: log.term_at(prev_index).unwrap_or_default(),
            index: prev_index,
        };
        let (max_entries, bytes) = (self.options.append_entries_max, self.options.append_bytes_max);
        match &mut progress.mode {
            Mode::Snapshot { last, offset, sent } => {
                let snapshot = self.log.snapshot()?;
                if *last != snapshot.last {
                    (*last, *offset, *sent) = (snapshot.last, 0, false);
                }
                if *sent && !due {
                    return None;
                }
                *sent = true;
                let start = usize::try_from(*offset)
                    .unwrap_or(usize::MAX)
                    .min(snapshot.data.len());
                let end = start
                    .saturating_add(self.options.snapshot_piece_bytes)
                    .min(snapshot.data.len());
                Some(Message::InstallSnapshot {
                    term,
                    last: snapshot.last,
                    membership: snapshot.membership.clone(),
                    offset: *offset,
                    piece: snapshot.data[start..end].to_vec(),
                    done: end == snapshot.data.len(),
                    round,
                })
            }
            Mode::Probe { sent } => {
                if *sent && !due {
                    return None;
                }
                *sent = true;
                progress.sent_commit = commit_index;
                let entries = self.log.slice(progress.next_index, max_entries, bytes);
                Some(Message::AppendEntries {
                    term,
                    prev: prev(&self.log),
                    entries,
                    commit_index,
                    round,
                })
            }
            Mode::Replicate { in_flight } => {
                let window_open = in_flight.len() < self.options.append_window;
                let entries = match progress.next_index <= self.log.last_index() && window_open {
                    true => self.log.slice(progress.next_index, max_entries, bytes),
                    false => Vec::new(),
                };
                let has_new_commit = progress.sent_commit < commit_index;
                if entries.is_empty() && !due && !has_new_commit {
                    return None;
                }
                let message_prev = prev(&self.log);
                if let Some(last) = entries.last() {
                    progress.next_index = last.index.next();
                    in_flight.push_back(last.index);
                }
                progress.sent_commit = commit_index;
                Some(Message::AppendEntries {
                    term,
                    prev: message_prev,
                    entries,
                    commit_index,
                    round,
                })
            }
        }
    }

    pub(crate) fn on_append_entries_reply(&mut self, from: NodeId, round: u64, outcome: AppendOutcome) {
        let (now, last_index, commit_index) = (self.now, self.log.last_index(), self.commit_index);
        let backtracks = !self.is(Mutant::ConflictNotProbed);
        let ignores_round = self.is(Mutant::ReadIndexOfOldRound);
        let Some(leader) = self.role.leader_state_mut() else {
            return;
        };
        let round = if ignores_round { leader.round } else { round };
        let Some(progress) = leader.progress.get_mut(&from) else {
            return;
        };
        progress.acked_round = progress.acked_round.max(round);
        progress.acked_at = now;
        match outcome {
            AppendOutcome::Matched { match_index } => {
                branches::report("raft/response-overtaken", match_index < progress.match_index);
                progress.matched(match_index.min(last_index));
                progress.is_catching_up &= progress.match_index < commit_index;
            }
            AppendOutcome::Conflict {
                prev_index,
                term,
                first_index,
            } => {
                if backtracks && progress.is_current_conflict(prev_index) {
                    let next = next_after_conflict(&self.log, prev_index, term, first_index);
                    progress.probe(next.max(progress.match_index.next()));
                }
            }
        }
        self.advance_commit_index();
        self.advance_transfer();
        self.on_round_acked();
    }

    pub(crate) fn on_install_snapshot_reply(
        &mut self,
        from: NodeId,
        round: u64,
        of: LogPosition,
        received: u64,
    ) {
        let now = self.now;
        let Some(leader) = self.role.leader_state_mut() else {
            return;
        };
        let Some(progress) = leader.progress.get_mut(&from) else {
            return;
        };
        progress.acked_round = progress.acked_round.max(round);
        progress.acked_at = now;
        if let Mode::Snapshot { last, offset, sent } = &mut progress.mode
            && *last == of
            && *offset != received
        {
            (*offset, *sent) = (received, false);
            progress.is_catching_up = true;
        }
        self.on_round_acked();
    }

    /// Commits the latest entry of this term that a quorum has stored, and with it all earlier entries
    /// (§5.4.2).
    pub(crate) fn advance_commit_index(&mut self) {
        let Some(leader) = self.role.leader_state() else {
            return;
        };
        let logged = |id| match leader.progress.get(&id) {
            Some(progress) => progress.match_index,
            None => self.durable.index(),
        };
        let quorum = self.memberships.current().quorum();
        // Thesis §10.2.1 lets a quorum of followers commit an entry that the leader has not yet persisted.
        // Here the leader must have persisted it, so that it applies the entry before any other node can
        // expose it.
        let index = quorum
            .highest_reached_by(self.quorum_size(), logged)
            .min(self.durable.index());
        let own_term = self.log.term_at(index) == Some(self.term) || self.is(Mutant::CommitOlderTerm);
        branches::report(
            "raft/older-term-on-quorum",
            index > self.commit_index && !own_term,
        );
        if index > self.commit_index && own_term {
            self.commit_index = index;
            self.advance_membership_change();
        }
        self.apply_committed();
        self.admit_waiting_reads();
    }

    /// Whether an entry of this term is committed, which means that the leader's commit index is current
    /// (§8).
    pub(crate) fn has_committed_in_own_term(&self) -> bool {
        self.log.term_at(self.commit_index) == Some(self.term)
    }
}

/// The next index to probe (end of §5.3). Skips the entire conflicting term, unless the leader also has
/// entries in it.
fn next_after_conflict(
    log: &crate::log::Log,
    prev_index: Index,
    term: Option<Term>,
    first_index: Index,
) -> Index {
    let shared = term.and_then(|term| log.last_index_of_term(term));
    let next = shared.map_or(first_index, |last| last.next().max(first_index));
    next.min(prev_index).max(Index(1))
}
