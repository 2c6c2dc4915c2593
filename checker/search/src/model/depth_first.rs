//! An independent check of models: a plain depth-first search (Wing and Gong 1993, with Lowe's memoization of
//! configurations), kept simple enough to verify by reading. It shares only the model with the frontier
//! search.

use rustc_hash::FxHashSet;

use super::{Model, TimedOp};
use crate::budget::{Budget, LimitExceeded};

/// Whether there is a linearization of `ops`.
pub fn is_linearizable<M: Model>(
    model: &M,
    ops: &[TimedOp<M::Op>],
    budget: &Budget,
) -> Result<bool, LimitExceeded> {
    let mut visited: FxHashSet<(M::State, Box<[u64]>)> = FxHashSet::default();
    let start = (
        model.initial(),
        vec![0_u64; ops.len().div_ceil(64)].into_boxed_slice(),
    );
    let row_bytes = start.1.len() * 8 + 48;
    let (mut open, mut held) = (vec![start], 0);
    while let Some((state, done)) = open.pop() {
        // Each configuration scans all operations.
        budget.spend_steps(1 + ops.len() / 16, held)?;
        let is_done = |at: usize| done[at / 64] >> (at % 64) & 1 == 1;
        let required = (ops.iter().enumerate()).filter(|(at, op)| !is_done(*at) && op.end_ns.is_some());
        // An operation that starts after this time cannot precede the one that completed then.
        let Some(limit) = required.map(|(_, op)| op.end_ns).min().flatten() else {
            return Ok(true);
        };
        for (at, op) in ops.iter().enumerate() {
            if is_done(at) || op.start_ns > limit {
                continue;
            }
            // Equal indeterminate operations that have begun are interchangeable.
            let can_substitute = |other: usize| {
                !is_done(other)
                    && ops[other].end_ns.is_none()
                    && ops[other].start_ns <= limit
                    && ops[other].op == op.op
            };
            if op.end_ns.is_none() && (0..at).any(can_substitute) {
                continue;
            }
            let mut with = done.clone();
            with[at / 64] |= 1 << (at % 64);
            for after in model.step(&state, &op.op) {
                let configuration = (after, with.clone());
                if visited.insert(configuration.clone()) {
                    held += row_bytes + model.state_bytes(&configuration.0);
                    open.push(configuration);
                }
            }
        }
    }
    Ok(false)
}
