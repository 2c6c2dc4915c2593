//! Which failures are taken for the same bug.
//!
//! Mostly that is the same violation of the same claim. But one bug may show in several ways, and which of them a run meets first
//! is chance:
//!
//! - With a planted bug every broken promise is that bug's: without it the system keeps them all.
//! - Where updates are answered wrongly, every read mode may show it, since all are judged by the same updates.
//! - Where a run broke the promises of all its read modes, any of these failures will do.
//!
//! A claim that the user set is no promise. A sound system may break it at any time, so it counts only where the stored run broke
//! nothing else, and only in the same read mode. Otherwise a read mode that is known to be stale would replace the bug.

use std::fmt;

use splitbrain_reports::assertions::SATISFIED;
use splitbrain_reports::assessment::{Finding, FindingKind, MissedWrites};
use splitbrain_reports::results::{Claim, RunResults, RunVerdict};

use super::target::{Target, broken};
use crate::blame::is_of_updates;
use crate::bugs::{Occurrence, Symptom};

/// The bug that is looked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Bug {
    /// One that was planted: any broken promise shows it.
    Planted,
    /// Updates that are answered wrongly.
    Updates,
    /// Any of these failures.
    Shown(Vec<Target>),
    /// This bug, in a run whose missed writes did not all survive. Stale reads alone may be another bug.
    Loss(Box<Bug>),
    /// This failure, with this detail.
    Detailed(Target, Detail),
}

/// What distinguishes failures that have the same [`Target`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Detail {
    /// The source line of a crash, without its directory, which may differ between nodes and runs.
    Location(String),
    /// A forbidden log line, without the parts that differ between runs.
    Line(String),
}

impl Detail {
    /// The error of a loss of service is not a detail, because it depends on which request failed last.
    pub(super) fn of(finding: &Finding) -> Option<Self> {
        let location = finding.location.as_deref().and_then(|it| it.rsplit('/').next());
        let line = finding
            .message
            .clone()
            .filter(|_| finding.kind == FindingKind::Assertion);
        location
            .map(|it| Self::Location(it.to_owned()))
            .or(line.map(Self::Line))
    }
}

impl fmt::Display for Detail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Location(location) => write!(f, "at {location}"),
            Self::Line(line) => write!(f, "with the line `{line}`"),
        }
    }
}

impl Bug {
    /// The failure of this finding, and no other.
    pub(super) fn of_finding(finding: &Finding) -> Self {
        let target = Target::of_finding(finding);
        match Detail::of(finding) {
            Some(detail) => Self::Detailed(target, detail),
            None => Self::Shown(vec![target]),
        }
    }

    /// One for each crash and corrupt response of a run.
    fn of_errors(results: &RunResults) -> Vec<Self> {
        let findings = results.assessment.confirmed();
        findings
            .filter(|it| it.verdict() == RunVerdict::HarnessError)
            .map(Self::of_finding)
            .collect()
    }

    /// One for a violated claim, or one for each line that violates it.
    fn of_claim(claim: &Claim, results: &RunResults) -> Vec<Self> {
        let findings = results.assessment.confirmed();
        let lines = findings.filter(|it| it.is_about(claim) && Detail::of(it).is_some());
        let mut bugs = Vec::from_iter(lines.map(Self::of_finding));
        if bugs.is_empty() {
            bugs.push(Self::Shown(vec![Target::of(claim)]));
        }
        bugs
    }

