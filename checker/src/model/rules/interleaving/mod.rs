//! Sequential consistency of registers whose values may repeat: whether some interleaving of the processes explains every result.
//!
//! The problem is NP-complete (Gibbons and Korach, 1997). Real time does not constrain the interleaving, but in real systems it
//! suggests one: writes take effect during their operation, and reads are only stale. Searches that assume this, with some slack,
//! alternate with searches that do not. Only the latter can refute a history, or a part of it.

mod search;
mod state;

use std::collections::BTreeMap;
use std::time::Duration;

use rustc_hash::FxHashMap;

use self::search::{Outcome, search};
use self::state::{Condition, Problem, Step, UNBOUNDED};
use super::{Example, Findings, RuleInput, RuleReport, Stop};
use crate::budget::{Budget, LimitExceeded};
use crate::model::lower::Named;
use crate::model::register::{Op, Register};
use crate::model::why::describe_call;

/// The steps of a search in the first round. They double in each round.
const STEPS_MIN: u64 = 20_000;
const STEPS_PER_OP: u64 = 20;
/// The step limit cannot overflow within this many rounds, and no search gets that far.
const ROUNDS_MAX: u32 = 24;

pub(super) fn check(input: &RuleInput<'_>, shrink_time: Duration) -> Result<RuleReport, Stop> {
    let (problem, calls) = lower(input)?;
    let mut findings = Findings::new(&[], &["no-interleaving"]);
    match decide(&problem, &input.budget)? {
        Ok(order) if problem.is_explained_by(&order) => {}
        Ok(_) => findings.inconclusive(|| "the search returned a wrong order: this is a bug in the checker; please report it with this history".to_owned()),
        Err(kept) => {
            let kept = shrink(&problem, kept, &input.budget.within(shrink_time));
            let observes = |op: &&u32| problem.steps[**op as usize].condition != Condition::Always;
            let observers: Vec<&u32> = kept.iter().filter(observes).collect();
            let culprit = calls[**observers.last().expect("writes alone have an order") as usize];
            let shown = problem.project(&kept).1.into_iter().map(|op| calls[op as usize]);
            let reason = format!(
                "no interleaving that keeps the order of each process explains {}{}",
                describe_call(&input.calls.calls[culprit as usize]),
                if observers.len() > 1 { " together with the other results shown" } else { "" }
            );
            findings.found("no-interleaving", || Example {
                culprit,
                ..Example::new(shown.collect::<Vec<_>>(), reason)
            });
        }
    }
    Ok(findings.report(problem.keys))
}

/// The problem, and the call of each of its steps.
fn lower(input: &RuleInput<'_>) -> Result<(Problem, Vec<u32>), Stop> {
    let (calls, parts) = (&input.calls.calls, Register::parts(input.calls)?);
    let mut values: FxHashMap<(u32, u32), u32> = (0..parts.len() as u32).map(|key| ((key, 0), key)).collect();
    let (mut processes, mut steps) = (FxHashMap::default(), BTreeMap::new());
    let rank = |time_ns: u64| calls.partition_point(|call| call.invoked_ns <= time_ns) as u32;
    for (key, part) in (0..).zip(&parts) {
        input.budget.spend_steps(part.ops.len(), 0)?;
        let mut number = |value: u32| {
            let next = values.len() as u32;
            *values.entry((key, value)).or_insert(next)
        };
        for (op, call) in part.ops.iter().zip(&part.calls) {
            let (condition, writes) = match op.op {
                Op::Read(value) => (Condition::Holds(number(value)), None),
                Op::NotHeld(value) => (Condition::Lacks(number(value)), None),
                Op::Write(value) => (Condition::Always, Some(number(value))),
                Op::Cas { from, to } => (Condition::Holds(number(from)), (from != to).then(|| number(to))),
            };
            if op.end_ns.is_none() && writes.is_none() {
                continue;
            }
            let next = processes.len() as u32;
            let step = Step {
                process: *processes.entry(&calls[*call as usize].process).or_insert(next),
                key,
                condition,
                writes,
                start: rank(op.start_ns),
                end: op.end_ns.map(rank),
            };
            steps.insert(*call, step);
        }
    }
    let problem = Problem {
        steps: steps.values().copied().collect(),
        processes: processes.len(),
        keys: parts.len(),
        values: values.len(),
    };
    Ok((problem, steps.into_keys().collect()))
}

/// An interleaving, or operations that have none.
fn decide(problem: &Problem, budget: &Budget) -> Result<Result<Vec<u32>, Vec<u32>>, LimitExceeded> {
    let evenly_paced = problem.evenly_paced();
    for round in 0..ROUNDS_MAX {
        let attempts = [
            (problem, 0),
            (problem, UNBOUNDED),
            (problem, 16 << round),
            (&evenly_paced, UNBOUNDED),
        ];
        for (attempt, slack) in attempts {
            // The first attempt succeeds most often.
            let steps = problem.first_steps() << (round + 2 * u32::from(slack == 0));
            match search(attempt, slack, steps, budget)? {
                Outcome::Found(order) => return Ok(Ok(order)),
                Outcome::Exhausted if slack == UNBOUNDED => {
                    return Ok(Err((0..problem.steps.len() as u32).collect()));
                }
                Outcome::Exhausted | Outcome::OutOfSteps => {}
            }
        }
        if round == 0 {
            for kept in problem.parts() {
                if problem.is_refuted_by(&kept, budget)? {
                    return Ok(Err(kept));
                }
            }
        }
    }
    Err(LimitExceeded::Time)
}

