//! Where the time of a hunt went, and whether enough of it tested faults.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use splitbrain_reports::assessment::Gap;
use splitbrain_reports::results::RunResults;

/// The name of the gap of a hunt that tested too little.
pub(super) const FAULTS_TESTED: &str = "faults-tested";
/// A hunt passes only if the effective runs together lasted this share of its time, and of that of all runs.
const EFFECTIVE_MIN: f64 = 0.25;
/// A run in which fewer requests succeeded was overloaded.
const SUCCESSES_MIN: f64 = 0.1;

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
        let has_served = results.availability.is_none_or(|share| share >= SUCCESSES_MIN);
        if is_complete && has_served && results.faults.iter().any(|fault| fault.proven) {
            totals.effective_runs += 1;
            totals.effective_seconds += duration.as_secs_f64();
        }
    }

    /// The gap of a hunt of this many seconds, if it has tested almost nothing.
    pub(super) fn gap(&self, seconds: f64) -> Option<Gap> {
        let effective: f64 = self.0.values().map(|it| it.effective_seconds).sum();
        let seconds = seconds.max(self.0.values().map(|it| it.seconds).sum());
        let fix = "raise --budget, lower `rate` in the system file, or fix what `splitbrain run` reports";
        let detail = format!(
            "Runs that injected a fault, served their clients and were complete took only {effective:.0} of {seconds:.0} s; {fix}."
        );
        (effective < EFFECTIVE_MIN * seconds).then(|| Gap::new(FAULTS_TESTED, detail, Some(fix.to_owned())))
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::results::FaultRecord;

    use super::*;

    #[test]
    fn only_a_complete_run_with_a_fault_and_with_service_is_evidence() {
        let is_enough = |proven, share, is_complete, seconds| {
            let results = RunResults {
                faults: vec![FaultRecord {
                    proven,
                    ..FaultRecord::default()
                }],
                availability: Some(share),
                ..RunResults::default()
            };
            let mut effort = Effort::default();
            effort.add("bursts", Duration::from_secs(seconds), &results, is_complete);
            effort.gap(100.0).is_none()
        };
        assert!(is_enough(true, 0.5, true, 30));
        assert!(!is_enough(true, 0.5, true, 20));
        assert!(!is_enough(false, 0.5, true, 90));
        assert!(!is_enough(true, 0.02, true, 90));
        assert!(!is_enough(true, 0.5, false, 90));
    }
}
