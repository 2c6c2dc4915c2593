//! The state of a Raft node, and helpers that all roles use.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use splitbrain_consensus::{
    Effect, Incarnation, NodeId, Ready, Refusal, RequestId, Setup, Time, Version, branches,
};

use crate::Mutant;
use crate::benchmark::BenchmarkMutant;
use crate::durable::Durable;
use crate::log::Log;
use crate::membership::{Membership, MembershipHistory};
use crate::message::{Entry, Index, LogPosition, Message, Payload, Record, Term};
use crate::options::Options;
use crate::reads::ReaderState;
use crate::role::RoleState;
use crate::snapshot::IncomingSnapshot;

/// A Raft node. It performs no I/O.
#[derive(Debug)]
pub struct Raft {
    pub(crate) id: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) options: Options,
    pub(crate) benchmark_mutant: Option<BenchmarkMutant>,
    rng: ChaCha8Rng,
    pub(crate) now: Time,

    pub(crate) term: Term,
    pub(crate) voted_for: Option<NodeId>,
    pub(crate) log: Log,
    pub(crate) memberships: MembershipHistory,

    pub(crate) commit_index: Index,
    pub(crate) last_applied: Index,
    pub(crate) role: RoleState,
    /// When the election timeout of a follower or candidate elapses.
    pub(crate) election_deadline: Time,
    /// The time of the last message from a current leader. It is initialized to the start time, because an
    /// unexpired lease may depend on a heartbeat that the previous incarnation acknowledged.
    pub(crate) heard_from_leader_at: Option<Time>,
    /// The latest heartbeat round that this follower acknowledged in this term.
    pub(crate) acked_round: u64,

    pub(crate) durable: Durable,
    pub(crate) incoming_snapshot: Option<IncomingSnapshot>,
    /// Whether a snapshot request to the host is outstanding.
    pub(crate) snapshot_requested: bool,
    pub(crate) reader: ReaderState,
    /// Only with a mutant: the snapshot is missing from the persisted records.
    pub(crate) snapshot_unsaved: bool,
    /// Only with a mutant: a transfer of an earlier term is still in progress.
    pub(crate) transfer_stuck: bool,
    out: Ready<Message, Record>,
}

impl Raft {
    pub(crate) fn restore(
        setup: Setup<Options>,
        records: Vec<Record>,
        now: Time,
        benchmark_mutant: Option<BenchmarkMutant>,
    ) -> Self {
        let mut raft = Self {
            id: setup.id,
            incarnation: setup.incarnation,
            benchmark_mutant,
            rng: ChaCha8Rng::seed_from_u64(setup.seed),
            now,
            term: Term(0),
            voted_for: None,
            log: Log::default(),
            memberships: MembershipHistory::new(Index(0), Membership::of(setup.members)),
            commit_index: Index(0),
            last_applied: Index(0),
            role: RoleState::Follower { leader: None },
            election_deadline: now,
            heard_from_leader_at: (setup.options.mutant != Some(Mutant::VoteNotPersisted)).then_some(now),
            acked_round: 0,
            durable: Durable::default(),
            incoming_snapshot: None,
            snapshot_requested: false,
            reader: ReaderState::default(),
            snapshot_unsaved: false,
            transfer_stuck: false,
            out: Ready::empty(0),
            options: setup.options,
        };
        for record in records {
            raft.replay(record);
        }
        raft.durable.restored(raft.log.last_index());
        raft.reader.local_floor = raft.log.last_index();
        raft.reset_election_timer();
        if raft.has(BenchmarkMutant::LeaderResumesTerm) {
            raft.resume_leadership();
        }
        raft
    }

    fn replay(&mut self, record: Record) {
        match record {
            Record::Vote { term, voted_for } => (self.term, self.voted_for) = (term, voted_for),
            Record::Entry(entry) => {
                if entry.index <= self.log.last_index() {
                    if self.is(Mutant::OverwriteNotReplayed) {
                        return;
                    }
                    branches::report("raft/overwrite-replayed", true);
                    self.log.truncate(entry.index);
                    self.memberships.truncate(entry.index);
                }
                self.memberships.record_entry(&entry);
                self.log.append(entry);
            }
            Record::Snapshot(snapshot) => self.restore_snapshot(snapshot),
        }
    }

    pub(crate) fn is(&self, mutant: Mutant) -> bool {
        self.options.mutant == Some(mutant)
    }

    /// Whether the voters that satisfy `agrees` form a quorum.
    pub(crate) fn is_quorum(&self, agrees: impl Fn(NodeId) -> bool) -> bool {
        self.memberships
            .current()
            .quorum()
            .is_reached_by(self.quorum_size(), agrees)
    }

    /// The quorum size as a function of the number of voters.
    pub(crate) fn quorum_size(&self) -> fn(usize) -> usize {
        if self.is(Mutant::MajorityAsHalf) {
            |voters| (voters / 2).max(1)
        } else {
            splitbrain_consensus::quorum::majority
        }
    }

    /// Restarts the election timer with a randomized timeout (§5.2).
    pub(crate) fn reset_election_timer(&mut self) {
        let min_us = self.options.election_timeout_us;
        self.election_deadline = self.now.plus_micros(min_us + self.rng.next_u64() % min_us);
    }

    /// Queues a message that can be sent immediately.
    pub(crate) fn send(&mut self, to: NodeId, message: Message) {
        self.out.messages.push((to, message));
    }

