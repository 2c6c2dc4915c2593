//! The released function that derives a verdict from claims and sentences.

use splitbrain_reports::assessment::{Assessment, Gap};
use splitbrain_reports::results::{Claim, RunVerdict};

use crate::verdict::decision::{Stakes, decide};
use crate::verdict::findings;

/// The verdict and the reason of a run with these claims, errors and gaps. See [`Assessment::verdict`].
#[must_use]
pub fn run_verdict(
    claims: &[Claim],
    troubles: &[String],
    shortfalls: &[String],
    stakes: Stakes,
    interrupted: bool,
) -> (RunVerdict, String) {
    let mut assessment = Assessment::default();
    let gaps = shortfalls.iter().map(|it| Gap::new("unknown", it, None));
    assessment.findings = findings::of_claims(claims);
    assessment.errors = troubles.to_vec();
    assessment.gaps = findings::gaps(claims, gaps.collect(), interrupted);
    decide(&assessment, claims.len(), stakes)
}
