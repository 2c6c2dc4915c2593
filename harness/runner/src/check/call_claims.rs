//! Checks claims on a history of operations with JSON values.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::Path;

use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::codec::Imported;
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{History, Op};
use splitbrain_reports::results::{Claim, ClaimVerdict, CounterexampleOp};

use super::claim_checker::{ClaimChecker, Context, Finding};
use super::{JudgeOptions, isolation, judge_calls, run_history};
use crate::failure::Result;
use crate::output;
use crate::workload::abbreviate::shortened;
use crate::workload::ops::{EVENTUAL, Effect};
use crate::workload::{Model, Operations};

/// Adds advice to an undecided claim that needs a search. A rule is undecided because evidence is missing.
pub(super) fn advise_lower_rate(claim: &mut Claim, model: Model) {
    if !model.has_rule() && claim.claim != EVENTUAL {
        claim.reason += "; lower --rate so that there is less to check";
    }
}

/// The reason why so few `reads` decide nothing. `errors` has the count of each pair of operation and error.
pub(super) fn too_few_informative(reads: u64, errors: BTreeMap<(String, String), u64>) -> String {
    let most_common = errors.into_iter().max_by_key(|(_, count)| *count);
    let cause = most_common
        .map(|((f, error), count)| format!("; {} of `{f}` ended with {error}", output::plural(count, "op")));
    format!(
        "too few informative ops to check: {reads}{}",
        cause.unwrap_or_default()
    )
}

pub(super) struct CallClaims<'a> {
    pub(super) imported: &'a Imported,
    pub(super) calls: &'a [Call],
    /// The same operations in the same order, with their read modes.
    pub(super) history: &'a History,
    pub(super) ops: &'a Operations,
    /// The name of the history in error messages.
    pub(super) file: &'a Path,
    pub(super) context: Context<'a>,
}

impl CallClaims<'_> {
    /// All updates and the reads of these modes, each with its index in the whole history.
    fn part(&self, modes: &[usize]) -> (Cow<'_, Calls>, Vec<u32>) {
        let is_included = |(call, op): &(&Call, &Op)| {
            (self.ops.effect)(call) != Effect::Reads
                || op.read_mode.is_some_and(|mode| modes.contains(&mode.0.into()))
        };
        let kept = (0..)
            .zip(self.calls.iter().zip(&self.history.ops))
            .filter(|(_, both)| is_included(both));
        let indices: Vec<u32> = kept.map(|(at, _)| at).collect();
        let whole = run_history::content(self.imported);
        // A copy would double the memory.
        if let Some(whole) = whole
            && indices.len() == self.calls.len()
            && whole.has_times
            && !self.context.has_clock_faults
            && self.ops.initial.is_none()
        {
            return (Cow::Borrowed(whole), indices);
        }
        let mut calls: Vec<Call> = indices
            .iter()
            .map(|at| self.calls[*at as usize].clone())
            .collect();
        if self.context.has_clock_faults {
            self.ops.model.ignore_durations(&mut calls);
        }
        let part = Calls {
            calls,
            has_times: whole.is_none_or(|whole| whole.has_times),
            initial: whole
                .and_then(|whole| whole.initial.clone())
                .or(self.ops.initial.map(Datum::Int)),
            ..Calls::default()
        };
        (Cow::Owned(part), indices)
    }
}

impl ClaimChecker for CallClaims<'_> {
    fn check(&self, claim: &str, modes: &[usize], limits: &JudgeOptions) -> Result<Finding> {
        let (model, (calls, indices)) = (self.ops.model, self.part(modes));
        let by = |claim: &str| judge_calls(self.imported, &calls, self.file, model, claim, limits);
        // A permanent loss is found at once, while the search for a linearization may take long.
        let is_searched =
            claim == Consistency::Linearizable.name() && model.is_eventual() && self.context.is_complete;
        let lost = if is_searched { Some(by(EVENTUAL)?) } else { None };
        let mut judged = match lost.filter(|found| found.verdict == ClaimVerdict::Invalid) {
            Some(lost) => lost,
            None => by(claim)?,
        };
        if let Some(found) = &mut judged.counterexample {
            let call = |op: &CounterexampleOp| &calls.calls[op.index as usize];
            let updates = found.ops.iter().map(call);
            let updates: Vec<&Call> = updates
                .filter(|call| (self.ops.effect)(call) == Effect::Writes)
                .collect();
            for op in &mut found.ops {
                let short = model.built_in().and_then(|_| shortened(call(op), &updates));
                op.text = short.unwrap_or_else(|| op.text.clone());
                op.index = u64::from(indices[op.index as usize]);
            }
        }
        let anomaly = || format!("{}-{model}", judged.kind.unwrap_or("wrong"));
        Ok(Finding {
            verdict: judged.verdict,
            anomaly: (judged.verdict == ClaimVerdict::Invalid).then(anomaly),
            shape: None,
            reason: judged.reason,
            allowed: judged.allowed,
            counterexample: judged.counterexample,
        })
    }

    fn is_joint(&self, _claim: &str) -> bool {
        true
    }

    fn too_few_reads(&self, reads: u64) -> String {
        let mut errors = BTreeMap::new();
        for call in self.calls {
            if let Some(error) = &call.error {
                *errors.entry((call.f.to_string(), error.to_string())).or_default() += 1;
            }
        }
        too_few_informative(reads, errors)
    }

    fn describe(&self, claim: &mut Claim, modes: &[usize], has_enough_reads: bool, limits: &JudgeOptions) {
        match claim.verdict {
            ClaimVerdict::Valid => claim.strongest_model = Some(claim.claim.clone()),
            ClaimVerdict::Invalid => {
                let strongest = |model| isolation::strongest_held(&self.part(modes).0, model, limits);
                claim.strongest_model = self.ops.model.built_in().and_then(strongest);
            }
            ClaimVerdict::Unknown if has_enough_reads => advise_lower_rate(claim, self.ops.model),
            ClaimVerdict::Unknown => {}
        }
    }
}
