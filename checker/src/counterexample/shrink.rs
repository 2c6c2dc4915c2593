//! Shrinking: removing operations while the rest is not linearizable.
//!
//! Each of these removals preserves linearizability, so a violation in the part is one in the whole:
//! - a pure operation (a read, a failed cas);
//! - a value, with everything that writes or observes it and the values that cas operations derived from it. Every
//!   remaining operation keeps its preceding write. This does not apply while a failed compare remains that reports
//!   only what the register did *not* hold, because a removed write may be what explains it;
//! - the expectation of a cas, which makes it a plain write;
//! - everything that starts after some time, with the operations still open then made indeterminate, because
//!   linearizability is prefix-closed (Herlihy and Wing 1990, section 3).

use super::candidate::is_evidence;
use crate::budget::{Budget, LimitExceeded};
use crate::lower::{Effect, KeyOp, KeyOps, NEVER};

/// The memory limit for checking one candidate. Candidates are parts of a checked history, and mostly tiny.
const MEMORY_BYTES: usize = 256 << 20;

/// From this length on, the cas of a history with few values tie all of them together, so no value can be left out by itself.
const FOCUSED_OPS_MIN: usize = 24;
const FOCUSED_TRIES_MAX: usize = 5;
/// Up to this many reads and writes are left to pruning, which removes all redundant ones.
const PRUNED_OPS_MAX: usize = 16;

/// A part of a key that is not linearizable.
pub(super) struct Shrunk {
    pub(super) ops: KeyOps,
    /// The limit that stopped the shrinking early, if any.
    pub(super) exceeded: Option<LimitExceeded>,
}

/// The part of `key` up to the end of its op `culprit`.
pub(super) fn prefix(key: &KeyOps, culprit: u32) -> KeyOps {
    let end = key.ops[culprit as usize].end;
    let mut ops: Vec<KeyOp> = key.ops.iter().filter(|op| op.start <= end).copied().collect();
    for op in &mut ops {
        if op.end > end {
            op.end = NEVER;
        }
    }
    ops.retain(|op| !(op.is_optional() && op.effect.is_pure()));
    KeyOps { ops, ..*key }
}

/// Shrinks `ops`, which are not linearizable, within `limits`.
pub(super) fn shrink(ops: KeyOps, limits: &Budget) -> Shrunk {
    let mut shrinker = Shrinker {
        ops,
        limits: limits.clone().of_bytes(MEMORY_BYTES),
        exceeded: None,
    };
    if shrinker.ops.ops.len() >= FOCUSED_OPS_MIN {
        shrinker.focus();
    }
    while !needs_only_pruning(&shrinker.ops) && shrinker.round() && shrinker.exceeded.is_none() {}
    Shrunk {
        exceeded: shrinker.exceeded,
        ops: shrinker.ops,
    }
}

/// Whether pruning suffices for these ops. Among several reads of unique values, ddmin keeps the clearer explanation.
fn needs_only_pruning(key: &KeyOps) -> bool {
    let count = |is: fn(&&KeyOp) -> bool| key.ops.iter().filter(is).count();
    let reads = count(|op| matches!(op.effect, Effect::Read(_)));
    let writes = count(|op| matches!(op.effect, Effect::Write(_)));
    reads + writes == key.ops.len()
        && key.ops.len() <= PRUNED_OPS_MAX
        && (reads <= 2 || writes > values(key).len())
}

struct Shrinker {
    ops: KeyOps,
    limits: Budget,
    exceeded: Option<LimitExceeded>,
}

/// A candidate for removal.
#[derive(Clone, Copy)]
enum Removal {
    /// The pure operation at this position in the history.
    Pure(u32),
    /// The value.
    Value(u32),
}

