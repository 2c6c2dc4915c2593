//! The verdict of a whole run, out of the verdicts on its claims and of everything that speaks against trusting them.

use std::collections::BTreeSet;

use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::results::{Claim, ClaimVerdict, FaultRecord, RunResults, RunVerdict};
use splitbrain_systems::System;

use crate::check::invariants::RECOVERY;
use crate::output;

/// Part of the reason of a run that a signal ended early.
pub const INTERRUPTED: &str = "the run was interrupted";

/// What put the claims of a run to the test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stakes {
    /// So many faults.
    Faults(usize),
    /// Transactions that ran at the same time, which is what isolation levels are about; and so many faults.
    Concurrency(usize),
}

impl Stakes {
    /// That of a run of this system with so many faults.
    #[must_use]
    pub fn of(system: &dyn System, faults: usize) -> Self {
        match system.properties().driver.has_isolation_levels() {
            true => Self::Concurrency(faults),
            false => Self::Faults(faults),
        }
    }

    /// The reason of a pass, in which these `claims` held.
    fn of_pass(self, claims: &str) -> String {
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

/// The verdict of the whole run: a broken claim outranks a failure of the harness, which outranks everything that
/// keeps the run from having shown enough.
#[must_use]
pub fn run_verdict(
    claims: &[Claim],
    troubles: &[String],
    shortfalls: &[String],
    stakes: Stakes,
    interrupted: bool,
) -> (RunVerdict, String) {
    let broken: Vec<&Claim> = with_verdict(claims, ClaimVerdict::Invalid);
    if let Some(first) = broken.first() {
        let more = match broken.len() {
            1 => String::new(),
            2 => " (1 more claim is violated)".to_owned(),
            n => format!(" ({} more claims are violated)", n - 1),
        };
        let Claim {
            read_mode,
            claim,
            reason,
            ..
        } = first;
        let broken = match claim.as_str() {
            _ if *read_mode == RECOVERY.of => "the cluster did not recover".to_owned(),
            claim => output::breaks(read_mode, claim),
        };
        return (RunVerdict::Violation, format!("{broken}: {reason}{more}"));
    }
    if !troubles.is_empty() {
        return (RunVerdict::HarnessError, troubles.join("; "));
    }
    let mut doubts: Vec<String> = Vec::new();
    if interrupted {
        doubts.push(INTERRUPTED.to_owned());
    }
    let undecided = with_verdict(claims, ClaimVerdict::Unknown).into_iter();
    doubts
        .extend(undecided.map(|claim| format!("{} could not be checked: {}", claim.read_mode, claim.reason)));
    if !interrupted {
        // A run that was cut short misses what it had no time for, which is no news.
        doubts.extend(shortfalls.iter().cloned());
    }
    if doubts.is_empty() {
        let claims = match claims.len() {
            1 => "the claim held".to_owned(),
            2 => "both claims held".to_owned(),
            n => format!("all {n} claims held"),
        };
        (RunVerdict::Pass, stakes.of_pass(&claims))
    } else {
        (RunVerdict::Unknown, doubts.join("; "))
    }
}

/// How many nodes lied in a run.
pub(crate) fn liars(faults: &[FaultRecord]) -> usize {
    let betrayals = faults
        .iter()
        .filter(|fault| fault.kind == FaultKind::Traitor.name());
    let liars: BTreeSet<&String> = betrayals.flat_map(|fault| &fault.nodes).collect();
    liars.len()
}

/// The verdict where more nodes lied than the system bears, which `why` says: whatever came of it accuses nobody, and a node
/// that ended need not be our failure.
pub(crate) fn without_promise(
    verdict: RunVerdict,
    reason: &str,
    why: &str,
    has_deaths: bool,
) -> (RunVerdict, String) {
    match verdict {
        RunVerdict::Pass => (verdict, format!("{reason}. However, no guarantee applies: {why}")),
        RunVerdict::HarnessError if !has_deaths => (verdict, reason.to_owned()),
        _ => (
            RunVerdict::Unknown,
            format!("no guarantee applies: {why}. The result: {reason}"),
        ),
    }
}

/// Calls no claim broken where nothing was promised, which `why` says: reports for continuous integration, comparisons and campaigns go
/// by the claims.
pub(crate) fn excuse(claims: &mut [Claim], why: &str) {
    let broken = claims
        .iter_mut()
        .filter(|claim| claim.verdict == ClaimVerdict::Invalid);
    for claim in broken {
        claim.verdict = ClaimVerdict::Unknown;
        claim.anomaly = None;
        claim.reason = format!("no guarantee applies: {why}. {}", claim.reason);
    }
}

/// Takes into account what failed after the verdict: a broken claim stays one, and nothing else is more than a
/// failure of the harness.
pub(crate) fn take_late_failures(results: &mut RunResults, failures: &[String]) {
    results.notes.extend_from_slice(failures);
    if failures.is_empty() || results.verdict >= RunVerdict::HarnessError {
        return;
    }
    results.verdict = RunVerdict::HarnessError;
    results.reason = failures.join("; ");
}

fn with_verdict(claims: &[Claim], verdict: ClaimVerdict) -> Vec<&Claim> {
    claims.iter().filter(|claim| claim.verdict == verdict).collect()
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::results::{LatencyMs, StalenessFigures};

    use super::*;

    fn claim(read_mode: &str, verdict: ClaimVerdict) -> Claim {
        Claim {
            system: "raft".into(),
            read_mode: read_mode.into(),
            claim: "linearizable".into(),
            claim_overridden: false,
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

    fn verdict(
        claims: &[ClaimVerdict],
        troubles: &[&str],
        shortfalls: &[&str],
        interrupted: bool,
    ) -> (RunVerdict, String) {
        let names = ["log", "lease", "leader-local"];
        let claims: Vec<Claim> = names
            .iter()
            .zip(claims)
            .map(|(name, verdict)| claim(name, *verdict))
            .collect();
        let owned = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
        run_verdict(
            &claims,
            &owned(troubles),
            &owned(shortfalls),
            Stakes::Faults(3),
            interrupted,
        )
    }

    use ClaimVerdict::{Invalid, Unknown, Valid};

    #[test]
    fn a_pass_needs_every_claim_and_no_doubt() {
        assert_eq!(
            verdict(&[Valid, Valid], &[], &[], false),
            (
                RunVerdict::Pass,
                "both claims held, and each of the 3 faults is verified to have taken effect".into()
            )
        );
    }

    /// No partition shows what an isolation level is worth.
    #[test]
    fn isolation_levels_are_tested_without_faults() {
        let reason = |stakes| run_verdict(&[claim("serializable", Valid)], &[], &[], stakes, false).1;
        assert!(reason(Stakes::Faults(0)).starts_with("no faults were injected"));
        assert_eq!(
            reason(Stakes::Concurrency(0)),
            "the claim held; there were no faults"
        );
        assert_eq!(reason(Stakes::Concurrency(2)), reason(Stakes::Faults(2)));
    }

    #[test]
    fn a_violation_outranks_everything() {
        let (verdict, reason) = verdict(&[Valid, Invalid, Invalid], &["n1 died"], &["no writes"], true);
        assert_eq!(verdict, RunVerdict::Violation);
        assert_eq!(
            reason,
            "lease is not linearizable: because (1 more claim is violated)"
        );
    }

    #[test]
    fn a_cluster_that_never_recovers_is_said_to_in_plain_words() {
        let reason = "no node led 30 s after everything was healed".to_owned();
        let claim = RECOVERY.broken("raft", reason, Vec::new());
        let (verdict, reason) = run_verdict(&[claim], &[], &[], Stakes::Faults(1), false);
        assert_eq!(verdict, RunVerdict::Violation);
        assert_eq!(
            reason,
            "the cluster did not recover: no node led 30 s after everything was healed"
        );
    }

    #[test]
    fn what_was_not_promised_is_no_accusation() {
        let of = |verdict, has_deaths| without_promise(verdict, "log is stale", "n1 lied", has_deaths);
        let (verdict, reason) = of(RunVerdict::Violation, false);
        assert_eq!(verdict, RunVerdict::Unknown);
        assert_eq!(reason, "no guarantee applies: n1 lied. The result: log is stale");
        assert_eq!(of(RunVerdict::Pass, false).0, RunVerdict::Pass);
        assert_eq!(of(RunVerdict::HarnessError, false).0, RunVerdict::HarnessError);
        assert_eq!(of(RunVerdict::HarnessError, true).0, RunVerdict::Unknown);
        let mut claims = [claim("log", Valid), claim("local", Invalid)];
        excuse(&mut claims, "n1 lied");
        assert_eq!(claims.clone().map(|claim| claim.verdict), [Valid, Unknown]);
        assert_eq!(claims[1].reason, "no guarantee applies: n1 lied. because");
    }

    #[test]
    fn a_trouble_outranks_a_doubt() {
        let found = verdict(
            &[Valid, Unknown],
            &["n1 died; its last lines: oops"],
            &["no writes"],
            false,
        );
        assert_eq!(
            found,
            (RunVerdict::HarnessError, "n1 died; its last lines: oops".into())
        );
    }

    #[test]
    fn a_late_failure_spoils_a_pass_but_hides_no_violation() {
        let results = |verdict| RunResults {
            verdict,
            reason: "as judged".into(),
            ..RunResults::default()
        };
        for (before, after) in [
            (RunVerdict::Pass, RunVerdict::HarnessError),
            (RunVerdict::Unknown, RunVerdict::HarnessError),
            (RunVerdict::Violation, RunVerdict::Violation),
        ] {
            let mut results = results(before);
            take_late_failures(&mut results, &[]);
            assert_eq!(results.verdict, before);
            take_late_failures(&mut results, &["the disk is full".to_owned()]);
            assert_eq!((results.verdict, results.notes.len()), (after, 1));
        }
    }

    #[test]
    fn each_doubt_alone_makes_a_run_unknown_and_is_named() {
        let cases: [(&[ClaimVerdict], &[&str], bool, &str); 3] = [
            (
                &[Valid, Unknown],
                &[],
                false,
                "lease could not be checked: because",
            ),
            (
                &[Valid],
                &["nothing shows that fault 0 took effect"],
                false,
                "nothing shows that fault 0 took effect",
            ),
            (&[Valid], &[], true, "the run was interrupted"),
        ];
        for (claims, shortfalls, interrupted, expected) in cases {
            let (verdict, reason) = verdict(claims, &[], shortfalls, interrupted);
            assert_eq!((verdict, reason.as_str()), (RunVerdict::Unknown, expected));
        }
    }
}