    /// Queues a message to be sent once all records so far are persisted.
    pub(crate) fn send_after(&mut self, to: NodeId, message: Message) {
        self.out.messages_after.push((to, message));
    }

    pub(crate) fn effect(&mut self, effect: Effect) {
        self.out.effects.push(effect);
    }

    /// Rejects a request from a local client.
    pub(crate) fn refuse(&mut self, id: RequestId, refusal: Refusal) {
        debug_assert!(self.is_local_request(id));
        self.effect(Effect::Refuse { id, refusal });
    }

    /// Whether this incarnation of this node received the request from its client.
    pub(crate) fn is_local_request(&self, id: RequestId) -> bool {
        id.node == self.id && id.incarnation == self.incarnation
    }

    /// Persists the current term and vote.
    pub(crate) fn record_vote(&mut self) {
        let (term, voted_for) = match self.options.mutant {
            Some(Mutant::VoteNotPersisted) => (self.term, None),
            Some(Mutant::TermNotPersisted) => (Term(0), None),
            _ => (self.term, self.voted_for),
        };
        self.out.records.push(Record::Vote { term, voted_for });
        self.out.sync = true;
        self.durable.vote_recorded();
    }

    /// Appends an entry to the log and queues it for persistence.
    pub(crate) fn append(&mut self, entry: Entry) {
        self.memberships.record_entry(&entry);
        self.out.records.push(Record::Entry(entry.clone()));
        self.out.sync = true;
        self.log.append(entry);
        if self.is(Mutant::AckBeforeSync) {
            self.durable.assume_durable(self.log.last_index());
        }
    }

    /// Replaces the write-ahead log with the vote, the snapshot and the entries after it.
    pub(crate) fn rewrite_records(&mut self) {
        let snapshot = self.log.snapshot().cloned().map(Record::Snapshot);
        let entries: Vec<_> = self.log.after_snapshot().cloned().map(Record::Entry).collect();
        self.out.records.clear();
        self.record_vote();
        self.out.records.extend(snapshot);
        self.out.records.extend(entries);
        self.out.replace_log = true;
        self.snapshot_unsaved = false;
    }

    /// For a mutant: persists a log that starts at `last`, without the snapshot that precedes it.
    pub(crate) fn reset_log_without_snapshot(&mut self, last: LogPosition) {
        self.out.records.clear();
        self.record_vote();
        self.out.records.push(Record::Entry(Entry {
            index: last.index,
            term: last.term,
            payload: Payload::Noop,
        }));
        self.snapshot_unsaved = true;
    }

    /// Deletes the entries from `from` on, which conflict with the leader's.
    pub(crate) fn truncate(&mut self, from: Index) {
        // Figure 3, State Machine Safety: only a mutant can delete a committed entry.
        assert!(
            from > self.commit_index || self.is_mutated(),
            "a committed entry was deleted"
        );
        branches::report("raft/log-truncated", true);
        self.log.truncate(from);
        self.memberships.truncate(from);
        self.durable.truncated(from);
        // Deleted entries were never applied, by this incarnation or an earlier one.
        self.reader.local_floor = self.reader.local_floor.min(from.previous());
    }

    /// Applies committed entries and serves the reads that were waiting for them. Only locally durable
    /// entries are applied, so after a restart the end of the log bounds what was applied before (see
    /// [`ReaderState::local_floor`]).
    pub(crate) fn apply_committed(&mut self) {
        let leads = self.role.leader_state().is_some();
        let committed = match self.options.mutant {
            Some(Mutant::AnswerBeforeCommit) if leads => self.log.last_index(),
            Some(Mutant::ApplyBeforeCommit) if !leads => self.log.last_index(),
            _ => self.commit_index,
        };
        let limit = committed.min(self.durable.index());
        while self.last_applied < limit {
            let index = self.last_applied.next();
            // Only a mutant leaves a gap between the last applied entry and the start of the log.
            let Some(entry) = self.log.get(index) else { break };
            let (payload, version) = (entry.payload.clone(), Version(index.0));
            self.last_applied = index;
            match payload {
                Payload::Noop | Payload::Membership(_) => {}
                Payload::Command { id, command } => {
                    let origin = self.is_local_request(id).then_some(id);
                    self.effect(Effect::Apply {
                        version,
                        origin,
                        command,
                    });
                }
                Payload::Read { id, query } if self.is_local_request(id) => {
                    self.effect(Effect::Read { id, query });
                }
                Payload::Read { .. } => {}
            }
            self.serve_applied_reads();
        }
        self.request_snapshot_if_due();
    }

    /// For a mutant: moves the snapshot request ahead of the last `commands` apply effects.
    pub(crate) fn move_last_effect_before_applied(&mut self, commands: usize) {
        let Some(last) = self.out.effects.pop() else {
            return;
        };
        let applies = self.out.effects.iter().enumerate().rev();
        let mut applies = applies.filter(|(_, effect)| matches!(effect, Effect::Apply { .. }));
        let at = applies
            .by_ref()
            .take(commands)
            .last()
            .map_or(self.out.effects.len(), |(at, _)| at);
        self.out.effects.insert(at, last);
    }

    /// Returns the output that has accumulated since the last call.
    pub(crate) fn take_ready(&mut self) -> Ready<Message, Record> {
        if !self.out.records.is_empty() {
            self.out.position += 1;
            self.durable.submitted(self.out.position, self.log.last_index());
        }
        let position = self.out.position;
        std::mem::replace(&mut self.out, Ready::empty(position))
    }
}
