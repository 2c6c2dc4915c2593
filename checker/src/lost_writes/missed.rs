//! Whether the writes that reads missed were observed again.
//!
//! A stale read and a lost write can have the same counterexample. They differ in the rest of the history: a write that
//! a stale replica misses is still returned by other replicas, while a lost write is never returned again.

use std::collections::{HashMap, HashSet};

use super::{Id, Update, effective, found_by_cas, id, observations, written};
use crate::history::{Action, History, Key, Op, Outcome, Value};

/// The writes that reads should have returned, but did not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Missed {
    /// The number of such writes.
    pub writes: u64,
    /// Those that an operation observed after a read had missed them.
    pub observed_later: u64,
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
    let ends: HashMap<Id, u64> = writes.map(|(id, op)| (id, op.end_ns())).collect();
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
            Some(value) => *ends.get(&(op.key, value))? < latest.op.invoked_ns,
            None => true,
        };
        is_overwritten.then(|| id(latest))
    };
    let (mut all, mut observed_later) = (HashSet::new(), HashSet::new());
    for (op, write) in history.ops.iter().filter_map(|op| Some((op, missed_by(op)?))) {
        all.insert(write);
        if last_invoked_ns.get(&write).is_some_and(|at| *at > op.end_ns()) {
            observed_later.insert(write);
        }
    }
    Missed {
        writes: all.len() as u64,
        observed_later: observed_later.len() as u64,
    }
}
