//! The state of a ZAB server, and helpers that all roles use.

use std::ops::RangeInclusive;

use splitbrain_consensus::quorum::{Quorum, majority};
use splitbrain_consensus::{
    Effect, Incarnation, NodeId, Ready, Refusal, RequestId, Setup, Time, Version, branches,
};

use crate::benchmark::BenchmarkMutant;
use crate::channel::{EndpointId, Frame};
use crate::durable::{Durable, Watermarks};
use crate::election::Looking;
use crate::log::Log;
use crate::membership::sorted;
use crate::message::{Epoch, Message, Observers, Payload, Record, Txn, Vote, Zxid};
use crate::mutants::Mutant;
use crate::options::Options;
use crate::requests::Requests;
use crate::state::State;

/// A ZAB server. It performs no I/O.
#[derive(Debug)]
pub struct Zab {
    pub(crate) id: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) options: Options,
    pub(crate) benchmark_mutant: Option<BenchmarkMutant>,
    pub(crate) now: Time,
    /// The voters. A server that is not among them is an observer.
    pub(crate) members: Vec<NodeId>,
    /// The observers as of the last applied transaction.
    pub(crate) observers: Observers,

    pub(crate) accepted_epoch: Epoch,
    pub(crate) current_epoch: Epoch,
    /// The highest accepted epoch that any learner has reported.
    pub(crate) highest_seen_epoch: Epoch,
    pub(crate) log: Log,
    /// The last transaction that is known to be committed.
    pub(crate) committed: Zxid,
    pub(crate) applied: Zxid,
    pub(crate) applied_position: u64,

    /// The election round, the logical clock of leader election.
    pub(crate) election_epoch: u64,
    /// This server's current or most recent vote.
    pub(crate) vote: Vote,
    pub(crate) state: State,
    /// The number of connections that this incarnation has opened or accepted.
    connections: u64,
    pub(crate) durable: Durable,
    pub(crate) requests: Requests,
    /// The position of the outstanding snapshot request to the host, and the observers at that position.
    pub(crate) snapshot_requested: Option<(u64, Observers)>,
    /// Only with a mutant: the transactions that are omitted when a learner is synchronized.
    pub(crate) omitted: Option<RangeInclusive<Zxid>>,
    /// Only with a mutant: the zxid that is reported instead of the end of the log.
    pub(crate) claimed_zxid: Option<Zxid>,
    out: Ready<Message, Record>,
}

impl Zab {
    pub(crate) fn restore(
        setup: Setup<Options>,
        records: Vec<Record>,
        now: Time,
        benchmark_mutant: Option<BenchmarkMutant>,
    ) -> Self {
        let vote = Vote {
            leader: setup.id,
            zxid: Zxid(0),
            peer_epoch: Epoch(0),
        };
        let mut zab = Self {
            id: setup.id,
            incarnation: setup.incarnation,
            benchmark_mutant,
            now,
            members: setup.members,
            observers: Observers {
                ids: sorted(setup.observers),
                since: Zxid(0),
            },
            accepted_epoch: Epoch(0),
            current_epoch: Epoch(0),
            highest_seen_epoch: Epoch(0),
            log: Log::default(),
            committed: Zxid(0),
            applied: Zxid(0),
            applied_position: 0,
            election_epoch: 0,
            vote,
            state: State::Looking(Looking::new(now)),
            connections: 0,
            durable: Durable::default(),
            requests: Requests::default(),
            snapshot_requested: None,
            omitted: None,
            claimed_zxid: None,
            out: Ready::empty(0),
            options: setup.options,
        };
        for record in records {
            zab.replay(record);
        }
        assert!(
            !zab.has(BenchmarkMutant::SnapBeforeEpoch) || zab.log.last().epoch() <= zab.current_epoch,
            "the log ends in a later epoch than the current one; restore the data directory from another server"
        );
        branches::report(
            "zab/restart-between-epochs",
            zab.accepted_epoch > zab.current_epoch,
        );
        zab.durable.set(zab.watermarks());
        zab.look_for_leader();
        zab
    }

    fn replay(&mut self, record: Record) {
        match record {
            Record::AcceptedEpoch(epoch) => self.accepted_epoch = epoch,
            Record::CurrentEpoch(epoch) => self.current_epoch = epoch,
            Record::Txn(txn) => self.log.append(txn),
            Record::Synchronized { keep, txns, epoch } => {
                self.log.truncate(keep);
                txns.into_iter().for_each(|txn| self.log.append(txn));
                self.current_epoch = epoch;
            }
            Record::Snapshot(snapshot) => self.restore_snapshot(snapshot),
        }
    }

