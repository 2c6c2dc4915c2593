//! The log of one node, which may have holes.

use std::collections::BTreeMap;

use crate::Footprint;
use crate::message::{Entry, Index, Needed, Payload, Snapshot, Term};

/// A node's in-memory log.
#[derive(Debug, Default)]
pub(crate) struct Log {
    /// The entries up to here have been compacted.
    base: Index,
    held: BTreeMap<Index, Held>,
    /// The latest snapshot. Its index is at least `base`.
    snapshot: Option<Snapshot>,
    /// The end of the committed prefix: all entries up to here are known to be committed.
    whole: Index,
    /// The last entry known to be committed.
    last_committed: Index,
    /// The last committed write to each key.
    writers: BTreeMap<u32, Index>,
}

/// An entry with its local metadata.
#[derive(Debug)]
pub(crate) struct Held {
    pub(crate) entry: Entry,
    pub(crate) footprint: Footprint,
    /// The log position that makes the entry durable.
    pub(crate) position: u64,
    /// Whether it is known to be committed.
    pub(crate) committed: bool,
}

impl Log {
    pub(crate) fn base(&self) -> Index {
        self.base
    }

    /// The highest stored index, or `base` if there are no entries.
    pub(crate) fn last(&self) -> Index {
        self.held.last_key_value().map_or(self.base, |(index, _)| *index)
    }

    pub(crate) fn whole(&self) -> Index {
        self.whole
    }

    pub(crate) fn last_committed(&self) -> Index {
        self.last_committed
    }

    pub(crate) fn get(&self, index: Index) -> Option<&Held> {
        self.held.get(&index)
    }

    /// Stores an entry, unless its index has been compacted.
    pub(crate) fn put(&mut self, index: Index, held: Held) {
        if index > self.base {
            self.held.insert(index, held);
        }
    }

    /// Drops the ghost entries: those after `last` from terms before `term`.
    pub(crate) fn drop_ghosts(&mut self, last: Index, term: Term) {
        self.held
            .retain(|index, held| *index <= last || held.entry.term >= term);
    }

    /// Marks an entry as committed, if it is stored.
    pub(crate) fn commit(&mut self, index: Index) {
        let Some(held) = self.held.get_mut(&index).filter(|held| !held.committed) else {
            return;
        };
        held.committed = true;
        self.last_committed = self.last_committed.max(index);
        if held.footprint.writes {
            for key in &held.footprint.keys {
                let last = self.writers.entry(*key).or_default();
                *last = index.max(*last);
            }
        }
        while self
            .held
            .get(&self.whole.next())
            .is_some_and(|held| held.committed)
        {
            self.whole = self.whole.next();
        }
    }

    /// The committed entries after the committed prefix.
    pub(crate) fn committed_beyond(&self) -> Vec<Index> {
        let after = self.held.range(self.whole.next()..);
        let committed = after.filter(|(_, held)| held.committed);
        committed.map(|(index, _)| *index).collect()
    }

    /// The entries that a node must apply to reflect every committed write to `key`.
    pub(crate) fn needed_for(&self, key: u32) -> Needed {
        let writer = self.writers.get(&key).filter(|index| **index > self.base);
        writer.map_or(Needed::All(self.base), |index| Needed::Entry(*index))
    }

    /// The stored entries from `first` on.
    pub(crate) fn entries_from(&self, first: Index) -> impl Iterator<Item = (Index, &Entry)> {
        let held = self.held.range(first..);
        held.map(|(index, held)| (*index, &held.entry))
    }

    /// The entries of `first..end`, up to the first hole. Returns at most `most` entries and about `max_bytes`, but at
    /// least one entry if there is any.
    pub(crate) fn row(&self, first: Index, end: Index, most: usize, max_bytes: usize) -> Vec<Entry> {
        let mut bytes = 0;
        let held = (first.0..end.0).map_while(|index| self.held.get(&Index(index)));
        let fits = |entry: &&Entry| {
            let fits = bytes < max_bytes;
            bytes += entry.payload.approximate_bytes();
            fits
        };
        let entries = held.take(most).map(|held| &held.entry);
        entries.take_while(fits).cloned().collect()
    }

