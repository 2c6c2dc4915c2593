//! The trial of a run in a comparison, and its entry in the results.

use std::collections::BTreeMap;
use std::path::Path;

use splitbrain_reports::assessment::Assessment;
use splitbrain_reports::comparison::Run;
use splitbrain_reports::results::RunVerdict;

use super::plan::PlannedRun;
use crate::config::options::Options;
use crate::config::plan::Plan;
use crate::failure::Result;
use crate::merged::Merged;
use crate::store::{ComparisonDirectory, RunDirectory};
use crate::trials::stalls::repeat_if_stalled;
use crate::trials::{Batches, Finished, Stored, Trial};

/// By system, what its runs observed.
pub(super) type Assessments = BTreeMap<String, Merged>;

/// The assessment of each system.
pub(super) fn conclude(merged: Assessments) -> BTreeMap<String, Assessment> {
    let mut assessments =
        BTreeMap::from_iter(merged.into_iter().map(|(system, it)| (system, it.assessment())));
    // The advice for a limit that a setting causes names an option that only `run` has.
    let limits = assessments.values_mut().flat_map(|it| &mut it.limits);
    for advice in limits
        .filter(|it| it.name == "setting")
        .flat_map(|it| &mut it.advice)
    {
        advice.push_str(" to `splitbrain run`; `compare` uses the defaults of the system file");
    }
    assessments
}

/// A finished run.
#[derive(Debug)]
pub(super) struct ChildRun {
    /// Its results and its directory, if it produced any.
    pub(super) stored: Option<Stored>,
    /// Why it has none.
    pub(super) failure: String,
}

impl ChildRun {
    /// Repeats it if it stalled on a busy host. No other run may be in progress.
    pub(super) fn repeat_if_stalled(mut self, run: &PlannedRun, trials: &mut Batches, store: &Path) -> Self {
        if trials.interrupted().is_none() {
            let repeat = || trials.run(run.trial(store)?)?.results("the repetition");
            self.stored = self.stored.map(|first| repeat_if_stalled(first, repeat));
        }
        self
    }

    /// Adds what it observed to the assessment of its system.
    pub(super) fn add_to(&self, assessments: &mut Assessments, system: &str) {
        if let Some(Stored {
            results, directory, ..
        }) = &self.stored
        {
            assessments
                .entry(system.to_owned())
                .or_default()
                .add(results, directory);
        }
    }

    /// What to report if it has no results.
    pub(super) fn missing_results(&self) -> String {
        format!("the run produced no results: {}", self.failure)
    }

    /// Its entry in `comparison.json`.
    pub(super) fn summary(&self, contestant: &str, test: &Plan, comparison: &ComparisonDirectory) -> Run {
        let mut run = Run {
            contestant: contestant.to_owned(),
            voters: test.layout().voters as u64,
            observers: test.requested_observers() as u64,
            seed: test.seed,
            verdict: RunVerdict::HarnessError,
            reason: self.missing_results(),
            report: None,
            command: test.command.clone(),
            ok: 0,
            faults_scheduled: test.faults.schedule.events.len() as u64,
            faults_proven: 0,
        };
        if let Some(Stored {
            results, directory, ..
        }) = &self.stored
        {
            run.verdict = results.verdict;
            // Such a run advises adding faults, but the scenarios may inject them. The headline has the advice for all runs.
            run.reason = match (results.verdict, results.faults_scheduled) {
                (RunVerdict::Pass, 0) => "every claim held; this run had no faults".to_owned(),
                _ => results.reason.clone(),
            };
            run.report = RunDirectory::open(directory).ok().map(|directory| {
                let report = directory.report();
                let relative = report.strip_prefix(comparison.path()).unwrap_or(&report);
                relative.display().to_string()
            });
            run.ok = results.ops.ok;
            run.faults_scheduled = results.faults_scheduled as u64;
            run.faults_proven = results.faults.iter().filter(|fault| fault.took_effect()).count() as u64;
        }
        run
    }
}

impl From<Result<Finished>> for ChildRun {
    fn from(finished: Result<Finished>) -> Self {
        Self {
            stored: finished.as_ref().ok().and_then(Finished::stored),
            failure: finished
                .map_or_else(|failure| failure, |child| child.failure())
                .to_string(),
        }
    }
}

impl PlannedRun {
    /// The trial that executes it, and keeps it in `store`.
    pub(super) fn trial(&self, store: &Path) -> Result<Trial> {
        Trial::run(&Options {
            store: Some(store.to_owned()),
            ..self.test.options.clone()
        })
    }
}
