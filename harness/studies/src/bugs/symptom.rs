//! A finding in a form that is the same in every run of one bug.

use std::fmt;

use serde::{Deserialize, Serialize};
use splitbrain_checker::counterexample::AnomalyClass;
use splitbrain_reports::assessment::{Finding, FindingKind, Gap, MissedWrites};
use splitbrain_reports::results::{RunResults, RunVerdict, SystemError};

use super::{Checks, Faults};
use crate::assess::names::{FAULTS_REACHED_SYSTEM, SCOPES_REACHED};
use crate::blame::is_of_updates;
use crate::output::{headline, reads_of, subject_of};
use crate::workload::ops::OWN_RULE;

/// What a bug does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "type")]
pub(crate) enum Symptom {
    /// Updates are lost or get wrong responses. All read modes share the updates, so any of them may show that, as
    /// almost any anomaly.
    Updates,
    /// Reads miss writes that still exist.
    StaleReads { subject: String, rule: String },
    /// Reads miss writes, and no witness shows which of the previous two it is. It matches both.
    MissedWrites { subject: String, rule: String },
    /// Any other finding.
    Other {
        kind: FindingKind,
        subject: String,
        rule: String,
        anomaly: Option<String>,
        message: Option<String>,
    },
}

/// What a run says about a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Replay {
    /// It showed the bug.
    Failed,
    /// It was a complete test, and did not show the bug.
    Clean,
    /// It lacks evidence, or another finding may have hidden the bug.
    Inconclusive,
}

impl fmt::Display for Replay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Failed => "failed",
            Self::Clean => "clean",
            Self::Inconclusive => "inconclusive",
        })
    }
}

impl Symptom {
    /// The distinct symptoms of a run.
    pub(crate) fn all(results: &RunResults) -> Vec<Self> {
        let all = Self::with_findings(results).into_iter();
        all.map(|(symptom, _)| symptom).collect()
    }

    /// The same, each with its first finding. Wrong updates explain all other violations of their run.
    pub(crate) fn with_findings(results: &RunResults) -> Vec<(Self, &Finding)> {
        let of = |finding| (Self::of(finding, results), finding);
        let found: Vec<(Self, &Finding)> = results.assessment.confirmed().map(of).collect();
        let has_updates = found.iter().any(|(symptom, _)| *symptom == Self::Updates);
        let mut all: Vec<(Self, &Finding)> = Vec::new();
        for (symptom, finding) in found {
            let follows = has_updates && symptom != Self::Updates && finding.kind == FindingKind::Violation;
            if !follows
                && all
                    .iter()
                    .all(|(known, first)| *known != symptom || first.location != finding.location)
            {
                all.push((symptom, finding));
            }
        }
        all
    }

    pub(crate) fn of(finding: &Finding, results: &RunResults) -> Self {
        let claim = results.claims.iter().find(|claim| finding.is_about(claim));
        if claim.is_some_and(|claim| is_of_updates(claim, results)) {
            return Self::Updates;
        }
        Self::of_finding(finding)
    }

    /// The symptom as far as a finding alone shows it.
    pub(crate) fn of_finding(finding: &Finding) -> Self {
        let (subject, rule) = (finding.subject.clone(), finding.rule.clone());
        let misses_writes = misses_writes(finding);
        match finding.missed_writes {
            Some(MissedWrites::Lost) if finding.kind == FindingKind::Violation => Self::Updates,
            Some(MissedWrites::Survived) if misses_writes => Self::StaleReads { subject, rule },
            _ if class(finding) == Some(AnomalyClass::LostWrite) => Self::Updates,
            _ if misses_writes => Self::MissedWrites { subject, rule },
            _ => Self::Other {
                kind: finding.kind,
                subject,
                rule,
                anomaly: finding.anomaly.clone(),
                message: finding.message.clone(),
            },
        }
    }

    /// The read mode and the claim of reads that miss writes.
    fn reads(&self) -> Option<(&str, &str)> {
        match self {
            Self::StaleReads { subject, rule } | Self::MissedWrites { subject, rule } => {
                Some((subject, rule))
            }
            _ => None,
        }
    }

    /// Its text, with the source line of a crash.
    pub(super) fn at(&self, location: Option<&str>) -> String {
        location.map_or_else(|| self.to_string(), |it| format!("{self} (at {it})"))
    }

