//! A simple depth-first search for a linearization: Wing and Gong, "Testing and verifying concurrent objects"
//! (JPDC 1993), with Lowe's cache of visited configurations (2017, section 3).
//!
//! It independently verifies counterexamples, which are small. It therefore shares only the lowered ops with the
//! other algorithms, and is written for easy review rather than speed.

use rustc_hash::FxHashSet;
use smallvec::SmallVec;

use crate::budget::{Budget, LimitExceeded};
use crate::lower::{Effect, KeyOp, KeyOps, NIL};

/// Whether there is a linearization.
pub(crate) fn is_linearizable(key: &KeyOps, budget: &Budget) -> Result<bool, LimitExceeded> {
    let words = key.ops.len().div_ceil(64);
    let mut done = vec![0_u64; words];
    let mut visited: FxHashSet<(u32, SmallVec<u64, 1>)> = FxHashSet::default();
    let mut path = vec![Frame {
        value: NIL,
        chosen: None,
        next: 0,
        limit: first_end(key, &done),
    }];
    while let Some(frame) = path.last_mut() {
        // Each step scans all ops.
        budget.spend_steps(1 + key.ops.len() / 16, visited.len() * (words * 8 + 32))?;
        if frame.limit.is_none() {
            return Ok(true);
        }
        match frame.advance(key, &done) {
            Some((op, value)) => {
                done[op / 64] |= 1 << (op % 64);
                if visited.insert((value, SmallVec::from(&done[..]))) {
                    path.push(Frame {
                        value,
                        chosen: Some(op),
                        next: 0,
                        limit: first_end(key, &done),
                    });
                } else {
                    done[op / 64] &= !(1 << (op % 64));
                }
            }
            None => {
                if let Some(op) = frame.chosen {
                    done[op / 64] &= !(1 << (op % 64));
                }
                path.pop();
            }
        }
    }
    Ok(false)
}

struct Frame {
    value: u32,
    /// The op that led here.
    chosen: Option<usize>,
    /// The first op not yet tried from here.
    next: usize,
    /// The earliest end of the ops that remain to be linearized. An op that starts later cannot come next.
    limit: Option<u64>,
}

impl Frame {
    /// The next op that can be linearized here, and the resulting value.
    fn advance(&mut self, key: &KeyOps, done: &[u64]) -> Option<(usize, u32)> {
        let limit = self.limit?;
        let follows_optional = self.chosen.is_some_and(|op| key.ops[op].is_optional());
        while let Some(op) = key.ops.get(self.next) {
            let at = self.next;
            self.next += 1;
            if op.start > limit {
                self.next = key.ops.len();
                return None;
            }
            if done[at / 64] >> (at % 64) & 1 == 1 {
                continue;
            }
            // An indeterminate op that changes nothing, or is overwritten immediately, can be omitted from any
            // linearization. This also holds if the state is later reached by another path: an ancestor tries the
            // same write with fewer such ops consumed.
            let after =
                apply(self.value, op.effect).filter(|value| !op.is_optional() || *value != self.value);
            let overwrites_optional = follows_optional && matches!(op.effect, Effect::Write(_));
            let Some(value) = after.filter(|_| !overwrites_optional) else {
                continue;
            };
            // Among equal indeterminate ops, the first to begin can replace the others.
            let replaces = |(i, other): (usize, &KeyOp)| {
                other.is_optional() && other.effect == op.effect && done[i / 64] >> (i % 64) & 1 == 0
            };
            if op.is_optional() && key.ops[..at].iter().enumerate().any(replaces) {
                continue;
            }
            return Some((at, value));
        }
        None
    }
}

fn first_end(key: &KeyOps, done: &[u64]) -> Option<u64> {
    let open = key
        .ops
        .iter()
        .enumerate()
        .filter(|(i, op)| !op.is_optional() && done[i / 64] >> (i % 64) & 1 == 0);
    open.map(|(_, op)| op.end).min()
}

fn apply(held: u32, effect: Effect) -> Option<u32> {
    match effect {
        Effect::Write(value) => Some(value),
        Effect::Read(value) if value == held => Some(held),
        Effect::Cas { from, to } if from == held => Some(to),
        Effect::NotHeld(value) if value != held => Some(held),
        Effect::Read(_) | Effect::Cas { .. } | Effect::NotHeld(_) | Effect::Never => None,
    }
}
