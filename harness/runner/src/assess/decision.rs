//! The verdict of a run and its reason, from its assessment.

use splitbrain_reports::assessment::Assessment;
use splitbrain_reports::results::{Claim, ClaimVerdict, RunResults, RunVerdict};
use splitbrain_systems::TestedSystem;

use super::Recording;

/// What could have violated the claims of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stakes {
    /// This many faults.
    Faults(usize),
    /// Concurrent transactions, which test isolation levels, and this many faults.
    Concurrency(usize),
}

impl Stakes {
    /// The stakes of a run of this system with this many faults.
    fn of(system: &TestedSystem, faults: usize) -> Self {
        match system.properties().driver.has_isolation_levels() {
            true => Self::Concurrency(faults),
            false => Self::Faults(faults),
        }
    }

    /// The reason of a pass in which this many claims held.
    fn of_pass(self, claims: usize) -> String {
        let claims = match claims {
            1 => "the claim held".to_owned(),
            2 => "both claims held".to_owned(),
            n => format!("all {n} claims held"),
        };
        match self {
            Self::Faults(0) => {
                format!("no faults were injected: add --nemesis partition,kill; {claims}")
            }
            Self::Concurrency(0) => {
                format!("{claims}; there were no faults")
            }
            Self::Faults(1) | Self::Concurrency(1) => {
                format!("{claims}, and the fault is verified to have taken effect")
            }
            Self::Faults(2) | Self::Concurrency(2) => {
                format!("{claims}, and both faults are verified to have taken effect")
            }
            Self::Faults(n) | Self::Concurrency(n) => {
                format!("{claims}, and each of the {n} faults is verified to have taken effect")
            }
        }
    }
}

/// Sets the verdict and its reason. Faults that remain in effect come first in it.
pub(super) fn conclude(run: &Recording, results: &mut RunResults) {
    let effective = run.faults.iter().filter(|it| it.rejection.is_none()).count();
    let idle = run.faults.iter().filter(|it| it.no_effect.is_some()).count();
    let stakes = Stakes::of(&run.system, effective.saturating_sub(idle));
    (results.verdict, results.reason) = decide(&results.assessment, results.claims.len(), stakes);
    if results.verdict == RunVerdict::Pass && idle > 0 {
        results.reason += &format!("; {idle} more had no effect");
    }
    results
        .system_error
        .take_if(|_| results.verdict != RunVerdict::HarnessError);
    if let Some(unhealed) = &run.facts.unhealed
        && !results.reason.starts_with(unhealed)
    {
        results.reason = format!("{unhealed}; also, {}", results.reason);
    }
}

/// The verdict and its reason, for a run with this many claims.
fn decide(assessment: &Assessment, claims: usize, stakes: Stakes) -> (RunVerdict, String) {
    match assessment.verdict() {
        RunVerdict::Pass => (RunVerdict::Pass, stakes.of_pass(claims)),
        // The later gaps are often its consequences.
        RunVerdict::Unknown if let ([], [first, ..]) = (&assessment.findings[..], &assessment.gaps[..]) => {
            (RunVerdict::Unknown, first.detail.clone())
        }
        verdict => (verdict, assessment.reason()),
    }
}

/// Makes the claims of unconfirmed findings `unknown`, so that no reader of `claims` takes them for violations.
pub(super) fn withhold_claims(assessment: &Assessment, claims: &mut [Claim]) {
    for claim in claims.iter_mut().filter(|it| it.verdict == ClaimVerdict::Invalid) {
        let finding = assessment.findings.iter().find(|it| it.is_about(claim));
        if let Some(caveat) = finding.and_then(|it| it.caveat.as_ref()) {
            (claim.verdict, claim.anomaly) = (ClaimVerdict::Unknown, None);
            claim.reason = format!("unconfirmed ({caveat}): {}", claim.reason);
        }
    }
}

/// Adds the errors that occurred after the verdict was derived.
pub(super) fn add_late_errors(results: &mut RunResults, errors: &[String]) {
    results.assessment.errors.extend_from_slice(errors);
    raise_verdict(results);
}