    /// Whether both may be the same bug.
    pub(crate) fn matches(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::MissedWrites { .. }, Self::Updates) | (Self::Updates, Self::MissedWrites { .. }) => true,
            _ if self.reads().is_some() => self.reads() == other.reads(),
            // A wrapper or a signal handler can change the exit status.
            _ if self.crash_message().is_some() => self.crash_message() == other.crash_message(),
            // The error of lost service depends on which request failed last.
            _ if self.is(FindingKind::Liveness) => self.without_message() == other.without_message(),
            // An unknown message matches any message.
            _ => self == other || *self == other.without_message() || self.without_message() == *other,
        }
    }

    fn is(&self, wanted: FindingKind) -> bool {
        match self {
            Self::Other { kind, .. } => *kind == wanted,
            _ => wanted == FindingKind::Violation,
        }
    }

    /// Whether it is a violation of consistency.
    pub(crate) fn is_violation(&self) -> bool {
        self.is(FindingKind::Violation)
    }

    /// Whether it is a failed assertion or test command, or a forbidden line.
    pub(crate) fn is_assertion(&self) -> bool {
        self.is(FindingKind::Assertion)
    }

    /// Whether it names its cause, so that different bugs do not share it.
    pub(crate) fn is_specific(&self) -> bool {
        self.is_assertion() || self.crash_message().is_some() || self.rule_name().is_some()
    }

    /// The name of the workload's rule that it violates.
    pub(crate) fn rule_name(&self) -> Option<&str> {
        match self {
            Self::Other { rule, message, .. } if rule == OWN_RULE => message.as_deref(),
            _ => None,
        }
    }

    /// Whether it may be a violation of any rule of its workload, and `other` names one.
    pub(crate) fn lacks_rule_of(&self, other: &Self) -> bool {
        other.rule_name().is_some() && *self == other.without_message()
    }

    /// Whether it is a crash without a message, and `other` has its exit status.
    pub(crate) fn has_exit_of(&self, other: &Self) -> bool {
        match (self, other) {
            (
                Self::Other {
                    anomaly: Some(status),
                    ..
                },
                Self::Other {
                    anomaly: Some(exit), ..
                },
            ) => {
                self.is(FindingKind::Crash)
                    && other.is(FindingKind::Crash)
                    && exit.split(": ").next() == Some(status)
            }
            _ => false,
        }
    }

    fn crash_message(&self) -> Option<&str> {
        match self {
            Self::Other { anomaly, .. } if self.is(FindingKind::Crash) => {
                Some(anomaly.as_ref()?.split_once(": ")?.1)
            }
            _ => None,
        }
    }

    fn without_message(&self) -> Self {
        let mut symptom = self.clone();
        if let Self::Other { message, .. } = &mut symptom {
            *message = None;
        }
        symptom
    }

    /// The text that selects it among the symptoms of a run.
    pub(super) fn selector(&self) -> String {
        match self {
            Self::Updates => "updates".to_owned(),
            Self::StaleReads { subject, .. } | Self::MissedWrites { subject, .. } => {
                format!("{subject} reads")
            }
            Self::Other { .. } => self.to_string(),
        }
    }

    /// Whether both are different lines that match one forbidden pattern.
    pub(crate) fn is_other_line(&self, other: &Self) -> bool {
        self.is_assertion() && !self.matches(other) && self.without_message() == other.without_message()
    }

    /// Whether it matches symptoms that do not match each other.
    pub(crate) fn is_vague(&self) -> bool {
        matches!(self, Self::MissedWrites { .. })
    }

    /// Takes over a matching symptom if that is more precise.
    pub(super) fn refine(&mut self, other: &Self) {
        if self.is_vague() || *self == other.without_message() {
            self.clone_from(other);
        }
    }

    /// The verdict of a run that shows it.
    pub(crate) fn verdict(&self) -> RunVerdict {
        match self {
            Self::Other { kind, .. } => kind.verdict(),
            _ => RunVerdict::Violation,
        }
    }

    /// What it is called instead of an error, if it has that verdict.
    pub(crate) fn system_error(&self) -> Option<SystemError> {
        match self {
            Self::Other {
                kind: FindingKind::Crash,
                ..
            } => Some(SystemError::Crash),
            Self::Other {
                kind: FindingKind::CorruptResponse,
                ..
            } => Some(SystemError::MalformedResponse),
            _ => None,
        }
    }

    /// Whether a run without this symptom was a complete test for it. Of its faults, only those that `provoke` the bug must have
    /// had an effect.
    pub(super) fn is_absent_from(&self, results: &RunResults, provoke: &Faults) -> bool {
        let assessment = &results.assessment;
        let relevant = Vec::from_iter(results.faults.iter().filter(|it| provoke.contains(&it.kind)));
        let had_effect =
            provoke.is_empty() == relevant.is_empty() && relevant.iter().all(|it| it.took_effect());
        let is_incidental =
            |gap: &Gap| [FAULTS_REACHED_SYSTEM, SCOPES_REACHED].contains(&gap.name.as_str()) && had_effect;
        let is_complete = assessment.gaps.iter().all(is_incidental)
            && assessment.errors.is_empty()
            && !results.interrupted
            && !assessment.findings.iter().any(|it| self.may_be_hidden_by(it));
        // The claim of a workload with several rules is violated by any of them.
        let has_checked_rule =
            |it: &Finding| it.hides_no_rule && Self::of_finding(it).without_message().lacks_rule_of(self);
        (Checks::of(results).cover(self) || assessment.findings.iter().any(has_checked_rule))
            && match results.verdict {
                RunVerdict::Pass => true,
                RunVerdict::Violation | RunVerdict::Unknown => is_complete,
                RunVerdict::HarnessError => false,
            }
    }

    /// A run reports one violation of each claim, and a node that has stopped shows no further bugs.
    fn may_be_hidden_by(&self, finding: &Finding) -> bool {
        match (self, finding.kind) {
            _ if !finding.confirmed => true,
            // Each distinct line of a forbidden pattern is a finding. Those beyond the limit are an unconfirmed one.
            (_, FindingKind::Assertion) if finding.message.is_some() => false,
            _ if finding.hides_no_rule && self.rule_name().is_some() => false,
            (Self::Other { subject, .. }, _) if *subject == finding.subject => true,
            (Self::Other { kind, .. }, FindingKind::Violation) => *kind == FindingKind::Violation,
            (_, kind) => kind != FindingKind::Assertion,
        }
    }
}

