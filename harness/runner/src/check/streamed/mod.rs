//! Checks the claims on a long history of operations with JSON values, without loading it. The algorithms are in
//! [`splitbrain_checker::model::stream`].

mod sample;
#[cfg(test)]
mod tests;
mod transactions;

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use splitbrain_check::observations::{Evidence, Weakness};
use splitbrain_check::{CheckOptions, Input, Outcome, check, isolation, rules};
use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::codec::Stream;
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{Problem, ReadError};
use splitbrain_checker::model::BuiltIn;
use splitbrain_checker::model::stream::{Excerpt, Selection, StreamReport, Window};
use splitbrain_reports::results::{Claim, ClaimVerdict};

use super::call_claims::{Errors, advise_lower_rate, finding, is_selected};
use super::claim_checker::{ClaimChecker, Context};
use super::claims::context;
use super::leases::Tolerance;

use super::{RunHistory, memory, run_history};
use crate::config::plan::Plan;
use crate::failure::{Failure, Result};
use crate::output;
use crate::workload::ops::{EVENTUAL, OWN_RULE};
use crate::workload::{OPT_IN_WORKLOADS, Ops, WORKLOADS};

/// The minimum number of operations in a window of a set, a counter or a queue.
const WINDOW_OPS: usize = if cfg!(test) { 12 } else { 4096 };
/// If a window has no linearization in a file of this size, the history up to there is checked before all is loaded.
const PREFIX_FROM_BYTES: u64 = if cfg!(test) { 0 } else { 32 << 20 };
/// A pass may always use this much memory, which is half of what [`memory::at_most`] reserves.
const MEMORY_BYTES_MIN: usize = 16 << 20;

const TOO_LONG: &str =
    "only the whole history can decide this claim, but it is larger than 2 GiB; lower --time-limit";

/// The history of a run, on disk.
pub(super) struct Streamed<'a> {
    plan: &'a Plan,
    context: Context<'a>,
    leases: Option<Tolerance>,
    ops: &'static Ops,
    model: BuiltIn,
    file: PathBuf,
    stream: Stream,
    /// Where a history of transactions is divided.
    cuts: Vec<u32>,
    /// The sets of read modes that could not be checked for lack of memory.
    out_of_memory: Mutex<BTreeSet<Vec<usize>>>,
}

/// Why a check did not finish.
enum Error {
    Read(ReadError),
    Check(Failure),
}

impl From<ReadError> for Error {
    fn from(error: ReadError) -> Self {
        Self::Read(error)
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Self::Check(failure)
    }
}

type Attempt<T = Outcome> = std::result::Result<T, Error>;

impl<'a> Streamed<'a> {
    /// `None` if the workload needs its whole history, or the file cannot be streamed.
    pub(super) fn of(plan: &'a Plan, file: &Path) -> Option<Self> {
        // Other workloads may have keys in their values. The stable latencies of a Maelstrom program need every read.
        let is_built_in = WORKLOADS
            .iter()
            .chain(OPT_IN_WORKLOADS)
            .any(|workload| workload.name == plan.load.workload);
        let ops = plan.ops().filter(|_| is_built_in && plan.maelstrom().is_none())?;
        let (path, name) = (file.to_owned(), run_history::open(file).ok()?.1);
        let mut streamed = Self {
            plan,
            context: context(plan).ok()?,
            leases: Tolerance::of_run(plan, file),
            ops,
            model: ops.model.built_in()?,
            file: file.to_owned(),
            stream: Stream::new(&name, move || Ok(run_history::open(&path)?.0)).ok()?,
            cuts: Vec::new(),
            out_of_memory: Mutex::default(),
        };
        if ops.model.has_transactions() {
            streamed.cuts = transactions::cuts(&streamed.stream)?;
        }
        Some(streamed)
    }

    /// All updates, and the reads of these modes.
    fn select<'s>(&'s self, modes: &'s [usize], limits: &CheckOptions) -> Selection<'s> {
        let leases = self.leases.clone().map(Mutex::new);
        let select = move |call: &mut Call| {
            if let Some(tolerance) = &leases {
                tolerance
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .apply(call);
            }
            is_selected(self.ops, call, run_history::place(call, self.plan).0, modes)
        };
        let memory_bytes = limits.limits().memory_limit_bytes.max(MEMORY_BYTES_MIN);
        Selection::new(
            &self.stream,
            select,
            self.ops.initial.map(Datum::Int),
            memory_bytes,
        )
    }

