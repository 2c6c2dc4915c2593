//! Findings that another finding, a repetition or a later run could hide.

use serde_json::Value;
use splitbrain::assessment::{FindingKind, MissedWrites};
use splitbrain::results::{RunResults, RunVerdict};

use crate::support::{CORRUPTION, READ_ONLY, Workspace, assert_finding};

const LOAD: &str = "--rate 150 --concurrency 6";

fn with_defect(defect: &str, workload: &str) -> Workspace {
    let workspace = Workspace::new();
    workspace.write_system(defect, workload, "linearizable");
    workspace
}

#[test]
fn a_crash_and_a_violation_are_both_reported() {
    let defect = "drops-writes+crashes";
    let results = with_defect(defect, "register").run("system.toml", defect, LOAD);
    assert_eq!(results.verdict, RunVerdict::Violation);
    for kind in [FindingKind::Violation, FindingKind::Crash] {
        assert_finding(defect, &results, Some(kind));
    }
    assert!(
        results.reason.contains("the batch is empty"),
        "{}",
        results.reason
    );
}

/// The server reports no terms, so a loss is proved only by reading again after the recovery time.
#[test]
fn discarded_writes_are_lost_and_stale_reads_are_not() {
    for (defect, is_lost) in [("loses-data", true), ("stale-reads", false)] {
        let options = format!("{LOAD} --recovery-time 2s --mix read=2,write=1,cas=0");
        let results = with_defect(defect, "register").run("system.toml", defect, &options);
        let first = &results.assessment.findings[0];
        assert_eq!(first.subject == "durability", is_lost, "{}", results.reason);
        assert_eq!(
            first.missed_writes == Some(MissedWrites::Lost),
            is_lost,
            "{}",
            results.reason
        );
    }
}

#[test]
fn a_corrupt_value_is_a_finding() {
    let results = with_defect(CORRUPTION, "register").run("system.toml", CORRUPTION, LOAD);
    assert_finding(CORRUPTION, &results, Some(FindingKind::CorruptResponse));
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn an_accelerated_finding_counts_if_it_recurs_and_remains_if_not() {
    for (defect, exit, is_confirmed) in [("loses-data-once", 3, false), ("loses-data", 1, true)] {
        let workspace = with_defect(defect, "set");
        let (code, output) = workspace.execute("run system.toml --json --time-limit 6s --speed 2 --rate 50");
        let results = RunResults::from_json(&output).unwrap();
        let finding = &results.assessment.findings[0];
        assert_eq!((code, finding.confirmed), (exit, is_confirmed), "{output}");
        let evidence = finding.run.as_ref().map(|run| workspace.path("").join(run));
        assert!(is_confirmed || evidence.unwrap().join("history.jsonl").exists());
        assert_eq!(workspace.execute("check store/latest").0, exit);
    }
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_hunt_finds_lost_service_and_shrink_reproduces_it() {
    let workspace = with_defect(READ_ONLY, "register");
    let (code, output) =
        workspace.execute("hunt system.toml --json --nemesis kill --jobs 1 --speed 1 --seed 1");
    let hunt: Value = serde_json::from_str(&output).unwrap();
    assert_eq!(
        (code, &hunt["assessment"]["findings"][0]["kind"]),
        (1, &"liveness".into()),
        "{output}"
    );
    let (code, output) = workspace.execute("shrink store/latest --json --budget 1m");
    assert!(code == 1 && output.contains("recovery"), "{output}");
}

/// Lost service on a busy host is rightly `unknown`.
mod exclusive {
    use super::*;

    #[test]
    #[ignore = "needs an idle machine; run make test-exhaustive"]
    fn lost_service_names_the_node_the_operation_and_the_error() {
        let results = with_defect(READ_ONLY, "set").run("system.toml", READ_ONLY, LOAD);
        assert_finding(READ_ONLY, &results, Some(FindingKind::Liveness));
        for part in ["n1 served no add for", "the store is frozen"] {
            assert!(results.reason.contains(part), "{}", results.reason);
        }
    }
}