impl Shrinker {
    /// Tries to keep only the observations of the culprit's value, or of that and one other that was seen or expected shortly before.
    fn focus(&mut self) {
        let returned = self.ops.ops.iter().filter(|op| !op.is_optional());
        let Some(value) = returned
            .max_by_key(|op| op.end)
            .and_then(|op| op.effect.observes())
        else {
            return;
        };
        let mut others = vec![value];
        for other in self.ops.ops.iter().rev().filter_map(|op| op.effect.observes()) {
            if others.len() < FOCUSED_TRIES_MAX && !others.contains(&other) {
                others.push(other);
            }
        }
        for other in others {
            if self.accept(Some(focused(&self.ops, [value, other]))) {
                return;
            }
        }
    }

    /// Tries every removal once, and returns whether any succeeded.
    fn round(&mut self) -> bool {
        let before = self.ops.ops.len();
        let pure = self
            .ops
            .ops
            .iter()
            .filter(|op| op.effect.is_pure())
            .map(|op| Removal::Pure(op.op))
            .collect();
        self.try_remove(pure);
        self.try_remove(values(&self.ops).into_iter().map(Removal::Value).collect());
        self.cut_chains();
        self.ops.ops.len() < before
    }

    /// Removes candidates in chunks of decreasing size (Zeller and Hildebrandt's ddmin, TSE 2002).
    fn try_remove(&mut self, mut removals: Vec<Removal>) {
        let mut chunk_len = removals.len().div_ceil(2);
        while chunk_len > 0 {
            let mut kept = Vec::new();
            for try_remove in removals.chunks(chunk_len) {
                if self.exceeded.is_some() {
                    return;
                }
                let candidate = without(&self.ops, try_remove);
                if !self.accept(candidate) {
                    kept.extend_from_slice(try_remove);
                }
            }
            removals = kept;
            chunk_len = if chunk_len == 1 { 0 } else { chunk_len.div_ceil(2) };
        }
    }

    /// Weakens cas operations to writes if their expected values can then be removed.
    fn cut_chains(&mut self) {
        let cas: Vec<(u32, u32, u32)> = self
            .ops
            .ops
            .iter()
            .filter_map(|op| match op.effect {
                Effect::Cas { from, to } => Some((op.op, from, to)),
                _ => None,
            })
            .collect();
        for (position, from, to) in cas {
            if self.exceeded.is_some() {
                return;
            }
            let mut candidate = self.ops.clone();
            for op in candidate.ops.iter_mut().filter(|op| op.op == position) {
                op.effect = Effect::Write(to);
            }
            let candidate = without(&candidate, &[Removal::Value(from)]);
            self.accept(candidate);
        }
    }

    fn accept(&mut self, candidate: Option<KeyOps>) -> bool {
        let Some(candidate) = candidate else { return false };
        if candidate.ops.len() == self.ops.ops.len() {
            return false;
        }
        if let Err(exceeded) = self.limits.spend_steps(candidate.ops.len(), 0) {
            self.exceeded = Some(exceeded);
            return false;
        }
        let is_evidence =
            is_evidence(&candidate, &self.limits).inspect_err(|exceeded| self.exceeded = Some(*exceeded));
        if is_evidence == Ok(true) {
            self.ops = candidate;
        }
        is_evidence == Ok(true)
    }
}

/// `key` with only these values being observed. The cas that expect another one count as writes, and updates to other values are kept
/// only if they certainly took effect.
fn focused(key: &KeyOps, values: [u32; 2]) -> KeyOps {
    let is_kept = |value: Option<u32>| value.is_some_and(|value| values.contains(&value));
    let weakened = |op: &KeyOp| match op.effect.writes() {
        to if op.is_optional() && !is_kept(to) => None,
        _ if is_kept(op.effect.observes()) => Some(*op),
        to => Some(KeyOp {
            effect: Effect::Write(to?),
            ..*op
        }),
    };
    KeyOps {
        ops: key.ops.iter().filter_map(weakened).collect(),
        ..*key
    }
}

/// The values written, ascending.
fn values(key: &KeyOps) -> Vec<u32> {
    let mut values: Vec<u32> = key.ops.iter().filter_map(|op| op.effect.writes()).collect();
    values.sort_unstable();
    values.dedup();
    values
}

