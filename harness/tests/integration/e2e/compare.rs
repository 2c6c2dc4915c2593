//! Whole comparisons by the built program, with real processes in real namespaces.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Child;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use splitbrain_nemesis::node::Node;
use splitbrain_reports::comparison::Comparison;
use splitbrain_reports::results::{ClaimVerdict, RunResults, RunVerdict};
use splitbrain_runner::config::plan::Plan;

use crate::support::{self, Store, said};
use splitbrain_runner::config::registry::Registry;

fn start(store: &Store, args: &[&str]) -> Child {
    let compare = [
        "compare",
        "--nodes",
        "3",
        "--rate=300",
        "--no-scenarios",
        "--store",
        store.path().to_str().unwrap(),
    ];
    support::start(&[&compare[..], args].concat())
}

fn comparison(folder: &Path) -> Comparison {
    serde_json::from_slice(&fs::read(folder.join("comparison.json")).unwrap()).unwrap()
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_system_is_compared_with_itself_run_by_run() {
    let store = Store::new();
    let args = ["--systems", "raft,raft", "--time-limit", "5s", "--seed", "7"];
    let output = start(&store, &args).wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
    let folder = store.path().join("latest");
    let found = comparison(&folder);
    assert_eq!((found.verdict, found.runs.len()), (RunVerdict::Pass, 2));
    let labels: Vec<&str> = found.contestants.iter().map(|one| one.label.as_str()).collect();
    assert_eq!(labels, ["raft A", "raft B"]);

    let rows = &found.settings[0].rows;
    assert_eq!(rows.len(), 12);
    for row in rows {
        let name = format!("{}/{}", row.contestant, row.read_mode);
        assert_eq!(row.verdict, ClaimVerdict::Valid, "{name}: {}", row.reason);
        assert!(
            row.staleness.reads > 0 && row.availability.with_quorum.total > 0,
            "{name}"
        );
        let is_linearizable = row.claim == "linearizable";
        assert!(!is_linearizable || row.staleness.stale_reads == 0, "{name}");
        assert_eq!(
            row.stale_example.is_none(),
            row.staleness.stale_reads == 0,
            "{name}"
        );
    }
    assert!(
        found.settings[0]
            .updates
            .iter()
            .all(|updates| updates.acknowledged > 0 && updates.lost == 0)
    );

    let reports: Vec<_> = found
        .runs
        .iter()
        .map(|run| folder.join(run.report.as_ref().unwrap()))
        .collect();
    let tests: Vec<Plan> = reports
        .iter()
        .inspect(|report| assert!(report.is_file(), "{report:?}"))
        .map(|report| Plan::read(&report.with_file_name("test.json"), &Registry::default()).unwrap())
        .collect();
    assert_eq!(
        (&tests[0].faults.schedule, &tests[0].load.threads),
        (&tests[1].faults.schedule, &tests[1].load.threads)
    );
    for (report, test) in reports.iter().zip(&tests) {
        cuts_are_those_of_the_evidence(&report.with_file_name("results.json"), test);
    }
    redrawn(&folder);
    made_smaller(store.path(), &reports);
}

/// Of other workloads than registers the claims are compared, latency and availability; and a bug is found by what clients lost.
#[test]
fn systems_are_compared_on_what_both_serve() {
    let store = Store::new();
    let args = [
        "raft/answer-before-commit",
        "zab",
        "--workload=set",
        "--observers=0",
        "--nemesis=partition:isolated-leader",
        "--time-limit=6s",
        "--seed=7",
    ];
    let output = start(&store, &args).wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{}", said(&output));
    assert!(said(&output).contains("workload set"));
    let found = comparison(&store.path().join("latest"));
    assert_eq!((found.workload.as_str(), found.runs.len()), ("set", 2));
    for row in &found.settings[0].rows {
        let is_clean = row.contestant == "zab";
        assert_eq!(row.verdict == ClaimVerdict::Valid, is_clean, "{}", row.reason);
        assert!(row.reads > Some(50) && row.read_latency_ms.p50 > 0.0);
        assert!(row.availability.with_quorum.total > 0);
    }
    let mut broken = found.settings[0].rows.iter();
    assert!(broken.any(|row| row.counterexample.is_some()));
    redrawn(&store.path().join("latest"));
}

/// What packets were dropped, as the firewall counted them, is what the comparison takes the cuts to be.
fn cuts_are_those_of_the_evidence(results: &Path, test: &Plan) {
    let results: RunResults = serde_json::from_slice(&fs::read(results).unwrap()).unwrap();
    assert!(!results.faults.is_empty());
    for fault in &results.faults {
        // "n1 dropped 131 packets from n2", "n1 dropped a probe from n2, which …"
        let pair = |sentence: &String| {
            let (by, rest) = sentence.split_once(" dropped ")?;
            let from = rest.split_once(" from ")?.1.split([',', ' ']).next()?;
            Some((by.parse::<Node>().ok()?, from.parse::<Node>().ok()?))
        };
        let seen: BTreeSet<_> = fault.evidence.iter().filter_map(pair).collect();
        let nodes = Node::range(3);
        let struck: Vec<Node> = fault.nodes.iter().map(|name| name.parse().unwrap()).collect();
        let scheduled = test
            .faults
            .schedule
            .events
            .iter()
            .find(|event| event.id == fault.id)
            .unwrap();
        let cut: BTreeSet<_> = scheduled.grudge(&nodes, &struck).pairs().collect();
        assert_eq!(cut, seen, "{:?}", fault.evidence);
    }
}

fn redrawn(folder: &Path) {
    let page = folder.join("comparison.html");
    let before = fs::read(&page).unwrap();
    fs::remove_file(&page).unwrap();
    let output = support::output(&["report", folder.to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
    assert_eq!(fs::read(&page).unwrap(), before);
}

/// What `gc` takes from runs that passed has no links any more, and `report` draws it again from what is left.
fn made_smaller(store: &Path, reports: &[PathBuf]) {
    let page = || fs::read_to_string(store.join("latest/comparison.html")).unwrap();
    assert!(page().contains("report.html"));
    let output = support::output(&["gc", store.to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
    assert!(!page().contains("report.html") && page().contains("removed to save space"));
    let run = reports[0].parent().unwrap();
    assert!(!reports[0].exists() && !run.join("history.jsonl").exists());
    let drawn_again = || {
        let output = support::output(&["report", run.to_str().unwrap()]);
        assert_eq!(output.status.code(), Some(0), "{}", said(&output));
        let page = fs::read_to_string(&reports[0]).unwrap();
        assert!(page.contains("partition"), "the faults are on it in any case");
        (
            page.contains("\"leader\""),
            said(&output).contains("nemesis.jsonl is missing"),
        )
    };
    assert_eq!(drawn_again(), (true, false));
    let (log, moved) = (run.join("nemesis.jsonl"), store.join("moved.jsonl"));
    fs::rename(&log, &moved).unwrap();
    assert_eq!(drawn_again(), (false, true));
    // The store needs the whole recording to assess the run again.
    fs::rename(moved, log).unwrap();
}

#[test]
fn an_interrupted_comparison_keeps_what_it_has() {
    let store = Store::new();
    let args = [
        "--systems",
        "raft",
        "--read-modes",
        "log",
        "--time-limit",
        "5m",
        "--seed",
        "1",
    ];
    let mut child = start(&store, &args);
    let history = store.path().join("latest/runs/latest/history.jsonl");
    support::await_history(&history, &mut child, 100_000);
    kill(Pid::from_raw(child.id() as i32), Signal::SIGINT).unwrap();
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(130), "{}", said(&output));
    let found = comparison(&store.path().join("latest"));
    assert_eq!((found.verdict, found.runs.len()), (RunVerdict::Unknown, 1));
    assert!(found.settings[0].rows[0].staleness.reads > 0);
    assert!(store.path().join("latest/comparison.html").is_file());
}
