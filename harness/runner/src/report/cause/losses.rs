//! Which findings the data that a power failure destroyed can explain.

use std::collections::BTreeSet;

use splitbrain_reports::assessment::{Finding, FindingKind, MissedWrites};
use splitbrain_reports::results::RunResults;

use crate::check::invariants::AVAILABILITY;

/// Whether the files that `node` lost can explain the anomaly at a time, which involves the `affected` nodes.
pub(super) fn loss_can_explain(
    results: &RunResults,
    anomaly_ns: Option<u64>,
    affected: &BTreeSet<String>,
    node: &str,
) -> bool {
    let is_anomaly = |it: &&Finding| match results.counterexample {
        Some(_) => it.kind == FindingKind::Violation,
        None => it.time_ns.is_none() || it.time_ns == anomaly_ns,
    };
    let is_availability = |it: &Finding| {
        results
            .claims
            .iter()
            .any(|claim| AVAILABILITY.is_subject_of(claim) && it.is_about(claim))
    };
    let findings = results.assessment.findings.iter().filter(is_anomaly);
    findings
        .filter(|it| !is_availability(it))
        .any(|it| explains(it, affected, node))
}

fn explains(finding: &Finding, affected: &BTreeSet<String>, node: &str) -> bool {
    match finding.kind {
        // The cluster kept these writes, so only the disk of a node that missed them matters.
        FindingKind::Violation if finding.missed_writes == Some(MissedWrites::Survived) => {
            affected.contains(node)
        }
        // A node fails on its own files.
        FindingKind::Crash | FindingKind::Liveness | FindingKind::CorruptResponse => {
            finding.node.as_ref().is_none_or(|failed| failed == node)
        }
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_explains_lost_writes_and_the_failures_of_its_own_node() {
        let affected = BTreeSet::from(["n1".to_owned()]);
        let at_both = |finding: &Finding| ["n1", "n2"].map(|node| explains(finding, &affected, node));
        let mut finding = Finding::crash("n1", None, "n1 exited with status 2");
        assert_eq!(at_both(&finding), [true, false]);
        finding.kind = FindingKind::Violation;
        assert_eq!(at_both(&finding), [true, true]);
        finding.missed_writes = Some(MissedWrites::Survived);
        assert_eq!(at_both(&finding), [true, false]);
    }
}