    /// Those that a stored run may have shown, the widest first.
    pub(super) fn all(results: &RunResults, is_planted: bool) -> Vec<Self> {
        let broken = broken(results);
        if broken.is_empty() {
            return Self::of_errors(results);
        }
        let promises: Vec<&Claim> = broken
            .iter()
            .copied()
            .filter(|claim| !claim.claim_overridden)
            .collect();
        let each = |claims: &[&Claim]| -> Vec<Self> {
            claims
                .iter()
                .flat_map(|claim| Self::of_claim(claim, results))
                .collect()
        };
        if promises.is_empty() {
            return each(&broken);
        }
        if is_planted {
            return vec![Self::Planted];
        }
        // A failed assertion may be another bug, which must not replace the violation of all read modes.
        let is_of_history = |claim: &&Claim| claim.claim != SATISFIED;
        let modes: Vec<&Claim> = promises.iter().copied().filter(is_of_history).collect();
        if modes.len() > 1 && modes.len() == results.claims.iter().filter(is_of_history).count() {
            return vec![Self::Shown(modes.into_iter().map(Target::of).collect())];
        }
        let of_updates = promises.iter().any(|claim| is_of_updates(claim, results));
        let widest = of_updates.then_some(Self::Updates);
        widest.into_iter().chain(each(&promises)).collect()
    }

    /// Those that stand for one occurrence in a stored run.
    pub(super) fn of(chosen: &Occurrence, results: &RunResults) -> Vec<Self> {
        if chosen.symptom == Symptom::Updates {
            let violations = results
                .assessment
                .confirmed()
                .filter(|it| it.kind == FindingKind::Violation)
                // Reads that are merely stale may be another bug, to which shrinking must not drift.
                .filter(|it| !matches!(Symptom::of(it, results), Symptom::StaleReads { .. }));
            let shown = Self::Shown(violations.map(Target::of_finding).collect());
            let is_wrong = broken(results)
                .iter()
                .any(|it| !it.claim_overridden && is_of_updates(it, results));
            return is_wrong
                .then_some(Self::Updates)
                .into_iter()
                .chain([shown])
                .collect();
        }
        let findings = Symptom::with_findings(results);
        let exact = findings
            .iter()
            .find(|(it, finding)| *it == chosen.symptom && finding.location == chosen.location);
        if let Some((_, finding)) = exact
            && Detail::of(finding).is_some()
        {
            return vec![Self::of_finding(finding)];
        }
        let same = findings
            .into_iter()
            .filter(|(it, _)| *it == chosen.symptom || chosen.companions.contains(it));
        vec![Self::Shown(
            same.map(|(_, finding)| Target::of_finding(finding)).collect(),
        )]
    }

    /// Whether a run shows it, also as a stale read instead of a lost write, or the reverse. The history of a run that
    /// stops early often does not distinguish them.
    pub(super) fn resembles(&self, results: &RunResults) -> bool {
        if let Self::Loss(bug) = self {
            return may_have_loss(results) && bug.resembles(results);
        }
        let Self::Shown(targets) = self else {
            return self.is_in(results);
        };
        let swapped = targets.iter().map(|target| Target {
            anomaly: match target.anomaly.as_deref() {
                Some("stale-read") => Some("lost-write".to_owned()),
                Some("lost-write") => Some("stale-read".to_owned()),
                _ => target.anomaly.clone(),
            },
            ..target.clone()
        });
        self.is_in(results) || Self::Shown(swapped.collect()).is_in(results)
    }

    /// The same, restricted to runs that may lose writes if the `original` did.
    pub(super) fn keeping_loss(self, original: &RunResults) -> Self {
        let mut findings = original.assessment.confirmed();
        match self {
            Self::Shown(_)
                if findings.any(|it| it.missed_writes == Some(MissedWrites::Lost) && self.explains(it)) =>
            {
                Self::Loss(Box::new(self))
            }
            _ => self,
        }
    }

    /// The same at any source line, and with any log line.
    pub(super) fn without_detail(self) -> Self {
        match self {
            Self::Detailed(target, _) => Self::Shown(vec![target]),
            other => other,
        }
    }

