//! A run that stops at its first violation has not looked for further bugs, and the check of its whole history must confirm it.

use splitbrain_reports::assessment::{Finding, FindingKind, Gap};
use splitbrain_reports::results::{Claim, ClaimVerdict};

use super::completeness;
use crate::assess::Recording;
use crate::assess::outcome::Outcome;
use crate::recording::EarlyStop;

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    let Some(stop) = &run.facts.early_stop else {
        return Vec::new();
    };
    let mut outcomes = Vec::from_iter(run.plan.stops_when_decided.then(|| gap("violation")));
    // Diverged replicas have a rule of their own.
    if run.facts.replicas.mismatches.is_empty() && completeness::is_history_intact(run) {
        outcomes.extend(unconfirmed(stop, &run.examined.checked.claims));
    }
    outcomes
}

/// The gap of a run that ended at its first `event`. It does not show that another bug is fixed.
pub(super) fn gap(event: &str) -> Outcome {
    let advice = "pass --stop-on-violation=false to look for further bugs".to_owned();
    Outcome::Gap(Gap::new(
        "stopped-early",
        format!("the run ended at its first {event}"),
        Some(advice),
    ))
}

fn unconfirmed(stop: &EarlyStop, claims: &[Claim]) -> Option<Outcome> {
    let has = |verdict| claims.iter().any(|claim| claim.verdict == verdict);
    let summary = format!("--stop-on-violation stopped the load because {}", stop.what);
    match (has(ClaimVerdict::Invalid), has(ClaimVerdict::Unknown)) {
        (true, _) => None,
        (false, true) => {
            let mut finding = Finding::new(FindingKind::Violation, &stop.what, "decided", summary);
            finding.time_ns = Some(stop.at_ns);
            finding.mark_unconfirmed("the check of the whole run timed out; raise --check-time-limit");
            Some(Outcome::Finding(finding))
        }
        (false, false) => Some(Outcome::Error(format!(
            "{summary}, but the check of the whole run does not confirm that; this is a bug in Splitbrain: please report it with the run directory"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::invariants::NUMBERING;

    #[test]
    fn the_whole_history_must_confirm_the_violation() {
        let stop = EarlyStop {
            what: "log is not linearizable".to_owned(),
            at_ns: 3,
        };
        let outcome = |verdict| {
            unconfirmed(
                &stop,
                &[Claim {
                    verdict,
                    ..NUMBERING.broken("raft", String::new(), Vec::new())
                }],
            )
        };
        assert!(outcome(ClaimVerdict::Invalid).is_none());
        assert!(
            matches!(outcome(ClaimVerdict::Unknown), Some(Outcome::Finding(it)) if it.sentence().contains("--check-time-limit"))
        );
        assert!(
            matches!(outcome(ClaimVerdict::Valid), Some(Outcome::Error(it)) if it.contains("a bug in Splitbrain"))
        );
    }
}
