//! The frontier search of [`splitbrain_search::frontier`], and registers as its model.

#[cfg(test)]
mod tests;

pub(crate) use splitbrain_search::frontier::{Model, SearchResult, TimedOp, dive, search};

use crate::lower::{Effect, KeyOps, NIL};

/// A register with read, write and compare-and-set. The state is the id of its value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Register;

impl Model for Register {
    type Op = Effect;

    fn initial(&self) -> u32 {
        NIL
    }

    fn each_step(&self, state: u32, op: Effect, mut each: impl FnMut(u32)) {
        let after = match op {
            Effect::Read(value) => (state == value).then_some(state),
            Effect::Write(value) => Some(value),
            Effect::Cas { from, to } => (state == from).then_some(to),
            Effect::NotHeld(value) => (state != value).then_some(state),
            Effect::Never => None,
        };
        if let Some(after) = after {
            each(after);
        }
    }

    fn is_pure(&self, op: Effect) -> bool {
        op.is_pure()
    }

    fn is_blind(&self, op: Effect) -> bool {
        matches!(op, Effect::Write(_))
    }

    fn overwrites(&self, op: Effect) -> bool {
        matches!(op, Effect::Write(_))
    }

    fn fits(&self, state: u32, op: Effect) -> bool {
        match op {
            Effect::Read(value) => state == value,
            Effect::NotHeld(value) => state != value,
            Effect::Never => false,
            Effect::Write(_) => true,
            Effect::Cas { from, .. } => state == from,
        }
    }
}

/// The operations of a key for [`Register`], tagged by position. All values that are never observed or expected
/// are merged, and indeterminate operations that could only write such a value are dropped.
///
/// Both preserve the verdict. No operation distinguishes two such values. Unless a failed compare reports what the
/// register did *not* hold, only a write can follow such a value, so the operation might as well not have
/// happened.
pub(crate) fn register_ops(key: &KeyOps) -> Vec<TimedOp<Effect>> {
    let mut is_observed = vec![false; key.values as usize];
    let mut any_not_held = false;
    for op in &key.ops {
        if let Effect::NotHeld(value) = op.effect {
            any_not_held = true;
            is_observed[value as usize] = true;
        }
        if let Some(value) = op.effect.observes() {
            is_observed[value as usize] = true;
        }
    }
    let other = key.values;
    let mut ops = Vec::with_capacity(key.ops.len());
    for (tag, op) in (0..).zip(&key.ops) {
        let unobserved = op
            .effect
            .writes()
            .is_some_and(|value| !is_observed[value as usize]);
        if unobserved && op.is_optional() && !any_not_held {
            continue;
        }
        let effect = match op.effect {
            Effect::Write(_) if unobserved => Effect::Write(other),
            Effect::Cas { from, .. } if unobserved => Effect::Cas { from, to: other },
            effect => effect,
        };
        ops.push(TimedOp {
            op: effect,
            start: op.start,
            end: op.end,
            tag,
        });
    }
    ops
}