    /// The same for any kind of violation. A detail must still match.
    pub(super) fn of_any_kind(&self) -> Self {
        match self {
            Self::Planted | Self::Updates => self.clone(),
            Self::Detailed(target, detail) => Self::Detailed(target.of_any_kind(), detail.clone()),
            Self::Loss(bug) => Self::Loss(Box::new(bug.of_any_kind())),
            Self::Shown(targets) => Self::Shown(targets.iter().map(Target::of_any_kind).collect()),
        }
    }

    /// The failure by which a run shows it, that of its counterexample first.
    pub(super) fn shown_in(&self, results: &RunResults) -> Option<Target> {
        if let Self::Loss(bug) = self {
            return bug.shown_in(results).filter(|_| may_have_loss(results));
        }
        if let Self::Detailed(..) = self {
            let mut findings = results.assessment.confirmed();
            return findings.find(|it| self.explains(it)).map(Target::of_finding);
        }
        let shows = |claim: &&Claim| match self {
            Self::Detailed(..) | Self::Loss(_) => false,
            Self::Planted => !claim.claim_overridden,
            Self::Updates => !claim.claim_overridden && is_of_updates(claim, results),
            Self::Shown(targets) => targets.iter().any(|target| target.covers(&Target::of(claim))),
        };
        let claim = broken(results).into_iter().find(shows).map(Target::of);
        claim.or_else(|| Target::errors(results).find(|error| self.lists(error)))
    }

    fn lists(&self, failure: &Target) -> bool {
        matches!(self, Self::Shown(targets) if targets.iter().any(|target| target.covers(failure)))
    }

    /// Whether a finding may follow from it, in a run that shows it.
    pub(super) fn explains(&self, finding: &Finding) -> bool {
        match self {
            Self::Planted => finding.kind.verdict() == RunVerdict::Violation,
            Self::Updates => finding.kind == FindingKind::Violation,
            Self::Loss(bug) => bug.explains(finding),
            Self::Shown(_) => self.lists(&Target::of_finding(finding)),
            Self::Detailed(target, detail) => {
                // A stack trace may be incomplete, and then the message decides.
                target.covers(&Target::of_finding(finding))
                    && Detail::of(finding).map_or(target.anomaly.is_some(), |it| it == *detail)
            }
        }
    }

    /// Whether a run shows it.
    pub(super) fn is_in(&self, results: &RunResults) -> bool {
        self.shown_in(results).is_some()
    }
}

/// Whether the cluster did not recover, or did not serve its clients.
pub(crate) fn is_lost_service(finding: &Finding) -> bool {
    finding.kind == FindingKind::Liveness
}

/// Whether a run has a crash or a corrupt response of the `original`. `None` if that has none.
pub(crate) fn has_same_error(original: &RunResults, results: &RunResults) -> Option<bool> {
    let errors = Bug::of_errors(original);
    (!errors.is_empty()).then(|| errors.iter().any(|error| error.is_in(results)))
}

/// Whether [`Bug::Loss`] rejects a run with this finding, although its target is that of an `original` finding.
pub(super) fn lacks_loss(finding: &Finding, results: &RunResults, original: &[Finding]) -> bool {
    let target = Target::of_finding(finding);
    let is_loss =
        |it: &Finding| it.missed_writes == Some(MissedWrites::Lost) && Target::of_finding(it).covers(&target);
    finding.confirmed && !may_have_loss(results) && original.iter().any(is_loss)
}

fn may_have_loss(results: &RunResults) -> bool {
    results
        .assessment
        .confirmed()
        .any(|it| it.missed_writes != Some(MissedWrites::Survived))
}

