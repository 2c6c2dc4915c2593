//! Results with each kind of finding, for tests that follow them through a command.

use splitbrain_reports::assertions::SATISFIED;
use splitbrain_reports::assessment::{Finding, FindingKind, Warning};
use splitbrain_reports::results::{Claim, ClaimVerdict, OpCounts, RunResults, RunVerdict};

/// One confirmed finding of each kind, and then the same as unconfirmed.
pub(crate) fn findings() -> Vec<Finding> {
    let of = |kind, subject, rule, anomaly: &str| {
        let mut finding = Finding::new(kind, subject, rule, format!("there was a {anomaly}"));
        finding.anomaly = Some(anomaly.to_owned());
        finding
    };
    let confirmed = [
        of(FindingKind::Violation, "log", "linearizable", "double-cas"),
        of(
            FindingKind::Assertion,
            "always `sorted`",
            SATISFIED,
            "failed-assertion",
        ),
        of(FindingKind::Liveness, "recovery", "complete", "lost-service"),
        Finding::crash(
            "n1",
            Some("exited with status 2: panic".to_owned()),
            "n1 panicked",
        ),
        Finding::corrupt_response("n2 returned garbage"),
    ];
    let mut unconfirmed = confirmed.clone();
    unconfirmed
        .iter_mut()
        .for_each(|it| it.mark_unconfirmed("it was accelerated"));
    [confirmed, unconfirmed].concat()
}

/// The results of a run that served its clients and has these findings.
pub(crate) fn run(findings: &[Finding]) -> RunResults {
    let claim = |finding: &Finding| Claim {
        system: "raft".to_owned(),
        read_mode: finding.subject.clone(),
        claim: finding.rule.clone(),
        claim_overridden: false,
        lacks_operations: false,
        has_undecided_models: false,
        rules: Vec::new(),
        promise: String::new(),
        verdict: ClaimVerdict::Invalid,
        reason: finding.summary.clone(),
        anomaly: finding.anomaly.clone(),
        shape: None,
        shown_by: Vec::new(),
        strongest_model: None,
        staleness: Default::default(),
        read_latency_ms: Default::default(),
    };
    let violations = findings.iter().filter(|it| it.verdict() == RunVerdict::Violation);
    let mut results = RunResults {
        claims: violations.map(claim).collect(),
        ops: OpCounts {
            ok: 100,
            ..OpCounts::default()
        },
        revision: RunResults::REVISION,
        ..RunResults::default()
    };
    results.assessment.findings = findings.to_vec();
    (results.verdict, results.reason) = (results.assessment.verdict(), results.assessment.reason());
    results
}

/// The results of a run that passed with a warning.
pub(crate) fn warned() -> RunResults {
    let mut results = run(&[]);
    results
        .assessment
        .warnings
        .push(Warning::new("two-leaders", "n1 and n2 lead term 7"));
    results
}

/// The results of a run with every finding and a warning.
pub(crate) fn with_everything() -> RunResults {
    let mut results = run(&findings());
    results.assessment.warnings = warned().assessment.warnings;
    results
}

/// Asserts that a text contains all that [`with_everything`] has observed.
#[track_caller]
pub(crate) fn assert_mentions_everything(text: &str) {
    let assessment = with_everything().assessment;
    let findings = assessment.findings.iter().map(|it| &it.summary);
    for sentence in findings.chain(assessment.warnings.iter().map(|it| &it.detail)) {
        assert!(text.contains(sentence), "`{sentence}` is not in:\n{text}");
    }
}

/// These results as they are read if an earlier release has stored them, without an assessment.
pub(crate) fn as_released(results: &RunResults) -> RunResults {
    let stored = serde_json::to_string(&RunResults {
        revision: 0,
        ..results.clone()
    })
    .unwrap();
    RunResults::from_json(&stored).unwrap()
}

/// The plan that a stored run has after its `test.json` was edited.
pub(crate) fn edited(
    test: &crate::config::plan::Plan,
    edit: impl FnOnce(&mut serde_json::Value),
) -> crate::config::plan::Plan {
    let (mut json, file) = (
        serde_json::to_value(&**test).unwrap(),
        tempfile::NamedTempFile::new().unwrap(),
    );
    edit(&mut json);
    std::fs::write(&file, json.to_string()).unwrap();
    crate::config::plan::Plan::read(file.path(), test.registry()).unwrap()
}
