//! A symptom in one run, and the faults that may have caused it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use splitbrain_reports::assessment::Finding;
use splitbrain_reports::results::{FaultRecord, RunResults};

use super::Symptom;

/// Types of fault, such as `kill`.
pub(crate) type Faults = BTreeSet<String>;

/// One bug as a run shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Occurrence {
    pub(crate) symptom: Symptom,
    /// The finding, in a sentence.
    pub(crate) summary: String,
    /// The faults that were injected before the finding.
    pub(crate) preceding: Faults,
    /// Those of them that were in effect during its operations, or else the last one.
    pub(crate) suspects: Faults,
}

impl Occurrence {
    /// Those of a run.
    pub(crate) fn all(results: &RunResults) -> Vec<Self> {
        let symptoms = Symptom::with_findings(results).into_iter();
        symptoms
            .map(|(symptom, finding)| Self::of(symptom, finding, results))
            .collect()
    }

    fn of(symptom: Symptom, finding: &Finding, results: &RunResults) -> Self {
        let end_ns = finding.time_ns.unwrap_or(u64::MAX);
        let claims = results.claims.iter().filter(|claim| finding.is_about(claim));
        // The first operations of a counterexample only establish the old value, possibly long before the bug.
        let mut starts: Vec<u64> = claims.flat_map(|it| &it.shown_by).map(|op| op.start_ns).collect();
        starts.sort_unstable();
        let start_ns = starts
            .iter()
            .rev()
            .take(2)
            .min()
            .copied()
            .or(finding.time_ns)
            .unwrap_or(0);
        let injected = results.faults.iter().filter(|it| it.rejection.is_none());
        let preceding: Vec<&FaultRecord> = injected.filter(|it| it.felt_ns().start <= end_ns).collect();
        let last_end_ns = preceding.iter().map(|it| it.felt_ns().end).max().unwrap_or(0);
        let suspects = preceding
            .iter()
            .filter(|it| it.felt_ns().end >= start_ns.min(last_end_ns));
        Self {
            symptom,
            summary: finding.summary.clone(),
            suspects: suspects.map(|it| it.kind.clone()).collect(),
            preceding: preceding.iter().map(|it| it.kind.clone()).collect(),
        }
    }

    /// Whether this is the bug that has this symptom and needs these faults. That they occurred earlier in the run is not
    /// enough, because another fault would then hide behind them.
    pub(crate) fn is_of(&self, symptom: &Symptom, needs: &Faults) -> bool {
        let has_cause = match needs.is_empty() {
            true => self.suspects.is_empty(),
            false => needs.is_subset(&self.preceding) && !needs.is_disjoint(&self.suspects),
        };
        has_cause && self.symptom.matches(symptom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples;

    #[test]
    fn a_known_bug_explains_only_what_followed_its_faults() {
        let fault = |kind: &str, start_ns, stop_ns| FaultRecord {
            kind: kind.to_owned(),
            start_ns,
            stop_ns: Some(stop_ns),
            ..FaultRecord::default()
        };
        let explanations = |time_ns| {
            let mut crash = Finding::crash("n1", None, "");
            crash.time_ns = time_ns;
            let mut results = samples::run(&[crash]);
            results.faults = vec![fault("kill", 10, 20), fault("pause", 30, 40)];
            let found = Occurrence::all(&results).remove(0);
            let needs = |kinds: &str| kinds.split_whitespace().map(str::to_owned).collect();
            let all = ["", "kill", "pause", "kill pause"].into_iter();
            Vec::from_iter(all.filter(|kinds| found.is_of(&found.symptom, &needs(kinds))))
        };
        assert_eq!(explanations(Some(5)), [""]);
        assert_eq!(explanations(Some(25)), ["kill"]);
        assert_eq!(explanations(Some(35)), ["pause", "kill pause"]);
        assert_eq!(explanations(None), ["kill", "pause", "kill pause"]);
    }
}
