//! The bug that a smaller run must show.
//!
//! It has the [`Identity`] that campaigns use. All runs test one build with parts of one test, so other anomalies of its claim
//! count too if the original run shows them when it is repeated.

use std::fmt;

use splitbrain_reports::assertions::SATISFIED;
use splitbrain_reports::assessment::{Finding, FindingKind};
use splitbrain_reports::results::{RunResults, RunVerdict};

use super::target::{Target, broken};
use crate::bugs::{Identity, Occurrence, Symptom, single_build};

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Bug {
    identity: Identity,
    /// The failures by which the stored run showed it.
    targets: Vec<Target>,
    scope: Scope,
}

/// Which other findings count as the bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    /// None.
    Symptom,
    /// Other anomalies of its claims, but no other message, and no stale reads instead of lost writes.
    Anomalies,
    /// All findings about its claims.
    Claims,
    /// All violations, because the system has none without its mutant.
    Mutant,
}

/// Whether a finding violates a claim that the user has set. A correct system may do that at any time.
fn is_overridden(finding: &Finding, results: &RunResults) -> bool {
    results
        .claims
        .iter()
        .any(|it| it.claim_overridden && finding.is_about(it))
}

/// The confirmed findings of a run: those of its counterexample's claim first, and those without a claim last.
fn ordered(results: &RunResults) -> Vec<&Finding> {
    let (claims, mut findings) = (broken(results), Vec::from_iter(results.assessment.confirmed()));
    findings.sort_by_key(|it| {
        claims
            .iter()
            .position(|claim| it.is_about(claim))
            .unwrap_or(usize::MAX)
    });
    findings
}

impl Bug {
    pub(super) fn of_finding(finding: &Finding, results: &RunResults) -> Self {
        Self {
            identity: Identity::new(&Occurrence::of_finding(finding, results), &single_build()),
            targets: vec![Target::of_finding(finding)],
            scope: Scope::Symptom,
        }
    }

    /// The bugs of a stored run: its violations of the system's own claims, or else of other claims, or else its crashes.
    pub(super) fn all(results: &RunResults, has_mutant: bool) -> Vec<Self> {
        let has_claim = |finding: &Finding| results.claims.iter().any(|it| finding.is_about(it));
        let rank = |it: &Finding| (!has_claim(it), is_overridden(it, results));
        let mut findings = ordered(results);
        let best = findings.iter().map(|it| rank(it)).min();
        findings.retain(|it| Some(rank(it)) == best);
        let mut bugs = Vec::from_iter(findings.iter().map(|it| Self::of_finding(it, results)));
        if best != Some((false, false)) {
            return bugs;
        }
        let violations = Vec::from_iter(findings.iter().filter(|it| it.kind == FindingKind::Violation));
        let is_violated = |claim| violations.iter().any(|it| it.is_about(claim));
        let mut of_histories = results.claims.iter().filter(|it| it.claim != SATISFIED);
        if has_mutant {
            return vec![bugs.remove(0).widened(Scope::Mutant)];
        }
        let has_rules = violations.iter().any(|it| it.message.is_some());
        if violations.len() > 1 && !has_rules && of_histories.all(is_violated) {
            // A bug that violates every read mode need not do so in a shorter run.
            let mut all = Self::of_finding(violations[0], results);
            for finding in &violations[1..] {
                all.identity
                    .add(&Occurrence::of_finding(finding, results), &single_build());
                all.targets.push(Target::of_finding(finding));
            }
            return vec![all];
        }
        bugs
    }

    /// The bug of one occurrence in a stored run.
    pub(super) fn of(chosen: &Occurrence, results: &RunResults) -> Self {
        let identity = Identity::new(chosen, &single_build());
        let mut findings = ordered(results);
        findings.retain(|it| identity.is(&Occurrence::of_finding(it, results), &single_build()));
        Self {
            identity,
            targets: findings.into_iter().map(Target::of_finding).collect(),
            scope: Scope::Symptom,
        }
    }

    pub(super) fn widened(&self, scope: Scope) -> Self {
        Self {
            scope: self.scope.max(scope),
            ..self.clone()
        }
    }

    fn shows_as(&self, finding: &Finding, results: &RunResults) -> bool {
        let (found, symptom) = (Occurrence::of_finding(finding, results), &self.identity.symptom);
        let is_of_claim = |it: &Target| (&it.read_mode, &it.model) == (&finding.subject, &finding.rule);
        let has_claim = self.targets.iter().any(is_of_claim);
        let is_stale = matches!(found.symptom, Symptom::StaleReads { .. });
        match self.scope {
            _ if is_overridden(finding, results) && !has_claim => false,
            // An ambiguous anomaly of another read mode may be another bug.
            _ if self.identity.is(&found, &single_build()) && (has_claim || !found.symptom.is_vague()) => {
                true
            }
            Scope::Symptom | Scope::Anomalies if finding.kind == FindingKind::Crash => {
                symptom.has_exit_of(&found.symptom)
            }
            Scope::Symptom => false,
            Scope::Anomalies => {
                has_claim && !symptom.is_specific() && !(is_stale && *symptom == Symptom::Updates)
            }
            Scope::Claims => has_claim,
            Scope::Mutant => finding.kind.verdict() == RunVerdict::Violation,
        }
    }