    /// `None` if only a check of the whole history can decide the claim.
    fn check_streamed(
        &self,
        claim: &str,
        modes: &[usize],
        limits: &CheckOptions,
    ) -> Attempt<Option<Outcome>> {
        let selection = self.select(modes, limits);
        let is_linearizable = claim == Consistency::Linearizable.name();
        if self.ops.model.has_transactions() {
            self.check_transactions(&selection, claim, limits).map(Some)
        } else if claim == EVENTUAL {
            self.by_rule(&selection, selection.check_eventual(self.model)?, EVENTUAL)
        } else if self.model.has_rule() && (claim == OWN_RULE || is_linearizable) {
            self.by_rule(&selection, selection.check_rule(self.model)?, OWN_RULE)
        } else if is_linearizable {
            self.by_windows(&selection, limits)
        } else {
            Ok(None)
        }
    }

    fn by_rule(
        &self,
        selection: &Selection<'_>,
        report: Option<StreamReport>,
        rule: &str,
    ) -> Attempt<Option<Outcome>> {
        let Some(found) = report else { return Ok(None) };
        let (shown, model) = (calls(&found.excerpt), self.ops.model);
        let mut result = rules::of_excerpt(shown, found.calls, found.report, rule, model, true);
        result.weaken(self.weakness(selection)?);
        Ok(Some(finding(
            self.ops,
            result,
            &shown.calls,
            &found.excerpt.positions,
        )))
    }

    /// Why a valid verdict would be weak evidence.
    fn weakness(&self, selection: &Selection<'_>) -> Attempt<Option<Weakness>> {
        let (mut evidence, model) = (Evidence::default(), self.ops.model);
        selection.scan(|entry| {
            evidence.add(entry.outline(), model);
            evidence
                .weakness(model)
                .map_or(ControlFlow::Break(()), |_| ControlFlow::Continue(()))
        })?;
        Ok(evidence.weakness(model))
    }

    fn by_windows(&self, selection: &Selection<'_>, limits: &CheckOptions) -> Attempt<Option<Outcome>> {
        let window_limits = limits.renewed().for_part(4).limits();
        let window = match selection.linearize(self.model, WINDOW_OPS, &window_limits)? {
            None => return Ok(None),
            Some(Err(window)) => window,
            Some(Ok(ops)) => {
                let held = format!("held over {}", output::plural(ops as u64, "op"));
                let mut held = Outcome::new(ops, ClaimVerdict::Valid, held);
                held.weaken(self.weakness(selection)?);
                return Ok(Some(held.with_inline_warnings()));
            }
        };
        // A check of the whole history prefers a permanent loss, and the name of an anomaly must not depend on the size
        // of the file.
        let lost = self.by_rule(selection, selection.check_eventual(self.model)?, EVENTUAL)?;
        if let Some(lost) = lost.filter(is_violation) {
            return Ok(Some(lost));
        }
        let found = self.check_window(selection, &window, &limits.renewed())?;
        if is_violation(&found) {
            return Ok(Some(found));
        }
        if (self.file.metadata()).is_ok_and(|file| (0..PREFIX_FROM_BYTES).contains(&file.len())) {
            return Ok(None);
        }
        let (prefix, claim) = (selection.prefix(&window)?, Consistency::Linearizable.name());
        let found = self.check_excerpt(&prefix, claim, &limits.renewed().for_part(4))?;
        Ok(Some(found).filter(is_violation))
    }

