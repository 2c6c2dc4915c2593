//! The history of a long run, which is checked and sampled without being loaded: in parts if it is one of
//! registers, and otherwise as a stream.

use std::io::BufRead as _;
use std::path::Path;

use splitbrain_check::CheckOptions;
use splitbrain_reports::results::{Claim, ClaimVerdict, CounterexampleOp};

use super::claims::{Checked, check_claims, check_claims_with};
use super::partition::{self, Parts};
use super::streamed::Streamed;
use super::{RunHistory, run_history};
use crate::config::plan::Plan;
use crate::failure::{Failure, Result};

/// A smaller file is loaded.
const BYTES_MIN: u64 = 2 << 20;
/// Up to this many register ops may be loaded, which gives a violation its full context.
const WHOLE_OPS_MAX: u64 = 400_000;
/// A run that has more register ops checks them in parts first, so that a pass needs little memory.
const RUN_WHOLE_OPS_MAX: u64 = 50_000;
/// `check` loads up to this many transactions, because only that reports every isolation level and anomaly.
const WHOLE_TXNS_MAX: u64 = 200_000;

/// A history that is too long to load.
pub struct Long<'a> {
    plan: &'a Plan,
    file: &'a Path,
    /// The number of its ops, or an estimate.
    ops: u64,
    streamed: Option<Streamed<'a>>,
}

/// The result of checking a long history.
pub struct Outcome {
    /// A sample of the history.
    pub run: RunHistory<'static>,
    /// The claims.
    pub checked: Checked,
    /// Why some ops were not checked. No claim is valid then.
    pub gap: Option<String>,
}

impl Outcome {
    /// Whether loading the whole history would decide a claim that is unknown.
    #[must_use]
    pub fn needs_whole(&self) -> bool {
        self.run.omitted.keys_together
    }

    /// Whether some operations were not checked for lack of memory.
    pub(crate) fn is_out_of_memory(&self) -> bool {
        self.run.omitted.part
    }
}

impl<'a> Long<'a> {
    /// `None` if the history in `file` is short, or can only be checked as a whole. `ops` is their number, if that is known.
    #[must_use]
    pub fn of(plan: &'a Plan, file: &'a Path, ops: Option<u64>) -> Option<Self> {
        Self::above(plan, file, ops, WHOLE_OPS_MAX, 0)
    }

    /// The same for a run that has just ended.
    pub(crate) fn for_run(plan: &'a Plan, file: &'a Path, ops: u64) -> Option<Self> {
        Self::above(plan, file, Some(ops), RUN_WHOLE_OPS_MAX, 0)
    }

    /// The same for the `check` command.
    #[must_use]
    pub fn for_check(plan: &'a Plan, file: &'a Path) -> Option<Self> {
        Self::above(plan, file, None, WHOLE_OPS_MAX, WHOLE_TXNS_MAX)
    }

    /// The same for a history of any size, so that tests can compare both ways of checking it.
    #[must_use]
    pub fn regardless_of_size(plan: &'a Plan, file: &'a Path, ops: u64) -> Option<Self> {
        Self::new(plan, file, ops, partition::is_possible(plan))
    }

    fn above(plan: &'a Plan, file: &'a Path, ops: Option<u64>, register_ops: u64, txns: u64) -> Option<Self> {
        let ops = match (file.metadata().map(|metadata| metadata.len()), ops) {
            (Ok(..BYTES_MIN), _) => return None,
            (Ok(_), Some(ops)) => ops,
            // It may be compressed.
            _ => {
                let (mut input, mut lines, mut bytes) = (run_history::open(file).ok()?.0, 0, 0);
                while let length @ 1.. = input.skip_until(b'\n').ok()? {
                    (lines, bytes) = (lines + 1, bytes + length as u64);
                }
                (bytes >= BYTES_MIN).then_some(ops.unwrap_or(lines / 2))?
            }
        };
        if ops <= txns && plan.ops().is_some_and(|ops| ops.model.has_transactions()) {
            return None;
        }
        let has_parts = partition::is_possible(plan) && ops > register_ops.min(partition::ops_that_fit());
        Self::new(plan, file, ops, has_parts)
    }

    fn new(plan: &'a Plan, file: &'a Path, ops: u64, has_parts: bool) -> Option<Self> {
        let streamed = Streamed::of(plan, file);
        (streamed.is_some() || has_parts).then_some(Self {
            plan,
            file,
            ops,
            streamed,
        })
    }