    /// The failure by which a run shows it, that of its counterexample first.
    pub(super) fn shown_in(&self, results: &RunResults) -> Option<Target> {
        let mut findings = ordered(results).into_iter();
        findings
            .find(|it| self.shows_as(it, results))
            .map(Target::of_finding)
    }

    /// Whether a run shows it.
    pub(super) fn is_in(&self, results: &RunResults) -> bool {
        self.shown_in(results).is_some()
    }

    /// Whether a finding is this bug, or follows from it. Wrong updates can violate every read mode.
    pub(super) fn explains(&self, finding: &Finding, results: &RunResults) -> bool {
        self.shows_as(finding, results)
            || self.identity.symptom == Symptom::Updates
                && finding.kind == FindingKind::Violation
                && self.is_in(results)
    }
}

/// Whether the cluster did not recover, or did not serve its clients.
pub(crate) fn is_lost_service(finding: &Finding) -> bool {
    finding.kind == FindingKind::Liveness
}

/// Whether a repetition of a run shows one of the bugs that `shrink` would look for.
pub(crate) fn is_reproduced(original: &RunResults, repetition: &RunResults) -> bool {
    let mut bugs = Bug::all(original, false).into_iter();
    bugs.any(|it| it.widened(Scope::Anomalies).is_in(repetition))
}

/// Whether a run has a crash or a corrupt response of the `original`. `None` if that has none.
pub(crate) fn has_same_error(original: &RunResults, results: &RunResults) -> Option<bool> {
    let errors = original
        .assessment
        .confirmed()
        .filter(|it| it.verdict() == RunVerdict::HarnessError);
    let bugs = errors.map(|it| Bug::of_finding(it, original));
    bugs.map(|it| it.is_in(results)).reduce(|one, other| one || other)
}

impl fmt::Display for Bug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.scope {
            Scope::Mutant => f.write_str("any violation, because the run has a mutant"),
            Scope::Symptom | Scope::Anomalies if self.identity.symptom.is_specific() => {
                write!(f, "`{}`", self.identity.title())
            }
            scope => {
                let text = |it: &Target| {
                    if scope == Scope::Symptom {
                        it.to_string()
                    } else {
                        it.of_any_kind().to_string()
                    }
                };
                f.write_str(&Vec::from_iter(self.targets.iter().map(text)).join(" or "))
            }
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use splitbrain_reports::assessment::MissedWrites;
    use splitbrain_reports::results::{ClaimVerdict, EndedNode};

    use super::*;
    use crate::samples;
    use crate::shrink::target::tests::{breaking, target};

    /// The bug of a run with only this failure.
    pub(in crate::shrink) fn bug(target: &Target) -> Bug {
        Bug::all(&breaking(std::slice::from_ref(target)), false).remove(0)
    }

    /// A run in which some claims are the user's own, and others held.
    fn run(targets: &[Target], overridden: &[bool], held: &[Target]) -> RunResults {
        let mut results = breaking(&[targets, held].concat());
        for (claim, overridden) in results.claims.iter_mut().zip(overridden) {
            claim.claim_overridden = *overridden;
        }
        for claim in &mut results.claims[targets.len()..] {
            claim.verdict = ClaimVerdict::Valid;
        }
        results.assessment.findings.truncate(targets.len());
        results
    }

    #[test]
    fn a_failed_assertion_does_not_stand_for_a_violation() {
        let findings = samples::findings();
        assert!(!Bug::all(&samples::run(&findings[..2]), false)[0].is_in(&samples::run(&findings[1..2])));
    }

    #[test]
    fn stale_reads_do_not_stand_for_lost_writes() {
        let run = |missed_writes| {
            let mut finding = Finding::new(FindingKind::Violation, "log", "linearizable", "");
            (finding.anomaly, finding.missed_writes) = (Some("stale-read".to_owned()), missed_writes);
            samples::run(&[finding])
        };
        let runs = [Some(MissedWrites::Lost), None, Some(MissedWrites::Survived)].map(run);
        let shown = |at: usize| runs.each_ref().map(|it| is_reproduced(&runs[at], it));
        assert_eq!([shown(0), shown(2)], [[true, true, false], [true; 3]]);
    }

