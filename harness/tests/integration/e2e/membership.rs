//! Members that come and go in real clusters, seen from the outside: by what clients of the nodes get.

use std::fs;
use std::ops::Range;

use splitbrain_checker::history::{Action, History, Outcome, read_native_file};
use splitbrain_reports::results::RunResults;
use splitbrain_runner::config::defaults::OK_OPS_MIN;

use crate::support::{self, Workspace, said, schedule};

/// Runs a schedule, which must pass.
fn play(schedule: &str, options: &str) -> (RunResults, History) {
    let workspace = Workspace::new();
    workspace.write("faults.toml", schedule);
    let (results, _) = workspace.run(&format!("{options} --schedule faults.toml"), 0);
    let parsed = read_native_file(&workspace.path("store/latest/history.jsonl")).unwrap();
    (results, parsed.history)
}

/// How many ops of clients of a node were begun and answered well within a stretch of time.
fn ok_ops(history: &History, node: u16, within: &Range<u64>, reads: bool) -> usize {
    let ops = history.ops.iter().filter(|op| {
        let is_of_node = op.node.is_some_and(|name| name.0 + 1 == node);
        let is_within = within.start <= op.invoked_ns && op.end_ns() < within.end;
        op.outcome == Outcome::Ok && is_of_node && is_within && (op.action == Action::Read) == reads
    });
    ops.count()
}

/// Each trigger waits for acknowledgements by one node, and the run passes only if all of them fire.
const VOTER_LEAVES: &str = r#"
wait-for-load = true

[[fault]]
kind = "membership"
variant = "leave"
start = "1s"
stop = "2s"
nodes = ["n3"]
until = { event = "ack", on = "n1", count = 10 }

[[fault]]
kind = "membership"
variant = "replace"
start = "2500ms"
stop = "4500ms"
nodes = ["n3", "n4"]
at = { event = "ack", on = "n3", count = 10 }

# Only n1 and n4 are left, so n1 can serve only if n4 has a vote.
[[fault]]
kind = "pause"
variant = "named"
start = "3500ms"
stop = "4s"
nodes = ["n2"]
until = { event = "ack", on = "n1", count = 10 }

[[fault]]
kind = "pause"
variant = "named"
start = "5s"
stop = "5100ms"
nodes = ["n2"]
at = { event = "ack", on = "n3", count = 10 }
"#;

#[test]
fn a_voter_that_leaves_serves_nobody_and_one_that_joins_votes() {
    let (results, history) = play(VOTER_LEAVES, "--time-limit 7s --read-mode log");
    assert_eq!((results.spares, results.faults.len()), (1, 4));
    for fault in &results.faults[..2] {
        // A response may still be on its way when the change is made.
        let away = fault.in_force_ns();
        assert_eq!(
            ok_ops(&history, 3, &(away.start + 500_000_000..away.end), false),
            0
        );
    }
}

#[test]
fn an_observer_that_leaves_serves_nobody_until_it_is_back() {
    let faults = schedule(&["membership leave 1s 3s n4"]);
    let (results, history) = play(&faults, "zab --observers 1 --time-limit 6s");
    let (felt, away) = (results.faults[0].felt_ns(), results.faults[0].in_force_ns());
    let reads = |within| ok_ops(&history, 4, &within, true) as u64;
    // The run waits for this many reads of each mode, and only n4 serves `observer-local`.
    assert!(reads(0..felt.start) >= OK_OPS_MIN);
    assert_eq!(reads(away.start + 500_000_000..away.end), 0);
    assert!(reads(felt.end..u64::MAX) >= OK_OPS_MIN);
}

#[test]
fn members_that_cannot_change_are_refused_with_the_mend() {
    let store = tempfile::tempdir().unwrap();
    let file = store.path().join("faults.toml");
    let fault = "[[fault]]\nkind = \"membership\"\nvariant = \"leave\"\nstart = \"2s\"\nstop = \"4s\"\n";
    fs::write(&file, format!("{fault}nodes = [\"n2\"]\n")).unwrap();
    let schedule = file.to_str().unwrap();
    let cases: [(&[&str], &str); 4] = [
        (&["--system", "zab", "--nemesis", "membership"], "add --observers"),
        (
            &["--system", "zab", "--observers", "1", "--schedule", schedule],
            "n2 is scheduled to join or leave, but it is a voter",
        ),
        (
            &["--system", "galera", "--nemesis", "membership"],
            "no [membership] table",
        ),
        (&["--nodes", "100", "--nemesis", "membership"], "at most"),
    ];
    for (args, expected) in cases {
        let output = support::output(&[&["run"], args].concat());
        assert_eq!(output.status.code(), Some(2), "{args:?}: {}", said(&output));
        assert!(said(&output).contains(expected), "{args:?}: {}", said(&output));
    }
}
