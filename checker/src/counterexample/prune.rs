//! The last step of minimization, which removes single operations by every rule that a certificate allows.
//!
//! [`super::shrink`] removes reads and whole values. The result may still have hidden writes (rule 6 of
//! [`crate::certificate`]). An operation is removed here only if the validator would accept a certificate for the rest,
//! given everything that has been removed so far.
//!
//! The only write of an observed value is always kept. Without it, the counterexample would be shorter, but the value
//! would misleadingly appear unwritten.

use rustc_hash::FxHashMap;

use super::candidate::is_evidence;
use super::shrink::Shrunk;
use crate::budget::{Budget, LimitExceeded};
use crate::lower::{Effect, KeyOp, KeyOps, NEVER};

/// The memory limit for checking one candidate.
const MEMORY_BYTES: usize = 256 << 20;

/// Removes as many single operations as possible from `shrunk`, a part of `key`, within `limits`.
pub(super) fn prune(key: &KeyOps, shrunk: Shrunk, limits: &Budget) -> Shrunk {
    let kept = as_in(key, &shrunk.ops);
    // An impossible response is a counterexample by itself, and a part whose shrinking hit a limit is too long to
    // prune.
    let has_impossible_result = kept.iter().any(|op| op.effect == Effect::Never);
    if shrunk.exceeded.is_some() || has_impossible_result {
        return shrunk;
    }
    let mut pruner = Pruner {
        key,
        kept,
        limits: limits.clone().of_bytes(MEMORY_BYTES),
    };
    let exceeded = pruner.run().err();
    Shrunk {
        ops: pruner.part(&pruner.kept).compact(),
        exceeded,
    }
}

/// Whether a certificate can omit all of `key` except `part`.
pub(super) fn is_certifiable(key: &KeyOps, part: &KeyOps) -> bool {
    let kept = as_in(key, part);
    Rules::of(&kept).allow(key, &kept)
}

/// The operations of `part`, with their weakenings, in the value numbering of `key`.
fn as_in(key: &KeyOps, part: &KeyOps) -> Vec<KeyOp> {
    // A part has the order of its key.
    let mut counted = part.ops.iter().peekable();
    let ops = key.ops.iter().filter_map(|op| {
        let counted = counted.next_if(|counted| counted.op == op.op)?;
        let effect = match (op.effect, counted.effect) {
            (Effect::Cas { to, .. }, Effect::Write(_)) => Effect::Write(to),
            (effect, _) => effect,
        };
        Some(KeyOp {
            effect,
            end: counted.end,
            ..*op
        })
    });
    ops.collect()
}

struct Pruner<'a> {
    key: &'a KeyOps,
    /// The kept operations, in the order of `key`.
    kept: Vec<KeyOp>,
    limits: Budget,
}

impl Pruner<'_> {
    /// Repeats until no operation can be removed.
    fn run(&mut self) -> Result<(), LimitExceeded> {
        let mut before = usize::MAX;
        while self.kept.len() < before {
            before = self.kept.len();
            let mut at = 0;
            while at < self.kept.len() {
                at += usize::from(!self.leave_out(at)?);
            }
        }
        Ok(())
    }

    /// Removes the operation at this position, if possible.
    fn leave_out(&mut self, at: usize) -> Result<bool, LimitExceeded> {
        let mut rest = self.kept.clone();
        let gone = rest.remove(at);
        if let Some(value) = gone.effect.writes() {
            let is_seen = rest.iter().any(|op| op.effect.observes() == Some(value));
            if is_seen && !rest.iter().any(|op| op.effect.writes() == Some(value)) {
                return Ok(false);
            }
        }
        if rest.iter().all(|op| matches!(op.effect, Effect::Write(_))) {
            return Ok(false);
        }
        self.limits.spend_steps(self.key.ops.len() + rest.len(), 0)?;
        if !Rules::of(&rest).allow(self.key, &rest) {
            return Ok(false);
        }
        // An indeterminate operation only adds possible orders, so the rest is still a counterexample.
        let is_evidence = gone.is_optional() || is_evidence(&self.part(&rest), &self.limits)?;
        if is_evidence {
            self.kept = rest;
        }
        Ok(is_evidence)
    }

    fn part(&self, kept: &[KeyOp]) -> KeyOps {
        KeyOps {
            ops: kept.to_vec(),
            ..*self.key
        }
    }
}

/// The properties of the kept operations that determine which others can be omitted.
struct Rules {
    /// Their last completion time. Operations that began later do not matter (rule 1).
    until: Option<u64>,
    /// Whether one reports only what the register did not hold.
    any_not_held: bool,
    /// For each observed or expected value, the earliest start of such an operation.
    seen: FxHashMap<u32, u64>,
    /// The earliest start of an operation that reports only what was not held.
    first_not_held: u64,
    /// The intervals of the writes that certainly took effect.
    anchors: Vec<(u64, u64)>,
}

impl Rules {
    fn of(kept: &[KeyOp]) -> Self {
        let mut seen: FxHashMap<u32, u64> = FxHashMap::default();
        for op in kept {
            if let Some(value) = op.effect.observes() {
                let first = seen.entry(value).or_insert(NEVER);
                *first = op.start.min(*first);
            }
        }
        let not_held = kept.iter().filter(|op| matches!(op.effect, Effect::NotHeld(_)));
        let first_not_held = not_held.map(|op| op.start).min();
        let anchors = kept
            .iter()
            .filter(|op| op.effect.writes().is_some() && !op.is_optional());
        Self {
            until: kept.iter().map(|op| op.end).filter(|end| *end != NEVER).max(),
            any_not_held: first_not_held.is_some(),
            seen,
            first_not_held: first_not_held.unwrap_or(NEVER),
            anchors: anchors.map(|op| (op.start, op.end)).collect(),
        }
    }

    /// Whether every operation of `key` that is not in `kept` can be omitted. Both have the same order.
    fn allow(&self, key: &KeyOps, kept: &[KeyOp]) -> bool {
        let Some(until) = self.until else { return false };
        let mut kept = kept.iter().peekable();
        key.ops.iter().all(|op| {
            if kept.peek().is_some_and(|next| next.op == op.op) {
                kept.next();
                return true;
            }
            let Some(value) = op.effect.writes().filter(|_| op.start <= until) else {
                return true;
            };
            match self.seen.get(&value) {
                None => !self.any_not_held || self.hides(op, NEVER),
                Some(first_seen) => self.hides(op, *first_seen),
            }
        })
    }

    /// Whether a kept write follows `op`, and precedes every operation that could observe it (rule 6). `first_seen` is
    /// the earliest start of an operation that sees its value.
    fn hides(&self, op: &KeyOp, first_seen: u64) -> bool {
        let first = first_seen.min(self.first_not_held);
        let is_between = |(start, end): &(u64, u64)| op.end < *start && *end < first;
        self.anchors.iter().any(is_between)
    }
}
