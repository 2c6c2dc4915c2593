//! Runs the frontier search on a history of a model.

use super::interned::{Interned, Machine};
use super::{Model, Shortcut, TimedOp};
use crate::budget::{Budget, LimitExceeded};
use crate::frontier;
use crate::sort::SortByInts;
use crate::time::NEVER;

/// The result of a search. Ops are identified by their positions.
pub enum Found<S> {
    /// This order is a linearization.
    Linearizable(Vec<u32>),
    /// There is none; see [`frontier::Stuck`].
    Stuck {
        /// The op that no order explains.
        culprit: u32,
        /// Some orders that it cannot extend, with their states.
        dead: Vec<(S, Vec<u32>)>,
        /// Some of the longest orders.
        longest: Vec<(S, Vec<u32>)>,
    },
    /// A shortcut found that these ops rule out a linearization.
    Refuted(Vec<u32>),
}

/// Whether `ops` have a linearization, without the model's shortcut.
pub fn holds_by_search<M: Model>(
    model: &M,
    ops: &[TimedOp<M::Op>],
    budget: &Budget,
) -> Result<bool, LimitExceeded> {
    Ok(by_dive(model, ops, budget)?.is_some()
        || matches!(by_search(model, ops, budget, false)?, Found::Linearizable(_)))
}

/// Finds a linearization of `ops`, or what prevents one. Uses the model's shortcut if it applies, and a
/// search otherwise.
pub fn search<M: Model>(
    model: &M,
    ops: &[TimedOp<M::Op>],
    budget: &Budget,
) -> Result<Found<M::State>, LimitExceeded> {
    match model.shortcut(ops, budget)? {
        None => match by_dive(model, ops, budget)? {
            Some(order) => Ok(Found::Linearizable(order)),
            None => by_search(model, ops, budget, true),
        },
        Some(Shortcut::Linearizable(order)) => Ok(Found::Linearizable(order)),
        Some(Shortcut::NotLinearizable(evidence)) => Ok(Found::Refuted(evidence)),
    }
}

/// The number of depth-first steps to try before exploring all configurations.
const DIVE_STEPS: usize = 10_000;
const DIVE_STEPS_PER_OP: usize = 20;
/// The number of them without progress after which a guided search is tried, and after which that gives up.
const PLAIN_STALLED_STEPS: usize = 300;
const GUIDED_STALLED_STEPS: usize = 1_000;

/// The number of configurations without progress after which the best-first search gives up.
const STALLED_STEPS: usize = 50_000;

/// A linearization, if a short search finds one.
#[inline(never)]
fn by_dive<M: Model>(
    model: &M,
    ops: &[TimedOp<M::Op>],
    budget: &Budget,
) -> Result<Option<Vec<u32>>, LimitExceeded> {
    let (interned, numbers) = Interned::new(model, ops.iter().map(|op| &op.op));
    let machine = interned.machine();
    let timed = timed(&machine, ops, numbers);
    if timed.iter().any(|op| op.end == NEVER)
        && let Some(order) = frontier::best_first(&machine, &timed, STALLED_STEPS, budget)?
    {
        return Ok(Some(order));
    }
    let steps = DIVE_STEPS + DIVE_STEPS_PER_OP * timed.len();
    let read = ops.iter().find(|op| model.is_pure(&op.op));
    if read
        .and_then(|read| model.approaches(&model.initial(), &read.op))
        .is_some()
    {
        // A guided step costs more, so it is only for histories on which the plain search stalls.
        let found = match frontier::dive(&machine, &timed, steps, PLAIN_STALLED_STEPS, budget)? {
            None => frontier::guided_dive(&machine, &timed, steps, GUIDED_STALLED_STEPS, budget)?,
            found => found,
        };
        if found.is_some() {
            return Ok(found);
        }
    }
    frontier::dive(&machine, &timed, steps, steps, budget)
}

/// The numbered ops in the form that the frontier search expects, ordered by start time.
fn timed<O>(machine: &Machine<'_>, ops: &[TimedOp<O>], numbers: Vec<u32>) -> Vec<frontier::TimedOp<u32>> {
    let timed = (0..)
        .zip(ops.iter().zip(numbers))
        .map(|(tag, (op, number))| frontier::TimedOp {
            op: number,
            start: op.start_ns.min(NEVER - 1),
            end: op.end_ns.map_or(NEVER, |end| end.clamp(op.start_ns, NEVER - 1)),
            tag,
        })
        .collect();
    by_start(machine, timed)
}

#[inline(never)]
fn by_start(machine: &Machine<'_>, mut timed: Vec<frontier::TimedOp<u32>>) -> Vec<frontier::TimedOp<u32>> {
    // An indeterminate pure op imposes no constraint.
    timed.retain(|op| op.end != NEVER || !frontier::Model::is_pure(machine, op.op));
    timed.sort_by_ints(|op| op.start);
    timed
}

/// Searches for a linearization. With `trace`, it also records the orders.
#[inline(never)]
pub fn by_search<M: Model>(
    model: &M,
    ops: &[TimedOp<M::Op>],
    budget: &Budget,
    trace: bool,
) -> Result<Found<M::State>, LimitExceeded> {
    let (interned, numbers) = Interned::new(model, ops.iter().map(|op| &op.op));
    let machine = interned.machine();
    let with_states = |orders: Vec<(u32, Vec<u32>)>| {
        let orders = orders.into_iter();
        orders
            .map(|(state, order)| (interned.state(state), order))
            .collect()
    };
    let found = frontier::search(&machine, &timed(&machine, ops, numbers), budget, trace)?;
    Ok(match found {
        frontier::SearchResult::Linearizable(order) => Found::Linearizable(order),
        frontier::SearchResult::Stuck(stuck) => Found::Stuck {
            culprit: stuck.culprit,
            dead: with_states(stuck.dead),
            longest: with_states(stuck.longest),
        },
    })
}