fn class(finding: &Finding) -> Option<AnomalyClass> {
    finding.anomaly.as_deref()?.parse().ok()
}

fn misses_writes(finding: &Finding) -> bool {
    class(finding).is_some_and(AnomalyClass::may_miss_writes)
}

impl fmt::Display for Symptom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Other { subject, .. } if let Some(name) = self.rule_name() => {
                write!(f, "{} violates the rule `{name}`", subject_of(subject))
            }
            Self::Updates => f.write_str("updates are lost or get wrong responses"),
            Self::StaleReads { subject, rule } => {
                write!(f, "{} are stale, which is not {rule}", reads_of(subject))
            }
            Self::MissedWrites { subject, rule } => {
                write!(f, "{} miss writes, which is not {rule}", reads_of(subject))
            }
            Self::Other {
                kind,
                subject,
                rule,
                anomaly,
                message,
            } => {
                let anomaly = anomaly.as_deref();
                match kind {
                    FindingKind::Crash => write!(f, "a node {}", anomaly.unwrap_or("crashed")),
                    FindingKind::CorruptResponse => f.write_str("a response is corrupt"),
                    FindingKind::Assertion => write!(f, "{subject} fails"),
                    _ => f.write_str(&headline(subject, rule, anomaly)),
                }?;
                message.iter().try_for_each(|message| write!(f, ": {message}"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::assertions::Assertion;
    use splitbrain_reports::results::{ClaimVerdict, FaultRecord};

    use super::*;
    use crate::bugs::{Identity, Occurrence, single_build};
    use crate::samples;

    fn replayed(symptom: &Symptom, results: &RunResults) -> Replay {
        replayed_with(symptom, results, &Faults::new())
    }

    fn replayed_with(symptom: &Symptom, results: &RunResults, faults: &Faults) -> Replay {
        let found = Occurrence::new(symptom.clone(), "", Faults::new(), Faults::new());
        Identity::new(&found, &single_build()).replayed(results, faults, &single_build())
    }

    fn stale(missed_writes: Option<MissedWrites>) -> Finding {
        let mut finding = Finding::new(FindingKind::Violation, "lease", "linearizable", "");
        (finding.anomaly, finding.missed_writes) = (Some("stale-read".to_owned()), missed_writes);
        finding
    }

    /// A run with these findings, in which the other claims of these tests held.
    fn checked(findings: &[Finding]) -> RunResults {
        let (mut results, mut others) = (
            samples::run(findings),
            samples::run(&[stale(None), samples::findings().remove(0)]),
        );
        others
            .claims
            .iter_mut()
            .for_each(|it| it.verdict = ClaimVerdict::Valid);
        results.claims.extend(others.claims);
        results.assertions.push(Assertion {
            kind: "always".to_owned(),
            name: "sorted".to_owned(),
            ..Assertion::default()
        });
        results
    }

    #[test]
    fn lost_writes_and_stale_reads_differ_unless_the_history_is_ambiguous() {
        let [lost, stale, either] = [Some(MissedWrites::Lost), Some(MissedWrites::Survived), None]
            .map(|missed| Symptom::of_finding(&stale(missed)));
        assert!(!lost.matches(&stale) && !stale.matches(&lost));
        assert!(
            [lost, stale]
                .iter()
                .all(|it| it.matches(&either) && either.matches(it))
        );
    }

    #[test]
    fn each_kind_of_finding_has_its_own_symptom() {
        let symptoms = Symptom::all(&samples::run(&samples::findings()));
        assert_eq!(symptoms.len(), 5);
        for (symptom, finding) in symptoms.into_iter().zip(samples::findings()) {
            assert_eq!(
                replayed(&symptom, &checked(std::slice::from_ref(&finding))),
                Replay::Failed
            );
            assert_eq!(replayed(&symptom, &checked(&[])), Replay::Clean);
            let is_always_checked =
                finding.verdict() == RunVerdict::HarnessError || finding.kind == FindingKind::Liveness;
            assert_eq!(
                replayed(&symptom, &samples::run(&[])) == Replay::Clean,
                is_always_checked
            );
        }
    }

    #[test]
    fn a_forbidden_line_hides_another_only_if_lines_were_dropped() {
        let line = |text: &str| {
            let mut finding = samples::findings().remove(1);
            finding.message = Some(text.to_owned());
            finding
        };
        let symptom = Symptom::of_finding(&line("bad page"));
        assert_eq!(replayed(&symptom, &checked(&[line("slow disk")])), Replay::Clean);
        let dropped = samples::findings().remove(6);
        assert_eq!(
            replayed(&symptom, &checked(&[line("slow disk"), dropped])),
            Replay::Inconclusive
        );
    }

    #[test]
    fn a_run_that_could_hide_the_bug_is_inconclusive() {
        let (symptom, others) = (
            Symptom::of_finding(&stale(Some(MissedWrites::Survived))),
            samples::findings(),
        );
        let replays = others
            .iter()
            .map(|it| replayed(&symptom, &checked(std::slice::from_ref(it))));
        let clean: Vec<usize> = (0..)
            .zip(replays)
            .filter(|(_, it)| *it == Replay::Clean)
            .map(|(at, _)| at)
            .collect();
        assert_eq!(clean, [1], "only a failed assertion leaves the history checked");
        let mut incomplete = checked(&others[1..2]);
        incomplete
            .assessment
            .gaps
            .push(Gap::new("faults", "no effect", None));
        assert_eq!(replayed(&symptom, &incomplete), Replay::Inconclusive);
    }

    #[test]
    fn only_the_faults_that_a_bug_needs_must_have_an_effect() {
        let fault = |kind: &str, no_effect: Option<&str>| FaultRecord {
            kind: kind.to_owned(),
            proven: true,
            no_effect: no_effect.map(str::to_owned),
            ..FaultRecord::default()
        };
        let mut results = checked(&[]);
        results.faults = vec![
            fault("kill", None),
            fault("memory", None),
            fault("memory", Some("nothing was allocated")),
        ];
        results
            .assessment
            .gaps
            .push(Gap::new(FAULTS_REACHED_SYSTEM, "", None));
        results.verdict = RunVerdict::Unknown;
        let symptom = Symptom::of_finding(&stale(None));
        let replay = |needs: &str| replayed_with(&symptom, &results, &Faults::from([needs.to_owned()]));
        assert_eq!(replay("kill"), Replay::Clean);
        assert_eq!(replay("memory"), Replay::Inconclusive);
    }

    #[test]
    fn a_rule_hides_another_unless_the_check_went_on() {
        let rule = |name: &str, hides_no_rule| {
            let mut finding = Finding::new(FindingKind::Violation, "default", OWN_RULE, "");
            (finding.message, finding.hides_no_rule) = (Some(name.to_owned()), hides_no_rule);
            finding
        };
        let fixed = Symptom::of_finding(&rule("oversold", false));
        let replays = [false, true].map(|it| replayed(&fixed, &checked(&[rule("duplicate", it)])));
        assert_eq!(replays, [Replay::Inconclusive, Replay::Clean]);
    }
}
