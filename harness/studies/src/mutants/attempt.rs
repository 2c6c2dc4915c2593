//! One attempt to catch a planted bug.

use std::time::Duration;

use splitbrain_reports::assessment::Finding;
use splitbrain_reports::results::{RunResults, RunVerdict};
use splitbrain_runner::config::registry::Registry;

use super::options::{Plan, SEEDS_APART, Target};
use crate::failure::{Failure, Result};
use crate::options::Options;
use crate::output;
use crate::simulate::{self, SimulateOptions, Watcher};
use crate::trials::run_alone;

/// An attempt that is over.
#[derive(Clone, Debug)]
pub(super) struct Attempt {
    /// How many runs or seeds it took.
    pub(super) runs: u64,
    /// How many it would have taken where nothing is found.
    pub(super) planned: u64,
    /// What they are: `runs` or `seeds`.
    pub(super) unit: &'static str,
    /// None where the bug escaped.
    pub(super) caught: Option<Caught>,
    /// Why a run had no verdict, if one had none.
    pub(super) without_verdict: Option<String>,
}

/// How a bug was caught.
#[derive(Clone, Debug)]
pub(super) struct Caught {
    /// What it showed.
    pub(super) anomaly: String,
    /// How long it took: in processes the time from the start of the
    /// run, that of its cluster included, until the op that gave it away, after the load of the runs before; in the simulator real time
    /// until the failing seed had ended.
    pub(super) after: Duration,
}

/// Makes attempts.
pub(super) struct Hunter<'a> {
    plan: &'a Plan,
}

struct Unwatched;

impl Watcher for Unwatched {
    fn seeds_done(&self, _done: u64, _failed: u64) {}
}

impl<'a> Hunter<'a> {
    pub(super) fn new(plan: &'a Plan) -> Self {
        Self { plan }
    }

    fn first_seed(&self, number: u32) -> u64 {
        // That this fits was checked with the options.
        self.plan.seed + u64::from(number) * SEEDS_APART
    }

    /// Looks for the bug in fresh seeds of the simulator.
    pub(super) fn in_simulator(&self, target: &Target, number: u32, registry: &Registry) -> Result<Attempt> {
        let options = SimulateOptions::parse(target.simulator_args().iter().map(String::as_str));
        let options = options.map_err(|error| Failure::host(format!("{}: {error}", target.name())))?;
        let campaign = options.campaign(registry)?;
        let first = self.first_seed(number);
        let finding = simulate::hunt(&campaign, first..first + self.plan.seeds, &Unwatched);
        let mut attempt = Attempt {
            runs: finding.seeds,
            planned: self.plan.seeds,
            unit: "seed",
            caught: None,
            without_verdict: None,
        };
        attempt.without_verdict = finding.without_verdict.map(|unjudged| unjudged.reason);
        attempt.caught = finding.caught.map(|caught| Caught {
            anomaly: simulate::anomaly(&caught.failure),
            after: caught.after,
        });
        Ok(attempt)
    }

    /// Looks for the bug in runs of real processes, until one catches it.
    pub(super) fn in_processes(&self, target: &Target, number: u32) -> Result<Attempt> {
        let runs = if target.mutant.is_some() {
            self.plan.runs
        } else {
            1
        };
        let mut attempt = Attempt {
            runs: 0,
            planned: u64::from(runs),
            unit: "run",
            caught: None,
            without_verdict: None,
        };
        let mut load_before = Duration::ZERO;
        for run in 0..runs {
            let seed = self.first_seed(number) + u64::from(run);
            attempt.runs += 1;
            let results = match self.run(target, seed) {
                Ok(results) => results,
                Err(failure) => {
                    attempt.without_verdict = Some(failure.to_string());
                    continue;
                }
            };
            for line in observations(&results, output::width()).lines() {
                output::note(&format!("{}, seed {seed}: {line}", target.name()));
            }
            match results.verdict {
                RunVerdict::Violation => {
                    attempt.caught = Some(caught(&results, load_before));
                    return Ok(attempt);
                }
                RunVerdict::Pass => {}
                RunVerdict::Unknown | RunVerdict::HarnessError => {
                    attempt.without_verdict = Some(results.reason.clone());
                }
            }
            load_before += Duration::from_secs_f64(results.load_seconds);
        }
        Ok(attempt)
    }

    fn run(&self, target: &Target, seed: u64) -> Result<RunResults> {
        let nemesis = target.nemesis.unwrap_or("none");
        let recipe = Options::from_stored(target.args())
            .map_err(|error| Failure::Usage(format!("the recipe of {}: {error}", target.name())))?;
        let options = Options {
            system: Some(target.system.clone()),
            mutant: target.full_name(),
            nemesis: nemesis.split(',').map(str::to_owned).collect(),
            timing: (nemesis != "none").then_some(self.plan.timing),
            time_limit: Some(self.plan.time_limit),
            seed: Some(seed),
            store: Some(self.plan.store.clone()),
            ..Options::default()
        };
        Ok(run_alone(&options.or(recipe), &format!("the run with seed {seed}"))?.results)
    }
}

/// The findings, warnings and errors of a run, except for the violation that catches a mutant, which the table reports.
fn observations(results: &RunResults, width: usize) -> String {
    let mut others = results.assessment.clone();
    let catches = |it: &Finding| it.verdict() == RunVerdict::Violation;
    if let Some(first) = others.findings.iter().position(catches) {
        others.findings.remove(first);
    }
    output::findings(&others, "", width)
}

/// What a violation showed, and when: the end of the op that cannot be explained.
fn caught(results: &RunResults, load_before: Duration) -> Caught {
    let broken = results.counterexample.as_ref();
    let anomaly = broken.map_or("violation".to_owned(), |example| {
        let claim = if example.read_mode.is_empty() {
            "all reads"
        } else {
            &example.read_mode
        };
        format!("{claim} {}", output::broken(&example.model))
    });
    let culprit = broken.and_then(|example| example.ops.iter().find(|op| op.culprit));
    let end_ns = culprit.map(|op| op.end_ns.unwrap_or(op.start_ns));
    let after = end_ns.map_or(
        Duration::from_secs_f64(results.load_seconds),
        Duration::from_nanos,
    );
    Caught {
        anomaly,
        after: load_before + after,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples;

    #[test]
    fn every_finding_and_warning_of_a_run_is_printed() {
        samples::assert_mentions_everything(&observations(&samples::with_everything(), usize::MAX));
        assert_eq!(
            observations(&samples::run(&samples::findings()[..1]), usize::MAX),
            ""
        );
    }
}
