//! Decides the candidates of shrinking. Most have only a few ops, for which setting up the general search takes longer than a
//! depth-first search over bit sets. Other algorithms verify the final counterexample.

use crate::budget::{Budget, LimitExceeded};
use crate::frontier::{Model as _, Register};
use crate::linearizable::{Decision, decide};
use crate::lower::{Effect, KeyOp, KeyOps, NIL};

/// The general search takes over after this many configurations.
const STEPS_MAX: u32 = 1000;

/// Whether `part` is not linearizable.
pub(super) fn is_evidence(part: &KeyOps, budget: &Budget) -> Result<bool, LimitExceeded> {
    if let Some(is_linearizable) = is_linearizable(&part.ops) {
        return Ok(!is_linearizable);
    }
    match decide(&part.clone().compact(), budget).1 {
        Decision::Witnesses(_) | Decision::Culprit(_) => Ok(true),
        Decision::Linearizable => Ok(false),
        Decision::Unknown(exceeded) => Err(exceeded),
    }
}

/// `None` if there are too many ops or configurations.
pub(crate) fn is_linearizable(ops: &[KeyOp]) -> Option<bool> {
    let mut search = Search {
        ops,
        earlier: [0; 64],
        required: 0,
        pure: 0,
        blind: 0,
        dead: Vec::new(),
        steps: 0,
    };
    search.earlier.get(..ops.len())?;
    for (at, op) in ops.iter().enumerate() {
        search.required |= u64::from(!op.is_optional()) << at;
        search.pure |= u64::from(op.effect.is_pure()) << at;
        search.blind |= u64::from(matches!(op.effect, Effect::Write(_))) << at;
        for (before, other) in ops[..at].iter().enumerate() {
            // Of equal ops of unknown outcome, the first to begin can replace the others.
            let is_twin = op.is_optional() && other.is_optional() && other.effect == op.effect;
            search.earlier[at] |= u64::from(other.end < op.start || is_twin) << before;
        }
    }
    search.completes(u64::MAX.unbounded_shr(64 - ops.len() as u32), NIL, false)
}

/// Sets of ops have one bit for each.
struct Search<'a> {
    ops: &'a [KeyOp],
    /// The ops that must come before each.
    earlier: [u64; 64],
    required: u64,
    pure: u64,
    blind: u64,
    /// The remaining operations and the value of each dead-end configuration.
    dead: Vec<(u64, u32)>,
    steps: u32,
}

fn members(mut set: u64) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let at = (set != 0).then(|| set.trailing_zeros() as usize)?;
        set &= set - 1;
        Some(at)
    })
}

impl Search<'_> {
    /// Whether the ops that are `left` can follow a register with `value`. `is_unseen` says that an op of unknown outcome just wrote it;
    /// that is pointless if a plain write comes next.
    fn completes(&mut self, mut left: u64, value: u32, mut is_unseen: bool) -> Option<bool> {
        for at in members(left & self.pure) {
            if self.earlier[at] & left == 0 && Register.fits(value, self.ops[at].effect) {
                left &= !(1 << at);
                is_unseen = false;
            }
        }
        if left & self.required == 0 {
            return Some(true);
        }
        // Fewer ops of unknown outcome cannot help.
        let is_dead =
            |(dead, held): &(u64, u32)| *held == value && (dead ^ left) & (self.required | left) == 0;
        if self.dead.iter().any(is_dead) {
            return Some(false);
        }
        self.steps = Some(self.steps + 1).filter(|steps| *steps <= STEPS_MAX)?;
        let choices = left & !self.pure & if is_unseen { !self.blind } else { u64::MAX };
        for at in members(choices & self.required).chain(members(choices & !self.required)) {
            let op = &self.ops[at];
            let is_possible = self.earlier[at] & left == 0 && Register.fits(value, op.effect);
            if let Some(next) = op.effect.writes().filter(|_| is_possible)
                && (next != value || !op.is_optional())
                && self.completes(left & !(1 << at), next, op.is_optional())?
            {
                return Some(true);
            }
        }
        self.dead.extend((!is_unseen).then_some((left, value)));
        Some(false)
    }
}
