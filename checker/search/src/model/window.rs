//! A short counterexample under a model about which nothing is known but its transitions.
//!
//! Removing an update from a history can create a violation, so no small part of it need prove the verdict. The
//! counterexample therefore begins in a state of the longest order that the search found, shortly before the operation that
//! cannot be explained. Of the operations in between, it keeps those without which that one would have another result.
//! If that operation is so long that it was last possible much earlier, the counterexample shows that place instead.
//!
//! One order does not show that all others fail too. A search therefore confirms that the operations have no linearization by
//! themselves, and the counterexample grows until it does.

use std::ops::Range;
use std::time::{Duration, Instant};

use rustc_hash::FxHashSet;

use super::search::holds_by_search;
use super::{Model, TimedOp};
use crate::budget::Budget;

/// How far back a counterexample may begin: in operations, and in changes of the expected result.
const WINDOW_MAX: usize = 200;
const CHANGES_MAX: usize = 6;
/// How far back it looks for a state that explains a long operation.
const OVERLAPPING_MAX: usize = 10_000;
/// How many more operations it shows because they overlap its first.
const CONCURRENT_MAX: usize = 3;
/// The limit on the states that a nondeterministic model may be in after one order.
const STATES_MAX: usize = 1000;
/// The limits of all searches that confirm a counterexample. Beyond them, no more operations are omitted.
const CONFIRM_TIME: Duration = Duration::from_secs(5);
const CONFIRM_BYTES: usize = 256 << 20;
/// How many of the allowed results are named.
const RESULTS_MAX: usize = 6;

/// A model that can tell the request of an operation from its result.
pub trait Requests: Model {
    /// The result of an operation.
    type Output: PartialEq;

    /// The results that the model allows for the request of `op`.
    fn expected(&self, state: &Self::State, op: &Self::Op) -> Vec<Self::Output>;

    /// Whether two operations differ at most in their results.
    fn is_same_request(&self, one: &Self::Op, other: &Self::Op) -> bool;
}

/// Some operations that lead to a state in which the culprit is impossible.
#[derive(Clone, Debug)]
pub struct Window<S> {
    /// The number of operations before it.
    pub skipped: usize,
    /// The state after those.
    pub first: S,
    /// The positions of its operations, in the order in which they take effect.
    pub ops: Vec<u32>,
    /// The state after them.
    pub last: S,
    /// Whether the model allows other states after them too.
    pub has_alternatives: bool,
    /// The number of operations among them that were omitted, because the culprit's result does not depend on them.
    pub omitted: usize,
    /// The number of operations that follow it in the order. The culprit is impossible after each of them too.
    pub later: usize,
}

impl<S: PartialEq> Window<S> {
    /// Describes it in sentences, given its states as text. `expected` is a clause about the culprit in the last one.
    #[must_use]
    pub fn describe(&self, [first, last]: [&str; 2], expected: &str) -> String {
        let mut text = match self.skipped {
            0 => format!("The model's initial state is {first}"),
            1 => format!("After 1 earlier operation, the model's state can be {first}"),
            count => format!("After {count} earlier operations, the model's state can be {first}"),
        };
        if self.first != self.last {
            let can = if self.has_alternatives { "can " } else { "" };
            text += &format!(". The operations shown {can}lead to {last}");
        }
        text += &format!(", in which {expected}");
        text += &match self.omitted {
            0 => String::new(),
            1 => ". One operation among them does not affect that, and is omitted".to_owned(),
            count => format!(". {count} operations among them do not affect that, and are omitted"),
        };
        text + match self.later {
            0 => "",
            _ => ". No later state of this order explains it either",
        }
    }
}

/// Lists the `results` that a model allows: "1", "1 or 2", "1 or 2 or one of 9 others".
#[must_use]
pub fn alternatives(results: &[String]) -> String {
    match results.len().saturating_sub(RESULTS_MAX) {
        0 | 1 => results.join(" or "),
        more => format!("{} or one of {more} others", results[..RESULTS_MAX].join(" or ")),
    }
}

