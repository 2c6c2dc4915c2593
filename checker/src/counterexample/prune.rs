//! The last step of shrinking: one op after the other, by every rule by which a certificate may leave ops out.
//!
//! [`super::shrink`] leaves out reads and whole values. What stays may still have writes that nobody could have seen any
//! more (rule 6 of the page of [`crate::certificate`]). An op is left out here only if a certificate about the rest would
//! still be accepted: all that is left out, now and before, is looked at together with what stays, as the validator does.
//!
//! The only write of a value that is seen always stays. Without it the value would look as if nobody had written it, which
//! is shorter, and no explanation.

use rustc_hash::FxHashMap;

use super::candidate::is_evidence;
use super::shrink::Shrunk;
use crate::budget::{Budget, Spent};
use crate::lower::{Effect, KeyOp, KeyOps, NEVER};

/// Memory for one look at a candidate.
const MEMORY_BYTES: usize = 256 << 20;

/// Leaves out of `shrunk`, a part of `key`, whatever single op it can, within `limits`.
pub(super) fn prune(key: &KeyOps, shrunk: Shrunk, limits: &Budget) -> Shrunk {
    let kept = as_in(key, &shrunk.ops);
    // An impossible answer is evidence by itself; what was not shrunk to its end is too long to be gone through so.
    let is_one_answer = kept.iter().any(|op| op.effect == Effect::Never);
    if shrunk.spent.is_some() || is_one_answer {
        return shrunk;
    }
    let mut pruner = Pruner {
        key,
        kept,
        limits: limits.clone().of_bytes(MEMORY_BYTES),
    };
    let spent = pruner.run().err();
    Shrunk {
        ops: pruner.part(&pruner.kept).compact(),
        spent,
    }
}

/// Whether a certificate may leave out all of `key` but `part`.
pub(super) fn is_certifiable(key: &KeyOps, part: &KeyOps) -> bool {
    let kept = as_in(key, part);
    Rules::of(&kept).allow(key, &kept)
}

/// The ops of `part`, which counts values on its own, as `key` has them, with what of them counts.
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
    /// What stays, in the order of `key`.
    kept: Vec<KeyOp>,
    limits: Budget,
}

impl Pruner<'_> {
    /// Goes through all ops until none can be left out any more.
    fn run(&mut self) -> Result<(), Spent> {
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

    /// Leaves the op of that place out, if it can be.
    fn leave_out(&mut self, at: usize) -> Result<bool, Spent> {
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
        // An op of unknown outcome only adds orders, so what remains without it is evidence as well.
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

/// What the ops that stay say about which others may be left out.
struct Rules {
    /// When the last of them returned: what began later does not matter (rule 1).
    until: Option<u64>,
    /// Whether one says only what the register did not hold.
    any_not_held: bool,
    /// For each value that is seen or expected, when the first op began that does.
    seen: FxHashMap<u32, u64>,
    /// When the first op began that says only what was not held.
    first_not_held: u64,
    /// Start and end of those that write and certainly took effect.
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

    /// Whether all of `key` that is not in `kept`, which has its order, may be left out.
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

    /// Whether an op that stays writes after `op`, and before anybody who could else tell that `op` was the last to write
    /// (rule 6). `first_seen` is when the first op began that sees its value.
    fn hides(&self, op: &KeyOp, first_seen: u64) -> bool {
        let first = first_seen.min(self.first_not_held);
        let is_between = |(start, end): &(u64, u64)| op.end < *start && *end < first;
        self.anchors.iter().any(is_between)
    }
}
