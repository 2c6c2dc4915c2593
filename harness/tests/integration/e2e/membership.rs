//! Members that come and go in real clusters, seen from the outside: by what clients of the nodes get.

use std::fs;
use std::ops::Range;

use splitbrain_checker::history::{Action, History, Outcome, read_native_file};
use splitbrain_reports::results::Results;

use crate::support::{self, Workspace, said, schedule};

/// Runs a schedule, which must pass.
fn play(schedule: &str, options: &str) -> (Results, History) {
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

#[test]
fn a_voter_that_leaves_serves_nobody_and_one_that_joins_votes() {
    let faults = schedule(&[
        "membership leave 1s 3s n3",
        "membership replace 5s 8500ms n3 n4",
        "pause named 6s 8s n2",
    ]);
    let (results, history) = play(&faults, "--time-limit 11s --read-mode log");
    assert_eq!(results.spares, 1);
    let [left, replaced, paused] = &results.faults[..] else {
        panic!("{:?}", results.faults);
    };
    for fault in [left, replaced] {
        // An answer may still be on its way when the change is made.
        let away = fault.in_force_ns();
        assert_eq!(
            ok_ops(&history, 3, &(away.start + 500_000_000..away.end), false),
            0
        );
        assert!(ok_ops(&history, 1, &away, false) > 10);
    }
    let back = left.felt_ns().end..replaced.felt_ns().start;
    assert!(ok_ops(&history, 3, &back, false) > 10, "it is a member again");
    assert!(ok_ops(&history, 3, &(replaced.felt_ns().end..u64::MAX), false) > 10);
    // Of n1, n2 and n4 only two are left: n1 can serve only because n4 has a vote.
    assert!(ok_ops(&history, 1, &paused.in_force_ns(), false) > 10);
}

#[test]
fn an_observer_that_leaves_serves_nobody_until_it_is_back() {
    let faults = schedule(&["membership leave 1s 3s n4"]);
    let (results, history) = play(&faults, "zab --observers 1 --time-limit 6s");
    let (felt, away) = (results.faults[0].felt_ns(), results.faults[0].in_force_ns());
    assert!(ok_ops(&history, 4, &(0..felt.start), true) > 10);
    assert_eq!(
        ok_ops(&history, 4, &(away.start + 500_000_000..away.end), true),
        0
    );
    assert!(ok_ops(&history, 4, &(felt.end..u64::MAX), true) > 10);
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
            &["--system", "etcd", "--nemesis", "membership"],
            "impossible with etcd",
        ),
        (&["--nodes", "100", "--nemesis", "membership"], "at most"),
    ];
    for (args, expected) in cases {
        let output = support::output(&[&["run"], args].concat());
        assert_eq!(output.status.code(), Some(2), "{args:?}: {}", said(&output));
        assert!(said(&output).contains(expected), "{args:?}: {}", said(&output));
    }
}
