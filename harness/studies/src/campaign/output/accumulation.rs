//! Tests that no run, retry, merge, threshold or gate removes a finding.

use std::path::Path;

use proptest::prelude::*;
use proptest::sample::subsequence;
use splitbrain_reports::assessment::{Assessment, Finding};
use splitbrain_reports::results::{RunResults, RunVerdict};

use crate::campaign::output::report::{Directories, Report};
use crate::campaign::output::summary::{FailOn, Findings};
use crate::campaign::storage::record::Record;
use crate::campaign::storage::results::Night;
use crate::campaign::synthetic;
use crate::campaign::tracking::Ledger;
use crate::campaign::tracking::known_issues::KnownIssues;
use crate::exit::Exit;
use crate::samples;

/// A campaign run whose first unit has these results. All others do what they should, and any number may be unknown.
fn campaign_run(date: &str, results: &RunResults) -> Night {
    let mut plan = synthetic::plan(date, 20);
    plan.header.thresholds.unknown_percent_max = 100;
    assert!(plan.units[0].mutant.is_none());
    let expected = plan.units.iter().map(|unit| {
        let verdict = if unit.mutant.is_some() {
            RunVerdict::Violation
        } else {
            RunVerdict::Pass
        };
        Some(synthetic::record(&plan, unit, verdict, "planted"))
    });
    let mut records: Vec<_> = expected.collect();
    records[0] = Some(synthetic::record_of(&plan, results));
    Night { plan, records }
}

/// The report of the last of these campaign runs.
fn report(runs: &[Night]) -> Report {
    let (mut report, mut ledger) = (
        Report::from(Findings::among(runs, None, None).unwrap()),
        Ledger::default(),
    );
    runs.iter().for_each(|run| ledger.add(run, &[]));
    report.add_bugs((&ledger, &[]), &Directories::new(), &KnownIssues::default(), None);
    report
}

#[test]
fn every_kind_of_finding_is_reported_and_fails_every_gate() {
    for finding in samples::findings() {
        let results = samples::run(std::slice::from_ref(&finding));
        let runs = [
            campaign_run("2026-01-01", &samples::run(&[])),
            campaign_run("2026-01-02", &results),
        ];
        let findings = report(&runs);
        for gate in [FailOn::New, FailOn::Violation, FailOn::Unknown] {
            assert_eq!(
                findings.exit(gate).unwrap(),
                crate::run::exit(finding.verdict()),
                "{finding:?}"
            );
        }
        assert!(findings.text(200).contains(&finding.summary));
        assert!(findings.markdown(1 << 20).contains(&finding.summary));
    }
}

#[test]
fn a_known_violation_hides_no_other_finding_from_the_gate() {
    let all = samples::findings();
    for other in &all[1..] {
        let both = samples::run(&[all[0].clone(), other.clone()]);
        let runs = [
            campaign_run("2026-01-01", &samples::run(&all[..1])),
            campaign_run("2026-01-02", &both),
        ];
        let findings = report(&runs);
        let exit = crate::run::exit(other.verdict());
        assert_eq!(findings.exit(FailOn::New).unwrap(), exit, "{other:?}");
        assert!(findings.text(200).contains(&other.summary));
    }
}

#[test]
fn a_warning_is_reported_and_passes() {
    let findings = report(&[campaign_run("2026-01-01", &samples::warned())]);
    assert_eq!(findings.exit(FailOn::New).unwrap(), Exit::Pass);
    assert!(findings.text(200).contains("lead term 7") && findings.markdown(1 << 20).contains("lead term 7"));
}

/// Runs with any findings, of which some also have an error.
fn runs() -> impl Strategy<Value = Vec<RunResults>> {
    let run = (subsequence(samples::findings(), 0..4), any::<bool>()).prop_map(|(findings, has_error)| {
        let mut results = samples::run(&findings);
        results
            .assessment
            .errors
            .extend(has_error.then(|| "the disk is full".to_owned()));
        results.verdict = results.assessment.verdict();
        results
    });
    prop::collection::vec(run, 1..7)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn adding_a_run_never_removes_a_finding_or_its_evidence(runs in runs()) {
        let mut all = Assessment::default();
        for (number, run) in runs.iter().enumerate() {
            let before = all.verdict();
            all.absorb(&run.assessment, Path::new(&number.to_string()));
            prop_assert!(all.verdict() >= before);
            for seen in runs[..=number].iter().flat_map(|run| &run.assessment.findings) {
                let kept: &Finding = all.findings.iter().find(|it| it.covers(seen)).unwrap();
                let evidence: usize = kept.run.as_ref().unwrap().to_str().unwrap().parse().unwrap();
                prop_assert!(runs[evidence].assessment.findings.iter().any(|it| it.covers(kept)));
            }
        }
    }

    #[test]
    fn a_retry_or_a_merge_never_removes_a_finding(runs in runs(), retries: [bool; 6]) {
        let plan = synthetic::plan("2026-01-01", 2);
        let records: Vec<Record> = runs.iter().map(|run| synthetic::record_of(&plan, run)).collect();
        let (mut unit, mut seen) = (records[0].clone(), records[0].findings.clone());
        for (mut next, is_retry) in records.into_iter().skip(1).zip(retries) {
            seen.extend(next.findings.clone());
            if is_retry && unit.is_retriable() {
                next.replace(&unit);
                unit = next;
            } else {
                unit.join(next);
            }
            prop_assert!(seen.iter().all(|signature| unit.findings.contains(signature)));
            prop_assert!(seen.is_empty() || unit.verdict != RunVerdict::Pass);
        }
    }
}
