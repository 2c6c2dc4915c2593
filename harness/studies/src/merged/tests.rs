use serde_json::json;
use splitbrain_reports::assessment::{Finding, FindingKind};
use splitbrain_reports::results::{Condition, RunVerdict};

use super::*;
use crate::assess::names::{FINAL_READS, HISTORY_CHECKED, RECOVERED, SERVICE_RESUMED, TARGETS_RUNNING};
use crate::samples;

fn merge(runs: &[RunResults]) -> Merged {
    let mut merged = Merged::default();
    for (number, results) in runs.iter().enumerate() {
        merged.add(results, Path::new(&number.to_string()));
    }
    merged
}

/// The verdict after these runs, and the numbers of those that are kept.
fn outcome(runs: &[RunResults]) -> (RunVerdict, String) {
    let merged = merge(runs);
    let kept = BTreeSet::from_iter(merged.runs().map(|run| run.display().to_string()));
    (merged.assessment().verdict(), kept.into_iter().collect())
}

fn clean() -> RunResults {
    samples::run(&[])
}

fn with_condition(name: &str, met: bool) -> RunResults {
    let condition = json!({"name": name, "met": met, "required": true, "detail": ""});
    let mut results = clean();
    results.evidence = vec![serde_json::from_value::<Condition>(condition).unwrap()];
    results
        .assessment
        .gaps
        .extend((!met).then(|| Gap::new(name, "", None)));
    results
}

fn unknown(kept: &str) -> (RunVerdict, String) {
    (RunVerdict::Unknown, kept.to_owned())
}

fn pass(kept: &str) -> (RunVerdict, String) {
    (RunVerdict::Pass, kept.to_owned())
}

#[test]
fn findings_and_warnings_outlast_passing_runs_and_keep_their_run() {
    for finding in samples::findings() {
        let verdict = finding.verdict();
        assert_eq!(
            outcome(&[clean(), samples::run(&[finding]), clean()]),
            (verdict, "1".to_owned())
        );
    }
    assert_eq!(outcome(&[samples::warned(), clean()]), pass("0"));
}

#[test]
fn a_gap_persists_by_default_and_keeps_its_run() {
    for name in ["a-new-type", HISTORY_CHECKED, TARGETS_RUNNING] {
        let runs = [clean(), with_condition(name, false), with_condition(name, true)];
        assert_eq!(outcome(&runs), unknown("1"), "{name}");
    }
}

#[test]
fn a_lasting_gap_names_a_run_without_a_finding() {
    let mut runs = vec![with_condition(HISTORY_CHECKED, false); 3];
    runs[0]
        .assessment
        .findings
        .push(Finding::new(FindingKind::Crash, "n1", "", ""));
    assert_eq!(merge(&runs).assessment().gaps[0].run, Some("1".into()));
}

#[test]
fn only_a_complete_run_without_it_closes_a_gap_in_either_order() {
    let gap = || with_condition("triggers-fired", false);
    let interrupted = RunResults {
        interrupted: true,
        ..clean()
    };
    let mut failed = clean();
    failed.assessment.errors.push("the disk is full".to_owned());
    let mut starved = gap();
    starved.assessment.gaps.clear();
    for (other, expected) in [
        (clean(), pass("")),
        (gap(), unknown("")),
        (interrupted, unknown("")),
        (failed, unknown("")),
        (starved, unknown("")),
        (with_condition(FINAL_READS, false), unknown("")),
    ] {
        assert_eq!(outcome(&[gap(), other.clone()]), expected);
        assert_eq!(outcome(&[other, gap()]), expected);
    }
}

#[test]
fn a_condition_of_some_runs_is_closed_only_by_a_run_that_meets_it() {
    let run = |met| with_condition("corruption-read", met);
    assert_eq!(outcome(&[run(false), clean()]), unknown(""));
    assert_eq!(outcome(&[run(true), run(false)]), pass(""));
}

#[test]
fn only_its_repetition_closes_a_stall_and_leaves_a_warning() {
    let busy = RunResults {
        stalled_on_busy_host: true,
        ..clean()
    };
    for stalled in [
        with_condition(RECOVERED, false),
        with_condition(SERVICE_RESUMED, false),
        busy,
    ] {
        let after = |next| outcome(&[stalled.clone(), next]);
        let mut unserved = clean();
        unserved.ops.ok = 0;
        assert_eq!(after(RunResults { seed: 2, ..clean() }), unknown("0"));
        assert_eq!(after(stalled.clone()), unknown("0"));
        assert_eq!(after(unserved), unknown("0"));
        assert_eq!(after(clean()), pass("0"));
        for finding in samples::findings() {
            let kept = if is_lost_service(&finding) { "1" } else { "01" };
            assert_eq!(after(samples::run(&[finding])).1, kept);
        }
    }
}

#[test]
fn a_limit_persists_once_unless_its_type_is_closable() {
    for (name, count) in [("a-new-type", 1), (SERVICE_RESUMED, 1), ("replicas-compared", 0)] {
        let run = |detail: &str| {
            let mut results = clean();
            results.assessment.limits.push(Limit::of_run(name, detail, None));
            results
        };
        let limits = |runs: &[RunResults]| merge(runs).assessment().limits.len();
        assert_eq!(limits(&[run("n1"), run("n2")]), 1, "{name}");
        assert_eq!(limits(&[run("n1"), clean()]), count, "{name}");
    }
}

#[test]
fn all_runs_with_a_lasting_gap_are_counted_and_a_moved_one_has_its_new_path() {
    let mut merged = merge(&vec![with_condition(HISTORY_CHECKED, false); 6]);
    merged.relocate(Path::new("0"), Path::new("moved"));
    let assessment = merged.assessment();
    assert_eq!(assessment.gaps[0].run, Some("moved".into()));
    assert!(
        assessment.limits[0]
            .detail
            .ends_with("6 runs, including moved, 1, 2, 3, 4")
    );
    assert_eq!(BTreeSet::from_iter(merged.runs()).len(), KEPT_MAX);
}
