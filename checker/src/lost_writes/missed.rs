//! Whether the writes that reads missed were observed again.
//!
//! A stale read and a lost write can have the same counterexample. They differ in the rest of the history: a write that
//! a stale replica misses is still returned by other replicas, while a lost write is never returned again.

use std::collections::{HashMap, HashSet};

use super::{Id, Update, effective, found_by_cas, id, observations, written};
use crate::history::{Action, History, Key, NodeName, Op, Outcome, Value};

/// The writes that reads should have returned, but did not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Missed {
    /// The number of such writes.
    pub writes: u64,
    /// Those that an operation observed after a read had missed them.
    pub observed_later: u64,
    /// Those that a node missed after it had returned a later write, so that replication lag cannot explain them.
    pub skipped: u64,
}

/// Counts the writes that were missed by the reads that `is_checked` selects. Only those reads and cas operations count
/// as later observations. Each read is compared with the latest write that preceded it.
pub fn missed(history: &History, is_checked: impl Fn(&Op) -> bool) -> Missed {
    let seen = observations(history, &is_checked);
    let mut updates: HashMap<Key, Vec<Update<'_>>> = HashMap::new();
    for update in history.ops.iter().filter_map(|op| effective(op, &seen)) {
        updates.entry(update.op.key).or_default().push(update);
    }
    for of_key in updates.values_mut() {
        of_key.sort_by_key(|update| update.known_ns);
    }
    let writes = history.ops.iter().filter_map(written);
    let writes: HashMap<Id, &Op> = writes.collect();
    let read = |op: &Op| {
        let is_read = op.action == Action::Read && op.outcome == Outcome::Ok;
        op.observed.filter(|_| is_read && is_checked(op))
    };
    let mut last_invoked_ns: HashMap<Id, u64> = HashMap::new();
    for op in &history.ops {
        if let Some(Some(value)) = read(op).or_else(|| found_by_cas(op)) {
            let last_ns = last_invoked_ns.entry((op.key, value)).or_default();
            *last_ns = op.invoked_ns.max(*last_ns);
        }
    }
    let missed_by = |op: &Op| {
        let (returned, of_key): (Option<Value>, _) = (read(op)?, updates.get(&op.key)?);
        let latest = of_key[..of_key.partition_point(|it| it.known_ns < op.invoked_ns)].last()?;
        let is_overwritten = match returned {
            Some(value) => writes.get(&(op.key, value))?.end_ns() < latest.op.invoked_ns,
            None => true,
        };
        is_overwritten.then_some(*latest)
    };
    let returned = history
        .ops
        .iter()
        .filter_map(|op| Some((op, *writes.get(&(op.key, read(op)??))?)));
    let progress = Progress::of(returned);
    let (mut all, mut observed_later, mut skipped) = (HashSet::new(), HashSet::new(), HashSet::new());
    for (op, update) in history.ops.iter().filter_map(|op| Some((op, missed_by(op)?))) {
        let write = id(&update);
        all.insert(write);
        if progress.before(op) > update.known_ns {
            skipped.insert(write);
        }
        if last_invoked_ns.get(&write).is_some_and(|at| *at > op.end_ns()) {
            observed_later.insert(write);
        }
    }
    Missed {
        writes: all.len() as u64,
        observed_later: observed_later.len() as u64,
        skipped: skipped.len() as u64,
    }
}

/// For each node, when its reads ended, and when the latest write that it had returned by then was invoked.
struct Progress(HashMap<NodeName, Vec<(u64, u64)>>);

impl Progress {
    /// From the reads, each with the write whose value it returned.
    fn of<'a>(returned: impl Iterator<Item = (&'a Op, &'a Op)>) -> Self {
        let mut nodes: HashMap<NodeName, Vec<(u64, u64)>> = HashMap::new();
        for (read, write) in returned {
            if let Some(node) = read.served_by.or(read.node) {
                nodes
                    .entry(node)
                    .or_default()
                    .push((read.end_ns(), write.invoked_ns));
            }
        }
        for steps in nodes.values_mut() {
            steps.sort_unstable();
            for at in 1..steps.len() {
                steps[at].1 = steps[at].1.max(steps[at - 1].1);
            }
        }
        Self(nodes)
    }

    /// How far the node of a read had come before that began, or 0.
    fn before(&self, read: &Op) -> u64 {
        let steps = read.served_by.or(read.node).and_then(|node| self.0.get(&node));
        let last = steps.and_then(|it| it[..it.partition_point(|step| step.0 < read.invoked_ns)].last());
        last.map_or(0, |step| step.1)
    }
}
