//! A symptom in one run, and the faults that may have caused it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use splitbrain_reports::assessment::{Finding, FindingKind};
use splitbrain_reports::results::{FaultRecord, RunResults};

use super::Symptom;
use crate::report::cause::is_restart;

/// Types of fault, such as `kill`.
pub(crate) type Faults = BTreeSet<String>;

/// A node that crashes within this time of a restart may have failed to recover its data.
const RECOVERY_NS: u64 = 10_000_000_000;

/// The fault that restarted a node shortly before its crash. Other faults may have begun since.
fn last_restart<'a>(finding: &Finding, preceding: &[&'a FaultRecord]) -> Option<&'a FaultRecord> {
    let node = finding
        .node
        .as_ref()
        .filter(|_| finding.kind == FindingKind::Crash)?;
    let since_ns = finding.time_ns?.saturating_sub(RECOVERY_NS);
    let candidates = preceding
        .iter()
        .copied()
        .filter(|it| is_restart(it) && it.nodes.contains(node));
    candidates
        .filter(|it| it.felt_ns().end >= since_ns)
        .max_by_key(|it| it.felt_ns().end)
}

/// One bug as a run shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Occurrence {
    pub(crate) symptom: Symptom,
    /// The finding, in a sentence.
    pub(crate) summary: String,
    /// A sentence for each published bug that it fits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) known_bugs: Vec<String>,
    /// The faults that were injected before the finding.
    pub(crate) preceding: Faults,
    /// Those of them that were in effect during its operations, or else the last one. For a crash, also the
    /// one that had just restarted its node.
    pub(crate) suspects: Faults,
    /// The source line of a crash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) location: Option<String>,
    /// The ID under which its bug was reported, if that is not the ID of its symptom.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reported_id: Option<String>,
    /// Whether it is a crash before the load began.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_failed_start: bool,
}

impl Occurrence {
    /// An occurrence of which nothing else is known.
    pub(crate) fn new(symptom: Symptom, summary: &str, preceding: Faults, suspects: Faults) -> Self {
        Self {
            symptom,
            summary: summary.to_owned(),
            known_bugs: Vec::new(),
            preceding,
            suspects,
            location: None,
            reported_id: None,
            is_failed_start: false,
        }
    }

    /// Those of a run.
    pub(crate) fn all(results: &RunResults) -> Vec<Self> {
        let symptoms = Symptom::with_findings(results).into_iter();
        symptoms
            .map(|(symptom, finding)| Self::of(symptom, finding, results))
            .collect()
    }

    /// That of one finding of a run.
    pub(crate) fn of_finding(finding: &Finding, results: &RunResults) -> Self {
        Self::of(Symptom::of(finding, results), finding, results)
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
        let suspects = suspects
            .copied()
            .chain(last_restart(finding, &preceding))
            .map(|it| it.kind.clone())
            .collect();
        let preceding = preceding.iter().map(|it| it.kind.clone()).collect();
        Self {
            known_bugs: finding.known_bugs.clone(),
            location: finding.location.clone(),
            is_failed_start: finding.kind == FindingKind::Crash
                && results.ops.total == 0
                && results.load_seconds == 0.0
                && results.faults.is_empty(),
            ..Self::new(symptom, &finding.summary, preceding, suspects)
        }
    }

    /// Its symptom, and the source line of a crash.
    pub(crate) fn title(&self) -> String {
        self.symptom.at(self.location.as_deref())
    }

    /// The text that selects it among the occurrences of its run.
    pub(crate) fn selector(&self) -> String {
        self.location
            .as_ref()
            .map_or_else(|| self.symptom.selector(), |_| self.title())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples;
    use crate::shrink::target::tests::drawn;

    #[test]
    fn a_fault_between_a_response_and_the_operation_that_it_contradicts_is_a_suspect() {
        let mut results = samples::run(&samples::findings()[..1]);
        let mut ops = drawn("log", &[Some(2), Some(9)]).ops;
        (ops[0].start_ns, ops[0].culprit, ops[1].start_ns) = (1, true, 8);
        results.claims[0].shown_by = ops;
        results.faults = vec![FaultRecord {
            kind: "power".to_owned(),
            start_ns: 5,
            ..FaultRecord::default()
        }];
        let finding = Finding::of_claim(&results.claims[0], "");
        assert_eq!(
            Vec::from_iter(Occurrence::of_finding(&finding, &results).suspects),
            ["power"]
        );
    }

    #[test]
    fn a_crash_suspects_the_fault_that_has_just_restarted_its_node() {
        let suspects = |restarted: &str, time_ns| {
            let fault = |kind: &str, start_ns, stop_ns| FaultRecord {
                kind: kind.to_owned(),
                nodes: vec![restarted.to_owned()],
                start_ns,
                stop_ns,
                ..FaultRecord::default()
            };
            let mut crash = Finding::crash("n1", None, "");
            crash.time_ns = Some(time_ns);
            let mut results = samples::run(&[crash]);
            results.faults = vec![fault("torn-write", 10, Some(20)), fault("hold", 30, None)];
            Vec::from_iter(Occurrence::all(&results).remove(0).suspects)
        };
        assert_eq!(suspects("n1", 40), ["hold", "torn-write"]);
        assert_eq!(suspects("n2", 40), ["hold"]);
        assert_eq!(suspects("n1", 40 + RECOVERY_NS), ["hold"]);
    }
}
