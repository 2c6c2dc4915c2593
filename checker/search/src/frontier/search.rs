//! The pass over the events. The numbered rules are in the module documentation.

use rustc_hash::FxHashSet;

use super::live::{COST, Choice, Goal, Live, LiveOp};
use super::paths::{OPS_MAX, Paths, START};
use super::table::{Layout, Precision, Table};
use super::{Model, TimedOp};
use crate::budget::{Budget, LimitExceeded};
use crate::sort::SortByInts;
use crate::time::NEVER;

/// The result of the search. Operations are given by their tags, and orders only if they were requested.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SearchResult {
    /// There is a linearization: this one.
    Linearizable(Vec<u32>),
    /// There is none.
    Stuck(Stuck),
}

/// Why there is no linearization.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stuck {
    /// No configuration survives the return of this op.
    pub culprit: u32,
    /// A few of the last configurations, each as its state and its order. It is empty if an earlier operation may also
    /// be a culprit.
    pub dead: Vec<(u32, Vec<u32>)>,
    /// The longest orders that contain everything that completed before the culprit, one for each open operation that
    /// could precede it. Each has its resulting state.
    pub longest: Vec<(u32, Vec<u32>)>,
}

/// The maximum number of dead configurations that are reported.
const DEAD_MAX: usize = 8;
/// The maximum number of states that are tracked along an order of nondeterministic operations.
const STATES_MAX: usize = 64;
/// The maximum number of longest orders that are reported.
const LONGEST_MAX: usize = 16;
/// The total length of the orders from which those are chosen.
const INSPECTED_OPS_MAX: usize = 4_000_000;

/// One walk through a history.
pub struct Walk {
    /// Where it ended.
    pub result: SearchResult,
    /// Whether a configuration was dropped that might have succeeded.
    pub is_lossy: bool,
    /// How many configurations were expanded.
    pub steps: usize,
}

/// A beam drops configurations that cost this much more than the cheapest one, for each unit of its width.
const SLACK: u64 = 3 * COST;
/// With this many unused optional writes of every value, for each unit of its width, a beam can repair any bad choice.
/// It then uses optional ops only where no configuration survives without them.
const SPARE_OPS: usize = 4;
/// The widest beam does not rely on that, because a history may later need all of these writes.
const ECONOMICAL_WIDTH_MAX: u8 = 10;

/// Walks through `ops`, which are in the order of their starts. With `trace` it reports orders.
///
/// # Errors
/// The limit that was reached, or [`LimitExceeded::Inconclusive`] after `steps_max` steps.
pub fn walk<M: Model>(
    model: &M,
    ops: &[TimedOp<M::Op>],
    budget: &Budget,
    trace: bool,
    precision: Precision,
    steps_max: usize,
) -> Result<Walk, LimitExceeded> {
    let mut returns: Vec<u32> = (0..)
        .zip(ops)
        .filter(|(_, op)| op.end != NEVER)
        .map(|(i, _)| i)
        .collect();
    returns.sort_by_ints(|i| (ops[*i as usize].end, *i));
    let mut search = Search::new(model, ops, &returns, budget, trace, precision);
    search.steps_max = steps_max;
    let mut next_call = 0;
    let count = returns.len();
    for (explained, op) in returns.into_iter().enumerate() {
        // Intervals are closed: a call at the very time of a return comes first.
        while next_call < ops.len() && ops[next_call].start <= ops[op as usize].end {
            search.call(next_call);
            next_call += 1;
        }
        let completed = search.complete(op as usize);
        if !completed.inspect_err(|_| budget.reach(explained, count))? {
            return Ok(search.ended(SearchResult::Stuck(Stuck {
                culprit: ops[op as usize].tag,
                dead: search.dead(),
                longest: match trace {
                    true => search.longest(),
                    false => Vec::new(),
                },
            })));
        }
    }
    Ok(search.ended(SearchResult::Linearizable(search.order(search.current_paths[0]))))
}

struct Search<'a, M: Model> {
    model: &'a M,
    sink: Option<u32>,
    commutes: bool,
    precision: Precision,
    /// What a configuration may cost in this expansion, and whether one was dropped for that.
    cost_max: u64,
    is_capped: bool,
    was_capped: bool,
    steps: usize,
    steps_max: usize,
    ops: &'a [TimedOp<M::Op>],
    budget: &'a Budget,
    layout: Layout,
    live: Live,
    /// The configurations after the events so far: rows, end to end, and their paths.
    current: Vec<u64>,
    current_paths: Vec<u32>,
    paths: Paths,
    /// Configurations with the op that returns.
    next: Table,
    /// Configurations without it, each to be expanded.
    open: Table,
    row: Vec<u64>,
    successor: Vec<u64>,
    choices: Vec<Choice>,
}