/// The window at the end of an `order` that leads to the state `last`, and that `culprit` cannot extend. `None` if the
/// model has too many states along that order.
///
/// Its operations and the culprit have no linearization, neither from its first state nor from the initial one. Unless it has
/// `later` operations, that remains so with the `pending` ones, which are not in the order.
pub fn find<M: Requests>(
    model: &M,
    ops: &[TimedOp<M::Op>],
    (last, order): &(M::State, Vec<u32>),
    culprit: u32,
    pending: &[u32],
) -> Option<Window<M::State>> {
    let finder = Finder {
        model,
        ops,
        culprit: &ops[culprit as usize],
        pending,
        budget: Budget::new(Instant::now().checked_add(CONFIRM_TIME), CONFIRM_BYTES),
    };
    let precedes = |at: &u32| {
        ops[*at as usize]
            .end_ns
            .is_some_and(|end_ns| end_ns < finder.culprit.start_ns)
    };
    let began = order.iter().rposition(precedes).map_or(0, |at| at + 1);
    let length = (order.len() - began).clamp(WINDOW_MAX, OVERLAPPING_MAX);
    let offset = order.len().saturating_sub(length + CONCURRENT_MAX);
    let (path, whole, order) = (finder.path(order, offset, last)?, order, &order[offset..]);
    let needed = finder.start(order, &path);
    let possible = (began.saturating_sub(offset)..=needed).rfind(|at| finder.explains(&path[*at]));
    let (needed, end) = match possible {
        Some(at) if at < needed => (at, at + 1),
        _ => (needed, order.len()),
    };
    let start = needed - finder.concurrent_before(order, needed);
    // These are kept, so that a race between clients does not look like a sequence of one.
    let fixed = match order.get(needed) {
        Some(first) if start < needed || finder.is_repeated(*first) => needed - start + 1,
        _ => 0,
    };
    let (mut places, mut growth) = (offset + start..offset + end, 1);
    let mut window = Window::new(whole, places.clone(), &path[start..]);
    // The whole order needs no confirmation, because the search has tried all its alternatives.
    while places.len() < whole.len() && !finder.stands_alone(&window) {
        places = places.start.saturating_sub(growth)..whole.len().min(places.end + growth);
        window = Window::new(whole, places.clone(), &finder.path(whole, places.start, last)?);
        growth *= 2;
    }
    let fixed = if growth == 1 { fixed } else { 0 };
    // One search usually suffices, instead of one for each omission.
    let mut short = finder.minimized(window.clone(), fixed, &|_| true);
    if short.omitted > 0 && !finder.stands_alone(&short) {
        short = finder.minimized(window, fixed, &|window| finder.stands_alone(window));
    }
    let only = short.ops.iter().try_fold(short.first.clone(), |state, position| {
        let mut after = finder.after(&state, *position).into_iter();
        after.next().filter(|first| after.all(|other| other == *first))
    });
    short.has_alternatives = only.is_none();
    Some(short)
}

impl<S: Clone> Window<S> {
    /// These `places` of an order, given the state before each of them, and after the last.
    fn new(order: &[u32], places: Range<usize>, path: &[S]) -> Self {
        Self {
            skipped: places.start,
            first: path[0].clone(),
            last: path[places.len()].clone(),
            has_alternatives: false,
            omitted: 0,
            later: order.len() - places.end,
            ops: order[places].to_vec(),
        }
    }
}

/// A model with another initial state.
struct Resumed<'a, M: Model>(&'a M, &'a M::State);

impl<M: Model> Model for Resumed<'_, M> {
    type State = M::State;
    type Op = M::Op;

    fn initial(&self) -> M::State {
        self.1.clone()
    }

    fn step(&self, state: &M::State, op: &M::Op) -> Vec<M::State> {
        self.0.step(state, op)
    }

    fn is_pure(&self, op: &M::Op) -> bool {
        self.0.is_pure(op)
    }
}

struct Finder<'a, M: Model> {
    model: &'a M,
    ops: &'a [TimedOp<M::Op>],
    culprit: &'a TimedOp<M::Op>,
    pending: &'a [u32],
    budget: Budget,
}

