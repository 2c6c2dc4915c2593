//! What `check --explain` and `check --json` say beyond the counterexample: who agrees on it, the shortest cycle of what
//! must come before what, and the orders that came to nothing.

use std::collections::BTreeMap;

use serde::Serialize;
use splitbrain_checker::call::Calls;
use splitbrain_checker::counterexample::{Counterexample, ExplainedStep};
use splitbrain_checker::history::{History, OpIndex};
use splitbrain_checker::model::CallsCounterexample;

/// So many ops are told of the end of an order that came to nothing.
const ORDER_SHOWN: usize = 6;

/// An explanation.
#[derive(Clone, Debug, Serialize)]
pub struct Explanation {
    /// What kind of violation it is, where that has a name.
    pub class: Option<&'static str>,
    /// Whether nothing can be left out of the counterexample.
    minimal: bool,
    /// The algorithms that reject the counterexample on its own.
    verified_by: Vec<&'static str>,
    /// The cycle on one line.
    pub cycle: Option<String>,
    /// Its steps, each followed by its reasons.
    pub steps: Vec<CycleStep>,
    /// Orders of the ops that explain all that had returned before the culprit, and no more.
    pub dead: Vec<Dead>,
    /// What a rule over the whole history counted, by name, also where it holds.
    pub counts: BTreeMap<&'static str, u64>,
    #[serde(skip)]
    is_custom: bool,
}

/// One step of the cycle, or a reason of one.
#[derive(Clone, Debug, Serialize)]
pub struct CycleStep {
    /// 0 for a step of the cycle, more for a reason of the step before it that has less.
    pub depth: usize,
    before: u32,
    after: u32,
    relation: &'static str,
    /// The step in words.
    pub text: String,
}

/// An order that came to nothing.
#[derive(Clone, Debug, Serialize)]
pub struct Dead {
    /// What the object then was.
    pub state: String,
    /// The last ops of the order, in words.
    pub order: Vec<String>,
    /// How many come before those.
    pub earlier: usize,
}

impl Dead {
    fn new(state: String, order: &[u32], name: impl Fn(u32) -> String) -> Self {
        let earlier = order.len().saturating_sub(ORDER_SHOWN);
        Self {
            state,
            order: order[earlier..].iter().map(|op| name(*op)).collect(),
            earlier,
        }
    }
}

impl Explanation {
    /// Of a counterexample of registers.
    pub(crate) fn of_registers(history: &History, found: &Counterexample) -> Self {
        let step = |step: ExplainedStep| CycleStep {
            depth: step.depth,
            before: step.before.0,
            after: step.after.0,
            relation: step.relation.name(),
            text: step.text,
        };
        let name = |index: u32| {
            let evidence = found.ops.iter().find(|evidence| evidence.index == OpIndex(index));
            evidence.map_or(String::new(), |evidence| {
                format!("process {}'s {}", evidence.op.process, evidence.op.describe())
            })
        };
        let dead = found.dead.iter().map(|dead| {
            let held = dead.held.map_or("nil".to_owned(), |value| value.to_string());
            let order: Vec<u32> = dead.order.iter().map(|index| index.0).collect();
            Dead::new(held, &order, name)
        });
        Self {
            class: Some(found.class.name()),
            minimal: found.minimal,
            verified_by: found
                .verified_by
                .iter()
                .map(|algorithm| algorithm.name())
                .collect(),
            cycle: found.cycle_on_a_line(history),
            steps: found.explain_cycle(history).into_iter().map(step).collect(),
            dead: dead.collect(),
            counts: BTreeMap::new(),
            is_custom: false,
        }
    }

    /// Of a counterexample of calls.
    pub(crate) fn of_calls(calls: &Calls, found: &CallsCounterexample) -> Self {
        let name = |at: u32| {
            let call = &calls.calls[at as usize];
            format!("process {}'s {call}", call.process)
        };
        let dead = found
            .dead
            .iter()
            .map(|dead| Dead::new(dead.state.clone(), &dead.order, name));
        Self {
            class: None,
            minimal: found.minimal,
            verified_by: found.verified.then_some("depth-first").into_iter().collect(),
            cycle: None,
            steps: Vec::new(),
            dead: dead.collect(),
            counts: BTreeMap::new(),
            is_custom: false,
        }
    }

    /// Of a rule over the whole history: what it counted, and what kind of violation it found, if it did.
    pub(crate) fn of_rule(kind: Option<&'static str>, counts: Vec<(&'static str, u64)>) -> Self {
        Self {
            class: kind,
            minimal: kind.is_some(),
            verified_by: Vec::new(),
            cycle: None,
            steps: Vec::new(),
            dead: Vec::new(),
            counts: counts.into_iter().collect(),
            is_custom: false,
        }
    }

    /// For a checker that does not say whether its counterexample is minimal.
    pub(crate) fn forget_minimality(&mut self) {
        (self.minimal, self.is_custom) = (false, true);
    }

    /// What kind of violation it is, and how sure, on a line.
    pub fn certainty(&self) -> String {
        if self.class.is_none() && !self.counts.is_empty() {
            return String::new();
        }
        let mut text = self
            .class
            .map_or(String::new(), |class| format!("Anomaly type: {class}. "));
        if self.is_custom {
            return text.trim_end().to_owned();
        }
        text.push_str(match self.minimal {
            true => "None of these ops can be removed.",
            false => "Shrinking ran out of time, so some of these ops may be unnecessary.",
        });
        text.push_str(&match (self.verified_by.is_empty(), self.class) {
            // A condition on pairs of ops needs no second look; and where one gave up, the reason says so.
            (true, Some(_)) => String::new(),
            (true, None) => " No second algorithm finished checking them.".to_owned(),
            (false, _) => format!(" Confirmed by other algorithms: {}.", self.verified_by.join(", ")),
        });
        text
    }
}