impl<'a, M: Model> Search<'a, M> {
    fn new(
        model: &'a M,
        ops: &'a [TimedOp<M::Op>],
        returns: &[u32],
        budget: &'a Budget,
        trace: bool,
        precision: Precision,
    ) -> Self {
        assert!(ops.len() < OPS_MAX, "a file holds fewer ops");
        let live = Live::new(model, ops, concurrency(ops, returns));
        let layout = live.layout();
        let mut current = vec![0; layout.stride()];
        current[0] = u64::from(model.initial());
        Self {
            model,
            sink: model.sink(),
            commutes: model.commutes(),
            precision,
            cost_max: u64::MAX,
            is_capped: false,
            was_capped: false,
            steps: 0,
            steps_max: usize::MAX,
            ops,
            budget,
            layout,
            live,
            current,
            current_paths: vec![START],
            paths: Paths::new(trace),
            next: Table::new(layout, precision),
            open: Table::new(layout, precision),
            row: Vec::new(),
            successor: Vec::new(),
            choices: Vec::new(),
        }
    }

    fn ended(&self, result: SearchResult) -> Walk {
        Walk {
            result,
            is_lossy: self.was_capped || self.next.is_lossy() || self.open.is_lossy(),
            steps: self.steps,
        }
    }

    fn call(&mut self, op: usize) {
        let TimedOp { op: action, end, .. } = self.ops[op];
        if end == NEVER {
            self.live.begin_optional(op as u32);
            return;
        }
        let live = self.live.begin(op as u32, end);
        let missing = live.missing(self.layout);
        let rows = self.current.chunks_exact_mut(self.layout.stride());
        for (row, path) in rows.zip(&mut self.current_paths) {
            if live.traits.is_pure && self.model.fits(state(row), action) {
                *path = self.paths.extend(*path, op as u32);
            } else if !(live.traits.is_lazy && self.sink == Some(state(row))) {
                missing.set(row);
            }
        }
    }

    /// The return of `op`: keeps what can have it linearized by now. False if nothing can.
    fn complete(&mut self, op: usize) -> Result<bool, LimitExceeded> {
        let live = self.live.find(op as u32);
        let goal = live.goal(self.layout);
        let stride = self.layout.stride();
        if self.current.chunks_exact(stride).any(|row| !goal.is_in(row)) {
            self.expand_cheapest(goal)?;
            if self.next.len() == 0 {
                // Keep the dead configurations for the report.
                return Ok(false);
            }
            self.current.clear();
            self.current_paths.clear();
            for (row, path) in self.next.rows() {
                self.current.extend_from_slice(row);
                self.current_paths.push(path);
            }
        }
        if live.traits.is_lazy {
            self.settle(live);
        }
        self.live.end(op as u32);
        // Ops that fit every configuration need no expansion, but their orders take time and memory as well.
        self.paths.collect_garbage(&mut self.current_paths);
        self.budget.spend(self.bytes())?;
        Ok(true)
    }

    /// The memory in use.
    fn bytes(&self) -> usize {
        let current = self.current.capacity() * 8 + self.current_paths.capacity() * 4;
        current + self.open.bytes() + self.next.bytes() + self.paths.bytes() + self.model.bytes()
    }

    /// Forgets whether a completing operation was taken or hidden.
    fn settle(&mut self, live: LiveOp) {
        let taken = self.layout.taken(live.slot);
        let rows = self.current.chunks_exact_mut(self.layout.stride());
        for (row, path) in rows.zip(&mut self.current_paths) {
            if taken.is_set(row) {
                taken.clear(row);
            } else if self.sink == Some(state(row)) {
                // It leaves the sink unchanged, whether or not it was hidden before.
                *path = self.paths.extend(*path, live.op);
            } else {
                *path = self.paths.hide(*path, live.op);
            }
        }
    }

    /// The tags of the ops of a path.
    fn order(&self, path: u32) -> Vec<u32> {
        let order = self.paths.order(path, |op| self.live.traits(op).overwrites);
        order.into_iter().map(|op| self.ops[op as usize].tag).collect()
    }

    /// The configurations that are left, those with the longest orders first.
    fn dead(&self) -> Vec<(u32, Vec<u32>)> {
        let rows = self.current.chunks_exact(self.layout.stride());
        let paths = rows.zip(&self.current_paths).take(DEAD_MAX);
        let dead = paths.map(|(row, path)| self.configuration(state(row), *path));
        let mut dead: Vec<(u32, Vec<u32>)> = dead.collect();
        dead.sort_by_ints(|(state, order)| (std::cmp::Reverse(order.len()), *state));
        let mut seen: FxHashSet<(u32, Vec<u32>)> = FxHashSet::default();
        dead.retain(|configuration| seen.insert(configuration.clone()));
        for op in dead.iter_mut().flat_map(|(_, order)| order) {
            *op = self.ops[*op as usize].tag;
        }
        dead
    }