impl fmt::Display for Bug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Planted => f.write_str("any violation, because the run has a mutant"),
            Self::Updates => f.write_str("wrong responses to updates, in any read mode"),
            Self::Detailed(target, detail) => write!(f, "{target} {detail}"),
            Self::Loss(bug) => bug.fmt(f),
            Self::Shown(targets) => {
                let targets: Vec<String> = targets.iter().map(Target::to_string).collect();
                f.write_str(&targets.join(" or "))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_failed_assertion_does_not_stand_for_a_violation() {
        let findings = crate::samples::findings();
        let assertion = crate::samples::run(&findings[1..2]);
        assert!(!Bug::all(&crate::samples::run(&findings[..2]), false)[0].is_in(&assertion));
    }

    #[test]
    fn stale_reads_do_not_stand_for_lost_writes() {
        let run = |missed_writes| {
            let mut finding = Finding::new(FindingKind::Violation, "log", "linearizable", "");
            (finding.anomaly, finding.missed_writes) = (Some("stale-read".to_owned()), missed_writes);
            crate::samples::run(&[finding])
        };
        let runs = [Some(MissedWrites::Lost), None, Some(MissedWrites::Survived)].map(run);
        let bug = Bug::Shown(Target::all(&runs[0])).keeping_loss(&runs[0]);
        assert_eq!(runs.each_ref().map(|it| bug.is_in(it)), [true, true, false]);
        assert!(!bug.of_any_kind().resembles(&runs[2]));
        let is_other =
            |it: &RunResults| lacks_loss(&it.assessment.findings[0], it, &runs[0].assessment.findings);
        assert_eq!(runs.each_ref().map(is_other), [false, false, true]);
    }

    #[test]
    fn a_chosen_crash_keeps_its_source_line() {
        let [first, other] = ["a.py:1", "b.py:8"].map(|location| {
            let mut crash = Finding::crash("n1", Some("exited with status 1: KeyError: N".to_owned()), "");
            crash.location = Some(location.to_owned());
            crate::samples::run(&[crash])
        });
        let bug = Bug::of(&Occurrence::all(&first)[0], &first).remove(0);
        assert!(bug.is_in(&first) && !bug.is_in(&other));
    }

    #[test]
    fn a_crash_is_the_same_only_at_the_same_source_line() {
        let run = |location: Option<&str>| {
            let mut crash = Finding::crash("n1", Some("exited with status 1: KeyError: N".to_owned()), "");
            crash.location = location.map(str::to_owned);
            crate::samples::run(&[crash])
        };
        let runs = [Some("n1/a.py:1"), Some("n2/a.py:1"), None, Some("n1/a.py:2")].map(run);
        let bug = Bug::all(&runs[0], false).remove(0);
        assert_eq!(runs.each_ref().map(|it| bug.is_in(it)), [true, true, true, false]);
        assert!(!bug.of_any_kind().is_in(&runs[3]));
        assert!(bug.without_detail().is_in(&runs[3]));
    }

    #[test]
    fn a_forbidden_line_does_not_stand_for_another() {
        let [first, other] = ["bad checksum N", "no peers"].map(|line| {
            let mut finding = crate::samples::findings().remove(1);
            finding.message = Some(line.to_owned());
            crate::samples::run(&[finding])
        });
        for bugs in [
            Bug::all(&first, false),
            Bug::of(&Occurrence::all(&first)[0], &first),
        ] {
            assert!(bugs[0].is_in(&first) && !bugs[0].of_any_kind().is_in(&other));
        }
    }

    #[test]
    fn each_bug_of_a_run_can_be_chosen() {
        let findings = &crate::samples::findings()[..5];
        let results = crate::samples::run(findings);
        for (chosen, occurrence) in Occurrence::all(&results).iter().enumerate() {
            let bug = Bug::of(occurrence, &results).remove(0);
            let shown = (0..5).filter(|at| bug.is_in(&crate::samples::run(&findings[*at..=*at])));
            assert_eq!(Vec::from_iter(shown), [chosen]);
        }
    }

    use splitbrain_reports::results::{ClaimVerdict, EndedNode, RunVerdict};

    use super::*;
    use crate::shrink::target::tests::{breaking, target};

    fn shown(target: &Target) -> Bug {
        Bug::Shown(vec![target.clone()])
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
        results
    }

    #[test]
    fn without_a_planted_bug_only_the_same_violation_of_the_same_claim_counts() {
        let lost = target("log", "lost-write");
        let found = run(std::slice::from_ref(&lost), &[], &[target("lease", "stale-read")]);
        let bugs = Bug::all(&found, false);
        assert_eq!(bugs, [shown(&lost)]);
        assert_eq!(bugs[0].shown_in(&found), Some(lost));
        for other in [target("log", "stale-read"), target("lease", "lost-write")] {
            assert!(!bugs[0].is_in(&breaking(&[other])));
        }
        assert!(
            bugs[0]
                .of_any_kind()
                .is_in(&breaking(&[target("log", "stale-read")]))
        );
        assert!(!bugs[0].is_in(&breaking(&[])));
    }

    #[test]
    fn any_broken_promise_is_that_of_a_planted_bug() {
        let lost = target("log", "lost-write");
        let bugs = Bug::all(&run(std::slice::from_ref(&lost), &[], &[]), true);
        assert_eq!(bugs, [Bug::Planted]);
        let stale = target("lease", "stale-read");
        assert_eq!(
            bugs[0].shown_in(&breaking(std::slice::from_ref(&stale))),
            Some(stale)
        );
    }

    /// Reads that ask only the leader are stale in a sound system: by them no bug is to be found again.
    #[test]
    fn a_claim_of_the_user_stands_for_no_other_bug() {
        let local = target("leader-local", "stale-read");
        let lost = target("log", "lost-write");
        let only_local = run(std::slice::from_ref(&local), &[true], &[]);
        let both = run(&[local.clone(), lost.clone()], &[true, false], &[]);
        for (is_planted, sought) in [(true, Bug::Planted), (false, shown(&lost))] {
            let bugs = Bug::all(&both, is_planted);
            assert_eq!(bugs, [sought]);
            assert!(!bugs[0].is_in(&only_local), "{:?}", bugs[0]);
            assert_eq!(bugs[0].shown_in(&both), Some(lost.clone()));
            // Where there is nothing else it is what the user asked about.
            assert_eq!(Bug::all(&only_local, is_planted), [shown(&local)]);
        }
    }

    #[test]
    fn a_crash_is_the_same_at_any_node_that_exits_in_the_same_way() {
        let crashed = |node: &str, status: u8| {
            crate::samples::as_released(&RunResults {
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
            panic!("one crash is one bug")
        };
        assert_eq!(bug.to_string(), "node crashed (exited with status 2)");
        assert!(bug.is_in(&crashed("n3", 2)));
        assert!(!bug.is_in(&crashed("n1", 1)) && !bug.is_in(&breaking(&[target("log", "lost-write")])));
    }

    #[test]
    fn updates_that_were_answered_wrongly_show_by_any_read_mode() {
        let twice = target("log", "double-cas");
        let bugs = Bug::all(
            &run(std::slice::from_ref(&twice), &[], &[target("lease", "")]),
            false,
        );
        assert_eq!(bugs, [Bug::Updates, shown(&twice)]);
        assert!(bugs[0].is_in(&breaking(&[target("lease", "illegal-cas")])));
        assert!(!bugs[0].is_in(&breaking(&[target("log", "stale-read")])));
        let by_the_user = run(&[target("lease", "illegal-cas")], &[true], &[]);
        assert!(!bugs[0].is_in(&by_the_user));
    }

    #[test]
    fn where_all_promises_were_broken_any_of_those_failures_will_do() {
        let (lost, stale) = (target("log", "lost-write"), target("lease", "stale-read"));
        let bugs = Bug::all(&breaking(&[lost.clone(), stale.clone()]), false);
        assert_eq!(bugs, [Bug::Shown(vec![lost.clone(), stale.clone()])]);
        assert!(bugs[0].is_in(&breaking(&[stale])));
        assert!(!bugs[0].is_in(&breaking(&[target("log", "phantom-value")])));
    }
}
