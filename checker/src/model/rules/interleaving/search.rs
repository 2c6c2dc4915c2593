//! A depth-first search for an interleaving, which remembers the states that lead to none.
//!
//! A wrong choice often shows only dozens of writes later, and plain backtracking never returns that far. A search that stalls
//! therefore jumps back and shuffles its choices. The distances and the waits follow the ruler sequence 1, 2, 1, 4, 1, 2, 1, 8, so
//! they are unbounded and the search remains complete.

use std::cmp::Reverse;

use rustc_hash::FxHashSet;

use super::state::{Problem, State, hash};
use crate::budget::{Budget, LimitExceeded};

/// The shortest wait for progress, in steps, and the shortest jump, in writes.
const STALL_STEPS: u64 = 200;
const JUMP_WRITES: usize = 6;
/// After a jump, deadlines vary by up to this many invocations.
const NOISE: u64 = 100;
/// The work of trying a write, in steps of the budget.
const STEPS_PER_WRITE: usize = 16;
/// The memory of a remembered state, with the spare capacity of its table.
const BYTES_PER_STATE: usize = 48;
/// The memory of an operation in the indexes of a state.
const BYTES_PER_OP: usize = 256;

pub(super) enum Outcome {
    /// The operations in an order that explains them all.
    Found(Vec<u32>),
    /// There is no such order within the slack.
    Exhausted,
    OutOfSteps,
}

/// A prefix, and the writes after it that are yet to be tried, the most urgent last.
struct Frame {
    length: usize,
    fingerprint: u128,
    choices: Vec<(u64, u32)>,
}

impl Frame {
    fn new(state: &State<'_>, shuffle: Option<(u64, u64)>) -> Self {
        let mut choices = state.choices();
        if let Some(seed) = shuffle {
            choices
                .iter_mut()
                .for_each(|(priority, op)| *priority += hash((seed, *op)) % NOISE);
        }
        choices.sort_unstable_by_key(|choice| Reverse(*choice));
        Self {
            length: state.len(),
            fingerprint: state.fingerprint,
            choices,
        }
    }
}

/// Searches for at most `steps_max` steps. Searches with different limits shuffle differently.
pub(super) fn search(
    problem: &Problem,
    slack: u32,
    steps_max: u64,
    budget: &Budget,
) -> Result<Outcome, LimitExceeded> {
    let bytes = problem.steps.len() * BYTES_PER_OP;
    budget.spend_steps(problem.steps.len() + problem.values, bytes)?;
    let mut state = State::new(problem, slack);
    if !(problem.keys..problem.values).all(|value| state.can_return(value as u32)) {
        return Ok(Outcome::Exhausted);
    }
    state.push_reads(0..problem.processes as u32);
    let mut dead: FxHashSet<u128> = FxHashSet::default();
    let mut frames = vec![Frame::new(&state, None)];
    let (mut best, mut stalled, mut jumps) = (0, 0, 0_u64);
    for _ in 0..steps_max {
        if state.is_complete() {
            return Ok(Outcome::Found(state.order()));
        }
        let choices = frames.last().map_or(0, |top| top.choices.len());
        budget.spend_steps(STEPS_PER_WRITE + choices, bytes + dead.len() * BYTES_PER_STATE)?;
        stalled += 1;
        if state.progress > best {
            (best, stalled, jumps) = (state.progress, 0, 0);
        }
        if stalled > STALL_STEPS << (jumps + 1).trailing_zeros() && !frames.is_empty() {
            (jumps, stalled) = (jumps + 1, 0);
            let target = frames
                .len()
                .saturating_sub(1 + (JUMP_WRITES << jumps.trailing_zeros()));
            state.truncate(frames[target].length);
            frames.truncate(target);
            frames.push(Frame::new(&state, Some((steps_max, jumps))));
        }
        let Some(top) = frames.last_mut() else {
            return Ok(Outcome::Exhausted);
        };
        state.truncate(top.length);
        let Some((_, op)) = top.choices.pop() else {
            dead.insert(top.fingerprint);
            frames.pop();
            continue;
        };
        if state.push_write(op) && !dead.contains(&state.fingerprint) {
            frames.push(Frame::new(&state, (jumps > 0).then_some((steps_max, jumps))));
        }
    }
    Ok(Outcome::OutOfSteps)
}