impl<M: Requests> Finder<'_, M> {
    fn after(&self, state: &M::State, position: u32) -> Vec<M::State> {
        self.model.step(state, &self.ops[position as usize].op)
    }

    fn expected(&self, state: &M::State) -> Vec<M::Output> {
        self.model.expected(state, &self.culprit.op)
    }

    fn explains(&self, state: &M::State) -> bool {
        !self.model.step(state, &self.culprit.op).is_empty()
    }

    /// Whether a search shows that the window and the culprit have no linearization. Operations that completed after the culprit
    /// count as indeterminate, so that none of them is the reason.
    fn stands_alone(&self, window: &Window<M::State>) -> bool {
        let pending = self.pending.iter().filter(|_| window.later == 0);
        let until_culprit = |position: &u32| {
            let mut op = self.ops[*position as usize].clone();
            op.end_ns
                .take_if(|end_ns| Some(*end_ns) > self.culprit.end_ns || self.pending.contains(position));
            op
        };
        let mut ops = Vec::from_iter(window.ops.iter().chain(pending).map(until_culprit));
        ops.push(self.culprit.clone());
        let fails_from =
            |state| holds_by_search(&Resumed(self.model, state), &ops, &self.budget) == Ok(false);
        let initial = self.model.initial();
        self.budget.check_deadline().is_ok()
            && fails_from(&window.first)
            && (initial == window.first || fails_from(&initial))
    }

    /// The state before each operation of an order that ends in `last`, from `offset` on, and then `last`.
    fn path(&self, order: &[u32], offset: usize, last: &M::State) -> Option<Vec<M::State>> {
        let mut reachable = vec![vec![self.model.initial()]];
        for (place, position) in order.iter().enumerate() {
            let mut states = Vec::from_iter(
                reachable
                    .last()?
                    .iter()
                    .flat_map(|state| self.after(state, *position)),
            );
            if states.len() > 1 {
                states = FxHashSet::from_iter(states).into_iter().collect();
            }
            reachable.pop_if(|_| place < offset);
            reachable.push(Some(states).filter(|states| states.len() <= STATES_MAX)?);
        }
        reachable.pop();
        let mut path = vec![last.clone()];
        for (position, states) in order[offset..].iter().zip(reachable).rev() {
            let next = path.last()?;
            path.push(
                states
                    .into_iter()
                    .find(|state| self.after(state, *position).contains(next))?,
            );
        }
        path.reverse();
        Some(path)
    }

    /// Where in the order the counterexample begins: in the last state that would explain the culprit, or at the last
    /// identical request that had a correct result before the culprit began.
    fn start(&self, order: &[u32], path: &[M::State]) -> usize {
        let earliest = order.len().saturating_sub(WINDOW_MAX);
        let (mut changes, mut later) = (0, self.expected(&path[order.len()]));
        for start in (earliest..order.len()).rev() {
            let expected = self.expected(&path[start]);
            changes += usize::from(expected != later);
            later = expected;
            let is_explained = self.explains(&path[start]);
            if is_explained || changes == CHANGES_MAX || changes > 0 && self.is_repeated(order[start]) {
                return start;
            }
        }
        earliest
    }

    /// How many of the operations just before this place in the order overlap the one there.
    fn concurrent_before(&self, order: &[u32], place: usize) -> usize {
        let Some(began_ns) = order.get(place).map(|first| self.ops[*first as usize].start_ns) else {
            return 0;
        };
        let overlaps = |earlier: &&u32| {
            self.ops[**earlier as usize]
                .end_ns
                .is_some_and(|end_ns| end_ns > began_ns)
        };
        order[..place]
            .iter()
            .rev()
            .take(CONCURRENT_MAX)
            .take_while(overlaps)
            .count()
    }

    /// Whether the culprit repeats the request of an operation that had completed.
    fn is_repeated(&self, earlier: u32) -> bool {
        let earlier = &self.ops[earlier as usize];
        self.model.is_same_request(&earlier.op, &self.culprit.op)
            && earlier
                .end_ns
                .is_some_and(|end_ns| end_ns < self.culprit.start_ns)
    }

    /// Removes each operation without which the others are still possible, and the culprit has the same expected result. The
    /// first `fixed` ones stay, and so does the last that could have produced the culprit's result by itself. What remains must
    /// be `confirmed`.
    fn minimized(
        &self,
        mut window: Window<M::State>,
        fixed: usize,
        confirmed: &dyn Fn(&Window<M::State>) -> bool,
    ) -> Window<M::State> {
        let expected = self.expected(&window.last);
        let step = |state: &M::State, position: &u32| self.after(state, *position).into_iter().next();
        let is_source = |position: &u32| {
            let mut alone = [self.model.initial(), window.first.clone()]
                .into_iter()
                .filter_map(|state| step(&state, position).filter(|after| *after != state));
            alone.any(|state| self.explains(&state))
        };
        let source = window.ops.iter().rposition(is_source);
        let mut ops = window.ops.iter();
        let before = Vec::from_iter(std::iter::successors(Some(window.first.clone()), |state| {
            step(state, ops.next()?)
        }));
        for (index, before) in before
            .into_iter()
            .enumerate()
            .take(window.ops.len())
            .skip(fixed)
            .rev()
        {
            let end = window.ops[index + 1..]
                .iter()
                .try_fold(before, |state, position| step(&state, position));
            let is_stuck = |end: &M::State| self.expected(end) == expected && !self.explains(end);
            if let Some(end) = end.filter(|end| source != Some(index) && is_stuck(end)) {
                let position = window.ops.remove(index);
                match confirmed(&window) {
                    true => (window.omitted, window.last) = (window.omitted + 1, end),
                    false => window.ops.insert(index, position),
                }
            }
        }
        window
    }
}