/// Derives the verdict again, after the assessment has grown.
pub(super) fn raise_verdict(results: &mut RunResults) {
    let verdict = results.assessment.verdict();
    if verdict > results.verdict {
        (results.verdict, results.reason) = (verdict, results.assessment.reason());
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::results::{LatencyMs, StalenessFigures};

    use super::*;
    use crate::assess::findings;
    use crate::check::invariants::RECOVERY;

    fn claim(read_mode: &str, verdict: ClaimVerdict) -> Claim {
        Claim {
            system: "raft".into(),
            read_mode: read_mode.into(),
            claim: "linearizable".into(),
            claim_overridden: false,
            lacks_operations: false,
            has_undecided_models: false,
            rules: Vec::new(),
            promise: String::new(),
            verdict,
            reason: "because".into(),
            anomaly: None,
            shape: None,
            shown_by: Vec::new(),
            strongest_model: None,
            staleness: StalenessFigures::default(),
            read_latency_ms: LatencyMs::default(),
        }
    }

    fn run_verdict(
        claims: &[Claim],
        errors: &[String],
        gaps: &[String],
        stakes: Stakes,
    ) -> (RunVerdict, String) {
        let mut assessment = Assessment::default();
        assessment.findings = findings::of_claims(claims);
        assessment.errors = errors.to_vec();
        assessment.gaps = gaps
            .iter()
            .map(|it| splitbrain_reports::assessment::Gap::new("unknown", it, None))
            .collect();
        decide(&assessment, claims.len(), stakes)
    }

    fn verdict(claims: &[ClaimVerdict], troubles: &[&str], shortfalls: &[&str]) -> (RunVerdict, String) {
        let names = ["log", "lease", "leader-local"];
        let claims: Vec<Claim> = names
            .iter()
            .zip(claims)
            .map(|(name, verdict)| claim(name, *verdict))
            .collect();
        let owned = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
        run_verdict(&claims, &owned(troubles), &owned(shortfalls), Stakes::Faults(3))
    }

    use ClaimVerdict::{Invalid, Unknown, Valid};

    #[test]
    fn a_pass_needs_every_claim_and_no_gap() {
        assert_eq!(
            verdict(&[Valid, Valid], &[], &[]),
            (
                RunVerdict::Pass,
                "both claims held, and each of the 3 faults is verified to have taken effect".into()
            )
        );
    }

    /// No partition shows what an isolation level is worth.
    #[test]
    fn isolation_levels_are_tested_without_faults() {
        let reason = |stakes| run_verdict(&[claim("serializable", Valid)], &[], &[], stakes).1;
        assert!(reason(Stakes::Faults(0)).starts_with("no faults were injected"));
        assert_eq!(
            reason(Stakes::Concurrency(0)),
            "the claim held; there were no faults"
        );
        assert_eq!(reason(Stakes::Concurrency(2)), reason(Stakes::Faults(2)));
    }

    #[test]
    fn a_violation_outranks_everything() {
        let (verdict, reason) = verdict(&[Valid, Invalid, Invalid], &["n1 died"], &["no writes"]);
        assert_eq!(verdict, RunVerdict::Violation);
        assert_eq!(
            reason,
            "lease is not linearizable: because (1 more claim is violated)"
        );
    }

    #[test]
    fn a_failed_recovery_is_described_as_one() {
        let reason = "no node led 30 s after everything was healed".to_owned();
        let claim = RECOVERY.broken("raft", reason, Vec::new());
        let (verdict, reason) = run_verdict(&[claim], &[], &[], Stakes::Faults(1));
        assert_eq!(verdict, RunVerdict::Violation);
        assert_eq!(
            reason,
            "the cluster did not recover: no node led 30 s after everything was healed"
        );
    }

    #[test]
    fn the_claim_of_an_unconfirmed_finding_is_unknown() {
        let mut claims = [claim("log", Invalid), claim("local", Invalid)];
        let mut assessment = Assessment::default();
        assessment.findings = findings::of_claims(&claims);
        assessment.findings[1].mark_unconfirmed("n1 was Byzantine");
        withhold_claims(&assessment, &mut claims);
        assert_eq!(claims.clone().map(|claim| claim.verdict), [Invalid, Unknown]);
        assert_eq!(claims[1].reason, "unconfirmed (n1 was Byzantine): because");
    }

    #[test]
    fn an_error_outranks_a_gap() {
        let found = verdict(
            &[Valid, Unknown],
            &["n1 died; its last lines: oops"],
            &["no writes"],
        );
        assert_eq!(
            found,
            (RunVerdict::HarnessError, "n1 died; its last lines: oops".into())
        );
    }

    #[test]
    fn a_late_error_prevents_a_pass_but_hides_no_violation() {
        for (claim, after) in [
            (claim("log", Valid), RunVerdict::HarnessError),
            (claim("log", Invalid), RunVerdict::Violation),
        ] {
            let mut results = RunResults::default();
            results.assessment.findings = findings::of_claims(&[claim]);
            let before = results.assessment.verdict();
            results.verdict = before;
            add_late_errors(&mut results, &[]);
            assert_eq!(results.verdict, before);
            add_late_errors(&mut results, &["the disk is full".to_owned()]);
            assert_eq!((results.verdict, results.assessment.errors.len()), (after, 1));
        }
    }

    #[test]
    fn an_unknown_run_names_only_its_first_gap() {
        let found = verdict(&[Valid], &[], &["no writes", "no failover"]);
        assert_eq!(found, (RunVerdict::Unknown, "no writes".into()));
    }
}
