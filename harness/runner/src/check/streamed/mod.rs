//! Checks the claims on a long history of operations with JSON values, which is loaded only if a stream cannot decide.

mod sample;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fs::Metadata;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use splitbrain_check::{CheckOptions, Error, Input, Outcome, Workload, check};
use splitbrain_checker::call::{Call, Datum};
use splitbrain_checker::codec::Stream;
use splitbrain_checker::history::{Problem, ReadError};
use splitbrain_checker::model::stream::Selection;
use splitbrain_reports::results::{Claim, ClaimVerdict};

use super::call_claims::{Errors, advise_lower_rate, is_selected};
use super::claim_checker::{ClaimChecker, Context};
use super::claims::context;
use super::leases::Tolerance;
use super::{RunHistory, memory, run_history};
use crate::config::plan::Plan;
use crate::failure::Failure;
use crate::workload::{OPT_IN_WORKLOADS, Ops, WORKLOADS};

/// The minimum number of operations in a window of a set, a counter or a queue.
const WINDOW_OPS: usize = if cfg!(test) { 12 } else { 4096 };
/// If a window has no linearization in a file of this size, the history up to there is checked before all is loaded.
const PREFIX_FROM_BYTES: u64 = if cfg!(test) { 0 } else { 32 << 20 };
/// Shorter parts of a history of transactions are checked together.
const PART_OPS_MIN: u32 = if cfg!(test) { 8 } else { 2048 };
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
    file: PathBuf,
    stream: Stream,
    /// Where a history of transactions is divided.
    cuts: Vec<u32>,
    /// The sets of read modes that could not be checked for lack of memory.
    out_of_memory: Mutex<BTreeSet<Vec<usize>>>,
}

impl<'a> Streamed<'a> {
    /// `None` if the workload needs its whole history, or the file cannot be streamed.
    pub(super) fn of(plan: &'a Plan, file: &Path) -> Option<Self> {
        // Other workloads may have keys in their values. The stable latencies of a Maelstrom program need every read.
        let is_built_in = WORKLOADS
            .iter()
            .chain(OPT_IN_WORKLOADS)
            .any(|workload| workload.name == plan.load.workload);
        let ops = plan.ops().filter(|_| is_built_in && plan.maelstrom().is_none())?;
        ops.model.built_in()?;
        let (path, name) = (file.to_owned(), run_history::open(file).ok()?.1);
        let mut streamed = Self {
            plan,
            context: context(plan).ok()?,
            leases: Tolerance::of_run(plan, file),
            ops,
            file: file.to_owned(),
            stream: Stream::new(&name, move || Ok(run_history::open(&path)?.0)).ok()?,
            cuts: Vec::new(),
            out_of_memory: Mutex::default(),
        };
        if ops.model.has_transactions() {
            let cuts = Selection::new(&streamed.stream, |_| true, None, usize::MAX).cuts(PART_OPS_MIN);
            streamed.cuts = cuts.ok().filter(|cuts| !cuts.is_empty())?;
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

    /// Applies `use_stream` to all updates and the reads of these modes.
    fn with_stream<T>(
        &self,
        modes: &[usize],
        limits: &CheckOptions,
        use_stream: impl FnOnce(splitbrain_check::Streamed<'_>) -> T,
    ) -> T {
        let is_small = |file: Metadata| (0..PREFIX_FROM_BYTES).contains(&file.len());
        use_stream(splitbrain_check::Streamed {
            selection: &self.select(modes, limits),
            file: &self.file,
            workload: Workload {
                model: self.ops.model,
                effect: &|call| self.ops.effect_of(call),
            },
            cuts: &self.cuts,
            window_ops: WINDOW_OPS,
            is_large: !self.file.metadata().is_ok_and(is_small),
        })
    }

    fn check_streamed(&self, claim: &str, modes: &[usize], limits: &CheckOptions) -> Result<Outcome, Error> {
        let claim = splitbrain_check::Claim::named(self.ops.model, claim);
        self.with_stream(modes, limits, |stream| {
            check(Input::Streamed(stream), &claim, limits)
        })
    }

    /// The outcome for a history that could not be read.
    fn unread(&self, error: &ReadError, modes: &[usize]) -> Result<Outcome, Failure> {
        let reason = if memory::is_shortage(error) {
            self.out_of_memory().insert(modes.to_vec());
            memory::SHORTAGE
        } else if matches!(error.problem, Problem::FileTooLong) {
            TOO_LONG
        } else {
            return Err(Failure::Input(error.to_string()));
        };
        Ok(Outcome::new(0, ClaimVerdict::Unknown, reason.to_owned()))
    }

    fn strongest_levels(&self, modes: &[usize], limits: &CheckOptions) -> (Option<String>, bool) {
        self.with_stream(modes, limits, |stream| stream.strongest_levels(limits))
    }

    pub(super) fn out_of_memory(&self) -> MutexGuard<'_, BTreeSet<Vec<usize>>> {
        self.out_of_memory.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ClaimChecker for Streamed<'_> {
    fn check(&self, claim: &str, modes: &[usize], limits: &CheckOptions) -> Result<Outcome, Failure> {
        match self.check_streamed(claim, modes, limits) {
            Err(Error::NeedsCalls) => match RunHistory::read(self.plan, &self.file) {
                Ok(run) => run.checker(self.context).check(claim, modes, &limits.renewed()),
                Err(error) => self.unread(&error, modes),
            },
            Err(Error::Read(error)) => self.unread(&error, modes),
            checked => Ok(checked?),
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
                let (held, is_complete) = self.strongest_levels(modes, &limits.renewed());
                (claim.strongest_model, claim.has_undecided_models) = (held, !is_complete);
            }
            ClaimVerdict::Unknown if has_enough_reads && !self.out_of_memory().contains(modes) => {
                advise_lower_rate(claim, self.ops.model);
            }
            ClaimVerdict::Invalid | ClaimVerdict::Unknown => {}
        }
    }
}
