//! A necessary condition for queues and stacks: an operation can find one empty only when every element may have been removed.
//!
//! An indeterminate removal takes at most one element, and only one that no other removal returned. Counting decides this without a
//! search, whatever the order of removal and even if values repeat.

use rustc_hash::FxHashMap;

use super::collection::{Action, Timed};
use crate::budget::{Budget, LimitExceeded};
use crate::lower::NEVER;
use crate::sort::SortByInts;

#[derive(Default)]
struct Copies {
    /// Insertions that have completed, minus removals that have begun.
    present: i64,
    /// How many may be left to indeterminate removals: all insertions, minus the removals that completed.
    spare: i64,
}

impl Copies {
    /// How many of them indeterminate removals must have taken, and whether that is more than they can.
    fn demand(&self) -> (i64, i64) {
        (self.present.max(0), i64::from(self.present > self.spare.max(0)))
    }
}

/// An operation that found the collection empty, although it held an element throughout.
pub(super) fn impossible_empty(ops: &[Timed], budget: &Budget) -> Result<Option<u32>, LimitExceeded> {
    let is_empty = |op: &Timed| op.action == Action::Empty && op.end != NEVER;
    if !ops.iter().any(is_empty) {
        return Ok(None);
    }
    budget.spend_steps(ops.len(), 4 * size_of_val(ops))?;
    let mut values: FxHashMap<u32, Copies> = FxHashMap::default();
    // The time from which a change counts, its value if that is known, and its effect on the number of elements.
    let mut changes: Vec<(u64, Option<u32>, i64)> = Vec::new();
    for op in ops {
        match op.action {
            Action::Insert(value) => {
                values.entry(value).or_default().spare += 1;
                changes.extend(op.end.checked_add(1).map(|after| (after, Some(value), 1)));
            }
            Action::Remove(value) => {
                values.entry(value).or_default().spare -= i64::from(op.end != NEVER);
                changes.push((op.start, Some(value), -1));
            }
            Action::RemoveSome => changes.push((op.start, None, -1)),
            Action::Empty => {}
        }
    }
    changes.sort_by_ints(|(time, ..)| *time);
    // The times at which it becomes certainly occupied and possibly empty, alternately.
    let (mut switches, mut surplus, mut overdrawn) = (Vec::new(), 0, 0);
    for simultaneous in changes.chunk_by(|a, b| a.0 == b.0) {
        for (_, value, change) in simultaneous {
            let Some(copies) = value.and_then(|value| values.get_mut(&value)) else {
                surplus += change;
                continue;
            };
            let before = copies.demand();
            copies.present += change;
            let after = copies.demand();
            (surplus, overdrawn) = (surplus + after.0 - before.0, overdrawn + after.1 - before.1);
        }
        if (surplus > 0 || overdrawn > 0) != (switches.len() % 2 == 1) {
            switches.push(simultaneous[0].0);
        }
    }
    let is_impossible = |op: &Timed| {
        let passed = switches.partition_point(|time| *time <= op.start);
        passed % 2 == 1 && switches.get(passed).is_none_or(|next| op.end < *next)
    };
    let found = (0..).zip(ops).find(|(_, op)| is_empty(op) && is_impossible(op));
    Ok(found.map(|(at, _)| at))
}
