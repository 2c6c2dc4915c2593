//! Checks claims on a history of operations with JSON values.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use splitbrain_check::{
    CheckOptions, Input, Operation, Operations, Outcome, Selected, Workload, check, isolation,
};
use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::codec::Imported;
use splitbrain_checker::history::ReadModeId;
use splitbrain_reports::results::{Claim, ClaimVerdict};

use super::claim_checker::{ClaimChecker, Context};
use super::leases::Tolerance;
use super::run_history::{self, WorkloadCalls};
use crate::failure::Result;
use crate::output;
use crate::workload::ops::{EVENTUAL, Effect};
use crate::workload::{Model, Ops};

/// Adds advice to an undecided claim that needs a search. A rule is undecided because evidence is missing.
pub(super) fn advise_lower_rate(claim: &mut Claim, model: Model) {
    if !model.has_rule() && claim.claim != EVENTUAL && !claim.lacks_operations {
        claim.reason += "; lower --rate so that there is less to check";
    }
}

/// Only this many different errors are counted.
const ERRORS_MAX: usize = 1000;

/// The count of each pair of operation and error.
#[derive(Default)]
pub(super) struct Errors(BTreeMap<(Arc<str>, String), u64>);

impl Errors {
    pub(super) fn count(&mut self, call: &Call) {
        let Some(error) = &call.error else { return };
        let key = (call.f.clone(), error.to_string());
        if self.0.len() < ERRORS_MAX || self.0.contains_key(&key) {
            *self.0.entry(key).or_default() += 1;
        }
    }

    /// The reason why so few `reads` decide nothing.
    pub(super) fn too_few_informative(self, reads: u64) -> String {
        let most_common = self.0.into_iter().max_by_key(|(_, count)| *count);
        let cause = most_common.map_or(String::new(), |((f, error), count)| {
            format!("; {} of `{f}` ended with {error}", output::plural(count, "op"))
        });
        format!("too few informative ops to check: {reads}{cause}")
    }
}

/// Whether a call in this read mode is checked for `modes`: it is an update, or a read of one of them.
pub(super) fn is_selected(ops: &Ops, call: &Call, mode: Option<ReadModeId>, modes: &[usize]) -> bool {
    mode.is_some_and(|mode| modes.contains(&mode.0.into())) || ops.effect_of(call) != Effect::Reads
}

pub(super) struct CallClaims<'a> {
    imported: &'a Imported,
    calls: &'a [Call],
    /// The same operations in the same order, with their read modes.
    operations: &'a Operations,
    ops: &'a Ops,
    file: &'a Path,
    context: Context<'a>,
    leases: Option<Tolerance>,
}

impl<'a> CallClaims<'a> {
    pub(super) fn new(
        values: &'a WorkloadCalls<'_>,
        operations: &'a Operations,
        context: Context<'a>,
    ) -> Self {
        let unlimited = || context.has_clock_faults.then(Tolerance::unlimited);
        Self {
            imported: &values.imported,
            calls: run_history::calls(&values.imported),
            operations,
            ops: values.ops,
            file: &values.file,
            context,
            leases: (values.leases.clone().or_else(unlimited)).filter(|_| values.ops.model.has_leases()),
        }
    }

    /// All updates and the reads of these modes, each with its index in the whole history.
    fn part(&self, modes: &[usize]) -> (Cow<'_, Calls>, Vec<u32>) {
        let is_included = |(call, op): &(&Call, &Operation)| is_selected(self.ops, call, op.read_mode, modes);
        let kept = (0..)
            .zip(self.calls.iter().zip(&self.operations.ops))
            .filter(|(_, both)| is_included(both));
        let indices: Vec<u32> = kept.map(|(at, _)| at).collect();
        let whole = run_history::content(self.imported);
        // A copy would double the memory.
        if let Some(whole) = whole
            && indices.len() == self.calls.len()
            && whole.has_times
            && self.leases.is_none()
            && self.ops.initial.is_none()
        {
            return (Cow::Borrowed(whole), indices);
        }
        let mut calls: Vec<Call> = indices
            .iter()
            .map(|at| self.calls[*at as usize].clone())
            .collect();
        if let Some(mut tolerance) = self.leases.clone() {
            calls.iter_mut().for_each(|call| tolerance.apply(call));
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
    fn check(&self, claim: &str, modes: &[usize], limits: &CheckOptions) -> Result<Outcome> {
        let (model, (calls, positions)) = (self.ops.model, self.part(modes));
        let selected = Selected {
            source: self.imported,
            calls: &calls,
            positions: &positions,
            file: self.file,
            workload: Workload {
                model,
                effect: &|call| self.ops.effect_of(call),
            },
            is_complete: self.context.is_complete,
        };
        let claim = splitbrain_check::Claim::named(model, claim);
        Ok(check(Input::Selected(selected), &claim, limits)?)
    }

    fn is_joint(&self, _claim: &str) -> bool {
        true
    }

    fn too_few_reads(&self, reads: u64) -> String {
        let mut errors = Errors::default();
        self.calls.iter().for_each(|call| errors.count(call));
        errors.too_few_informative(reads)
    }

    fn describe(&self, claim: &mut Claim, modes: &[usize], has_enough_reads: bool, limits: &CheckOptions) {
        match claim.verdict {
            ClaimVerdict::Valid => claim.strongest_model = Some(claim.claim.clone()),
            ClaimVerdict::Invalid => {
                let strongest = |model| {
                    let calls = self.part(modes).0;
                    isolation::strongest_held(
                        &calls,
                        model,
                        &isolation::limits_of_description(limits, &calls),
                    )
                };
                let (held, is_complete) = self.ops.model.built_in().map_or((None, true), strongest);
                (claim.strongest_model, claim.has_undecided_models) = (held, !is_complete);
            }
            ClaimVerdict::Unknown if has_enough_reads => advise_lower_rate(claim, self.ops.model),
            ClaimVerdict::Unknown => {}
        }
    }
}
