//! A depth-first search for one linearization. The frontier search keeps all configurations, and a valid history of a
//! stack or queue can have millions, although the first choice usually succeeds.
//!
//! Like the frontier search, it linearizes an operation only when a completion requires that (Lowe, "Testing for
//! linearizability", 2017), and pure operations as soon as they fit. It backtracks like Wing and Gong's algorithm, for
//! a limited number of steps. It can therefore find a linearization, but only the frontier search can prove that there
//! is none.
//!
//! If reads reveal the order of updates, as in a log, a wrong order is noticed only at the next read. A *guided* search
//! therefore never leaves a state that [approaches](Model::approaches) the result of an upcoming read for one that does
//! not. It also treats all states that approach no read as equal. Both may lose linearizations.

use rustc_hash::{FxHashMap, FxHashSet};
use smallvec::SmallVec;

use super::{Model, TimedOp};
use crate::budget::{Budget, LimitExceeded};
use crate::sort::SortByInts;
use crate::time::NEVER;

/// A guided search looks at this many upcoming reads, among this many completions.
const GUIDING_READS: usize = 32;
const GUIDING_RETURNS: usize = 256;

/// A successor state, and the operation that leads to it.
type Choice = (u32, u32);
/// Most steps have at most one.
pub(super) type Choices = SmallVec<Choice, 2>;

/// A configuration on the current path, with its untried choices.
struct Frame {
    state: u32,
    /// What stands for the state among the dead ends.
    class: u32,
    /// The number of linearized operations and of settled completions at that point.
    taken: usize,
    settled: usize,
    /// They are tried from the end.
    choices: Choices,
    /// Whether all choices have been generated, not only the operation that completes next.
    is_wide: bool,
}

/// A partial linearization, which can be extended and shortened.
pub(super) struct Dive<'a, M: Model> {
    model: &'a M,
    ops: &'a [TimedOp<M::Op>],
    /// Ops that returned, in the order of their returns.
    pub(super) returns: Vec<u32>,
    /// Ops of unknown outcome, equal ones together. They are taken in the order of their starts.
    optional: Vec<Vec<u32>>,
    is_taken: Vec<bool>,
    /// The completed operations that are not linearized, as a circular doubly linked list by start time. Its head is
    /// the index after the last operation.
    after: Vec<u32>,
    before: Vec<u32>,
    pub(super) order: Vec<u32>,
    /// The hash of the set of linearized operations. A collision can only miss a linearization.
    pub(super) taken_hash: u64,
}

/// Looks for a linearization of `ops`, which are in the order of their starts, and returns the tags of its ops. It
/// gives up after `steps` steps, or after `stalled_steps` that explain no further response.
pub fn dive<M: Model>(
    model: &M,
    ops: &[TimedOp<M::Op>],
    steps: usize,
    stalled_steps: usize,
    budget: &Budget,
) -> Result<Option<Vec<u32>>, LimitExceeded> {
    run(Dive::new(model, ops), false, (steps, stalled_steps), budget)
}

/// The same, guided by the upcoming reads.
pub(crate) fn guided_dive<M: Model>(
    model: &M,
    ops: &[TimedOp<M::Op>],
    steps: usize,
    stalled_steps: usize,
    budget: &Budget,
) -> Result<Option<Vec<u32>>, LimitExceeded> {
    run(Dive::new(model, ops), true, (steps, stalled_steps), budget)
}

