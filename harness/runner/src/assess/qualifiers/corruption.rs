//! Names the corrupted nodes that may be involved in a finding.

use std::collections::BTreeSet;

use splitbrain_reports::results::{FaultRecord, RunResults, RunVerdict, SystemError};

use crate::assess::rules::corruption_read::corrupts_minority;

/// Marks a violation or a crash that followed corruption, because many systems do not claim to tolerate it. `anomaly_ns` is
/// the time of the finding, if that is known.
pub(super) fn attribute(results: &mut RunResults, corrupted: &[String], anomaly_ns: Option<u64>) {
    if results.verdict != RunVerdict::Violation && results.system_error != Some(SystemError::Crash) {
        return;
    }
    let precedes = |fault: &&FaultRecord| anomaly_ns.is_none_or(|at| fault.felt_ns().start <= at);
    let faults = results.faults.iter().filter(|fault| corrupts_minority(fault));
    let targets = faults.filter(precedes).flat_map(|fault| &fault.nodes);
    let nodes: BTreeSet<&str> = targets
        .filter(|node| corrupted.contains(node))
        .map(String::as_str)
        .collect();
    if !nodes.is_empty() {
        let nodes = Vec::from_iter(nodes).join(" and ");
        results.reason +=
            &format!("; this needed file corruption on {nodes}, unless it also happens without corrupt-file");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_finding_after_corruption_is_attributed_to_it() {
        let is_attributed = |verdict, variant: &str, anomaly_ns| {
            let fault = FaultRecord {
                kind: "corrupt-file".to_owned(),
                variant: variant.to_owned(),
                nodes: vec!["n2".to_owned()],
                start_ns: 10,
                ..FaultRecord::default()
            };
            let mut results = RunResults {
                verdict,
                faults: vec![fault],
                ..RunResults::default()
            };
            attribute(&mut results, &["n2".to_owned()], anomaly_ns);
            results.reason.contains("needed file corruption on n2")
        };
        assert!(is_attributed(
            RunVerdict::Violation,
            "minority-bit-flip:*.log",
            Some(11)
        ));
        assert!(is_attributed(RunVerdict::Violation, "minority-rollback", None));
        assert!(!is_attributed(
            RunVerdict::Violation,
            "minority-bit-flip",
            Some(9)
        ));
        assert!(!is_attributed(RunVerdict::Violation, "leader-bit-flip", Some(11)));
        assert!(!is_attributed(RunVerdict::Pass, "minority-bit-flip", None));
    }
}
