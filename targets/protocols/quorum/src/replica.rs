//! Replica storage. A value is exposed and acknowledged only once it is durable, so it survives a restart.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::NodeId;

use crate::message::{Cell, Message, Record};
use crate::{Mutant, Quorum, Stamp};

/// A record that is not yet durable, and the acknowledgment to send when it is.
#[derive(Clone, Copy, Debug)]
struct Written {
    record: Record,
    then: Option<(NodeId, Message)>,
}

/// A node's registers and hints.
#[derive(Debug, Default)]
pub(crate) struct Shelf {
    /// The durable values of its registers.
    registers: BTreeMap<u64, Cell>,
    /// Writes stored for unreachable replicas.
    hints: BTreeMap<(NodeId, u64), Cell>,
    /// Records of the next batch.
    new: Vec<Written>,
    /// Batches that are being persisted, with their log positions.
    on_their_way: VecDeque<(u64, Vec<Written>)>,
    /// The number of records in the log, including obsolete ones.
    records: usize,
}

impl Shelf {
    pub(crate) fn register(&self, key: u64) -> Option<Cell> {
        self.registers.get(&key).copied()
    }

    /// All hints, with their intended replicas.
    pub(crate) fn hints(&self) -> impl Iterator<Item = (NodeId, u64, Cell)> + '_ {
        self.hints.iter().map(|((home, key), cell)| (*home, *key, *cell))
    }

    /// Discards a delivered hint, unless a later write has replaced it.
    pub(crate) fn forget_hint(&mut self, home: NodeId, key: u64, stamp: Stamp) {
        if self
            .hints
            .get(&(home, key))
            .is_some_and(|cell| cell.stamp <= stamp)
        {
            self.hints.remove(&(home, key));
        }
    }

    /// Records that the current batch was passed to the host as log position `position`.
    pub(crate) fn handed_out(&mut self, position: u64) {
        self.on_their_way
            .push_back((position, std::mem::take(&mut self.new)));
    }

    /// The compacted log: the latest record for each register and hint, whether durable or pending.
    fn compacted(&self, me: NodeId) -> Vec<Record> {
        let registers = self.registers.iter().map(|(key, cell)| ((me, *key), *cell));
        let hints = self.hints.iter().map(|(place, cell)| (*place, *cell));
        let mut latest: BTreeMap<(NodeId, u64), Cell> = registers.chain(hints).collect();
        let batches = self.on_their_way.iter().map(|(_, batch)| batch);
        for Written { record, .. } in batches.chain([&self.new]).flatten() {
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
            true => self.shelf.register(key),
            false => self.shelf.hints.get(&(home, key)).copied(),
        }
    }

    /// Stores a value unless there is a later version, and sends `then` to `from` once either is durable.
    pub(crate) fn keep(&mut self, record: Record, from: NodeId, then: Message) {
        let held = self.held(record.home, record.key);
        if held.is_some_and(|held| held.stamp >= record.cell.stamp) && !self.is(Mutant::OlderReplacesNewer) {
            self.tell(from, then);
            return;
        }
        self.out.records.push(record);
        self.out.sync = true;
        self.shelf.records += 1;
        let is_early = self.is(Mutant::AckBeforeSync);
        self.shelf.new.push(Written {
            record,
            then: (!is_early).then_some((from, then)),
        });
        if is_early {
            self.show(record);
            self.tell(from, then);
        }
    }

    /// Replays the log after a restart.
    pub(crate) fn replay(&mut self, records: Vec<Record>) {
        self.shelf.records = records.len();
        records.into_iter().for_each(|record| self.show(record));
    }

    /// Applies and acknowledges the records that are durable up to `position`.
    pub(crate) fn on_persisted(&mut self, position: u64) {
        while let Some((_, batch)) = self.shelf.on_their_way.pop_front_if(|(at, _)| *at <= position) {
            for Written { record, then } in batch {
                self.show(record);
                if let Some((to, message)) = then {
                    self.tell(to, message);
                }
            }
        }
    }

    /// Applies a durable record, if its version is later than the current one.
    pub(crate) fn show(&mut self, record: Record) {
        let Record { home, key, cell } = record;
        let held = match home == self.id {
            true => self.shelf.registers.entry(key).or_insert(cell),
            false => self.shelf.hints.entry((home, key)).or_insert(cell),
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
        let live = self.shelf.registers.len() + self.shelf.hints.len();
        if self.shelf.new.is_empty()
            || self.shelf.records < 2 * live + self.options.compaction_threshold_records
        {
            return;
        }
        self.out.records = self.shelf.compacted(self.id);
        self.out.replace_log = true;
        self.shelf.records = self.out.records.len();
    }
}
