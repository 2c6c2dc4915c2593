//! Starts runs from Rust, and uses the other commands on their results.

use std::fs;
use std::path::Path;
use std::process::Command;

use splitbrain::results::RunVerdict;
use splitbrain::{Finished, Run};

use crate::reassess::assert_reproducible;

const PROGRAM: &str = env!("CARGO_BIN_EXE_tickets");

const TWO_RESTARTS: &str = r#"
wait-for-load = true
fault = [
    { kind = "restart", variant = "one", start = "500ms", stop = "800ms" },
    { kind = "restart", variant = "one", start = "1s", stop = "1300ms" },
]
"#;

fn run(store: &Path, option: &str) -> Run {
    let schedule = store.join("schedule.toml");
    fs::write(&schedule, TWO_RESTARTS).unwrap();
    Run::new(PROGRAM, "tickets")
        .with("option", option)
        .with("schedule", schedule)
        .with("time-limit", "1400ms")
        .with("store", store)
}

/// Runs a command in `directory`, checks its exit code, and returns its output.
fn command(directory: &Path, code: i32, args: &str) -> String {
    let output = Command::new(PROGRAM)
        .current_dir(directory)
        .args(args.split(' '))
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{args}: {text}");
    text
}

#[test]
fn a_server_that_persists_its_counter_passes() {
    let store = tempfile::tempdir().unwrap();
    let Finished { results, directory } = run(store.path(), "persist=true").execute().unwrap();
    assert_eq!(results.verdict, RunVerdict::Pass, "{}", results.reason);
    assert!(
        results
            .faults
            .iter()
            .any(|fault| fault.kind == "restart" && fault.proven)
    );
    assert!(results.command.starts_with("tickets run "), "{}", results.command);
    command(&directory, 0, "check .");
    assert_reproducible(PROGRAM, store.path());
}

#[test]
fn a_server_that_forgets_its_counter_is_caught_and_the_run_is_minimized() {
    let store = tempfile::tempdir().unwrap();
    // The load is minimal already, so `shrink` has only a fault to remove.
    let run = run(store.path(), "persist=false")
        .with("concurrency", "1")
        .with("rate", "25");
    let run = run.with("keys", "1").with("ops-per-key", "1000000000000");
    let Finished { results, directory } = run.execute().unwrap();
    assert_eq!(results.verdict, RunVerdict::Violation, "{}", results.reason);
    assert_eq!(
        results.claims[0].anomaly.as_deref(),
        Some("nonlinearizable-dispenser")
    );

    command(&directory, 1, "check .");
    command(
        &directory,
        1,
        "check --model dispenser --html check.html history.jsonl",
    );
    fs::remove_file(directory.join("report.html")).unwrap();
    command(&directory, 0, "report .");
    for page in ["report.html", "check.html"] {
        let html = fs::read_to_string(directory.join(page)).unwrap();
        assert!(html.contains("no linearization explains"), "{page}");
    }
    command(&directory, 1, "shrink . --runs 1");
    let mut runs = fs::read_dir(store.path().join("tickets-tickets-shrunk")).unwrap();
    let shrunk = fs::read_to_string(runs.next().unwrap().unwrap().path().join("schedule.toml")).unwrap();
    assert_eq!(shrunk.matches("kind = \"restart\"").count(), 1, "{shrunk}");
    assert_reproducible(PROGRAM, store.path());
}

#[test]
fn hunt_finds_the_bug() {
    let store = tempfile::tempdir().unwrap();
    let found = command(
        store.path(),
        1,
        "hunt tickets --option persist=false --nemesis restart --no-shrink --seed 1",
    );
    assert!(found.contains("no linearization explains"), "{found}");
    assert_reproducible(PROGRAM, store.path());
}

#[test]
fn an_invalid_option_is_an_error() {
    let error = Run::new(PROGRAM, "tickets")
        .with("nemesis", "restrt")
        .execute()
        .unwrap_err();
    assert!(error.to_string().contains("did you mean `restart`?"), "{error}");
}
