//! Logging, checkpoints and recovery.
//!
//! An undecided transaction never modifies the store, so there is no undo. An abort discards the redo record.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::{Ready, Setup, Time};

use crate::AtomicCommit;
use crate::coordinator::UnacknowledgedCommit;
use crate::locks::Locks;
use crate::message::{Checkpoint, Prepared, Record, TxnId};
use crate::mutants::Mutant;
use crate::options::Options;
use crate::participant::{Ended, ParticipantState, Participation};
use crate::store::Store;
use crate::termination::Termination;

impl<const PHASES: u8> AtomicCommit<PHASES> {
    /// Appends a log record. A forced record is synced before any message or task that waits for it.
    pub(crate) fn write(&mut self, record: Record, is_forced: bool) {
        self.out.records.push(record);
        self.out.sync |= is_forced;
        self.records_since_checkpoint += 1;
    }

    /// Periodically replaces the log with a checkpoint and the records that are still needed.
    pub(crate) fn checkpoint_if_due(&mut self) {
        if self.records_since_checkpoint < self.options.checkpoint_records {
            return;
        }
        self.records_since_checkpoint = 0;
        let (state, version) = self.store.snapshot();
        let ended = self.ended.iter();
        let mut records = vec![Record::Checkpoint(Checkpoint {
            members: self.members.clone(),
            state,
            version,
            ended_before: self.ended_before.values().copied().collect(),
            ended: ended.map(|(id, ended)| (*id, ended.is_committed)).collect(),
        })];
        for (id, txn) in self.participating.iter().filter(|(_, txn)| txn.has_voted()) {
            records.push(Record::Prepared(txn.prepared(*id)));
            if txn.state == ParticipantState::PreCommitted {
                records.push(Record::PreCommitted(*id));
            }
        }
        records.extend(self.decisions());
        (self.out.records, self.out.replace_log, self.out.sync) = (records, true, true);
    }

    /// Recovers a node from its log.
    pub(crate) fn restore(setup: Setup<Options>, records: Vec<Record>, now: Time) -> Self {
        // A new node starts with a checkpoint, to persist its members.
        let records_since_checkpoint = match records.is_empty() {
            true => setup.options.checkpoint_records,
            false => records.len() as u64,
        };
        let mut node = Self {
            id: setup.id,
            incarnation: setup.incarnation,
            options: setup.options,
            members: setup.members,
            now,
            retries: Vec::new(),
            coordinating: BTreeMap::new(),
            unacknowledged: BTreeMap::new(),
            seq: 0,
            time: 0,
            store: Store::default(),
            locks: Locks::default(),
            participating: BTreeMap::new(),
            ended: BTreeMap::new(),
            ended_before: BTreeMap::new(),
            tasks: VecDeque::new(),
            deferred: VecDeque::new(),
            persisted: 0,
            records_since_checkpoint,
            out: Ready::empty(0),
        };
        for record in records {
            node.replay(record);
        }
        node.recover_in_doubt();
        node
    }

    fn replay(&mut self, record: Record) {
        match record {
            Record::Checkpoint(checkpoint) => {
                self.store = Store::restored(&checkpoint);
                self.members = checkpoint.members;
                let ends = checkpoint.ended_before.into_iter();
                self.ended_before = ends.map(|end| ((end.node, end.incarnation), end)).collect();
                let ended = checkpoint.ended.into_iter();
                self.ended = ended
                    .map(|(id, is_committed)| (id, written(is_committed)))
                    .collect();
            }
            Record::Prepared(prepared) => self.replay_prepared(prepared),
            Record::PreCommitted(id) => {
                if let Some(txn) = self.participating.get_mut(&id) {
                    txn.state = ParticipantState::PreCommitted;
                }
            }
            Record::Ended { id, is_committed } => {
                if let Some(txn) = self.participating.remove(&id)
                    && is_committed
                {
                    self.store.commit(txn.version, txn.part);
                }
                self.ended.insert(id, written(is_committed));
            }
            Record::Decided { .. } if self.is(Mutant::DecisionForgotten) => {}
            Record::Decided { id, participants } => {
                let decision = UnacknowledgedCommit {
                    pending: participants.into_iter().collect(),
                    retransmit_at: self.now,
                };
                self.unacknowledged.insert(id, decision);
            }
            Record::Acknowledged(id) => {
                self.unacknowledged.remove(&id);
            }
        }
    }

    fn replay_prepared(&mut self, prepared: Prepared) {
        let Prepared {
            id,
            age,
            participants,
            part,
            version,
        } = prepared;
        self.time = self.time.max(age.time);
        self.store.observe_version(version);
        let txn = Participation {
            age,
            participants,
            part,
            version,
            state: ParticipantState::Uncertain,
            since: self.now,
            termination: Termination::after_restart(self.now),
        };
        self.participating.insert(id, txn);
    }

    /// Reacquires the locks of in-doubt transactions. In 2PC, first aborts the transactions that this node coordinated
    /// and that have no commit record.
    fn recover_in_doubt(&mut self) {
        let is_aborted =
            |id: &TxnId| id.node == self.id && !Self::HAS_PRE_COMMIT && !self.unacknowledged.contains_key(id);
        let aborted: Vec<TxnId> = self.participating.keys().copied().filter(is_aborted).collect();
        for id in aborted {
            self.end(id, false);
        }
        if !self.is(Mutant::LocksForgotten) {
            for (id, txn) in &self.participating {
                self.locks.enqueue(*id, txn.part.lock_set());
            }
        }
    }
}

fn written(is_committed: bool) -> Ended {
    Ended {
        is_committed,
        is_logged: true,
    }
}
