//! The updates that took effect, and the operations that observed or missed them. Operations are given by their positions.

use std::cmp::Ordering;

use rustc_hash::FxHashMap;

use crate::history::{Action, History, Key, NodeName, Op, Outcome, Value, VersionScope};
use crate::write_index::written;

/// The value that a read or a cas found in its register. The inner `None` is nil.
pub(super) fn found(op: &Op) -> Option<Option<Value>> {
    match (op.action, op.outcome) {
        (Action::Cas { from, .. }, Outcome::Ok) => Some(Some(from)),
        (Action::Read, Outcome::Ok) | (Action::Cas { .. }, Outcome::Fail) => op.observed,
        _ => None,
    }
}

/// The node that responded, or else the one that received the request.
pub(super) fn node(op: &Op) -> Option<NodeName> {
    op.served_by.or(op.node)
}

/// Compares the terms of two responses. A system without terms reports none, or 0.
pub(super) fn compare_terms(op: &Op, other: &Op) -> Option<Ordering> {
    let term = |op: &Op| op.term.filter(|term| *term > 0);
    Some(term(op)?.cmp(&term(other)?))
}

/// Whether `op` comes from the same side of any split brain as the earlier `other`, or from the side that has replaced it.
pub(super) fn continues(op: &Op, other: &Op) -> bool {
    compare_terms(op, other).map_or(node(op).is_some() && node(op) == node(other), Ordering::is_ge)
}

/// An update that was acknowledged, or whose value was observed.
#[derive(Clone, Copy)]
pub(super) struct Update {
    pub(super) at: u32,
    /// When the first response showed that.
    pub(super) known_ns: u64,
}

pub(super) struct Updates<'a> {
    pub(super) history: &'a History,
    pub(super) versions: VersionScope,
    writers: FxHashMap<(Key, Value), u32>,
    /// The operations that found the value of each update, in the order of their invocation.
    observers: FxHashMap<u32, Vec<u32>>,
    first_seen_ns: FxHashMap<u32, u64>,
    /// When the first read of each value was invoked.
    first_read_ns: FxHashMap<(Key, Option<Value>), u64>,
    /// The updates of each key, in the order of their invocation.
    by_key: FxHashMap<Key, Vec<Update>>,
}

impl<'a> Updates<'a> {
    pub(super) fn new(history: &'a History, versions: VersionScope) -> Self {
        let writers = (0..)
            .zip(&history.ops)
            .filter_map(|(at, op)| Some(((op.key, written(op)?), at)));
        let mut all = Self {
            history,
            versions,
            writers: writers.collect(),
            observers: FxHashMap::default(),
            first_seen_ns: FxHashMap::default(),
            first_read_ns: FxHashMap::default(),
            by_key: FxHashMap::default(),
        };
        for (at, op) in all.ops() {
            if let Some(value) = found(op).filter(|_| op.action == Action::Read) {
                all.first_read_ns.entry((op.key, value)).or_insert(op.invoked_ns);
            }
            if let Some(write) = all.source(op) {
                all.observers.entry(write).or_default().push(at);
                let first_ns = all.first_seen_ns.entry(write).or_insert(u64::MAX);
                *first_ns = op.end_ns().min(*first_ns);
            }
        }
        for (at, op) in all.ops().filter(|(_, op)| written(op).is_some()) {
            let known_ns = all.known_ns(at);
            if known_ns < u64::MAX {
                all.by_key
                    .entry(op.key)
                    .or_default()
                    .push(Update { at, known_ns });
            }
        }
        all
    }

    pub(super) fn op(&self, at: u32) -> &'a Op {
        &self.history.ops[at as usize]
    }

    pub(super) fn ops(&self) -> impl Iterator<Item = (u32, &'a Op)> + use<'a> {
        (0..).zip(&self.history.ops)
    }

    pub(super) fn of_key(&self, key: Key) -> &[Update] {
        self.by_key.get(&key).map_or(&[], Vec::as_slice)
    }

    /// The update whose value an operation found.
    pub(super) fn source(&self, op: &Op) -> Option<u32> {
        self.writers.get(&(op.key, found(op)??)).copied()
    }

    pub(super) fn observers(&self, write: u32) -> impl Iterator<Item = (u32, &'a Op)> {
        self.observers
            .get(&write)
            .into_iter()
            .flatten()
            .map(|at| (*at, self.op(*at)))
    }

    /// When the first read was invoked that returned the same value as this one.
    pub(super) fn first_read_ns(&self, read: &Op) -> u64 {
        let first_ns = found(read).and_then(|value| self.first_read_ns.get(&(read.key, value)));
        first_ns.copied().unwrap_or(read.invoked_ns)
    }

    /// When the first response showed that an update had taken effect, or `u64::MAX`.
    fn known_ns(&self, write: u32) -> u64 {
        self.first_seen_ns
            .get(&write)
            .map_or(u64::MAX, |it| *it)
            .min(self.op(write).end_ns())
    }

    /// The updates that were invoked at this time or later are newer than the value that an operation found.
    pub(super) fn newer_from_ns(&self, op: &Op) -> Option<u64> {
        match found(op)? {
            None => Some(0),
            Some(_) => self.known_ns(self.source(op)?).checked_add(1),
        }
    }

    /// Whether the value that an operation found is older than a write. An old update that was applied again has a newer version.
    pub(super) fn found_older(&self, op: &Op, write: &Op) -> bool {
        // The version of a successful cas is that of its new value.
        let version = op
            .version
            .filter(|_| self.versions != VersionScope::None && written(op).is_none());
        // An update without an outcome may have been retried.
        let is_acknowledged = self
            .source(op)
            .is_none_or(|source| self.op(source).outcome == Outcome::Ok);
        op.key == write.key
            && self
                .newer_from_ns(op)
                .is_some_and(|from_ns| from_ns <= write.invoked_ns)
            && version
                .zip(write.version)
                .map_or(is_acknowledged, |(found, written)| found <= written)
    }

    pub(super) fn misses(&self, op: &Op, write: u32) -> bool {
        self.found_older(op, self.op(write)) && self.known_ns(write) < op.invoked_ns
    }

    /// The updates that an operation missed.
    pub(super) fn missed_by(&self, op: &'a Op) -> impl Iterator<Item = Update> {
        let (updates, from_ns) = (self.of_key(op.key), self.newer_from_ns(op).unwrap_or(u64::MAX));
        let newer = updates[updates.partition_point(|it| self.op(it.at).invoked_ns < from_ns)..].iter();
        newer
            .take_while(|it| self.op(it.at).invoked_ns < op.invoked_ns)
            .filter(move |it| it.known_ns < op.invoked_ns && self.found_older(op, self.op(it.at)))
            .copied()
    }
}
