//! `shrink` of the built program: what it refuses, and what it makes of a real failure.

use std::fs;
use std::path::{Path, PathBuf};

use nix::sys::signal::Signal;
use splitbrain_reports::results::{Claim, ClaimVerdict, LatencyMs, RunResults, RunVerdict, StalenessFigures};
use splitbrain_runner::config::configure;
use splitbrain_runner::config::options::Options;
use splitbrain_runner::config::plan::Plan;
use splitbrain_runner::config::registry::Registry;
use splitbrain_studies::shrink::record::{End, Shrunk};
use splitbrain_studies::shrink::target::Target;
use tempfile::TempDir;

use crate::support::{self, Workspace, output, said};

/// The faults of a run as a file: the leader is cut off twice.
const ISOLATED_TWICE: &str = r#"
[[fault]]
kind = "partition"
variant = "isolated-leader"
start = "1s"
stop = "2s"

[[fault]]
kind = "partition"
variant = "isolated-leader"
start = "3s"
stop = "4s"
"#;

/// A made-up stored run under two partitions, with such a verdict.
fn made_up(root: &TempDir, name: &str, verdict: RunVerdict) -> PathBuf {
    let folder = root.path().join("store/raft-register").join(name);
    fs::create_dir_all(&folder).unwrap();
    let schedule = folder.join("schedule.toml");
    fs::write(&schedule, ISOLATED_TWICE).unwrap();
    let options = Options {
        schedule: Some(schedule),
        ..Options::default()
    };
    let test = configure(options, &Registry::default()).unwrap();
    fs::write(folder.join("test.json"), test.to_json()).unwrap();
    let results = RunResults {
        verdict,
        reason: "as it is".to_owned(),
        claims: match verdict {
            RunVerdict::Violation => vec![broken()],
            _ => Vec::new(),
        },
        ..RunResults::default()
    };
    fs::write(
        folder.join("results.json"),
        serde_json::to_string(&results).unwrap(),
    )
    .unwrap();
    folder
}

fn broken() -> Claim {
    Claim {
        system: "raft".to_owned(),
        read_mode: "log".to_owned(),
        claim: "linearizable".to_owned(),
        claim_overridden: false,
        lacks_operations: false,
        has_undecided_models: false,
        rules: Vec::new(),
        promise: String::new(),
        verdict: ClaimVerdict::Invalid,
        reason: String::new(),
        anomaly: Some("lost-write".to_owned()),
        shape: None,
        shown_by: Vec::new(),
        strongest_model: None,
        staleness: StalenessFigures::default(),
        read_latency_ms: LatencyMs::default(),
    }
}

fn refused(args: &[&str], expected: &[&str]) {
    let output = output(&[&["shrink"], args].concat());
    let text = said(&output);
    assert_eq!(output.status.code(), Some(2), "{args:?}: {text}");
    for part in expected {
        assert!(text.contains(part), "{args:?}: `{part}` is not in: {text}");
    }
    assert!(!text.contains("panicked"), "{text}");
}

/// What is done to a stored run.
type Spoil = fn(&Path);

fn edit(path: &Path, from: &str, to: &str) {
    let text = fs::read_to_string(path).unwrap();
    assert!(text.contains(from), "{from} is not in {text}");
    fs::write(path, text.replace(from, to)).unwrap();
}

#[test]
fn what_is_no_failed_run_is_refused_with_what_to_do() {
    let root = tempfile::tempdir().unwrap();
    for (verdict, expected) in [
        (RunVerdict::Pass, "passed; only a run with a confirmed finding"),
        (RunVerdict::Unknown, "has no verdict (as it is)"),
        (
            RunVerdict::HarnessError,
            "ended with a harness or host failure (as it is)",
        ),
    ] {
        let run = made_up(&root, "other", verdict);
        refused(&[run.to_str().unwrap()], &[expected]);
    }
    let cases: [(&str, Spoil, &[&str]); 8] = [
        (
            "newer",
            |run| {
                edit(
                    &run.join("test.json"),
                    "\"splitbrain\": \"0.",
                    "\"splitbrain\": \"9.",
                );
            },
            &["was written by Splitbrain 9.", "use that version or a newer one"],
        ),
        (
            "without-schedule",
            |run| fs::remove_file(run.join("schedule.toml")).unwrap(),
            &[
                "has no schedule.toml, though the run had 2 faults",
                "splitbrain repro",
            ],
        ),
        (
            "other-schedule",
            |run| {
                let first = ISOLATED_TWICE.split("\n\n").next().unwrap();
                fs::write(run.join("schedule.toml"), first).unwrap();
            },
            &["schedule.toml has 1 faults, but the run had 2"],
        ),
        (
            "bad-schedule",
            |run| edit(&run.join("schedule.toml"), "isolated-leader", "isolated-lieder"),
            &["schedule.toml", "did you mean `isolated-leader`"],
        ),
        (
            "cut-off",
            |run| {
                let text = fs::read_to_string(run.join("test.json")).unwrap();
                fs::write(run.join("test.json"), &text[..text.len() / 2]).unwrap();
            },
            &["test.json:"],
        ),
        (
            "killed",
            |run| fs::remove_file(run.join("results.json")).unwrap(),
            &["has no verdict", "the run was killed"],
        ),
        (
            "no-run",
            |run| fs::remove_file(run.join("test.json")).unwrap(),
            &["is not a run directory"],
        ),
        (
            "comparison",
            |run| fs::write(run.join("comparison.json"), "{}").unwrap(),
            &["is a comparison; shrink one of its runs", "comparison/runs"],
        ),
    ];
    for (name, spoil, expected) in cases {
        let run = made_up(&root, name, RunVerdict::Violation);
        spoil(&run);
        refused(&[run.to_str().unwrap()], expected);
    }
    let run = made_up(&root, "options", RunVerdict::Violation);
    let run = run.to_str().unwrap();
    refused(&[run, "--runs", "0"], &["--runs must be more than 0"]);
    refused(&[run, "--time-limit", "0s"], &["--budget must be more than 0"]);
    // Its load alone takes half a minute.
    refused(
        &[run, "--time-limit", "1s"],
        &["a budget of 1s is too short for one run"],
    );
    assert!(!root.path().join("store/raft-register-shrunk").join("x").exists());
    let left = fs::read_dir(root.path().join("store/raft-register-shrunk")).unwrap();
    assert_eq!(left.count(), 0, "nothing is left of what could not begin");
}

