//! The log of one node, which may have holes.

use std::collections::BTreeMap;

use crate::Footprint;
use crate::message::{Entry, Index, Needed, Payload, Snapshot, Term};

/// A node's in-memory log.
#[derive(Debug, Default)]
pub(crate) struct Log {
    /// The entries up to here have been compacted.
    base: Index,
    stored: BTreeMap<Index, StoredEntry>,
    /// The latest snapshot. Its index is at least `base`.
    snapshot: Option<Snapshot>,
    /// The end of the committed prefix: all entries up to here are known to be committed.
    committed_prefix: Index,
    /// The last entry known to be committed.
    last_committed: Index,
    /// The last committed write to each key.
    writers: BTreeMap<u32, Index>,
}

/// An entry with its local metadata.
#[derive(Debug)]
pub(crate) struct StoredEntry {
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
        self.stored
            .last_key_value()
            .map_or(self.base, |(index, _)| *index)
    }

    pub(crate) fn committed_prefix(&self) -> Index {
        self.committed_prefix
    }

    pub(crate) fn last_committed(&self) -> Index {
        self.last_committed
    }

    pub(crate) fn get(&self, index: Index) -> Option<&StoredEntry> {
        self.stored.get(&index)
    }

    /// Stores an entry, unless its index has been compacted.
    pub(crate) fn put(&mut self, index: Index, stored: StoredEntry) {
        if index > self.base {
            self.stored.insert(index, stored);
        }
    }

    /// Drops the ghost entries: those after `last` from terms before `term`.
    pub(crate) fn drop_ghosts(&mut self, last: Index, term: Term) {
        self.stored
            .retain(|index, stored| *index <= last || stored.entry.term >= term);
    }

    /// Marks an entry as committed, if it is stored.
    pub(crate) fn commit(&mut self, index: Index) {
        let Some(stored) = self.stored.get_mut(&index).filter(|stored| !stored.committed) else {
            return;
        };
        stored.committed = true;
        self.last_committed = self.last_committed.max(index);
        if stored.footprint.writes {
            for key in &stored.footprint.keys {
                let last = self.writers.entry(*key).or_default();
                *last = index.max(*last);
            }
        }
        while self
            .stored
            .get(&self.committed_prefix.next())
            .is_some_and(|stored| stored.committed)
        {
            self.committed_prefix = self.committed_prefix.next();
        }
    }

    /// The committed entries after the committed prefix.
    pub(crate) fn committed_beyond(&self) -> Vec<Index> {
        let after = self.stored.range(self.committed_prefix.next()..);
        let committed = after.filter(|(_, stored)| stored.committed);
        committed.map(|(index, _)| *index).collect()
    }

    /// The entries that a node must apply to reflect every committed write to `key`.
    pub(crate) fn needed_for(&self, key: u32) -> Needed {
        let writer = self.writers.get(&key).filter(|index| **index > self.base);
        writer.map_or(Needed::All(self.base), |index| Needed::Entry(*index))
    }

    /// The stored entries from `first` on.
    pub(crate) fn entries_from(&self, first: Index) -> impl Iterator<Item = (Index, &Entry)> {
        let stored = self.stored.range(first..);
        stored.map(|(index, stored)| (*index, &stored.entry))
    }

    /// The entries of `first..end`, up to the first hole. Returns at most `most` entries and about `max_bytes`, but at
    /// least one entry if there is any.
    pub(crate) fn range(&self, first: Index, end: Index, most: usize, max_bytes: usize) -> Vec<Entry> {
        let mut bytes = 0;
        let stored = (first.0..end.0).map_while(|index| self.stored.get(&Index(index)));
        let fits = |entry: &&Entry| {
            let fits = bytes < max_bytes;
            bytes += entry.payload.approximate_bytes();
            fits
        };
        let entries = stored.take(most).map(|stored| &stored.entry);
        entries.take_while(fits).cloned().collect()
    }

    /// The footprints of the entries in `first..end`, which must have no holes.
    pub(crate) fn footprints(&self, first: Index, end: Index) -> Vec<Footprint> {
        let stored = self.stored.range(first..end);
        stored.map(|(_, stored)| stored.footprint.clone()).collect()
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
            self.stored = self.stored.split_off(&base.next());
            self.base = base;
            self.writers.retain(|_, index| *index > base);
        }
        if snapshot.index > self.committed_prefix {
            self.committed_prefix = snapshot.index;
            // Entries after the snapshot may already be committed, and extend the prefix.
            while self
                .stored
                .get(&self.committed_prefix.next())
                .is_some_and(|stored| stored.committed)
            {
                self.committed_prefix = self.committed_prefix.next();
            }
        }
        self.snapshot = Some(snapshot);
    }
}

/// An entry that fills a hole.
pub(crate) const NOOP: Payload = Payload::Noop;

#[cfg(test)]
mod tests {
    use super::*;

    fn log(entries: &[(u64, u64)]) -> Log {
        let mut log = Log::default();
        for (index, term) in entries {
            let stored = StoredEntry {
                entry: Entry {
                    term: Term(*term),
                    payload: NOOP,
                },
                footprint: Footprint::new(vec![*index % 2], true),
                position: 0,
                committed: false,
            };
            log.put(Index(*index), stored);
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
            (log.committed_prefix(), log.committed_beyond()),
            (Index(0), vec![Index(3), Index(5)])
        );
        assert_eq!(log.needed_for(1), Needed::Entry(Index(5)));
        [1, 2].into_iter().for_each(|index| log.commit(Index(index)));
        assert_eq!(
            (log.committed_prefix(), log.committed_beyond()),
            (Index(3), vec![Index(5)])
        );
        log.compact(snapshot(4), 1);
        assert_eq!((log.committed_prefix(), log.base()), (Index(5), Index(3)));
        assert_eq!(
            log.needed_for(0),
            Needed::All(Index(3)),
            "the write was compacted"
        );
    }

    #[test]
    fn entries_of_earlier_terms_after_the_merged_log_are_dropped() {
        let mut log = log(&[(1, 1), (2, 1), (3, 1), (4, 2)]);
        log.drop_ghosts(Index(2), Term(2));
        let left: Vec<u64> = log.entries_from(Index(1)).map(|(index, _)| index.0).collect();
        assert_eq!(left, [1, 2, 4]);
    }

    #[test]
    fn a_range_stops_at_the_first_hole() {
        let log = log(&[(1, 1), (2, 1), (4, 1)]);
        let count = |first, end, most, bytes| log.range(Index(first), Index(end), most, bytes).len();
        assert_eq!(count(1, 9, 9, 999), 2);
        assert_eq!(count(1, 9, 1, 999), 1);
        assert_eq!(count(1, 9, 9, 1), 1, "at least one");
        assert_eq!(count(3, 9, 9, 999), 0);
    }
}
