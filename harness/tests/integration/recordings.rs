//! `report` and `check` on the recordings in `harness/runner/tests/recordings`.

use std::fs;

use splitbrain_reports::event_log::Cause;

use crate::support::{Workspace, assert_contains, repository};

/// A workspace that is a copy of a recording, with the files that `report` derives from it.
fn reported(name: &str) -> Workspace {
    let workspace = Workspace::new();
    for file in fs::read_dir(repository("harness/runner/tests/recordings").join(name)).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), workspace.0.path().join(file.file_name())).unwrap();
    }
    workspace.expect("report .", 0);
    workspace
}

#[test]
fn a_stored_run_is_checked_against_its_claims_or_another_model() {
    let workspace = reported("set");
    for (options, code, text) in [
        ("", 0, "by the claims of its read modes"),
        ("--read-mode log", 0, "for reads by log"),
        ("--read-mode lok", 2, "did you mean `log`"),
        ("--consistency eventual", 0, "eventual"),
    ] {
        assert_contains(&workspace.expect(&format!("check . {options}"), code), &[text]);
    }
}

#[test]
fn the_report_and_check_name_the_node_that_served_a_stale_read() {
    let workspace = reported("stale-read");
    let sentence = "n1, partitioned and still leading term 1, returned 29";
    assert_contains(&workspace.read("report.html"), &[sentence]);
    let output = workspace.command("check --json .").output().unwrap();
    let checked: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(checked["counterexample"]["answered"][0]["text"], sentence);
}

/// In each recording, the only node restarts empty. It is paused before and after that.
#[test]
fn a_loss_is_explained_by_the_fault_at_which_it_happened() {
    for (name, event) in [
        ("restart-set", "was first seen missing"),
        ("restart-counter", "was first seen too low"),
        ("restart-log", "send"),
    ] {
        let workspace = reported(name);
        workspace.expect("check .", 1);
        let text = workspace.read("cause.json");
        let cause: Cause = serde_json::from_str(&text).unwrap();
        let has = |text: &str| cause.events.iter().any(|it| it.text.contains(text));
        assert!(has("fault 1: kill") && !has("fault 2") && has(event), "{text}");
    }
}
