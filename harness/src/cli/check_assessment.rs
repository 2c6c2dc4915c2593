//! The findings, gaps and limits of a `check`: those of the history, and those that only its run can know.

use splitbrain_check::{Outcome, evidence};
use splitbrain_checker::codec::{Content, Imported};
use splitbrain_checker::model::BuiltIn;
use splitbrain_reports::assessment::{Assessment, Finding, FindingKind, Gap, Limit, RuleOutcome};
use splitbrain_reports::results::{ClaimVerdict, RunResults, RunVerdict};

use super::check::CheckArgs;
use super::check_notes::CUT_OFF;

/// The assessment of a history that was checked for this model.
pub(super) fn of_history(checked: &Outcome, model: &str) -> Assessment {
    let mut assessment = Assessment::default();
    assessment.record(match checked.verdict {
        ClaimVerdict::Valid => RuleOutcome::Held,
        ClaimVerdict::Unknown => RuleOutcome::NotChecked(Gap::new("claim-decided", &checked.reason, None)),
        ClaimVerdict::Invalid => {
            let found = checked.counterexample.as_ref();
            let subject = found
                .map(|it| it.read_mode.as_str())
                .filter(|mode| !mode.is_empty());
            let subject = subject.or(checked.read_mode.as_deref()).unwrap_or("history");
            let rule = found.map_or(model, |it| &it.model);
            let mut finding = Finding::new(FindingKind::Violation, subject, rule, &checked.reason);
            finding.anomaly = checked.anomaly.clone();
            let culprit = found
                .filter(|it| !it.untimed)
                .and_then(|it| it.ops.iter().find(|op| op.culprit));
            finding.time_ns = culprit.map(|op| op.end_ns.unwrap_or(op.start_ns));
            RuleOutcome::Violated(finding)
        }
    });
    if let (Some(whole), [_, ..]) = (assessment.findings.first(), &checked.rules[..]) {
        let of_rule = |rule| whole.clone().of_rule(rule, "");
        assessment.findings = checked.rules.iter().map(of_rule).collect();
    }
    let limit = |warning| Limit::of_run("history", warning, None);
    assessment.limits.extend(checked.warnings.iter().map(limit));
    assessment
}

/// Why a history does not pass although a witness shows that it is valid.
pub(super) fn missing_evidence(read: &Imported, model: BuiltIn, args: &CheckArgs) -> Option<String> {
    let missing = match &read.content {
        _ if read.is_cut_off() => return Some(CUT_OFF.to_owned()),
        Content::Native(parsed) => evidence::of_registers(&parsed.history, &args.options()),
        Content::Calls(calls) => evidence::of_calls(calls, model.into(), &args.options()),
    };
    missing.first().map(ToString::to_string)
}

/// Adds what a run observed outside its history. `excuse` says why its system promises nothing. Unless the run `is_recorded`,
/// only its results have its other findings, so they are unconfirmed.
pub(super) fn add_run(
    assessment: &mut Assessment,
    results: RunResults,
    excuse: Option<String>,
    is_recorded: bool,
) {
    let (run, claims) = (results.assessment, results.claims);
    let shown = results.counterexample.as_ref().map(|it| &it.read_mode);
    let is_in_history = |finding: &Finding| {
        finding.run.is_none()
            && finding.kind == FindingKind::Violation
            && claims.iter().any(|claim| {
                finding.is_about(claim) && (shown == Some(&claim.read_mode) || !claim.shown_by.is_empty())
            })
    };
    let (rechecked, mut others): (Vec<_>, Vec<_>) = run.findings.into_iter().partition(is_in_history);
    if let Some(caveat) = excuse.or_else(|| rechecked.into_iter().find_map(|it| it.caveat)) {
        assessment
            .findings
            .iter_mut()
            .for_each(|it| it.mark_unconfirmed(&caveat));
    }
    others
        .iter_mut()
        .filter(|_| !is_recorded)
        .for_each(|it| it.mark_unconfirmed("only the run observed it"));
    assessment.findings.extend(others);
    assessment.warnings = run.warnings;
    assessment.limits.extend(run.limits);
    // This check replaces the run's own, but not its evidence.
    let mut gaps = run.gaps;
    if claims.iter().any(|it| it.verdict == ClaimVerdict::Unknown) {
        gaps.retain(|gap| !["claim-decided", "history-checked", "unknown"].contains(&gap.name.as_str()));
    }
    if gaps.is_empty() {
        let unmet = results.evidence.iter().filter(|it| it.prevents_pass());
        gaps.extend(unmet.map(|it| Gap::new(&it.name, &it.detail, None)));
    }
    let errors = run.errors.into_iter().map(|error| Gap::new("run", error, None));
    gaps.retain(|gap| {
        assessment
            .gaps
            .iter()
            .all(|known| known.name != gap.name || gap.name == "claim-decided")
    });
    assessment.gaps.extend(errors.chain(gaps));
}

/// The verdict of a check.
pub(super) fn verdict(assessment: &Assessment) -> ClaimVerdict {
    match assessment.verdict() {
        RunVerdict::Pass => ClaimVerdict::Valid,
        RunVerdict::Violation => ClaimVerdict::Invalid,
        RunVerdict::Unknown | RunVerdict::HarnessError => ClaimVerdict::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};
    use splitbrain_reports::results::{Claim, LatencyMs, StalenessFigures};

    use super::*;

    #[test]
    fn a_counterexample_of_one_claim_does_not_hide_another_violated_rule() {
        let claim = |(subject, rule): (&str, &str)| -> Claim {
            from_value(json!({
                "system": "raft", "read_mode": subject, "claim": rule, "claim_overridden": false, "promise": "",
                "verdict": ClaimVerdict::Invalid, "reason": "", "shown_by": [],
                "staleness": StalenessFigures::default(), "read_latency_ms": LatencyMs::default(),
            }))
            .unwrap()
        };
        let counterexample =
            json!({"read_mode": "log", "model": "linearizable", "key": 1, "reason": "", "ops": []});
        let mut results = RunResults {
            claims: [("log", "linearizable"), ("replication", "consistent")]
                .map(claim)
                .into(),
            counterexample: Some(from_value(counterexample).unwrap()),
            ..RunResults::default()
        };
        results.assessment.findings = results
            .claims
            .iter()
            .map(|it| Finding::of_claim(it, ""))
            .collect();
        // The history is valid for the model of this check.
        let mut assessment = Assessment::default();
        add_run(&mut assessment, results, None, false);
        let findings = assessment
            .findings
            .iter()
            .map(|it| (it.subject.as_str(), it.confirmed));
        assert_eq!(Vec::from_iter(findings), [("replication", false)]);
        assert_eq!(verdict(&assessment), ClaimVerdict::Unknown);
    }
}