/// This mutant fails in every run, with or without faults, so the result does not depend on timing.
pub(super) fn shrink_to_a_minimal_run() {
    let workspace = Workspace::with_faults(&["pause named 300ms 500ms n1"]);
    let options =
        "--mutant offset-after-message --workload log --read-mode log --nodes 1 --keys 1 --concurrency 2";
    workspace.run(&format!("{options} --schedule faults.toml --time-limit 1s"), 1);
    let run = workspace.path("store/latest").canonicalize().unwrap();
    let before = fs::read(run.join("results.json")).unwrap();
    fs::remove_file(workspace.path("faults.toml")).unwrap();
    let shrink = || workspace.command(&format!("shrink {} --json", run.display()));

    // An interrupt during the first measurement leaves nothing.
    let child = shrink().spawn().unwrap();
    let entries = || {
        fs::read_dir(workspace.path("store/raft-log-shrunk"))
            .into_iter()
            .flatten()
    };
    support::wait_until("shrink has started a run", || {
        entries().any(|entry| entry.unwrap().path().join("tried/latest").exists())
    });
    support::signal(&child, Signal::SIGINT);
    support::finish(child, 130);
    assert_eq!(entries().count(), 0);

    let output = shrink().output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{}", said(&output));
    let shrunk: Shrunk = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(
        (shrunk.end, shrunk.before.faults, shrunk.after.faults),
        (End::Minimal, 1, 0),
        "{shrunk:?}"
    );
    assert!(shrunk.after.ops < shrunk.before.ops, "{shrunk:?}");
    assert_eq!(shrunk.subject, "raft/offset-after-message");
    assert_eq!(
        (&shrunk.from, before),
        (&run, fs::read(run.join("results.json")).unwrap())
    );
    // A candidate is accepted only after two failures of the same kind.
    for step in shrunk.steps.iter().filter(|step| step.taken) {
        assert_eq!(step.tally.failed, 2, "{step:?}");
    }
    is_a_run_of_its_own(&shrunk);
    let output = workspace.expect(&format!("repro {} --runs 1", shrunk.run.display()), 1);
    support::assert_contains(&output, &["1 of 1 run reproduced a violation"]);
}

fn is_a_run_of_its_own(shrunk: &Shrunk) {
    let read = |name: &str| fs::read_to_string(shrunk.run.join(name)).unwrap();
    let results: RunResults = serde_json::from_str(&read("results.json")).unwrap();
    assert_eq!(results.verdict, RunVerdict::Violation);
    let broken = results
        .claims
        .iter()
        .filter(|claim| claim.verdict == ClaimVerdict::Invalid);
    let broken: Vec<Target> = broken
        .map(|claim| Target {
            read_mode: claim.read_mode.clone(),
            model: claim.claim.clone(),
            anomaly: claim.anomaly.clone(),
        })
        .collect();
    // Where the kind varied when the whole was run again, any is the same failure.
    let target = &shrunk.target;
    let is_it = |found: &Target| {
        let is_of_kind = target.anomaly.is_none() || found.anomaly == target.anomaly;
        is_of_kind && (&found.read_mode, &found.model) == (&target.read_mode, &target.model)
    };
    assert!(broken.iter().any(is_it), "{broken:?}, {target:?}");
    let test = Plan::read(&shrunk.run.join("test.json"), &Registry::default()).unwrap();
    assert_eq!(test.shrunk_from.as_ref(), Some(&shrunk.from));
    assert_eq!(test.faults.schedule.events.len(), shrunk.after.faults);
    assert_eq!(test.load.time_limit.as_millis(), shrunk.after.time_limit_ms);
    assert!(read("report.html").contains("shrunk from"));
    let kept: Shrunk = serde_json::from_str(&read("shrunk.json")).unwrap();
    assert_eq!(&kept, shrunk);
    let tried = shrunk.run.join("tried");
    assert_eq!(
        tried.exists(),
        !shrunk.others.is_empty(),
        "only other failures are kept"
    );
    for other in &shrunk.others {
        assert!(other.run.join("results.json").is_file());
    }
}