fn run<M: Model>(
    mut dive: Dive<'_, M>,
    is_guided: bool,
    (steps, stalled_steps): (usize, usize),
    budget: &Budget,
) -> Result<Option<Vec<u32>>, LimitExceeded> {
    let (model, ops) = (dive.model, dive.ops);
    // The dead-end configurations.
    let mut dead: FxHashSet<(u64, u32)> = FxHashSet::default();
    let mut way = vec![dive.frame(model.initial(), 0)];
    let (mut furthest, mut progress_at) = (0, 0);
    for step in 0..steps {
        let Some(frame) = way.last_mut().filter(|_| step - progress_at < stalled_steps) else {
            return Ok(None);
        };
        if frame.settled == dive.returns.len() {
            return Ok(Some(dive.order.iter().map(|at| ops[*at as usize].tag).collect()));
        }
        if frame.settled > furthest {
            (furthest, progress_at) = (frame.settled, step);
        }
        budget.spend(dead.capacity() * 16 + model.bytes())?;
        dive.undo(frame.taken);
        match frame.choices.pop() {
            Some((after, op)) => {
                let settled = frame.settled;
                dive.take(op);
                let abandons = |read| model.approaches(frame.state, read) && !model.approaches(after, read);
                if is_guided && dive.upcoming_reads(settled).any(abandons) {
                    continue;
                }
                let mut next = dive.frame(after, settled);
                if is_guided
                    && !dive
                        .upcoming_reads(next.settled)
                        .any(|read| model.approaches(after, read))
                {
                    next.class = u32::MAX;
                }
                if !dead.contains(&(dive.taken_hash, next.class)) {
                    way.push(next);
                }
            }
            None if !frame.is_wide => {
                frame.is_wide = true;
                frame.choices = dive.others(frame.state, frame.settled);
            }
            None => {
                dead.insert((dive.taken_hash, frame.class));
                way.pop();
            }
        }
    }
    Ok(None)
}

impl<'a, M: Model> Dive<'a, M> {
    pub(super) fn new(model: &'a M, ops: &'a [TimedOp<M::Op>]) -> Self {
        let mut returns = Vec::from_iter(0..ops.len() as u32);
        let optional = Vec::from_iter(returns.extract_if(.., |at| ops[*at as usize].end == NEVER));
        let mut ring: Vec<u32> = returns.clone();
        ring.push(ops.len() as u32);
        returns.sort_by_ints(|at| ops[*at as usize].end);
        let (mut after, mut before) = (vec![0; ops.len() + 1], vec![0; ops.len() + 1]);
        for (at, op) in ring.iter().enumerate() {
            let next = ring[(at + 1) % ring.len()];
            (after[*op as usize], before[next as usize]) = (next, *op);
        }
        let (mut kinds, mut alike) = (FxHashMap::default(), Vec::new());
        for at in optional {
            let kind = *kinds.entry(ops[at as usize].op).or_insert(alike.len());
            alike.resize_with(kinds.len(), Vec::new);
            alike[kind].push(at);
        }
        Self {
            model,
            ops,
            returns,
            optional: alike,
            is_taken: vec![false; ops.len()],
            after,
            before,
            order: Vec::with_capacity(ops.len()),
            taken_hash: 0,
        }
    }

    pub(super) fn take(&mut self, op: u32) {
        let at = op as usize;
        self.is_taken[at] = true;
        self.order.push(op);
        self.taken_hash ^= mark(op);
        if self.ops[at].end != NEVER {
            let (before, after) = (self.before[at], self.after[at]);
            (self.after[before as usize], self.before[after as usize]) = (after, before);
        }
    }

    /// Backtracks to the first `taken` operations. Reverse order keeps the links of the list valid.
    pub(super) fn undo(&mut self, taken: usize) {
        while self.order.len() > taken
            && let Some(op) = self.order.pop()
        {
            let at = op as usize;
            self.is_taken[at] = false;
            self.taken_hash ^= mark(op);
            if self.ops[at].end != NEVER {
                (
                    self.after[self.before[at] as usize],
                    self.before[self.after[at] as usize],
                ) = (op, op);
            }
        }
    }

    /// Linearizes the pure operations that fit. Returns the number of settled completions, given the previous one.
    pub(super) fn take_pure(&mut self, state: u32, mut settled: usize) -> usize {
        let settle = |settled: &mut usize, dive: &Self| {
            while (dive.returns.get(*settled)).is_some_and(|op| dive.is_taken[*op as usize]) {
                *settled += 1;
            }
        };
        settle(&mut settled, self);
        // An op that is taken keeps its link to the next one.
        let (mut op, mut end) = (self.after[self.ops.len()], self.next_end(settled));
        while let Some(next) = self.ops.get(op as usize).filter(|next| next.start <= end) {
            if self.model.is_pure(next.op) && self.model.fits(state, next.op) {
                self.take(op);
                settle(&mut settled, self);
                end = self.next_end(settled);
            }
            op = self.after[op as usize];
        }
        settled
    }