    /// Checks the operations that concern a window. Only a violation applies to the whole history.
    fn check_window(&self, selection: &Selection<'_>, window: &Window, limits: &CheckOptions) -> Attempt {
        let excerpt = selection.excerpt(window)?;
        let mut result = self.decide(&excerpt, Consistency::Linearizable.name(), limits)?;
        let Some(found) = &mut result.counterexample else {
            return Ok(result);
        };
        if let Some(initial) = &calls(&excerpt).initial {
            result.reason += &format!("; earlier increments that sum to {initial} are not shown");
            found.reason.clone_from(&result.reason);
        }
        // The excerpt may have only part of a result, so the counterexample shows the recorded operations.
        let shown = found.ops.iter().map(|op| excerpt.positions[op.index as usize]);
        let positions: Vec<u32> = shown.collect::<BTreeSet<_>>().into_iter().collect();
        let recorded = selection.calls_at(&positions)?;
        for op in &mut found.ops {
            let at = positions.partition_point(|at| *at < excerpt.positions[op.index as usize]);
            (op.index, op.text) = (at as u64, recorded[at].to_string());
        }
        Ok(finding(self.ops, result, &recorded, &positions))
    }

    fn decide(&self, excerpt: &Excerpt, claim: &str, limits: &CheckOptions) -> Result<Outcome> {
        let history = Input::Calls {
            source: &excerpt.history,
            calls: calls(excerpt),
            file: &self.file,
        };
        let claim = splitbrain_check::Claim::named(self.ops.model, claim);
        Ok(check(history, &claim, limits)?.with_inline_warnings())
    }

    fn check_excerpt(&self, excerpt: &Excerpt, claim: &str, limits: &CheckOptions) -> Result<Outcome> {
        let result = self.decide(excerpt, claim, limits)?;
        Ok(finding(
            self.ops,
            result,
            &calls(excerpt).calls,
            &excerpt.positions,
        ))
    }

    fn check_loaded(&self, claim: &str, modes: &[usize], limits: &CheckOptions) -> Attempt {
        let run = RunHistory::read(self.plan, &self.file)?;
        Ok(run.checker(self.context).check(claim, modes, &limits.renewed())?)
    }

    pub(super) fn out_of_memory(&self) -> MutexGuard<'_, BTreeSet<Vec<usize>>> {
        self.out_of_memory.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn calls(excerpt: &Excerpt) -> &Calls {
    run_history::content(&excerpt.history).expect("a stream is not a native history")
}

fn is_violation(found: &Outcome) -> bool {
    found.verdict == ClaimVerdict::Invalid
}

impl ClaimChecker for Streamed<'_> {
    fn check(&self, claim: &str, modes: &[usize], limits: &CheckOptions) -> Result<Outcome> {
        let found = self.check_streamed(claim, modes, limits).transpose();
        match found.unwrap_or_else(|| self.check_loaded(claim, modes, limits)) {
            Ok(found) => Ok(found),
            Err(Error::Read(error)) if memory::is_shortage(&error) => {
                self.out_of_memory().insert(modes.to_vec());
                Ok(Outcome::new(
                    0,
                    ClaimVerdict::Unknown,
                    memory::SHORTAGE.to_owned(),
                ))
            }
            Err(Error::Read(error)) if matches!(error.problem, Problem::FileTooLong) => {
                Ok(Outcome::new(0, ClaimVerdict::Unknown, TOO_LONG.to_owned()))
            }
            Err(Error::Read(error)) => Err(Failure::Input(error.to_string())),
            Err(Error::Check(failure)) => Err(failure),
        }
    }

    fn is_joint(&self, _claim: &str) -> bool {
        true
    }

    fn too_few_reads(&self, reads: u64) -> String {
        let mut errors = Errors::default();
        // The counts only add a hint, so a file that can no longer be read is no error.
        let _ = self.stream.scan(&mut |entry| {
            errors.count(entry.outline());
            ControlFlow::Continue(())
        });
        errors.too_few_informative(reads)
    }

    fn describe(&self, claim: &mut Claim, modes: &[usize], has_enough_reads: bool, limits: &CheckOptions) {
        match claim.verdict {
            ClaimVerdict::Valid => claim.strongest_model = Some(claim.claim.clone()),
            ClaimVerdict::Invalid if self.ops.model.has_transactions() => {
                let (held, is_complete) = self.strongest_held(modes, &limits.renewed());
                claim.strongest_model = held;
                claim
                    .reason
                    .extend((!is_complete).then_some(isolation::SEARCH_CUT_SHORT));
            }
            ClaimVerdict::Unknown if has_enough_reads && !self.out_of_memory().contains(modes) => {
                advise_lower_rate(claim, self.ops.model);
            }
            ClaimVerdict::Invalid | ClaimVerdict::Unknown => {}
        }
    }
}
