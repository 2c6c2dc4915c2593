//! The recent changes, which trigger watches. They are part of the state, so that no watch misses a change that arrived
//! in a snapshot.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::Version;

/// The number of changes that are kept. A watcher that falls further behind is disconnected.
const KEPT_MAX: usize = 10_000;

/// A change of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The node's path.
    pub path: String,
    /// The type of change.
    pub what: What,
}

/// The type of a change to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum What {
    /// It was created.
    Created,
    /// It was deleted.
    Deleted,
    /// Its data was replaced.
    Set,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Changes {
    kept: VecDeque<(Version, Change)>,
    /// The version of the last discarded change.
    forgotten: Version,
}

impl Changes {
    pub(crate) fn note(&mut self, version: Version, path: &str, what: What) {
        let path = path.to_owned();
        self.kept.push_back((version, Change { path, what }));
        if self.kept.len() > KEPT_MAX
            && let Some((version, _)) = self.kept.pop_front()
        {
            self.forgotten = version;
        }
    }

    /// Discards the changes of a version that is rolled back.
    pub(crate) fn undo(&mut self, version: Version) {
        while self.kept.back().is_some_and(|(last, _)| *last == version) {
            self.kept.pop_back();
        }
    }

    /// The changes after a version, or `None` if some of them were discarded.
    pub(crate) fn since(&self, version: Version) -> Option<Vec<(Version, Change)>> {
        let from = self.kept.partition_point(|(of, _)| *of <= version);
        (version >= self.forgotten).then(|| self.kept.range(from..).cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_too_far_behind_gets_no_partial_changes() {
        let mut changes = Changes::default();
        for version in 1..=KEPT_MAX as u64 + 5 {
            changes.note(Version(version), "/a", What::Set);
        }
        assert_eq!(changes.since(Version(4)), None);
        assert_eq!(changes.since(Version(5)).unwrap().len(), KEPT_MAX);
        assert_eq!(changes.since(Version(KEPT_MAX as u64 + 4)).unwrap().len(), 1);
    }
}