    /// The frame of a configuration, given the previously settled completions.
    fn frame(&mut self, state: u32, settled: usize) -> Frame {
        let settled = self.take_pure(state, settled);
        let mut choices = Choices::new();
        if let Some(op) = self.returns.get(settled) {
            self.add_steps(state, *op, &mut choices);
        }
        Frame {
            state,
            class: state,
            taken: self.order.len(),
            settled,
            choices,
            is_wide: false,
        }
    }

    fn upcoming_reads(&self, settled: usize) -> impl Iterator<Item = M::Op> {
        let upcoming = self.returns[settled..].iter().take(GUIDING_RETURNS);
        let ops = upcoming
            .filter(|at| !self.is_taken[**at as usize])
            .map(|at| self.ops[*at as usize].op);
        ops.filter(|op| self.model.is_pure(*op)).take(GUIDING_READS)
    }

    fn next_end(&self, settled: usize) -> u64 {
        let next = self.returns.get(settled);
        next.map_or(0, |next| self.ops[*next as usize].end)
    }

    /// The completed operations that are not linearized, and that began before the next completion.
    pub(super) fn in_flight(&self, settled: usize) -> impl Iterator<Item = u32> {
        let end = self.next_end(settled);
        let next = |at: &u32| Some(self.after[*at as usize]);
        let ring = std::iter::successors(next(&(self.ops.len() as u32)), next);
        ring.take_while(move |at| self.ops.get(*at as usize).is_some_and(|op| op.start <= end))
    }

    /// The indeterminate operations that began before the next completion, and are the first of their kind not taken.
    pub(super) fn available(&self, settled: usize) -> impl Iterator<Item = u32> {
        let end = self.next_end(settled);
        let has_begun = move |at: &u32| self.ops[*at as usize].start <= end;
        let begun = self.optional.iter().take_while(move |alike| has_begun(&alike[0]));
        let next =
            begun.filter_map(|alike| alike.get(alike.partition_point(|at| self.is_taken[*at as usize])));
        next.copied().filter(has_begun)
    }

    /// Whether it can be useful to linearize `op` before an operation that is in progress.
    pub(super) fn may_help(&self, state: u32, op: u32, settled: usize) -> bool {
        let action = |at: u32| self.ops[at as usize].op;
        (self.in_flight(settled)).any(|other| self.model.may_help(state, action(op), action(other)))
    }

    pub(super) fn add_steps(&self, state: u32, op: u32, choices: &mut Choices) {
        self.model
            .each_step(state, self.ops[op as usize].op, |after| choices.push((after, op)));
    }

    /// The operations that can precede the one that completes next. Those that enable it come last, and among them the
    /// completed ones.
    fn others(&self, state: u32, settled: usize) -> Choices {
        let goal = self.returns[settled];
        let action = self.ops[goal as usize].op;
        let mut steps = Choices::new();
        for at in self.in_flight(settled).filter(|at| *at != goal) {
            self.add_steps(state, at, &mut steps);
        }
        let required = steps.len();
        for at in self.available(settled) {
            self.add_steps(state, at, &mut steps);
        }
        let mut choices: Vec<(bool, bool, Choice)> = (0..)
            .zip(steps)
            .filter(|(at, (after, _))| *after != state || *at < required)
            .map(|(at, choice)| (self.model.fits(choice.0, action), at < required, choice))
            .collect();
        // Of those that are equal the first to begin comes last, and so is tried first.
        choices.reverse();
        choices.sort_by_ints(|(fits, is_required, _)| (*fits, *is_required));
        choices.into_iter().map(|(.., choice)| choice).collect()
    }
}

/// Random bits for an op (Steele, Lea and Flood, "Fast splittable pseudorandom number generators", OOPSLA 2014).
pub(super) fn mark(op: u32) -> u64 {
    let mut bits = (u64::from(op) + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}