/// `key` without these, or `None` if they cannot be removed.
fn without(key: &KeyOps, removals: &[Removal]) -> Option<KeyOps> {
    let mut removed = vec![false; key.values as usize];
    let mut positions: Vec<u32> = Vec::new();
    let mut any_value = false;
    for try_remove in removals {
        match try_remove {
            Removal::Pure(position) => positions.push(*position),
            Removal::Value(value) => {
                removed[*value as usize] = true;
                any_value = true;
            }
        }
    }
    positions.sort_unstable();
    if any_value {
        if key.ops.iter().any(|op| matches!(op.effect, Effect::NotHeld(_))) {
            return None;
        }
        close(key, &mut removed);
    }
    let touches = |effect: Effect| {
        effect.observes().is_some_and(|v| removed[v as usize])
            || effect.writes().is_some_and(|v| removed[v as usize])
    };
    let mut rest = key.clone();
    rest.ops
        .retain(|op| !touches(op.effect) && positions.binary_search(&op.op).is_err());
    Some(rest)
}

/// Adds the values that cas operations derived from the removed ones.
fn close(key: &KeyOps, removed: &mut [bool]) {
    let mut grown = true;
    while grown {
        grown = false;
        for op in &key.ops {
            if let Effect::Cas { from, to } = op.effect
                && removed[from as usize]
                && !removed[to as usize]
            {
                removed[to as usize] = true;
                grown = true;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Removal, focused, prefix, values, without};
    use crate::budget::Budget;
    use crate::lower::{Effect, KeyOps, split};
    use crate::testing::generate::{Choices, Shape, linearizable};
    use crate::testing::{cases, show};
    use crate::wing_gong;

    fn holds(key: &KeyOps) -> bool {
        wing_gong::is_linearizable(key, &Budget::new(None, usize::MAX)) == Ok(true)
    }

    /// No shrinking step makes a linearizable history non-linearizable, so a violation in the result is also one in the
    /// original.
    #[test]
    fn shrinking_preserves_linearizability() {
        let mut steps = 0_u64;
        for seed in 0..cases(2_000) {
            let mut choices = Choices::new(seed + (1 << 43));
            let shape = Shape {
                ops: 12,
                ..Shape::any(&mut choices)
            };
            let history = linearizable(&mut choices, shape);
            let Some(mut key) = split(&history).pop() else {
                continue;
            };
            assert!(holds(&key), "seed {seed}: {}", show(&history));
            while !key.ops.is_empty() {
                let op = key.ops[choices.below(key.ops.len() as u64) as usize];
                let mut next = key.clone();
                let written = values(&key);
                match choices.below(5) {
                    0 if op.effect.is_pure() => {
                        next = without(&key, &[Removal::Pure(op.op)]).expect("is pure");
                    }
                    1 if !op.is_optional() => {
                        let at = key.ops.iter().position(|o| o.op == op.op).expect("is there");
                        next = prefix(&key, at as u32);
                    }
                    2 if !written.is_empty() => {
                        let value = written[choices.below(written.len() as u64) as usize];
                        next = without(&key, &[Removal::Value(value)]).unwrap_or(next);
                    }
                    4 => next = focused(&key, [0; 2].map(|_| choices.below(key.values.into()) as u32)),
                    3 => {
                        for o in next.ops.iter_mut().filter(|o| o.op == op.op) {
                            if let Effect::Cas { to, .. } = o.effect {
                                o.effect = Effect::Write(to);
                            }
                        }
                    }
                    _ => {}
                }
                assert!(holds(&next), "seed {seed}: {key:?} became {next:?}");
                steps += u64::from(next.ops != key.ops);
                // Some histories have nothing left that any step could change.
                if next.ops == key.ops && choices.percent(10) {
                    break;
                }
                key = next.compact();
            }
        }
        assert!(steps > cases(2_000), "only {steps} steps were taken");
    }
}
