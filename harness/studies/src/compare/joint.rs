//! Claims that several read modes violate only together. They have no row of their own, so they count against each of the modes.

use splitbrain_reports::results::{Claim, ClaimVerdict, Counterexample, JOINT, RunResults};

fn includes(names: &str, read_mode: &str) -> bool {
    names.split(JOINT).any(|name| name == read_mode)
}

/// The claim `own` as violated, if its read mode violates it only together with others. Its figures remain those of the mode.
pub(super) fn violation(own: &Claim, claims: &[Claim]) -> Option<Claim> {
    let joint = claims.iter().find(|it| {
        own.verdict != ClaimVerdict::Invalid
            && it.verdict == ClaimVerdict::Invalid
            && it.read_mode.contains(JOINT)
            && includes(&it.read_mode, &own.read_mode)
    })?;
    Some(Claim {
        verdict: ClaimVerdict::Invalid,
        reason: format!("{} {}", joint.read_mode, joint.reason),
        anomaly: joint.anomaly.clone(),
        ..own.clone()
    })
}

/// The counterexample of a run, if it involves this read mode.
pub(super) fn counterexample(results: &RunResults, read_mode: &str) -> Option<Counterexample> {
    let found = results.counterexample.as_ref();
    found.filter(|it| includes(&it.read_mode, read_mode)).cloned()
}
