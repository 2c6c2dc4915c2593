//! Derives the assessment of a run from the fields that releases up to ee5fc29 stored.

use crate::assessment::{Assessment, Finding, FindingKind, Gap};
use crate::results::{Claim, ClaimVerdict, EndedNode, RunResults, RunVerdict, SystemError};

/// An assessment with the stored verdict.
pub(super) fn derive(results: &RunResults) -> Assessment {
    let mut assessment = Assessment::default();
    let is_violated = |claim: &&Claim| claim.verdict == ClaimVerdict::Invalid;
    let violated = results.claims.iter().filter(is_violated);
    assessment
        .findings
        .extend(violated.map(|claim| of_claim(claim, results)));
    if results.verdict > RunVerdict::Unknown && results.system_error != Some(SystemError::NoStart) {
        assessment.findings.extend(results.ended.iter().map(of_crash));
    }
    if results.error_of_system() == Some(SystemError::MalformedResponse) {
        let finding = Finding::corrupt_response(&results.reason);
        assessment.findings.push(finding);
    }
    let reason = results.reason.clone();
    match results.verdict {
        verdict if verdict == assessment.verdict() => {}
        RunVerdict::Pass => {}
        RunVerdict::Unknown => assessment.gaps.push(Gap::new("unknown", reason, None)),
        RunVerdict::HarnessError => assessment.errors.push(reason),
        RunVerdict::Violation => {
            let finding = Finding::new(FindingKind::Violation, "run", "valid", reason);
            assessment.findings.push(finding);
        }
    }
    assessment
}

fn of_claim(claim: &Claim, results: &RunResults) -> Finding {
    let mut finding = Finding::of_claim(claim, &claim.reason);
    let found = results.counterexample.iter();
    let found = found.filter(|it| (&it.read_mode, &it.model) == (&claim.read_mode, &claim.claim));
    let culprit = claim
        .shown_by
        .iter()
        .chain(found.flat_map(|it| &it.ops))
        .find(|op| op.culprit);
    // It is stored as `cas 1 -> 2`, or as `key 7: cas 1 -> 2` if its counterexample has several keys.
    let is_cas = culprit.is_some_and(|op| op.text.starts_with("cas ") || op.text.contains(": cas "));
    finding.operation = is_cas.then(|| "cas".to_owned());
    if matches!(claim.anomaly.as_deref(), Some("never-recovered" | "unavailable")) {
        finding.kind = FindingKind::Liveness;
    }
    finding
}

fn of_crash(ended: &EndedNode) -> Finding {
    let at = ["exited ", "was killed "]
        .iter()
        .find_map(|verb| ended.how.find(verb));
    Finding::crash(&ended.node, at.map(|at| ended.how[at..].to_owned()), &ended.how)
}
