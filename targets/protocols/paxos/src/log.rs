//! The values that a node has accepted or knows to be chosen, by slot. Unlike a Raft log, it can have gaps.

use std::collections::BTreeMap;

use crate::Ballot;
use crate::message::{Slot, Snapshot, Value, Vote};

/// The log of one node.
#[derive(Debug, Default)]
pub(crate) struct Log {
    /// The slots up to here have been compacted.
    base: Slot,
    entries: BTreeMap<Slot, Entry>,
    /// Covers all slots up to its own, which is `base` or later.
    snapshot: Option<Snapshot>,
}

/// An accepted proposal, and when it becomes durable.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) vote: Vote,
    /// The write-ahead log position of its record.
    pub(crate) position: u64,
}

impl Log {
    pub(crate) fn base(&self) -> Slot {
        self.base
    }

    /// The last occupied slot, or the base if the log is empty.
    pub(crate) fn last(&self) -> Slot {
        self.entries.last_key_value().map_or(self.base, |(slot, _)| *slot)
    }

    /// The last slot before the first gap.
    pub(crate) fn last_before_gap(&self) -> Slot {
        let entries = self.entries.keys().zip(self.base.0 + 1..);
        let contiguous = entries.take_while(|(slot, expected)| slot.0 == *expected);
        contiguous.last().map_or(self.base, |(slot, _)| *slot)
    }

    pub(crate) fn get(&self, slot: Slot) -> Option<&Entry> {
        self.entries.get(&slot)
    }

    /// The value in `slot`, if it is known to be chosen.
    pub(crate) fn chosen(&self, slot: Slot) -> Option<&Value> {
        let vote = &self.entries.get(&slot)?.vote;
        (vote.ballot == Ballot::CHOSEN).then_some(&vote.value)
    }

    /// Stores a proposal, unless the slot has been compacted.
    pub(crate) fn put(&mut self, slot: Slot, vote: Vote, position: u64) {
        if slot > self.base {
            self.entries.insert(slot, Entry { vote, position });
        }
    }

    /// Marks the value in `slot` as chosen. This is not persisted, because it can be learned again after a
    /// restart.
    pub(crate) fn mark_chosen(&mut self, slot: Slot) {
        if let Some(entry) = self.entries.get_mut(&slot) {
            entry.vote.ballot = Ballot::CHOSEN;
        }
    }

    /// All stored proposals from `first` on.
    pub(crate) fn votes_from(&self, first: Slot) -> Vec<(Slot, Vote)> {
        let entries = self.entries.range(first..);
        entries.map(|(slot, entry)| (*slot, entry.vote.clone())).collect()
    }

    /// The values in `first..end` up to the first gap, limited to `max_slots` and about `max_bytes`. Returns
    /// at least one value if any exists.
    pub(crate) fn values(&self, first: Slot, end: Slot, max_slots: usize, max_bytes: usize) -> Vec<Value> {
        let mut bytes = 0;
        let entries = (first.0..end.0).map_while(|slot| self.entries.get(&Slot(slot)));
        let fits = |value: &&Value| {
            let fits = bytes < max_bytes;
            bytes += value.approximate_bytes();
            fits
        };
        let values = entries.take(max_slots).map(|entry| &entry.vote.value);
        values.take_while(fits).cloned().collect()
    }

    pub(crate) fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshot.as_ref()
    }

    pub(crate) fn snapshot_slot(&self) -> Slot {
        self.snapshot.as_ref().map_or(Slot(0), |snapshot| snapshot.slot)
    }

    /// Replaces the log up to the snapshot's slot with `snapshot`, but retains the last `keep` of those
    /// slots.
    pub(crate) fn compact(&mut self, snapshot: Snapshot, keep: u64) {
        let base = Slot(snapshot.slot.0.saturating_sub(keep));
        if base > self.base {
            self.entries = self.entries.split_off(&base.next());
            self.base = base;
        }
        self.snapshot = Some(snapshot);
    }

    /// The stored proposals after the snapshot.
    pub(crate) fn after_snapshot(&self) -> Vec<(Slot, Vote)> {
        self.votes_from(self.snapshot_slot().next())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(slots: &[u64]) -> Log {
        let mut log = Log::default();
        for slot in slots {
            let vote = Vote {
                ballot: Ballot(1),
                value: Value::Noop,
            };
            log.put(Slot(*slot), vote, 0);
        }
        log
    }

    fn snapshot(slot: u64) -> Snapshot {
        Snapshot {
            slot: Slot(slot),
            data: Vec::new(),
        }
    }

    #[test]
    fn a_range_of_values_ends_at_the_first_gap() {
        let log = log(&[1, 2, 3, 5, 6]);
        assert_eq!((log.last(), log.last_before_gap()), (Slot(6), Slot(3)));
        let count = |first, end, slots, bytes| log.values(Slot(first), Slot(end), slots, bytes).len();
        assert_eq!(count(2, 9, 9, 999), 2);
        assert_eq!(count(5, 6, 9, 999), 1);
        assert_eq!(count(4, 9, 9, 999), 0);
        assert_eq!(count(1, 9, 2, 999), 2);
        assert_eq!(count(1, 9, 9, 1), 1, "one at least");
    }

    #[test]
    fn a_snapshot_keeps_a_tail_and_what_comes_after_it() {
        let mut log = log(&[1, 2, 3, 4, 6]);
        log.compact(snapshot(4), 2);
        assert_eq!((log.base(), log.last()), (Slot(2), Slot(6)));
        assert_eq!(log.after_snapshot().len(), 1);
        log.compact(snapshot(9), 0);
        assert_eq!((log.last(), log.last_before_gap()), (Slot(9), Slot(9)));
        log.put(
            Slot(7),
            Vote {
                ballot: Ballot(9),
                value: Value::Noop,
            },
            0,
        );
        assert!(log.get(Slot(7)).is_none(), "the slot is compacted");
    }
}
