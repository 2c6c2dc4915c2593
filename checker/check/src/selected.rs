//! Checks the calls of some read modes of a run, which are in memory.

use std::path::Path;

use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::call::{Call, Calls};
use splitbrain_checker::codec::Imported;

use crate::abbreviate::shortened;
use crate::{CheckOptions, Claim, CounterexampleOp, EVENTUAL, Effect, Model, Outcome, Result, calls};

/// What a workload knows about its calls.
#[derive(Clone, Copy)]
pub struct Workload<'a> {
    /// The model that checks them.
    pub model: Model,
    /// Whether a call reads, writes or does both.
    pub effect: &'a dyn Fn(&Call) -> Effect,
}

/// All updates of a run, and the reads of some read modes.
#[derive(Clone, Copy)]
pub struct Selected<'a> {
    /// The history that they were taken from.
    pub source: &'a Imported,
    /// The calls.
    pub calls: &'a Calls,
    /// The position of each in the whole history. Counterexamples refer to these.
    pub positions: &'a [u32],
    /// The name of the history in error messages.
    pub file: &'a Path,
    /// Their workload.
    pub workload: Workload<'a>,
    /// Whether the history has its final reads, so that it can show a permanent loss.
    pub is_complete: bool,
}

impl Selected<'_> {
    pub(crate) fn check(&self, claim: &Claim, options: &CheckOptions) -> Result<Outcome> {
        let model = self.workload.model;
        // A permanent loss is found at once, while the search for a linearization may take long.
        let is_searched = claim.guarantee.is_none() && model.is_eventual() && !model.has_rule();
        let mut lost = None;
        if is_searched && self.is_complete {
            lost = Some(self.decide(&Claim::named(model, EVENTUAL), options)?);
        }
        let outcome = match lost.filter(|found| found.verdict == ClaimVerdict::Invalid) {
            Some(lost) => lost,
            None => self.decide(claim, options)?,
        };
        Ok(self.workload.locate(outcome, &self.calls.calls, self.positions))
    }

    /// The outcome of `claim`, whose counterexample refers to positions in `calls`.
    pub(crate) fn decide(&self, claim: &Claim, options: &CheckOptions) -> Result<Outcome> {
        calls::check(self.source, self.calls, self.file, claim, options)
    }
}

impl Workload<'_> {
    /// Names the anomaly of an outcome for `calls`, and makes its counterexample refer to their `positions`.
    pub(crate) fn locate(&self, mut outcome: Outcome, calls: &[Call], positions: &[u32]) -> Outcome {
        if let Some(found) = &mut outcome.counterexample {
            let call = |op: &CounterexampleOp| &calls[op.index as usize];
            let is_update = |call: &&Call| (self.effect)(call) == Effect::Writes;
            let updates: Vec<&Call> = found.ops.iter().map(call).filter(is_update).collect();
            for op in &mut found.ops {
                let short = self.model.built_in().and_then(|_| shortened(call(op), &updates));
                op.text = short.unwrap_or_else(|| op.text.clone());
                op.index = u64::from(positions[op.index as usize]);
            }
        }
        let class = outcome.class().unwrap_or("wrong");
        Outcome {
            model: Some(self.model),
            anomaly: (outcome.verdict == ClaimVerdict::Invalid).then(|| format!("{class}-{}", self.model)),
            shape: None,
            ..outcome.with_inline_warnings()
        }
    }
}