    /// Checks the claims. `each` sees every op once, a part at a time; a part of registers has all ops of its keys.
    ///
    /// # Errors
    /// If the history cannot be read, temporary files cannot be written, or a claim is unknown.
    pub fn check(&self, limits: &CheckOptions, each: &mut dyn FnMut(&RunHistory<'_>)) -> Result<Outcome> {
        let Some(streamed) = &self.streamed else {
            let parts = Parts {
                load_end_ns: limits
                    .run
                    .as_ref()
                    .and_then(|run| run.load_end_ns)
                    .unwrap_or(u64::MAX),
                ..Parts::new(self.plan, self.file, self.ops)
            };
            return Ok(self.complete(parts.check(Some(limits), &[], each)?, limits));
        };
        let mut run = streamed.sample(self.ops, each)?;
        let checked = check_claims_with(
            self.plan,
            &run.operations,
            streamed,
            self.plan.ok_ops_min(),
            limits,
        )?;
        run.omitted.part = !streamed.out_of_memory().is_empty();
        let shown = checked
            .counterexample
            .as_ref()
            .map_or(&[][..], |found| &found.ops);
        // The verdicts stand even if the report has no timeline.
        if let Err(failure) = streamed.describe(&mut run, shown) {
            run.warnings
                .push(format!("the timeline is incomplete: {failure}"));
        }
        Ok(Outcome {
            run,
            checked,
            gap: None,
        })
    }

    /// Checks registers again as a whole, if their parts left something to explain and the history is small enough.
    fn complete(&self, mut outcome: Outcome, limits: &CheckOptions) -> Outcome {
        let is_settled =
            |claim: &Claim| claim.verdict == ClaimVerdict::Valid && claim.strongest_model.is_some();
        if !outcome.checked.claims.iter().all(is_settled)
            && outcome.gap.is_none()
            && self.ops <= WHOLE_OPS_MAX.min(partition::ops_that_fit())
            && let Ok(run) = RunHistory::read(self.plan, self.file)
            && let Ok(checked) = check_claims(self.plan, &run, &limits.renewed())
            && !loses_verdict(&outcome.checked.claims, &checked.claims)
        {
            (outcome.run, outcome.checked) = (run, checked);
            return outcome;
        }
        for claim in &mut outcome.checked.claims {
            if claim.verdict == ClaimVerdict::Valid {
                claim.strongest_model.get_or_insert_with(|| claim.claim.clone());
            }
        }
        outcome
    }

    /// Passes all [requests](RunHistory::into_requests) to `each`, a part at a time.
    ///
    /// # Errors
    /// As for [`sample`](Self::sample).
    pub fn requests(&self, each: &mut dyn FnMut(&RunHistory<'_>)) -> Result<()> {
        match &self.streamed {
            Some(streamed) => streamed.requests(each),
            None => self.sample(&[], each).map(drop),
        }
    }

    /// A sample for a report, which includes the ops that are `shown`. `each` is as for [`check`](Self::check).
    ///
    /// # Errors
    /// If the history cannot be read, temporary files cannot be written, or a part does not fit into memory.
    pub fn sample(
        &self,
        shown: &[CounterexampleOp],
        each: &mut dyn FnMut(&RunHistory<'_>),
    ) -> Result<RunHistory<'static>> {
        let Some(streamed) = &self.streamed else {
            let outcome = Parts::new(self.plan, self.file, self.ops).check(None, shown, each)?;
            let failed = |gap| Failure::host(format!("{}: {gap}; provide more memory", self.file.display()));
            return outcome.gap.map(failed).map_or(Ok(outcome.run), Err);
        };
        let mut run = streamed.sample(self.ops, each)?;
        streamed.describe(&mut run, shown)?;
        Ok(run)
    }
}

/// Whether the check of the whole misses a violation of its parts, or leaves the run undecided where they had not. Each part has its own
/// time limit.
fn loses_verdict(parts: &[Claim], whole: &[Claim]) -> bool {
    let has = |claims: &[Claim], verdict| claims.iter().any(|claim| claim.verdict == verdict);
    let is_less_decided = has(whole, ClaimVerdict::Unknown) && !has(parts, ClaimVerdict::Unknown);
    !has(whole, ClaimVerdict::Invalid) && (has(parts, ClaimVerdict::Invalid) || is_less_decided)
}
