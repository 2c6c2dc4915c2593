//! The writers of each value, and the version of each operation, which it reported itself or shares with another
//! operation of the same value.

use rustc_hash::FxHashMap;

use crate::history::{Action, History, Key, Op, Outcome, Value, VersionScope};
use crate::sort::SortByInts;

/// The writes of one value of one key that may have taken effect.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Writers {
    /// The first of them to be invoked, by position.
    pub(crate) first: u32,
    pub(crate) count: u32,
    /// The value's version and the position of the operation that reported it, if the value has a single write.
    version: Option<(u64, u32)>,
}

/// What is known of a history's values and versions. Ops are given by their position in it.
#[derive(Debug)]
pub(crate) struct WriteIndex<'a> {
    pub(crate) history: &'a History,
    writers: FxHashMap<(Key, Value), Writers>,
    /// Whether reported versions are used.
    has_versions: bool,
}

impl<'a> WriteIndex<'a> {
    pub(crate) fn new(history: &'a History) -> Self {
        Self::in_scope(history, VersionScope::PerKey)
    }

    /// Like [`new`](Self::new), with a version scope.
    pub(crate) fn in_scope(history: &'a History, versions: VersionScope) -> Self {
        let mut writers: FxHashMap<(Key, Value), Writers> = FxHashMap::default();
        for (position, op) in (0..).zip(&history.ops) {
            if let Some(value) = written(op) {
                let entry = writers.entry((op.key, value));
                let writers = entry.or_insert(Writers {
                    first: position,
                    count: 0,
                    version: None,
                });
                writers.count += 1;
                if op.invoked_ns < history.ops[writers.first as usize].invoked_ns {
                    writers.first = position;
                }
            }
        }
        let mut write_index = Self {
            history,
            writers,
            has_versions: versions != VersionScope::None,
        };
        // A write's own version takes precedence over those that reads report.
        write_index.learn(|op| op.outcome == Outcome::Ok && written(op).is_some());
        write_index.learn(|op| written(op).is_none());
        write_index
    }

    fn learn(&mut self, by: impl Fn(&Op) -> bool) {
        for (position, op) in (0..).zip(&self.history.ops).filter(|(_, op)| by(op)) {
            if let (Some(Some(value)), Some(version)) = (shown(op), self.reported_version(op))
                && let Some(writers) = self.writers.get_mut(&(op.key, value))
                && writers.count == 1
            {
                writers.version.get_or_insert((version, position));
            }
        }
    }

    pub(crate) fn op(&self, position: u32) -> &'a Op {
        &self.history.ops[position as usize]
    }

    /// The version that `op` itself reports.
    pub(crate) fn reported_version(&self, op: &Op) -> Option<u64> {
        op.version.filter(|_| self.has_versions).map(|version| version.0)
    }

    /// The writes of a value that may have happened, if any.
    pub(crate) fn writers(&self, key: Key, value: Value) -> Option<Writers> {
        self.writers.get(&(key, value)).copied()
    }

    /// The version of the value that `op` wrote or saw, if it is known. Nil has version 0. An indeterminate
    /// write has one if its value was seen.
    pub(crate) fn version(&self, op: &Op) -> Option<u64> {
        match shown(op) {
            Some(None) => Some(0),
            Some(Some(value)) => {
                let known = || self.writers(op.key, value).and_then(|writers| writers.version);
                self.reported_version(op)
                    .or_else(|| known().map(|(version, _)| version))
            }
            None => None,
        }
    }

    /// The other operation that reported the version of `op`, if `op` did not.
    pub(crate) fn version_source(&self, op: &Op) -> Option<u32> {
        if self.reported_version(op).is_some() {
            return None;
        }
        self.writers(op.key, shown(op)??)?
            .version
            .map(|(_, version_source)| version_source)
    }

    /// What is wrong with the value that `op` saw, if anything.
    pub(crate) fn unwritten(&self, op: &Op, seen: Option<Value>) -> Option<Unwritten> {
        let value = seen?;
        match self.writers(op.key, value) {
            None => Some(Unwritten::Phantom),
            Some(writers) if op.end_ns() < self.op(writers.first).invoked_ns => Some(Unwritten::Future),
            Some(_) => None,
        }
    }
}

/// Why a value cannot have been seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unwritten {
    /// No write of it can have happened.
    Phantom,
    /// All its writes were invoked after it was seen.
    Future,
}

/// The value that `op` writes, unless it definitely did not happen.
pub(crate) fn written(op: &Op) -> Option<Value> {
    match op.action {
        Action::Write { value } | Action::Cas { to: value, .. } if op.outcome != Outcome::Fail => Some(value),
        _ => None,
    }
}

/// The register's value after `op`: the one that it wrote, or else observed.
pub(crate) fn shown(op: &Op) -> Option<Option<Value>> {
    written(op).map(Some).or_else(|| observed(op))
}

/// What an ok read or a failed cas observed.
pub(crate) fn observed(op: &Op) -> Option<Option<Value>> {
    match (op.action, op.outcome) {
        (Action::Read, Outcome::Ok) | (Action::Cas { .. }, Outcome::Fail) => op.observed,
        _ => None,
    }
}

/// The positions of the ops of each key, keys in ascending order.
pub(crate) fn by_key(history: &History) -> Vec<(Key, Vec<u32>)> {
    let mut slots: FxHashMap<Key, usize> = FxHashMap::default();
    let mut keys: Vec<(Key, Vec<u32>)> = Vec::new();
    for (position, op) in (0..).zip(&history.ops) {
        let slot = *slots.entry(op.key).or_insert_with(|| {
            keys.push((op.key, Vec::new()));
            keys.len() - 1
        });
        keys[slot].1.push(position);
    }
    keys.sort_by_ints(|(key, _)| key.0);
    keys
}