    /// The footprints of the entries in `first..end`, which must have no holes.
    pub(crate) fn footprints(&self, first: Index, end: Index) -> Vec<Footprint> {
        let held = self.held.range(first..end);
        held.map(|(_, held)| held.footprint.clone()).collect()
    }

    pub(crate) fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshot.as_ref()
    }

    pub(crate) fn snapshot_index(&self) -> Index {
        self.snapshot.as_ref().map_or(Index(0), |snapshot| snapshot.index)
    }

    /// Stores `snapshot` and discards the entries that it covers, except for the last `keep`.
    pub(crate) fn compact(&mut self, snapshot: Snapshot, keep: u64) {
        let base = Index(snapshot.index.0.saturating_sub(keep));
        if base > self.base {
            self.held = self.held.split_off(&base.next());
            self.base = base;
            self.writers.retain(|_, index| *index > base);
        }
        if snapshot.index > self.whole {
            self.whole = snapshot.index;
            // Entries after the snapshot may already be committed, and extend the prefix.
            while self
                .held
                .get(&self.whole.next())
                .is_some_and(|held| held.committed)
            {
                self.whole = self.whole.next();
            }
        }
        self.snapshot = Some(snapshot);
    }
}

/// An entry that fills a hole.
pub(crate) const HOLE: Payload = Payload::Noop;

#[cfg(test)]
mod tests {
    use super::*;

    fn log(entries: &[(u64, u64)]) -> Log {
        let mut log = Log::default();
        for (index, term) in entries {
            let held = Held {
                entry: Entry {
                    term: Term(*term),
                    payload: HOLE,
                },
                footprint: Footprint::new(vec![*index % 2], true),
                position: 0,
                committed: false,
            };
            log.put(Index(*index), held);
        }
        log
    }

    fn snapshot(index: u64) -> Snapshot {
        Snapshot {
            index: Index(index),
            data: Vec::new(),
        }
    }

    #[test]
    fn entries_are_committed_in_any_order() {
        let mut log = log(&[(1, 1), (2, 1), (3, 1), (5, 1)]);
        [3, 5, 4].into_iter().for_each(|index| log.commit(Index(index)));
        assert_eq!(
            (log.whole(), log.committed_beyond()),
            (Index(0), vec![Index(3), Index(5)])
        );
        assert_eq!(log.needed_for(1), Needed::Entry(Index(5)));
        [1, 2].into_iter().for_each(|index| log.commit(Index(index)));
        assert_eq!((log.whole(), log.committed_beyond()), (Index(3), vec![Index(5)]));
        log.compact(snapshot(4), 1);
        assert_eq!((log.whole(), log.base()), (Index(5), Index(3)));
        assert_eq!(
            log.needed_for(0),
            Needed::All(Index(3)),
            "the log no longer tells"
        );
    }

    #[test]
    fn ghosts_are_what_earlier_terms_left_behind_the_merged_log() {
        let mut log = log(&[(1, 1), (2, 1), (3, 1), (4, 2)]);
        log.drop_ghosts(Index(2), Term(2));
        let left: Vec<u64> = log.entries_from(Index(1)).map(|(index, _)| index.0).collect();
        assert_eq!(left, [1, 2, 4]);
    }

    #[test]
    fn a_hole_ends_what_is_read_in_one_go() {
        let log = log(&[(1, 1), (2, 1), (4, 1)]);
        let count = |first, end, most, bytes| log.row(Index(first), Index(end), most, bytes).len();
        assert_eq!(count(1, 9, 9, 999), 2);
        assert_eq!(count(1, 9, 1, 999), 1);
        assert_eq!(count(1, 9, 9, 1), 1, "one at least");
        assert_eq!(count(3, 9, 9, 999), 0);
    }
}
