//! Signatures: a view of findings that the JSON output and the table of mutants use. Bugs are identified by their `Symptom`.
//!
//! A signature has the system or mutant, the read mode, the violated model and the anomaly. If updates got incorrect responses, one
//! signature stands for all violations of the run, because every read mode is checked against the same updates.

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Serialize};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::counterexample::AnomalyClass;
use splitbrain_reports::assessment::{Finding, FindingKind};
use splitbrain_reports::results::Claim;
use splitbrain_reports::results::{ClaimVerdict, RunResults, SystemError};

use crate::blame::is_of_updates;
use crate::bugs::Symptom;
use crate::campaign::planning::plan::sha256;
use crate::campaign::storage::record::UnitFinding;
use crate::output;
use crate::workload::ops::OWN_RULE;

/// Hex digits in a signature ID.
const ID_DIGITS: usize = 12;
/// The anomaly of a violation for which the run reported none.
const UNNAMED: &str = "unnamed";
/// The placeholder for the read mode if updates are at fault.
const UPDATES: &str = "updates";
/// The anomaly if updates are at fault.
const WRONG_ANSWER: &str = "wrong-answer";
/// The prefix of the anomaly of an unconfirmed finding. Its confirmation must not count as known.
const UNCONFIRMED: &str = "unconfirmed ";
/// The read mode and the model in the signature of a warning.
const WARNING: &str = "warning";

/// A finding or a warning, with an ID that is the same in every nightly run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Signature {
    /// The hash of all other fields except the shape. Two signatures are equal if their IDs are.
    pub id: String,
    /// The system, `raft`, or the mutant, `raft/commit-older-term`.
    pub subject: String,
    /// The read mode, or several that were checked together; `updates` if updates are at fault.
    pub read_mode: String,
    /// The violated model.
    pub model: String,
    /// The anomaly, such as `stale-read`.
    pub anomaly: String,
    /// The shape of the minimal counterexample in this run, such as `write a > write b > read a`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shape: Option<String>,
}

impl Signature {
    fn new(subject: &str, read_mode: &str, model: &str, anomaly: &str) -> Self {
        let mut signature = Self {
            id: String::new(),
            subject: subject.to_owned(),
            read_mode: read_mode.to_owned(),
            model: model.to_owned(),
            anomaly: anomaly.to_owned(),
            shape: None,
        };
        let text = serde_json::to_string(&signature).expect("a signature is plain data");
        signature.id = sha256(text.as_bytes());
        signature.id.truncate(ID_DIGITS);

        signature
    }

    pub(crate) fn of_warning(subject: &str, name: &str) -> Self {
        Self::new(subject, WARNING, WARNING, name)
    }

    /// Whether updates are at fault rather than a read mode.
    #[must_use]
    pub(crate) fn is_of_updates(&self) -> bool {
        self.read_mode == UPDATES
    }

    /// What failed, in words.
    pub(crate) fn headline(&self) -> String {
        if self.is_of_updates() {
            return Symptom::Updates.to_string();
        }
        let anomaly = self.anomaly.trim_start_matches(UNCONFIRMED);
        let headline = output::headline(
            &self.read_mode,
            &self.model,
            Some(anomaly).filter(|it| *it != UNNAMED),
        );
        match self.is_unconfirmed() {
            true => format!("unconfirmed: {headline}"),
            false => headline,
        }
    }

    /// Whether it represents a warning, which is not a failure.
    pub(crate) fn is_warning(&self) -> bool {
        self.read_mode == WARNING && self.model == WARNING
    }

    /// Whether it represents an unconfirmed finding.
    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.anomaly.starts_with(UNCONFIRMED)
    }

    /// Whether it represents a crash or a corrupt response, which any run could detect.
    pub(crate) fn is_system_error(&self) -> bool {
        self.system_error().is_some()
    }

    pub(crate) fn system_error(&self) -> Option<SystemError> {
        let errors = [
            (Finding::crash("", None, ""), SystemError::Crash),
            (Finding::corrupt_response(""), SystemError::MalformedResponse),
        ];
        let found = errors
            .into_iter()
            .find(|(it, _)| (&it.subject, &it.rule) == (&self.read_mode, &self.model));
        found.map(|(_, error)| error)
    }

    /// Whether the cluster is at fault rather than a read mode.
    #[must_use]
    pub fn is_of_cluster(&self) -> bool {
        crate::blame::is_of_cluster(&self.read_mode)
    }
}

