//! Counterexamples of complete runs: which node responded in which state, and whether a write was lost.

use std::fs;

use splitbrain_reports::results::{NemesisEvent, RunVerdict};

use crate::support::{self, Workspace};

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
    // The isolated leader responds to reads long after the election, but steps down before the partition heals.
    let workspace = Workspace::with_faults(&["partition isolated-leader 1s 6s"]);
    // With `leader-local`, its successor could be stale first. This mutant waits for a commit in its own term.
    let options = "--mutant read-index-without-heartbeat --read-mode read-index --option leader-quorum-timeout-ms=3000 --keys 5";
    // A cas that overlaps the interrupted write would make the anomaly a conflicting order.
    let load = "--mix read=1,write=1 --schedule faults.toml --time-limit 7s";
    let (results, said) = workspace.run(&format!("{options} {load}"), 1);
    assert_eq!(results.verdict, RunVerdict::Violation, "{said}");
    // If the partition interrupts a write, only another read can show that the first stale value was overwritten.
    let claim = &results.claims[0];
    assert!(
        matches!(
            claim.anomaly.as_deref(),
            Some("stale-read" | "non-monotonic-reads")
        ),
        "{said}"
    );
    assert!(claim.staleness.stale_reads > 0, "{said}");
    let run = workspace.path("store/latest");
    let found = results.counterexample.unwrap();
    assert!(found.ops.len() <= 6, "{found:?}");
    assert_eq!(found.ops.iter().filter(|op| op.culprit).count(), 1);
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
            // Whether an update of a later term was acknowledged before this read is a race.
            if wrong.text.contains("still") {
                "still leading"
            } else {
                "leading"
            }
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

/// The isolated leader acknowledges writes that it discards after the partition heals. With this many keys, most are not overwritten.
#[test]
fn an_acknowledged_write_that_disappears_is_reported_as_lost() {
    // Without a restart, the old leader may keep the values that it applied, and they are then not lost everywhere.
    let workspace = Workspace::with_failover(&["partition isolated-leader 1s 4s", "kill all 5s 5200ms"]);
    let options = "--mutant answer-before-commit --read-mode log --key-distribution uniform --keys 5000";
    let (results, output) = workspace.run(&format!("{options} --schedule faults.toml --time-limit 6s"), 1);
    assert!(
        results.reason.contains("acknowledged writes were lost"),
        "{output}"
    );
}