    pub(crate) fn is(&self, mutant: Mutant) -> bool {
        self.options.mutant == Some(mutant)
    }

    pub(crate) fn is_observer(&self) -> bool {
        !self.members.contains(&self.id)
    }

    /// A summary of the persistent state as it is in memory.
    pub(crate) fn watermarks(&self) -> Watermarks {
        Watermarks {
            last: self.log.last(),
            accepted_epoch: self.accepted_epoch,
            current_epoch: self.current_epoch,
        }
    }

    /// Whether the servers that satisfy `agrees` form a quorum of the voters.
    pub(crate) fn is_quorum(&self, agrees: impl Fn(NodeId) -> bool) -> bool {
        self.quorum(&self.members).is_reached(agrees)
    }

    pub(crate) fn quorum<'a>(&self, members: &'a [NodeId]) -> Quorum<'a> {
        Quorum {
            incoming: members,
            outgoing: &[],
        }
    }

    /// The number of servers that must log a proposal to commit it.
    pub(crate) fn majority(&self) -> usize {
        majority(self.members.len())
    }

    /// Allocates this server's part of a new connection ID.
    pub(crate) fn next_endpoint_id(&mut self) -> EndpointId {
        self.connections += 1;
        EndpointId {
            incarnation: self.incarnation,
            count: self.connections,
        }
    }

    pub(crate) fn send(&mut self, to: NodeId, message: Message) {
        self.out.messages.push((to, message));
    }

    pub(crate) fn send_frames(&mut self, to: NodeId, frames: Vec<Frame>) {
        for frame in frames {
            self.send(to, Message::Frame(frame));
        }
    }

    pub(crate) fn effect(&mut self, effect: Effect) {
        self.out.effects.push(effect);
    }

    /// Rejects a request from a local client.
    pub(crate) fn refuse(&mut self, id: RequestId, refusal: Refusal) {
        debug_assert!(self.is_local_request(id));
        self.effect(Effect::Refuse { id, refusal });
    }

    /// Whether this incarnation of this server received the request from its client.
    pub(crate) fn is_local_request(&self, id: RequestId) -> bool {
        id.node == self.id && id.incarnation == self.incarnation
    }

    fn record(&mut self, record: Record) {
        self.out.records.push(record);
        self.out.sync = true;
        if self.is(Mutant::AckBeforeSync) {
            self.durable.set(self.watermarks());
        }
    }

    /// Accepts `epoch`, which is a promise not to follow the leader of an earlier one.
    pub(crate) fn accept_epoch(&mut self, epoch: Epoch) {
        assert!(
            epoch > self.accepted_epoch || self.is_mutated(),
            "the accepted epoch must increase"
        );
        self.accepted_epoch = epoch;
        self.record(Record::AcceptedEpoch(self.accepted_epoch_to_persist()));
        if self.is(Mutant::EpochBeforeHistory) && matches!(self.state, State::Learning(_)) {
            self.record(Record::CurrentEpoch(epoch));
        }
    }

    /// Sets the current epoch and leaves the log unchanged.
    pub(crate) fn set_current_epoch(&mut self, epoch: Epoch) {
        self.current_epoch = epoch;
        self.record(Record::CurrentEpoch(self.current_epoch_to_persist()));
    }

    fn accepted_epoch_to_persist(&self) -> Epoch {
        match self.is(Mutant::AcceptedEpochNotPersisted) {
            true => Epoch(0),
            false => self.accepted_epoch,
        }
    }

    fn current_epoch_to_persist(&self) -> Epoch {
        match self.is(Mutant::CurrentEpochNotPersisted) {
            true => Epoch(0),
            false => self.current_epoch,
        }
    }

    /// Logs a proposal.
    pub(crate) fn append(&mut self, txn: Txn) {
        self.log.append(txn.clone());
        self.record(Record::Txn(txn));
    }

    /// Adopts the history of the leader of `epoch`: replaces the log after `keep` with `txns` and sets the
    /// current epoch, in a single record (DSN paper, phase 2, "atomically").
    pub(crate) fn adopt_history(&mut self, keep: Zxid, txns: Vec<Txn>, epoch: Epoch) {
        // A committed transaction is in the history of every later leader (DSN paper, "agreement"), so only a
        // mutant can delete one.
        assert!(
            keep >= self.committed || self.is_mutated(),
            "a committed transaction was deleted"
        );
        let last = self.log.last();
        self.log.truncate(keep);
        self.clamp_to_log();
        if self.has(BenchmarkMutant::DiffNotForwarded) {
            self.omitted = txns
                .first()
                .zip(txns.last())
                .map(|(first, last)| first.zxid..=last.zxid);
        }
        for txn in &txns {
            self.log.append(txn.clone());
        }
        self.current_epoch = epoch;
        self.durable.log_replaced();
        let epoch = self.current_epoch_to_persist();
        let keep = if self.is(Mutant::TruncNotPersisted) {
            last
        } else {
            keep
        };
        self.record(Record::Synchronized { keep, txns, epoch });
    }

    /// Like `adopt_history`, after a `Snap`. The snapshot is already installed in the log.
    pub(crate) fn adopt_snapshot(&mut self, txns: Vec<Txn>, epoch: Epoch) {
        for txn in txns {
            self.log.append(txn);
        }
        if !self.has(BenchmarkMutant::SnapBeforeEpoch) {
            self.current_epoch = epoch;
        }
        self.durable.log_replaced();
        if self.is(Mutant::SnapNotPersisted) {
            return self.record(Record::CurrentEpoch(epoch));
        }
        self.rewrite_records();
    }

    /// Clamps the committed and applied positions to the log. Only a mutant deletes applied transactions, but
    /// the server must keep running.
    fn clamp_to_log(&mut self) {
        let (last, position) = (self.log.last(), self.log.last_position());
        self.committed = self.committed.min(last);
        if self.applied_position > position {
            (self.applied, self.applied_position) = (last, position);
        }
    }

    /// Replaces the write-ahead log with the snapshot, the transactions after it and the epochs.
    pub(crate) fn rewrite_records(&mut self) {
        let snapshot = self.log.snapshot().cloned().map(Record::Snapshot);
        let txns = self.log.after(self.log.snapshot_position());
        let txns: Vec<_> = txns.cloned().map(Record::Txn).collect();
        self.out.records.clear();
        self.out.records.extend(snapshot);
        self.out.records.extend(txns);
        self.out
            .records
            .push(Record::AcceptedEpoch(self.accepted_epoch_to_persist()));
        self.out.replace_log = true;
        self.record(Record::CurrentEpoch(self.current_epoch_to_persist()));
    }

    /// Applies committed transactions and serves the reads that were waiting for them. Only locally durable
    /// transactions are applied, so a snapshot never contains one that a crash could remove from the log.
    pub(crate) fn apply_committed(&mut self) {
        let durable = self.durable.watermarks().last;
        let limit = match self.is(Mutant::AnswerBeforeCommit) && matches!(self.state, State::Leading(_)) {
            true => durable,
            false => self.committed.min(durable),
        };
        loop {
            let position = self.applied_position + 1;
            let next = |position| self.log.get(position).filter(|txn| txn.zxid <= limit).cloned();
            let Some(txn) = next(position) else { break };
            let swapped = self
                .is(Mutant::CommitsOutOfOrder)
                .then(|| next(position + 1))
                .flatten();
            for txn in swapped.into_iter().chain([txn]) {
                self.applied = self.applied.max(txn.zxid);
                self.applied_position += 1;
                self.apply(txn);
            }
            self.serve_waiting_reads();
        }
        self.request_snapshot_if_due();
    }

    fn apply(&mut self, txn: Txn) {
        let version = Version(txn.zxid.0);
        let id = txn.payload.id();
        let mine = self.is_local_request(id);
        if mine {
            self.requests.close(id);
        }
        match txn.payload {
            Payload::Command { command, .. } => self.effect(Effect::Apply {
                version,
                origin: mine.then_some(id),
                command,
            }),
            Payload::Read { query, .. } if mine => self.effect(Effect::Read { id, query }),
            Payload::Read { .. } => {}
            Payload::Observers { observers, .. } => self.apply_observers(txn.zxid, observers),
        }
    }

    /// Commits all transactions up to `zxid`.
    pub(crate) fn commit(&mut self, zxid: Zxid) {
        self.committed = self.committed.max(zxid);
        self.apply_committed();
    }

    /// Returns the output that has accumulated since the last call.
    pub(crate) fn take_ready(&mut self) -> Ready<Message, Record> {
        if !self.out.records.is_empty() {
            self.out.position += 1;
            self.durable.submitted(self.out.position, self.watermarks());
        }
        let position = self.out.position;
        std::mem::replace(&mut self.out, Ready::empty(position))
    }
}