    #[test]
    fn a_crash_is_the_same_only_at_the_same_source_line() {
        let run = |location: Option<&str>| {
            let mut crash = Finding::crash("n1", Some("exited with status 1: KeyError: N".to_owned()), "");
            crash.location = location.map(str::to_owned);
            samples::run(&[crash])
        };
        let runs = [Some("n1/a.py:1"), Some("n2/a.py:1"), None, Some("n1/a.py:2")].map(run);
        let chosen = Bug::of(&Occurrence::all(&runs[0])[0], &runs[0]);
        assert_eq!(Bug::all(&runs[0], false), std::slice::from_ref(&chosen));
        assert_eq!(
            runs.each_ref().map(|it| is_reproduced(&runs[0], it)),
            [true, true, true, false]
        );
        assert!(chosen.widened(Scope::Claims).is_in(&runs[3]));
    }

    #[test]
    fn a_forbidden_line_does_not_stand_for_another() {
        let [first, other] = ["bad checksum N", "no peers"].map(|line| {
            let mut finding = samples::findings().remove(1);
            finding.message = Some(line.to_owned());
            samples::run(&[finding])
        });
        assert!(is_reproduced(&first, &first) && !is_reproduced(&first, &other));
    }

    #[test]
    fn each_bug_of_a_run_can_be_chosen() {
        let findings = &samples::findings()[..5];
        let results = samples::run(findings);
        for (chosen, occurrence) in Occurrence::all(&results).iter().enumerate() {
            let bug = Bug::of(occurrence, &results);
            let shown = (0..5).filter(|at| bug.is_in(&samples::run(&findings[*at..=*at])));
            assert_eq!(Vec::from_iter(shown), [chosen]);
        }
    }

    #[test]
    fn stale_reads_count_only_in_their_read_mode_and_other_anomalies_only_if_they_vary() {
        let stale = bug(&target("log", "stale-read"));
        let others =
            [target("lease", "stale-read"), target("log", "phantom-value")].map(|it| breaking(&[it]));
        assert_eq!(others.each_ref().map(|it| stale.is_in(it)), [false, false]);
        assert_eq!(
            others
                .each_ref()
                .map(|it| stale.widened(Scope::Anomalies).is_in(it)),
            [false, true]
        );
    }

    #[test]
    fn any_violation_shows_a_mutant() {
        let (bugs, stale) = (
            Bug::all(&breaking(&[target("log", "phantom-value")]), true),
            target("lease", "stale-read"),
        );
        assert_eq!(
            bugs[0].shown_in(&breaking(std::slice::from_ref(&stale))),
            Some(stale)
        );
    }

    /// Reads that ask only the leader are stale in a correct system.
    #[test]
    fn a_claim_of_the_user_stands_for_no_other_bug() {
        let (local, lost) = (target("leader-local", "stale-read"), target("log", "lost-write"));
        let only_local = run(std::slice::from_ref(&local), &[true], &[]);
        let both = run(&[local.clone(), lost.clone()], &[true, false], &[]);
        for has_mutant in [true, false] {
            let [sought] = &Bug::all(&both, has_mutant)[..] else {
                panic!()
            };
            assert!(!sought.is_in(&only_local));
            assert_eq!(sought.shown_in(&both), Some(lost.clone()));
            assert_eq!(Bug::all(&only_local, has_mutant), [bug(&local)]);
        }
    }

    #[test]
    fn a_crash_without_a_message_is_the_same_at_any_node_with_its_status() {
        let crashed = |node: &str, status: u8| {
            samples::as_released(&RunResults {
                verdict: RunVerdict::HarnessError,
                ended: vec![EndedNode {
                    node: node.to_owned(),
                    how: format!("{node} exited with status {status}"),
                    last_lines: Vec::new(),
                }],
                ..RunResults::default()
            })
        };
        let [bug] = &Bug::all(&crashed("n1", 2), false)[..] else {
            panic!()
        };
        assert_eq!(bug.to_string(), "node crashed (exited with status 2)");
        assert!(bug.is_in(&crashed("n3", 2)) && !bug.is_in(&crashed("n1", 1)));
    }

    #[test]
    fn wrong_updates_show_in_any_read_mode_of_the_system() {
        let updates = bug(&target("log", "double-cas"));
        assert!(updates.is_in(&breaking(&[target("lease", "illegal-cas")])));
        assert!(!updates.is_in(&run(&[target("lease", "illegal-cas")], &[true], &[])));
    }

    #[test]
    fn if_all_read_modes_were_violated_any_of_them_counts() {
        let both = [target("log", "stale-read"), target("lease", "stale-read")];
        let [all] = &Bug::all(&breaking(&both), false)[..] else {
            panic!()
        };
        assert!(all.is_in(&breaking(&both[1..])) && !all.is_in(&breaking(&[target("log", "phantom-value")])));
        assert_eq!(Bug::all(&run(&both, &[], &[target("local", "")]), false).len(), 2);
    }
}
