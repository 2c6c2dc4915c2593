//! Reduces a long history to the op at which the search failed and the few earlier ops that prove the violation.
//!
//! Most of a long history is irrelevant to the violation. Removing the following preserves linearizability:
//! - pure ops (reads, failed compares);
//! - ops that began after the culprit returned, because linearizability is prefix-closed (Herlihy and Wing 1990,
//!   section 3). A read that is pending at that time is also removed, and a pending cas counts as a plain write, which
//!   fits at the end of any order;
//! - the expected value of a cas, which turns it into a plain write;
//! - a write that precedes another write, the *anchor*, if the anchor precedes all remaining ops that observe the first
//!   write's value. In any linearization the anchor lies between them, so none of those ops observed that write.

use rustc_hash::FxHashMap;

use crate::budget::Budget;
use crate::linearizable::{Decision, by_frontier};
use crate::lower::{Effect, KeyOp, KeyOps};
use crate::sort::SortByInts;
use crate::zones::Witness;

/// Shorter histories are not worth reducing.
pub(crate) const OPS_MIN: usize = 256;
/// The size of the first window, in ops. Each subsequent window is four times as long.
const WINDOW_MIN: usize = 64;
/// Longer windows are left to the general shrinker, which removes ops by halves instead of one at a time.
const THINNED_MAX: usize = 1024;
/// The memory limit for checking one window.
const MEMORY_BYTES: usize = 256 << 20;

/// Finds a small non-linearizable set of ops. `culprit` is the op at which the search of the whole key failed. Returns
/// `None` if no window much shorter than the key shows the violation within `budget`.
pub(crate) fn witness(key: &KeyOps, culprit: u32, budget: &Budget) -> Option<Witness> {
    let budget = budget.clone().of_bytes(MEMORY_BYTES);
    let mut window = WINDOW_MIN;
    while window * 4 < culprit as usize {
        budget.check_deadline().ok()?;
        let since = key.ops[culprit as usize - window].start;
        let mut part = Part::new(key, since, key.ops[culprit as usize].end);
        if part.is_stuck(&budget)? {
            part.thin(&budget);
            return Some(part.witness());
        }
        window *= 4;
    }
    None
}

/// A subset of the ops of a key.
struct Part<'a> {
    key: &'a KeyOps,
    /// The ops, possibly weakened, with their positions in the key.
    ops: Vec<(u32, KeyOp)>,
}

impl<'a> Part<'a> {
    /// The ops between `since` and `until`, plus the earlier ops that they require.
    fn new(key: &'a KeyOps, since: u64, until: u64) -> Self {
        let anchor = key
            .ops
            .iter()
            .filter(|op| op.effect.writes().is_some() && op.end < since);
        let anchor = anchor.map(|op| op.start).max().unwrap_or(0);
        let mut ops: Vec<(u32, KeyOp)> = Vec::new();
        // For each value, the last write that the anchor hides. It shows that the value was written.
        let mut hidden: FxHashMap<u32, (u32, KeyOp)> = FxHashMap::default();
        for (at, op) in (0..).zip(&key.ops).take_while(|(_, op)| op.start <= until) {
            let mut op = *op;
            if op.effect.is_pure() {
                if op.start >= since && op.end <= until {
                    ops.push((at, op));
                }
                continue;
            }
            if op.start < since || (op.end > until && !op.is_optional()) {
                op.effect = as_write(op.effect);
            }
            if op.end >= anchor {
                ops.push((at, op));
            } else if let Some(value) = op.effect.writes() {
                hidden.insert(value, (at, op));
            }
        }
        let observed: Vec<u32> = ops.iter().filter_map(|(_, op)| op.effect.observes()).collect();
        ops.extend(observed.into_iter().filter_map(|value| hidden.remove(&value)));
        ops.sort_by_ints(|(at, _)| *at);
        Self { key, ops }
    }

    /// Whether the part is not linearizable. `None` if the budget is exceeded.
    fn is_stuck(&self, budget: &Budget) -> Option<bool> {
        let part = KeyOps {
            ops: self.ops.iter().map(|(_, op)| *op).collect(),
            ..*self.key
        };
        match by_frontier(&part.compact(), budget) {
            Decision::Unknown(_) => None,
            decision => Some(matches!(decision, Decision::Culprit(_))),
        }
    }

    /// Removes ops one at a time while the rest remains non-linearizable.
    fn thin(&mut self, budget: &Budget) {
        let mut before = usize::MAX;
        while self.ops.len() < before && self.ops.len() <= THINNED_MAX {
            before = self.ops.len();
            let mut at = 0;
            while at < self.ops.len() {
                if self.can_omit(at) {
                    let op = self.ops.remove(at);
                    match self.is_stuck(budget) {
                        Some(true) => continue,
                        Some(false) => self.ops.insert(at, op),
                        None => return self.ops.insert(at, op),
                    }
                }
                at += 1;
            }
        }
    }

