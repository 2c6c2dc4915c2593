//! Why a claim was broken, as whole runs tell it: who answered, in what state; and whether a write was lost or only missed.

use std::fs;

use splitbrain_reports::results::{NemesisEvent, Results, RunVerdict};
use tempfile::TempDir;

use crate::support::{self, said};

/// A run in a store of its own, and what it found and said.
fn run(line: &str) -> (TempDir, Results, String) {
    let store = tempfile::tempdir().unwrap();
    let mut args: Vec<&str> = line.split_whitespace().collect();
    args.extend(["--store", store.path().to_str().unwrap()]);
    let output = support::output(&args);
    let text = fs::read(store.path().join("latest/results.json"));
    let text = text.unwrap_or_else(|_| panic!("{}", said(&output)));
    (store, serde_json::from_slice(&text).unwrap(), said(&output))
}

/// For longer than a leader leads on that hears from nobody: so all that it answers, it answers while it is cut off.
const CUT_OFF: &str = "
[[fault]]
kind = \"partition\"
variant = \"isolated-leader\"
start = \"1s\"
stop = \"5s\"
";

/// Whether a node was seen in another role soon after: then it may have changed before.
fn changed_soon_after(nemesis: &str, node: &str, at_ns: u64) -> bool {
    let events = nemesis.lines().map(|line| serde_json::from_str(line).unwrap());
    let mut changes = events.filter_map(|event| match event {
        NemesisEvent::Node { time, node, .. } => Some((time, node)),
        _ => None,
    });
    let soon = at_ns..at_ns + 1_000_000_000;
    changes.any(|(time, changed)| changed == node && soon.contains(&time))
}

#[test]
fn a_stale_read_names_the_node_that_answered_its_role_its_term_and_the_fault() {
    let folder = tempfile::tempdir().unwrap();
    let schedule = folder.path().join("schedule.toml");
    fs::write(&schedule, CUT_OFF).unwrap();
    let options = "--nodes 3 --time-limit 6s --read-mode leader-local --claim linearizable";
    let (store, results, said) = run(&format!("run {options} --schedule {}", schedule.display()));
    assert_eq!(results.verdict, RunVerdict::Violation, "{said}");
    assert_eq!(results.claims[0].anomaly.as_deref(), Some("stale-read"), "{said}");
    let run = store.path().join("latest");
    let found = results.counterexample.unwrap();
    let (wrong, culprit) = (
        &found.answered[0],
        found.ops.iter().find(|op| op.culprit).unwrap(),
    );
    let (node, term) = (&wrong.node, wrong.term.unwrap());
    assert_eq!(*node, results.faults[0].nodes[0], "{said}");
    assert_eq!(wrong.faults[0].kind, "partition", "{said}");
    let nemesis = fs::read_to_string(run.join("nemesis.jsonl")).unwrap();
    let state = match wrong.role.as_deref() {
        Some(role) => {
            assert_eq!(role, "leader", "{said}");
            "still leading"
        }
        None => {
            assert!(changed_soon_after(&nemesis, node, culprit.start_ns), "{said}");
            "in"
        }
    };
    let sentence = format!("{node}, partitioned and {state} term {term}, returned ");
    assert!(wrong.text.starts_with(&sentence), "{}", wrong.text);
    let page = fs::read_to_string(run.join("report.html")).unwrap();
    assert!(said.contains(&sentence) && page.contains(&sentence), "{said}");
    // Who judges the stored run again is told the same.
    let again = support::output(&["check", "--json", run.to_str().unwrap()]);
    let again: serde_json::Value = serde_json::from_slice(&again.stdout).unwrap();
    assert_eq!(
        again["counterexample"]["answered"][0]["text"],
        wrong.text.as_str(),
        "{again}"
    );
}

/// Nodes acknowledge what they have not synced, and all lose power.
#[test]
fn an_acknowledged_write_that_is_gone_for_good_is_called_lost() {
    if !support::disks_can_fail() {
        return;
    }
    // The recipe of `splitbrain mutants`, by which as good as every run shows it.
    let recipe = "--nodes 3 --fault-time 300ms-1s --fault-gap 100ms-400ms --keys 1000 --time-limit 12s";
    let lost = (1..=3).any(|seed| {
        let line = format!("run --mutant raft/ack-before-sync --nemesis power {recipe} --seed {seed}");
        let (_store, results, _) = run(&line);
        let mut claims = results.claims.iter();
        claims
            .any(|claim| claim.anomaly.as_deref() == Some("lost-write") && claim.reason.contains(" was lost"))
    });
    assert!(lost, "no run of three has lost a write");
}
