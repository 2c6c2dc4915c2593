//! Logging, checkpoints and recovery.
//!
//! An undecided transaction never modifies the store, so there is no undo. An abort discards the redo record.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::{Ready, Setup, Time};

use crate::AtomicCommit;
use crate::coordinator::Untold;
use crate::locks::Locks;
use crate::message::{Checkpoint, Prepared, Record, TxnId};
use crate::mutants::Mutant;
use crate::options::Options;
use crate::participant::{Ended, Stage, Taken};
use crate::store::Store;
use crate::termination::Doubt;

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
        for (id, taken) in self.taken.iter().filter(|(_, taken)| taken.has_voted()) {
            records.push(Record::Prepared(taken.prepared(*id)));
            if taken.stage == Stage::PreCommitted {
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
            later: Vec::new(),
            open: BTreeMap::new(),
            untold: BTreeMap::new(),
            seq: 0,
            time: 0,
            store: Store::default(),
            locks: Locks::default(),
            taken: BTreeMap::new(),
            ended: BTreeMap::new(),
            ended_before: BTreeMap::new(),
            tasks: VecDeque::new(),
            held: VecDeque::new(),
            persisted: 0,
            records_since_checkpoint,
            out: Ready::empty(0),
        };
        for record in records {
            node.replay(record);
        }
        node.take_up();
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
                if let Some(taken) = self.taken.get_mut(&id) {
                    taken.stage = Stage::PreCommitted;
                }
            }
            Record::Ended { id, is_committed } => {
                if let Some(taken) = self.taken.remove(&id)
                    && is_committed
                {
                    self.store.commit(taken.version, taken.part);
                }
                self.ended.insert(id, written(is_committed));
            }
            Record::Decided { .. } if self.is(Mutant::DecisionForgotten) => {}
            Record::Decided { id, participants } => {
                let untold = Untold {
                    silent: participants.into_iter().collect(),
                    repeat_at: self.now,
                };
                self.untold.insert(id, untold);
            }
            Record::Acknowledged(id) => {
                self.untold.remove(&id);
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
        self.store.has_given(version);
        let taken = Taken {
            age,
            participants,
            part,
            version,
            stage: Stage::Uncertain,
            since: self.now,
            doubt: Doubt::after_restart(self.now),
        };
        self.taken.insert(id, taken);
    }

    /// Reacquires the locks of in-doubt transactions. In 2PC, first aborts the transactions that this node coordinated
    /// and that have no commit record.
    fn take_up(&mut self) {
        let is_aborted =
            |id: &TxnId| id.node == self.id && !Self::HAS_PRE_COMMIT && !self.untold.contains_key(id);
        let aborted: Vec<TxnId> = self.taken.keys().copied().filter(is_aborted).collect();
        for id in aborted {
            self.end(id, false);
        }
        if !self.is(Mutant::LocksForgotten) {
            for (id, taken) in &self.taken {
                self.locks.join(*id, taken.part.wants());
            }
        }
    }
}

fn written(is_committed: bool) -> Ended {
    Ended {
        is_committed,
        is_written: true,
    }
}
