//! What a node holds, and its disk. A value is shown, and vouched for, when it is on disk and not before: what was shown
//! once is still there after a restart.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::NodeId;

use crate::message::{Cell, Message, Record};
use crate::{Mutant, Quorum, Stamp};

/// A record that was written down, and who waits to hear that it is on disk.
#[derive(Clone, Copy, Debug)]
struct Written {
    record: Record,
    then: Option<(NodeId, Message)>,
}

/// What a node holds.
#[derive(Debug, Default)]
pub(crate) struct Shelf {
    /// Its registers, as they are on disk.
    registers: BTreeMap<u64, Cell>,
    /// Writes for replicas that could not be reached.
    hints: BTreeMap<(NodeId, u64), Cell>,
    /// Records of the next batch.
    new: Vec<Written>,
    /// Batches on their way to the disk, by their position.
    on_their_way: VecDeque<(u64, Vec<Written>)>,
    /// How many records the log has, void ones among them.
    records: usize,
}

impl Shelf {
    pub(crate) fn register(&self, key: u64) -> Option<Cell> {
        self.registers.get(&key).copied()
    }

    /// Some hints, with the replicas that they are for.
    pub(crate) fn hints(&self) -> impl Iterator<Item = (NodeId, u64, Cell)> + '_ {
        self.hints.iter().map(|((home, key), cell)| (*home, *key, *cell))
    }

    /// The replica has it now. A later write may have come meanwhile, which it has not.
    pub(crate) fn forget_hint(&mut self, home: NodeId, key: u64, stamp: Stamp) {
        if self
            .hints
            .get(&(home, key))
            .is_some_and(|cell| cell.stamp <= stamp)
        {
            self.hints.remove(&(home, key));
        }
    }

    /// The records of the next batch are those that were handed out as `position`.
    pub(crate) fn handed_out(&mut self, position: u64) {
        self.on_their_way
            .push_back((position, std::mem::take(&mut self.new)));
    }

    /// The records that alone matter: one for each register and hint, whether on disk or on its way.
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
    /// What it has on disk of a register: its own, or what it keeps of it for another replica.
    pub(crate) fn held(&self, home: NodeId, key: u64) -> Option<Cell> {
        match home == self.id {
            true => self.shelf.register(key),
            false => self.shelf.hints.get(&(home, key)).copied(),
        }
    }

    /// Keeps a value unless there is a later one, and tells `from` when it, or that, is on disk.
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

    /// Takes over what earlier lives have left on disk.
    pub(crate) fn replay(&mut self, records: Vec<Record>) {
        self.shelf.records = records.len();
        records.into_iter().for_each(|record| self.show(record));
    }

    /// Everything up to `position` is on disk.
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

    /// Takes over what is on disk, where it is later than what is there.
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

    /// Writes the log anew when most of it is void.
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
