//! Where the time of a hunt went, and whether enough of it tested faults.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use splitbrain_reports::assessment::Gap;
use splitbrain_reports::results::RunResults;

use super::generator::DEFAULT_RUN;

/// The name of the gap of a hunt that tested too little.
pub(super) const FAULTS_TESTED: &str = "faults-tested";
/// A hunt passes only if the effective runs together lasted this share of its time, and of that of all finished runs.
const EFFECTIVE_MIN: f64 = 0.25;
/// It also needs this many effective runs, or one for each of these periods if it was shorter.
const RUNS_MIN: f64 = 6.0;
const SECONDS_PER_RUN: f64 = 30.0;
/// A run in which fewer requests succeeded was overloaded.
pub(super) const SUCCESSES_MIN: f64 = 0.1;

/// Whether enough requests succeeded for a run to count as a test.
pub(super) fn has_served(results: &RunResults) -> bool {
    results.ops.ok as f64 >= SUCCESSES_MIN * results.ops.total as f64
}

/// The runs of one strategy.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Totals {
    pub(super) runs: u64,
    /// Those that were complete, served their clients, and had a fault that took effect.
    pub(super) effective_runs: u64,
    pub(super) faults: u64,
    /// The real time of all runs, and of the effective ones.
    pub(super) seconds: f64,
    pub(super) effective_seconds: f64,
    /// That of the runs which were planned without faults.
    #[serde(skip)]
    fault_free_seconds: f64,
}

/// By strategy.
#[derive(Default, Serialize)]
pub(super) struct Effort(pub(super) BTreeMap<String, Totals>);

impl Effort {
    pub(super) fn add(
        &mut self,
        strategy: &str,
        duration: Duration,
        results: &RunResults,
        is_complete: bool,
    ) {
        let totals = self.0.entry(strategy.to_owned()).or_default();
        totals.runs += 1;
        totals.faults += results.faults.len() as u64;
        totals.seconds += duration.as_secs_f64();
        if is_complete && results.faults_scheduled == 0 && results.faults.is_empty() {
            totals.fault_free_seconds += duration.as_secs_f64();
        }
        if is_complete
            && has_served(results)
            && results
                .faults
                .iter()
                .any(|fault| fault.took_effect() && fault.rejection.is_none())
        {
            totals.effective_runs += 1;
            totals.effective_seconds += duration.as_secs_f64();
        }
    }

    /// The gap of a hunt of this many seconds, if it has tested almost nothing. One that `is_finite` may need only a few runs.
    pub(super) fn gap(&self, seconds: f64, is_finite: bool) -> Option<Gap> {
        let sum = |of: fn(&Totals) -> f64| self.0.values().map(of).sum::<f64>();
        // The default run has as many episodes as several others.
        let default_run = self.0.get(DEFAULT_RUN).map_or(0.0, |it| it.effective_seconds);
        let further = ((default_run / SECONDS_PER_RUN).floor() - 1.0).max(0.0);
        let runs = sum(|it| it.effective_runs as f64) + further;
        let effective = sum(|it| it.effective_seconds);
        let total = seconds.max(sum(|it| it.seconds));
        // The hunt itself chose to spend that time on runs that cannot be effective.
        let with_faults = seconds * (1.0 - sum(|it| it.fault_free_seconds) / total);
        let runs_min = (with_faults / SECONDS_PER_RUN).floor().min(RUNS_MIN);
        let problem = if effective < EFFECTIVE_MIN * total {
            format!("took only {effective:.0} of {total:.0} s")
        } else if runs < runs_min && !is_finite {
            format!("count as only {runs}, but a pass needs {runs_min}")
        } else {
            return None;
        };
        let wasted = sum(|it| it.seconds - it.effective_seconds - it.fault_free_seconds);
        let fix = match wasted < 1.0 {
            true => "raise --budget or --jobs",
            false => {
                "raise --budget or --jobs, lower `rate` in the system file, or fix what `splitbrain run` reports"
            }
        };
        let detail = format!(
            "The runs that injected a fault, served their clients and were complete {problem}; {fix}."
        );
        Some(Gap::new(FAULTS_TESTED, detail, Some(fix.to_owned())))
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::results::{FaultRecord, OpCounts};

    use super::*;

    fn with_fault() -> RunResults {
        RunResults {
            faults: vec![FaultRecord {
                proven: true,
                ..FaultRecord::default()
            }],
            ..RunResults::default()
        }
    }

    #[test]
    fn a_pass_needs_enough_complete_runs_with_a_fault_and_with_service() {
        let is_enough = |proven, ok, is_complete, (runs, seconds)| {
            let results = RunResults {
                faults: vec![FaultRecord {
                    proven,
                    ..FaultRecord::default()
                }],
                ops: OpCounts {
                    ok,
                    total: 100,
                    ..OpCounts::default()
                },
                ..RunResults::default()
            };
            let mut effort = Effort::default();
            for _ in 0..runs {
                effort.add("bursts", Duration::from_secs(seconds), &results, is_complete);
            }
            effort.gap(200.0, false).is_none()
        };
        assert!(is_enough(true, 50, true, (6, 10)));
        assert!(!is_enough(true, 50, true, (6, 8)));
        assert!(!is_enough(true, 50, true, (5, 40)));
        assert!(!is_enough(false, 50, true, (6, 30)));
        assert!(!is_enough(true, 2, true, (6, 30)));
        assert!(!is_enough(true, 50, false, (6, 30)));
    }

    #[test]
    fn complete_runs_that_plan_no_fault_raise_only_the_required_time() {
        let faulty = with_fault();
        for (seconds, is_complete, is_enough) in [(120, true, true), (120, false, false), (200, true, false)]
        {
            let mut effort = Effort::default();
            effort.add("bursts", Duration::from_secs(50), &faulty, true);
            effort.add(
                "contention",
                Duration::from_secs(seconds),
                &RunResults::default(),
                is_complete,
            );
            assert_eq!(effort.gap(50.0 + seconds as f64, false).is_none(), is_enough);
        }
    }

    #[test]
    fn the_advice_blames_the_system_only_after_an_ineffective_run() {
        for is_complete in [true, false] {
            let (mut effort, time) = (Effort::default(), Duration::from_secs(100));
            effort.add("contention", time, &RunResults::default(), is_complete);
            let advice = effort.gap(100.0, false).unwrap().advice.unwrap();
            assert_eq!(advice == "raise --budget or --jobs", is_complete, "{advice}");
        }
    }

    #[test]
    fn the_default_run_counts_once_for_each_period() {
        let results = with_fault();
        for (strategy, is_enough) in [(DEFAULT_RUN, true), ("steps", false)] {
            let mut effort = Effort::default();
            effort.add(strategy, Duration::from_secs(95), &results, true);
            assert_eq!(effort.gap(95.0, false).is_none(), is_enough);
        }
    }
}
