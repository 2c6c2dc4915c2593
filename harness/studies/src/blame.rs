//! Whether a violation is caused by updates, which all read modes share, or by the reads of one mode.

use splitbrain_checker::counterexample::AnomalyClass;
use splitbrain_reports::results::{Claim, RunResults};

use crate::check::invariants;
use crate::encoded::is_cas;

pub(crate) fn class(claim: &Claim) -> Option<AnomalyClass> {
    claim.anomaly.as_ref()?.parse().ok()
}

/// Whether a violated claim shows a wrong response to an update.
pub(crate) fn is_of_updates(claim: &Claim, results: &RunResults) -> bool {
    use AnomalyClass as A;
    let found = results.counterexample.as_ref();
    let ops = match found.filter(|found| found.read_mode == claim.read_mode && found.model == claim.claim) {
        Some(found) if claim.shown_by.is_empty() => &found.ops,
        _ => &claim.shown_by,
    };
    match class(claim) {
        _ if claim.read_mode == invariants::NUMBERING.of => true,
        Some(
            A::AbortedRead
            | A::DoubleCas
            | A::IllegalCas
            | A::ImpossibleCasFailure
            | A::VersionMismatch
            | A::WriteOrderInversion,
        ) => true,
        // A cas observed a value that had been overwritten.
        Some(A::StaleRead | A::LostWrite) => ops.iter().any(|op| op.culprit && is_cas(op)),
        _ => false,
    }
}