/// Removes ever smaller runs of the operations that refute a history, until the budget is spent.
fn shrink(problem: &Problem, mut kept: Vec<u32>, budget: &Budget) -> Vec<u32> {
    let mut run = kept.len();
    while run > 1 {
        run = run.div_ceil(2);
        let mut end = kept.len();
        while end > 0 {
            let start = end.saturating_sub(run);
            let rest = [&kept[..start], &kept[end..]].concat();
            match problem.is_refuted_by(&rest, budget) {
                Ok(true) => kept = rest,
                Ok(false) => {}
                Err(_) => return kept,
            }
            end = start;
        }
    }
    kept
}

impl Problem {
    fn first_steps(&self) -> u64 {
        STEPS_MIN + STEPS_PER_OP * self.steps.len() as u64
    }

    /// The same problem as if all processes had run side by side, for histories whose times suggest nothing.
    fn evenly_paced(&self) -> Self {
        let mut counts = vec![(0, 0); self.processes];
        self.steps
            .iter()
            .for_each(|step| counts[step.process as usize].1 += 1);
        let mut paced = self.clone();
        for step in &mut paced.steps {
            let (position, count) = &mut counts[step.process as usize];
            *position += 1;
            step.start = (*position * self.steps.len() as u64 / *count) as u32;
            step.end = step.end.map(|_| step.start);
        }
        paced
    }

    /// Sets of operations that may be small enough to refute: those on values with similar numbers of writes, and of each key.
    fn parts(&self) -> Vec<Vec<u32>> {
        let mut writes = vec![0_u32; self.values];
        self.steps
            .iter()
            .filter_map(|step| step.writes)
            .for_each(|value| writes[value as usize] += 1);
        let (mut by_writes, mut by_key) = (BTreeMap::<_, Vec<u32>>::new(), vec![Vec::new(); self.keys]);
        for (op, step) in (0..).zip(&self.steps) {
            by_key[step.key as usize].push(op);
            if let (Condition::Holds(value), _) | (Condition::Always, Some(value)) =
                (step.condition, step.writes)
            {
                by_writes
                    .entry(writes[value as usize].checked_ilog2())
                    .or_default()
                    .push(op);
            }
        }
        let (mut parts, mut rarer) = (Vec::new(), Vec::new());
        for kept in by_writes.into_values() {
            rarer.extend(&kept);
            rarer.sort_unstable();
            parts.extend([kept, rarer.clone()]);
        }
        parts.extend(by_key);
        parts.dedup();
        parts
    }

    /// A weaker problem, and the origin of its steps. It has the `kept` operations, which are sorted, and all writes that may satisfy
    /// their conditions.
    fn project(&self, kept: &[u32]) -> (Self, Vec<u32>) {
        let (mut is_value_needed, mut needs_any) = (vec![false; self.values], vec![false; self.keys]);
        for step in kept.iter().map(|op| &self.steps[*op as usize]) {
            match step.condition {
                Condition::Holds(value) => is_value_needed[value as usize] = true,
                Condition::Lacks(_) => needs_any[step.key as usize] = true,
                Condition::Always => {}
            }
        }
        let weaken = |(op, step): (u32, &Step)| {
            let is_needed = |value: u32| is_value_needed[value as usize] || needs_any[step.key as usize];
            let condition = match kept.binary_search(&op) {
                Ok(_) => step.condition,
                Err(_) => step.writes.is_some_and(is_needed).then_some(Condition::Always)?,
            };
            Some((Step { condition, ..*step }, op))
        };
        let (steps, origin) = (0..).zip(&self.steps).filter_map(weaken).unzip();
        (Self { steps, ..*self }, origin)
    }

    fn is_refuted_by(&self, kept: &[u32], budget: &Budget) -> Result<bool, LimitExceeded> {
        budget.spend_steps(self.steps.len(), 0)?;
        let (part, _) = self.project(kept);
        Ok(matches!(
            search(&part, UNBOUNDED, part.first_steps(), budget)?,
            Outcome::Exhausted
        ))
    }

    /// Replays an order, independently of the search.
    fn is_explained_by(&self, order: &[u32]) -> bool {
        let mut held: Vec<u32> = (0..self.keys as u32).collect();
        let mut places = vec![None; self.steps.len()];
        for (place, op) in order.iter().enumerate() {
            let step = &self.steps[*op as usize];
            let held = &mut held[step.key as usize];
            let is_legal = match step.condition {
                Condition::Always => true,
                Condition::Holds(value) => value == *held,
                Condition::Lacks(value) => value != *held,
            };
            if !is_legal || places[*op as usize].replace(place).is_some() {
                return false;
            }
            *held = step.writes.unwrap_or(*held);
        }
        let mut last = vec![None; self.processes];
        self.steps.iter().zip(places).all(|(step, place)| {
            let last = &mut last[step.process as usize];
            match step.end {
                Some(_) => std::mem::replace(last, place) < place,
                None => place.is_none() || *last < place,
            }
        })
    }
}
