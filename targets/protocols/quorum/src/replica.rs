//! Replica storage. A value is exposed and acknowledged only once it is durable, so it survives a restart.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::{NodeId, Version};

use crate::message::{Cell, Message, Record};
use crate::{Mutant, Quorum, Stamp};

/// A record that is not yet durable, and the acknowledgment to send when it is.
#[derive(Clone, Copy, Debug)]
struct PendingWrite {
    record: Record,
    ack: Option<(NodeId, Message)>,
}

/// A node's registers and hints.
#[derive(Debug, Default)]
pub(crate) struct Storage {
    /// The durable values of its registers.
    registers: BTreeMap<u64, Cell>,
    /// Writes stored for unreachable replicas.
    hints: BTreeMap<(NodeId, u64), Cell>,
    /// Records of the next batch.
    new: Vec<PendingWrite>,
    /// Batches that are being persisted, with their log positions.
    pending: VecDeque<(u64, Vec<PendingWrite>)>,
    /// The number of records in the log, including obsolete ones.
    records: usize,
}

impl Storage {
    /// The key, value and version of each register.
    pub(crate) fn registers(&self) -> Vec<(u64, i64, Version)> {
        self.registers
            .iter()
            .map(|(key, cell)| (*key, cell.value, cell.stamp.version()))
            .collect()
    }

    pub(crate) fn register(&self, key: u64) -> Option<Cell> {
        self.registers.get(&key).copied()
    }

    /// All hints, with their intended replicas.
    pub(crate) fn hints(&self) -> impl Iterator<Item = (NodeId, u64, Cell)> + '_ {
        self.hints.iter().map(|((home, key), cell)| (*home, *key, *cell))
    }

    /// Discards a delivered hint, unless a later write has replaced it.
    pub(crate) fn remove_hint(&mut self, home: NodeId, key: u64, stamp: Stamp) {
        if self
            .hints
            .get(&(home, key))
            .is_some_and(|cell| cell.stamp <= stamp)
        {
            self.hints.remove(&(home, key));
        }
    }

    /// Records that the current batch was passed to the host as log position `position`.
    pub(crate) fn submit_batch(&mut self, position: u64) {
        self.pending.push_back((position, std::mem::take(&mut self.new)));
    }

    /// The compacted log: the latest record for each register and hint, whether durable or pending.
    fn compacted(&self, me: NodeId) -> Vec<Record> {
        let registers = self.registers.iter().map(|(key, cell)| ((me, *key), *cell));
        let hints = self.hints.iter().map(|(place, cell)| (*place, *cell));
        let mut latest: BTreeMap<(NodeId, u64), Cell> = registers.chain(hints).collect();
        let batches = self.pending.iter().map(|(_, batch)| batch);
        for PendingWrite { record, .. } in batches.chain([&self.new]).flatten() {
            let held = latest.entry((record.home, record.key)).or_insert(record.cell);
            if held.stamp < record.cell.stamp {
                *held = record.cell;
            }
        }
        let record = |((home, key), cell)| Record { home, key, cell };
        latest.into_iter().map(record).collect()
    }
}

impl Quorum {
    /// The durable value of a register: this node's own, or its hint for replica `home`.
    pub(crate) fn held(&self, home: NodeId, key: u64) -> Option<Cell> {
        match home == self.id {
            true => self.storage.register(key),
            false => self.storage.hints.get(&(home, key)).copied(),
        }
    }

    /// Stores a value unless there is a later version, and sends `ack` to `from` once either is durable.
    pub(crate) fn persist(&mut self, record: Record, from: NodeId, ack: Message) {
        let held = self.held(record.home, record.key);
        if held.is_some_and(|held| held.stamp >= record.cell.stamp) && !self.is(Mutant::OlderReplacesNewer) {
            self.send(from, ack);
            return;
        }
        self.out.records.push(record);
        self.out.sync = true;
        self.storage.records += 1;
        let is_early = self.is(Mutant::AckBeforeSync);
        self.storage.new.push(PendingWrite {
            record,
            ack: (!is_early).then_some((from, ack)),
        });
        if is_early {
            self.apply(record);
            self.send(from, ack);
        }
    }

    /// Replays the log after a restart.
    pub(crate) fn replay(&mut self, records: Vec<Record>) {
        self.storage.records = records.len();
        records.into_iter().for_each(|record| self.apply(record));
    }

    /// Applies and acknowledges the records that are durable up to `position`.
    pub(crate) fn on_persisted(&mut self, position: u64) {
        while let Some((_, batch)) = self.storage.pending.pop_front_if(|(at, _)| *at <= position) {
            for PendingWrite { record, ack } in batch {
                self.apply(record);
                if let Some((to, message)) = ack {
                    self.send(to, message);
                }
            }
        }
    }

    /// Applies a durable record, if its version is later than the current one.
    pub(crate) fn apply(&mut self, record: Record) {
        let Record { home, key, cell } = record;
        let held = match home == self.id {
            true => self.storage.registers.entry(key).or_insert(cell),
            false => self.storage.hints.entry((home, key)).or_insert(cell),
        };
        assert!(
            held.stamp != cell.stamp || held.value == cell.value || self.options.mutant.is_some(),
            "two values of one version"
        );
        if held.stamp < cell.stamp || self.options.mutant == Some(Mutant::OlderReplacesNewer) {
            *held = cell;
        }
    }

    /// Compacts the log when most of it is obsolete.
    pub(crate) fn compact_if_due(&mut self) {
        let live = self.storage.registers.len() + self.storage.hints.len();
        if self.storage.new.is_empty()
            || self.storage.records < 2 * live + self.options.compaction_threshold_records
        {
            return;
        }
        self.out.records = self.storage.compacted(self.id);
        self.out.replace_log = true;
        self.storage.records = self.out.records.len();
    }
}