impl From<&UnitFinding> for Signature {
    fn from(finding: &UnitFinding) -> Self {
        let prefix = if finding.confirmed { "" } else { UNCONFIRMED };
        Self {
            id: finding.id.clone(),
            subject: finding.system.clone(),
            read_mode: finding.subject.clone(),
            model: finding.rule.clone(),
            anomaly: format!("{prefix}{}", finding.anomaly),
            shape: finding.shape.clone(),
        }
    }
}

impl PartialEq for Signature {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl Eq for Signature {}

impl PartialOrd for Signature {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Signature {
    fn cmp(&self, other: &Self) -> Ordering {
        self.id.cmp(&other.id)
    }
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.is_warning() {
            true => write!(f, "{} warning: {}", self.subject, self.anomaly),
            false => write!(f, "{}: {}", self.subject, self.headline()),
        }
    }
}

/// The signatures of all findings and warnings of a run.
pub(crate) fn of_results(subject: &str, results: &RunResults) -> Vec<Signature> {
    let warnings = results
        .assessment
        .warnings
        .iter()
        .map(|it| Signature::of_warning(subject, &it.name));
    findings(subject, results)
        .iter()
        .map(Signature::from)
        .chain(warnings)
        .collect()
}

/// The findings of a run of `system`, one for each signature.
pub(crate) fn findings(system: &str, results: &RunResults) -> Vec<UnitFinding> {
    let recorded = |subject: &str, rule: &str, anomaly: &str, claim: Option<&Claim>, confirmed| {
        let prefix = if confirmed { "" } else { UNCONFIRMED };
        UnitFinding {
            id: Signature::new(system, subject, rule, &format!("{prefix}{anomaly}")).id,
            system: system.to_owned(),
            subject: subject.to_owned(),
            rule: rule.to_owned(),
            anomaly: anomaly.to_owned(),
            shape: claim.and_then(|it| it.shape.clone()),
            confirmed,
        }
    };
    let violated = || {
        results
            .claims
            .iter()
            .filter(|claim| claim.verdict == ClaimVerdict::Invalid)
    };
    let of_updates = violated().find(|claim| is_of_updates(claim, results));
    let model = Consistency::Linearizable.name();
    let mut all =
        Vec::from_iter(of_updates.map(|claim| recorded(UPDATES, model, WRONG_ANSWER, Some(claim), true)));
    for finding in &results.assessment.findings {
        let claim =
            violated().find(|claim| finding.confirmed && finding.run.is_none() && finding.is_about(claim));
        if of_updates.is_some() && claim.is_some() && finding.kind == FindingKind::Violation {
            continue;
        }
        let rule_name = finding.message.as_deref().filter(|_| finding.rule == OWN_RULE);
        let anomaly = rule_name.unwrap_or(kind(finding.anomaly.as_deref()));
        let new = recorded(&finding.subject, &finding.rule, anomaly, claim, finding.confirmed);
        if all.iter().all(|it| it.id != new.id) {
            all.push(new);
        }
    }
    all
}

/// The normalized anomaly of a read mode. Whether other clients agree with a stale read or had already seen the newer
/// value depends on which client happened to read.
fn kind(anomaly: Option<&str>) -> &str {
    match anomaly.and_then(|name| name.parse().ok()) {
        Some(AnomalyClass::LostWrite | AnomalyClass::NonMonotonicReads | AnomalyClass::ConflictingOrder) => {
            AnomalyClass::StaleRead.name()
        }
        _ => anomaly.unwrap_or(UNNAMED),
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::results::{Counterexample, CounterexampleOp, LatencyMs, StalenessFigures};

    use super::*;

    #[test]
    fn a_headline_has_no_placeholder() {
        let headline = |mode, model, anomaly| Signature::new("raft", mode, model, anomaly).headline();
        assert_eq!(
            headline(UPDATES, "linearizable", WRONG_ANSWER),
            "updates are lost or get wrong responses"
        );
        assert_eq!(
            headline("lease", "linearizable", UNNAMED),
            "lease is not linearizable"
        );
        assert_eq!(
            headline("read", OWN_RULE, "unconfirmed violation-orders"),
            "unconfirmed: the history violates the workload's invariant"
        );
    }

    /// A violated claim whose last operation exposes the violation.
    fn violated_claim(read_mode: &str, anomaly: &str, culprit: &str) -> Claim {
        let op = |text: &str, culprit| CounterexampleOp {
            index: 1,
            process: 1,
            process_name: None,
            text: text.to_owned(),
            outcome: "ok".to_owned(),
            start_ns: 0,
            end_ns: None,
            culprit,
            in_short: None,
            counts_as: None,
        };
        Claim {
            system: "raft".into(),
            read_mode: read_mode.into(),
            claim: "linearizable".into(),
            claim_overridden: false,
            lacks_operations: false,
            has_undecided_models: false,
            rules: Vec::new(),
            promise: String::new(),
            verdict: ClaimVerdict::Invalid,
            reason: String::new(),
            anomaly: Some(anomaly.into()),
            shape: Some("write a > write b > read a".into()),
            shown_by: vec![op("write 7", false), op(culprit, true)],
            strongest_model: None,
            staleness: StalenessFigures::default(),
            read_latency_ms: LatencyMs::default(),
        }
    }

    fn ids(subject: &str, claims: &[Claim]) -> Vec<String> {
        let results = RunResults {
            claims: claims.to_vec(),
            ..RunResults::default()
        };
        let found = of_results(subject, &crate::samples::as_released(&results));
        found.into_iter().map(|signature| signature.id).collect()
    }

    /// Taken from two nightly runs of raft/answer-before-commit, in which each run has a different subset of these.
    #[test]
    fn incorrect_update_responses_are_one_failure_regardless_of_symptom() {
        let one = ids("raft", &[violated_claim("log", "double-cas", "cas 1 -> 2")]);
        assert_eq!(one.len(), 1);
        for (anomaly, culprit) in [
            ("lost-write", "key 3: cas 4 -> 5"),
            ("stale-read", "cas 4 -> 5 (found 6)"),
            ("aborted-read", "read -> 3"),
            ("version-mismatch", "write 9"),
        ] {
            let stale_read = violated_claim("read-index", "stale-read", "read -> 3");
            assert_eq!(
                ids("raft", &[stale_read, violated_claim("lease", anomaly, culprit)]),
                one,
                "{anomaly}"
            );
        }
    }

    #[test]
    fn two_writes_with_one_version_are_incorrect_update_responses() {
        let shared = Claim {
            claim: "unique".into(),
            ..violated_claim("numbering", "shared-version", "key 2: write 3 (version 8)")
        };
        assert_eq!(
            ids("raft", &[shared]),
            ids("raft", &[violated_claim("log", "double-cas", "cas 1 -> 2")])
        );
    }

    #[test]
    fn operations_are_also_read_from_the_counterexample() {
        let mut claim = violated_claim("log", "lost-write", "cas 1 -> 2");
        let expected = ids("raft", &[claim.clone()]);
        let ops = std::mem::take(&mut claim.shown_by);
        let results = RunResults {
            counterexample: Some(Counterexample {
                read_mode: "log".into(),
                model: "linearizable".into(),
                key: 1,
                key_name: None,
                untimed: false,
                reason: String::new(),
                ops,
                answered: Vec::new(),
                cycle: Vec::new(),
            }),
            claims: vec![claim],
            ..RunResults::default()
        };
        assert_eq!(
            of_results("raft", &crate::samples::as_released(&results))[0].id,
            expected[0]
        );
    }

    #[test]
    fn stale_reads_are_one_failure_per_read_mode() {
        let both = ids(
            "raft",
            &[
                violated_claim("lease", "stale-read", "read -> 1"),
                violated_claim("read-index", "non-monotonic-reads", "key 2: read -> 1"),
            ],
        );
        assert!(both.len() == 2 && both[0] != both[1]);
        assert_eq!(
            ids("raft", &[violated_claim("lease", "lost-write", "read -> nil")]),
            both[..1]
        );
        // Two concurrent writes whose order a read revealed.
        let other_shape = Claim {
            shape: Some("write a | write b > read a".into()),
            ..violated_claim("lease", "conflicting-order", "read -> 1")
        };
        assert_eq!(ids("raft", &[other_shape]), both[..1]);
    }

    #[test]
    fn different_failures_have_different_signatures() {
        let of = |subject, anomaly, culprit| ids(subject, &[violated_claim("lease", anomaly, culprit)]);
        let all = [
            of("raft", "stale-read", "read -> 1"),
            of("raft", "phantom-value", "read -> 1"),
            of("raft", "lost-write", "cas 1 -> 2"),
            of("raft/lease-ignores-drift", "stale-read", "read -> 1"),
        ];
        for (at, one) in all.iter().enumerate() {
            assert!(!all[at + 1..].contains(one), "{at}");
        }
    }
}