    /// The operations of a path, and the resulting state. That is the row's state, unless an overwrite completed in the
    /// sink without being taken. The row then stays in the sink, which is equivalent for all later operations, and the
    /// order ends with that overwrite.
    fn configuration(&self, row_state: u32, path: u32) -> (u32, Vec<u32>) {
        let order = self.paths.order(path, |op| self.live.traits(op).overwrites);
        if self.sink != Some(row_state) {
            return (row_state, order);
        }
        let mut states = vec![self.model.initial()];
        for op in &order {
            let mut after: Vec<u32> = Vec::new();
            for state in states {
                self.model.each_step(state, self.ops[*op as usize].op, |next| {
                    if !after.contains(&next) && after.len() < STATES_MAX {
                        after.push(next);
                    }
                });
            }
            states = after;
        }
        let shown = match states.contains(&row_state) {
            true => row_state,
            false => *states.first().unwrap_or(&row_state),
        };
        (shown, order)
    }

    /// The longest orders once the culprit is found. Everything reachable without it is still in `open`. If there are
    /// many, only the first are considered.
    fn longest(&self) -> Vec<(u32, Vec<u32>)> {
        let mut orders: Vec<(u32, Vec<u32>)> = Vec::new();
        let mut remaining = INSPECTED_OPS_MAX;
        for number in 0..self.open.len() {
            let Some((row, path)) = self.open.row(number).filter(|_| remaining > 0) else {
                continue;
            };
            let (state, order) = self.configuration(state(row), path);
            remaining = remaining.saturating_sub(order.len().max(1));
            orders.push((state, order));
        }
        orders.sort_by_ints(|(state, order)| (std::cmp::Reverse(order.len()), *state));
        // Omit an order whose operations all appear in longer ones.
        let mut shown: FxHashSet<u32> = FxHashSet::default();
        let shows =
            |(_, order): &mut (u32, Vec<u32>)| order.iter().filter(|op| shown.insert(**op)).count() > 0;
        let mut reported: Vec<(u32, Vec<u32>)> = orders.extract_if(.., shows).collect();
        if reported.is_empty() {
            // Not even one op comes before the culprit.
            reported = orders;
        }
        reported.truncate(LONGEST_MAX);
        for op in reported.iter_mut().flat_map(|(_, order)| order) {
            *op = self.ops[*op as usize].tag;
        }
        reported
    }

    /// Expands. A beam first tries few optional ops, and more only if none of those configurations survives.
    fn expand_cheapest(&mut self, goal: Goal) -> Result<(), LimitExceeded> {
        let Precision::Beam(width) = self.precision else {
            return self.expand(goal);
        };
        let rows = self.current.chunks_exact(self.layout.stride());
        let row = rows
            .min_by_key(|row| self.layout.cost(row))
            .expect("the search ends without configurations");
        let cheapest = self.layout.cost(row);
        let mut slack =
            match width <= ECONOMICAL_WIDTH_MAX && self.live.has_spare(row, SPARE_OPS * usize::from(width)) {
                true => 0,
                false => SLACK * (u64::from(width) + 1),
            };
        loop {
            (self.cost_max, self.is_capped) = (cheapest.saturating_add(slack), false);
            self.expand(goal)?;
            if self.next.len() > 0 || !self.is_capped {
                self.was_capped |= self.is_capped;
                return Ok(());
            }
            slack = slack.saturating_mul(2).max(SLACK);
        }
    }

    /// Fills `next` with the configurations that are reachable from the current ones and have settled `goal`. Each
    /// path ends as soon as it has.
    fn expand(&mut self, goal: Goal) -> Result<(), LimitExceeded> {
        self.next.clear();
        self.open.clear();
        let rows = self.current.chunks_exact(self.layout.stride());
        for (row, path) in rows.zip(&self.current_paths) {
            if goal.is_settled(row) {
                self.next.insert(row, *path);
            }
            if !goal.is_in(row) {
                self.open.insert(row, *path);
            }
        }
        let mut number = 0;
        let mut row = std::mem::take(&mut self.row);
        while number < self.open.len() {
            if let Some((stored, path)) = self.open.row(number) {
                row.clear();
                row.extend_from_slice(stored);
                self.successors(&row, path, goal);
                self.steps += 1;
                if self.steps > self.steps_max {
                    return Err(LimitExceeded::Inconclusive);
                }
                self.budget.spend(self.bytes())?;
            }
            number += 1;
        }
        self.row = row;
        Ok(())
    }

