//! Turns checked claims into findings and gaps.

use splitbrain_checker::history::{History, Op};
use splitbrain_checker::lost_writes::missed;

use splitbrain_reports::assessment::{Finding, FindingKind, Gap, MissedWrites};
use splitbrain_reports::results::{Claim, ClaimVerdict, JOINT};

use super::decision::INTERRUPTED;
use crate::check::invariants::{AVAILABILITY, RECOVERY};
use crate::output;

/// The name of the gap for a claim that the checker did not decide.
pub(crate) const UNDECIDED: &str = "claim-decided";
/// Fewer missed writes may all have been overwritten before anything could observe them again.
const MISSED_WRITES_MIN: u64 = 15;
/// The same for writes that a node missed although it did not lag behind.
const SKIPPED_WRITES_MIN: u64 = 3;

/// The finding for a violated claim.
pub(crate) fn of_claim(claim: &Claim) -> Finding {
    let what = match RECOVERY.is_subject_of(claim) {
        true => "the cluster did not recover".to_owned(),
        false => output::breaks(&claim.read_mode, &claim.claim),
    };
    let mut finding = Finding::of_claim(claim, format!("{what}: {}", claim.reason));
    if RECOVERY.is_subject_of(claim) || AVAILABILITY.is_subject_of(claim) {
        finding.kind = FindingKind::Liveness;
    }
    finding
}

/// A finding for each violated claim.
pub(crate) fn of_claims(claims: &[Claim]) -> Vec<Finding> {
    let violated = claims.iter().filter(|it| it.verdict == ClaimVerdict::Invalid);
    violated.map(of_claim).collect()
}

/// A gap for each undecided claim, followed by the `others`. An interruption explains those, and replaces them.
pub(crate) fn gaps(claims: &[Claim], others: Vec<Gap>, is_interrupted: bool) -> Vec<Gap> {
    let interruption = is_interrupted.then(|| Gap::new("interrupted", INTERRUPTED, None));
    let undecided = claims.iter().filter(|it| it.verdict == ClaimVerdict::Unknown);
    let undecided = undecided.map(|claim| {
        let detail = format!("{} could not be checked: {}", claim.read_mode, claim.reason);
        Gap::new(UNDECIDED, detail, None)
    });
    let others = others.into_iter().filter(|_| !is_interrupted);
    interruption.into_iter().chain(undecided).chain(others).collect()
}

/// What became of the writes that the reads of these read modes missed, if the history shows that.
pub(crate) fn missed_writes(history: &History, read_modes: &str) -> Option<MissedWrites> {
    let names: Vec<&str> = read_modes.split(JOINT).collect();
    let modes: Vec<bool> = history
        .read_modes
        .iter()
        .map(|it| names.contains(&it.as_str()))
        .collect();
    let is_checked = |op: &Op| {
        op.read_mode
            .is_some_and(|mode| modes.get(usize::from(mode.0)) == Some(&true))
    };
    let missed = missed(history, is_checked);
    match missed.observed_later {
        0 => (missed.skipped >= SKIPPED_WRITES_MIN || missed.writes >= MISSED_WRITES_MIN)
            .then_some(MissedWrites::Lost),
        _ => Some(MissedWrites::Survived),
    }
}
