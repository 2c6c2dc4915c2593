//! Explaining a cycle of ordering constraints.

use super::{Counterexample, Explainer, Shown};
use crate::certificate::{Cycle, Proof, Relation, Step};
use crate::history::{History, OpIndex};

/// One step of a cycle, with its explanation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExplainedStep {
    /// 0 for a step of the cycle. A deeper step supports the closest preceding one whose depth is one less.
    pub depth: usize,
    /// The earlier operation.
    pub before: OpIndex,
    /// The later operation.
    pub after: OpIndex,
    /// The rule that applies.
    pub relation: Relation,
    /// The explanation, as a sentence without a full stop.
    pub text: String,
}

impl Counterexample {
    /// The steps of the cycle that proves the violation, each followed by its supporting steps when it first appears.
    /// `of` is the history that was checked. The result is empty if the proof is not a cycle.
    #[must_use]
    pub fn explain_cycle(&self, of: &History) -> Vec<ExplainedStep> {
        let Some(Proof::Cycle(cycle)) = &self.proof else {
            return Vec::new();
        };
        let mut writer = StepWriter {
            explainer: Explainer { history: of },
            cycle,
            is_described: vec![false; cycle.steps.len()],
            lines: Vec::new(),
        };
        for step in &cycle.cycle {
            writer.explain(*step, 0);
        }
        writer.lines
    }

    /// The cycle on one line: `write 5 → returned before → the read of 4 by process 3 → saw what was overwritten by →
    /// write 5`.
    #[must_use]
    pub fn cycle_on_a_line(&self, of: &History) -> Option<String> {
        let Some(Proof::Cycle(cycle)) = &self.proof else {
            return None;
        };
        let explainer = Explainer { history: of };
        let noun = |op: u32| explainer.noun(of.position_of(OpIndex(op)));
        let mut line = String::new();
        let mut steps = cycle
            .cycle
            .iter()
            .map(|step| &cycle.steps[*step as usize])
            .peekable();
        while let Some(step) = steps.next() {
            line.push_str(&format!("{} → {} → ", noun(step.before), phrase(step.relation)));
            if steps.peek().is_none() {
                line.push_str(&noun(step.after));
            }
        }
        Some(line)
    }
}

/// The phrase that connects two operations.
fn phrase(relation: Relation) -> &'static str {
    match relation {
        Relation::Session => "returned, in the same process, before",
        Relation::RealTime => "returned before",
        Relation::WriteRead => "wrote what was seen by",
        Relation::ReadWrite => "saw what was overwritten by",
        Relation::WriteWrite => "wrote before",
    }
}

struct StepWriter<'a> {
    explainer: Explainer<'a>,
    cycle: &'a Cycle,
    is_described: Vec<bool>,
    lines: Vec<ExplainedStep>,
}

impl StepWriter<'_> {
    fn explain(&mut self, number: u32, depth: usize) {
        let step = &self.cycle.steps[number as usize];
        self.lines.push(ExplainedStep {
            depth,
            before: OpIndex(step.before),
            after: OpIndex(step.after),
            relation: step.relation,
            text: self.text(step),
        });
        if !std::mem::replace(&mut self.is_described[number as usize], true) {
            for reason in &step.because {
                self.explain(*reason, depth + 1);
            }
        }
    }

    fn text(&self, step: &Step) -> String {
        let position = |op: u32| self.explainer.history.position_of(OpIndex(op));
        let noun = |op: u32| self.explainer.noun(position(op));
        let (before, after) = (noun(step.before), noun(step.after));
        let gap = || self.explainer.gap(position(step.before), position(step.after));
        let reason = |number: &u32| &self.cycle.steps[*number as usize];
        match step.relation {
            Relation::RealTime => format!("{before} returned {} before {after} began", gap()),
            Relation::Session => {
                let process = self.explainer.op(position(step.before)).process;
                format!(
                    "{before} returned {} before {after} began, both of process {process}",
                    gap()
                )
            }
            Relation::WriteRead => format!("{after} saw what only {before} wrote"),
            Relation::ReadWrite => {
                let seen = Shown(self.explainer.seen(position(step.before)).flatten());
                match step.because.first() {
                    None => format!("{before} saw {seen}, which exists only before {after}"),
                    Some(first) => format!(
                        "{before} saw {seen}, which {after} overwrote: {} comes before {after}",
                        noun(reason(first).before)
                    ),
                }
            }
            Relation::WriteWrite => {
                let by = step.because.last().map_or(step.after, |last| reason(last).after);
                format!(
                    "{before} comes before {after}, since {} saw what only {after} wrote, and {before} comes before that",
                    noun(by)
                )
            }
        }
    }
}