    /// Applies every mutator that `row` allows and that may be of use, one at a time.
    fn successors(&mut self, row: &[u64], path: u32, goal: Goal) {
        let mut choices = std::mem::take(&mut self.choices);
        let can_spend = self.layout.cost(row) < self.cost_max;
        self.is_capped |= !can_spend;
        self.live.choices(row, can_spend, &mut choices);
        let is_blind_end = self.live.blind_end().is_set(row);
        if self.commutes {
            // Rule 8.
            let is_awaited = self.is_awaited(row);
            choices.retain(|choice| match choice {
                Choice::Required(live) if live.op == goal.op => !is_blind_end,
                _ => is_awaited,
            });
        }
        for choice in &choices {
            let (Choice::Required(LiveOp { traits, .. }) | Choice::Optional(_, _, traits)) = choice;
            // Nothing has observed the value that it would overwrite, so that write can be hidden instead.
            if !(is_blind_end && traits.overwrites) {
                self.apply(row, path, *choice, goal);
            }
        }
        self.choices = choices;
    }

    /// Whether further steps from `row` may lead to a state that a pending pure op fits.
    fn is_awaited(&self, row: &[u64]) -> bool {
        let pending = self
            .live
            .pure()
            .iter()
            .filter(|live| live.missing(self.layout).is_set(row));

        // No configuration gets past the return of the first one without it.
        let first = pending.map(|live| (live.end, live.op)).min();
        first.is_some_and(|(_, op)| self.model.may_reach(state(row), self.ops[op as usize].op))
    }

    fn apply(&mut self, row: &[u64], path: u32, choice: Choice, goal: Goal) {
        let before = state(row);
        let model = self.model;
        let (Choice::Required(LiveOp { op, traits, .. }) | Choice::Optional(op, _, traits)) = choice;
        let mut successor = std::mem::take(&mut self.successor);
        let mut path_with_op = None;
        model.each_step(before, self.ops[op as usize].op, |after| {
            let is_owed = match choice {
                Choice::Required(live) => live.missing(self.layout).is_set(row),
                Choice::Optional(..) => false,
            };
            if !is_owed && after == before && !traits.overwrites {
                // It might as well not have happened, or be hidden.
                return;
            }
            successor.clear();
            successor.extend_from_slice(row);
            successor[0] = u64::from(after);
            match choice {
                Choice::Required(live) => {
                    live.missing(self.layout).clear(&mut successor);
                    if live.traits.is_lazy {
                        self.layout.taken(live.slot).set(&mut successor);
                    }
                }
                Choice::Optional(_, (field, cost), _) => {
                    self.layout.spend(&mut successor, field, cost);
                    if self.layout.cost(&successor) > self.cost_max {
                        self.is_capped = true;
                        return;
                    }
                }
            }
            if traits.overwrites || self.sink == Some(after) {
                self.live.hide_all(&mut successor);
            }
            let mut path = *path_with_op.get_or_insert_with(|| self.paths.extend(path, op));
            let mut is_seen = !traits.is_lazy && !self.commutes;
            if after != before {
                let count = self.linearize_pure(&mut successor, after, &mut path);
                is_seen |= count > 0;
            }
            let blind_end = self.live.blind_end();
            blind_end.clear(&mut successor);
            // An unobserved operation can be taken later, unless it completes now.
            if goal.is_settled(&successor) && (is_seen || op == goal.op) {
                self.next.insert(&successor, path);
            }
            if !goal.is_in(&successor) {
                if !is_seen {
                    blind_end.set(&mut successor);
                }
                self.open.insert(&successor, path);
            }
        });
        self.successor = successor;
    }

    /// Rule 2: linearizes all live pure operations that fit, and returns their number.
    fn linearize_pure(&mut self, row: &mut [u64], state: u32, path: &mut u32) -> usize {
        let mut count = 0;
        for live in self.live.pure() {
            let missing = live.missing(self.layout);
            if missing.is_set(row) && self.model.fits(state, self.ops[live.op as usize].op) {
                missing.clear(row);
                *path = self.paths.extend(*path, live.op);
                count += 1;
            }
        }
        count
    }
}

fn state(row: &[u64]) -> u32 {
    u32::try_from(row[0]).expect("rows in use hold a state of the model")
}

/// The greatest number of required ops that are live at once.
fn concurrency<O>(ops: &[TimedOp<O>], returns: &[u32]) -> usize {
    let (mut live, mut most, mut next_call) = (0_usize, 0, 0);
    for op in returns {
        while next_call < ops.len() && ops[next_call].start <= ops[*op as usize].end {
            live += usize::from(ops[next_call].end != NEVER);
            next_call += 1;
        }
        most = most.max(live);
        live -= 1;
    }
    most
}
