//! Whether a violation is caused by updates, which all read modes share, or by the reads of one mode.

use splitbrain_checker::counterexample::AnomalyClass;
use splitbrain_reports::results::{Claim, RunResults};

use crate::check::invariants;

fn class(claim: &Claim) -> Option<AnomalyClass> {
    claim.anomaly.as_ref()?.parse().ok()
}

/// Whether the subject of a claim is the cluster as a whole, and no read mode.
pub(crate) fn is_of_cluster(subject: &str) -> bool {
    let mut rules = invariants::RULES.iter().chain([&invariants::ELECTION]);
    rules.any(|rule| rule.of == subject)
}

/// Whether a violated claim shows a wrong response to an update.
pub(crate) fn is_of_updates(claim: &Claim, results: &RunResults) -> bool {
    use AnomalyClass as A;
    let finding = results.assessment.confirmed().find(|it| it.is_about(claim));
    match class(claim) {
        _ if claim.read_mode == invariants::NUMBERING.of || invariants::DURABILITY.is_subject_of(claim) => {
            true
        }
        Some(
            A::AbortedRead
            | A::DoubleCas
            | A::IllegalCas
            | A::ImpossibleCasFailure
            | A::VersionMismatch
            | A::WriteOrderInversion,
        ) => true,
        // A cas observed a value that had been overwritten.
        Some(A::StaleRead | A::LostWrite) => finding.is_some_and(|it| it.operation.as_deref() == Some("cas")),
        _ => false,
    }
}