    /// Whether removing the op at this index preserves linearizability and keeps the counterexample understandable.
    fn can_omit(&self, at: usize) -> bool {
        let (_, omitted) = self.ops[at];
        if omitted.effect.is_pure() {
            return true;
        }
        let Effect::Write(value) = omitted.effect else {
            return false;
        };
        let observes = |op: &KeyOp| match op.effect {
            Effect::NotHeld(_) => true,
            effect => effect.observes() == Some(value),
        };
        let observed = self.ops.iter().filter(|(_, op)| observes(op));
        let Some(first) = observed.map(|(_, op)| op.start).min() else {
            // No op observes its value.
            return true;
        };
        let hides = |op: &KeyOp| op.effect.writes().is_some() && omitted.end < op.start && op.end < first;
        // Keep one write of the value, so that the value does not appear to be a phantom.
        let is_later = |op: &KeyOp| op.effect.writes() == Some(value) && op.start > omitted.start;
        let any = |is: &dyn Fn(&KeyOp) -> bool| self.ops.iter().any(|(_, op)| is(op));
        any(&hides) && any(&is_later)
    }

    fn witness(&self) -> Witness {
        let is_weakened = |(at, op): &&(u32, KeyOp)| self.key.ops[*at as usize].effect != op.effect;
        Witness {
            ops: self.ops.iter().map(|(at, _)| *at).collect(),
            as_writes: self.ops.iter().filter(is_weakened).map(|(at, _)| *at).collect(),
        }
    }
}

fn as_write(effect: Effect) -> Effect {
    match effect {
        Effect::Cas { to, .. } => Effect::Write(to),
        effect => effect,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::{Part, witness};
    use crate::budget::Budget;
    use crate::history::{Action, History, Key, Op, Outcome, ProcessId, Value};
    use crate::lower::{KeyOps, split};
    use crate::testing::generate::{Choices, Shape, linearizable};
    use crate::testing::{cases, show};
    use crate::wing_gong;

    #[test]
    fn an_exhausted_budget_leaves_the_prefix_intact() {
        let mut ops: Vec<Op> = (0..1000).map(|at| write(at % 2, at as u64)).collect();
        ops.push(Op {
            action: Action::Read,
            observed: Some(Some(Value(7))),
            ..write(0, 1000)
        });
        // It was written once, long ago.
        ops[3].action = Action::Write { value: Value(7) };
        let key = split(&History {
            ops,
            ..History::default()
        });
        let witness = |budget: &Budget| witness(&key[0], 1000, budget);
        let endless = Budget::new(None, usize::MAX);
        assert!(witness(&endless).is_some_and(|found| found.ops.len() < 10));
        assert!(witness(&Budget::new(Some(Instant::now()), usize::MAX)).is_none());
        assert!(witness(&Budget::new(None, 1)).is_none());
    }

    fn write(value: i64, at_ns: u64) -> Op {
        Op {
            process: ProcessId(0),
            key: Key(0),
            action: Action::Write { value: Value(value) },
            outcome: Outcome::Ok,
            invoked_ns: 10 * at_ns,
            completed_ns: Some(10 * at_ns + 5),
            observed: None,
            version: None,
            read_mode: None,
            node: None,
            served_by: None,
            term: None,
            error: None,
        }
    }

    /// The reduction preserves linearizability, so a violation in a part is also one in the whole history.
    #[test]
    fn omitting_the_prefix_preserves_linearizability() {
        let (mut cut, mut omitted) = (0_u64, 0_u64);
        for seed in 0..cases(5_000) {
            let mut choices = Choices::new(seed + (1 << 44));
            let shape = Shape {
                ops: 14,
                ..Shape::any(&mut choices)
            };
            let history = linearizable(&mut choices, shape);
            let Some(key) = split(&history).pop() else {
                continue;
            };
            let end = key.ops.iter().map(|op| op.start).max().unwrap_or(0) + 2;
            let since = choices.below(end);
            let until = since + choices.below(end - since + 1);
            let mut part = Part::new(&key, since, until);
            let all = key
                .ops
                .iter()
                .filter(|op| op.start <= until && !op.effect.is_pure());
            let remaining = part.ops.iter().filter(|(_, op)| !op.effect.is_pure());
            cut += u64::from(remaining.count() < all.count());
            loop {
                let ops = KeyOps {
                    ops: part.ops.iter().map(|(_, op)| *op).collect(),
                    ..key
                };
                let holds = wing_gong::is_linearizable(&ops, &Budget::new(None, usize::MAX));
                assert_eq!(
                    holds,
                    Ok(true),
                    "seed {seed}, {since} to {until}: {ops:?}{}",
                    show(&history)
                );
                let may: Vec<usize> = (0..part.ops.len()).filter(|at| part.can_omit(*at)).collect();
                let Some(last) = may.len().checked_sub(1) else {
                    break;
                };
                part.ops.remove(may[choices.below(last as u64 + 1) as usize]);
                omitted += 1;
            }
        }
        assert!(
            cut > cases(1_000) && omitted > cases(5_000),
            "{cut} cut, {omitted} spared"
        );
    }
}
