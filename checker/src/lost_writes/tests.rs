use super::*;
use crate::history::{ProcessId, ReadModeId, Version};
use crate::linearizable::check_linearizable;

const TIMEOUT: u16 = 0;

fn op(action: Action, outcome: Outcome, interval: (u64, u64)) -> Op {
    Op {
        process: ProcessId(interval.0),
        key: Key(1),
        action,
        outcome,
        invoked_ns: interval.0,
        completed_ns: Some(interval.1),
        observed: None,
        version: None,
        read_mode: Some(ReadModeId(0)),
        node: None,
        served_by: None,
        term: None,
        error: None,
    }
}

fn write(value: i64, interval: (u64, u64)) -> Op {
    let value = Value(value);
    op(Action::Write { value }, Outcome::Ok, interval)
}

fn cas_found(value: Option<i64>, interval: (u64, u64)) -> Op {
    let (from, to) = (Value(900), Value(901));
    Op {
        observed: Some(value.map(Value)),
        ..op(Action::Cas { from, to }, Outcome::Fail, interval)
    }
}

fn read(value: i64, interval: (u64, u64)) -> Op {
    Op {
        observed: Some(Some(Value(value))),
        ..op(Action::Read, Outcome::Ok, interval)
    }
}

fn at(version: u64, mut op: Op) -> Op {
    op.version = Some(Version(version));
    op
}

fn found(ops: &[Op]) -> Lost {
    let history = History {
        ops: ops.to_vec(),
        ..History::default()
    };
    lost(&history, VersionScope::AllKeys, |_| true)
}

#[test]
fn a_cas_that_finds_the_value_before_proves_a_loss() {
    let ops = [
        write(1, (0, 10)),
        write(2, (20, 30)),
        cas_found(Some(1), (40, 50)),
    ];
    let found = found(&ops);
    assert_eq!((found.acknowledged, found.lost), (2, 1));
    assert!(
        found
            .reason
            .unwrap()
            .starts_with("process 20 had received the response to its write 2 (key 1)")
    );
}

#[test]
fn nil_after_a_write_proves_a_loss() {
    assert_eq!(found(&[write(1, (0, 10)), cas_found(None, (40, 50))]).lost, 1);
}

#[test]
fn concurrent_operations_prove_no_loss() {
    // The cas began before the response, the writes were concurrent, or the older write was indeterminate.
    let unknown = Op {
        outcome: Outcome::Info,
        ..write(1, (0, 10))
    };
    for ops in [
        [
            write(1, (0, 10)),
            write(2, (20, 30)),
            cas_found(Some(1), (25, 50)),
        ],
        [
            write(1, (0, 25)),
            write(2, (20, 30)),
            cas_found(Some(1), (40, 50)),
        ],
        [unknown, write(2, (20, 30)), cas_found(Some(1), (40, 50))],
    ] {
        assert_eq!(found(&ops).lost, 0, "{ops:?}");
    }
}

#[test]
fn a_stale_read_is_no_loss() {
    let ops = [
        write(1, (0, 10)),
        write(2, (20, 30)),
        read(1, (40, 50)),
        cas_found(Some(2), (60, 70)),
    ];
    assert_eq!(found(&ops).lost, 0);
}

#[test]
fn a_value_that_is_observed_again_was_not_lost() {
    let again = [
        write(1, (0, 10)),
        write(2, (20, 30)),
        cas_found(Some(1), (40, 50)),
        read(2, (60, 70)),
    ];
    assert_eq!(found(&again).lost, 0);
    // Reads that may be stale do not count.
    let history = History {
        ops: again.to_vec(),
        ..History::default()
    };
    let found = lost(&history, VersionScope::AllKeys, |op| op.action != Action::Read);
    assert_eq!(found.lost, 1);
}

#[test]
fn a_reused_version_proves_a_loss() {
    let other_key = Op {
        key: Key(2),
        ..at(7, write(5, (40, 50)))
    };
    assert_eq!(found(&[at(7, write(1, (0, 10))), other_key.clone()]).lost, 1);
    assert_eq!(found(&[at(6, write(1, (0, 10))), other_key.clone()]).lost, 0);
    // With versions per key, a linearizable register has lost nothing.
    let per_key = |ops: &[Op]| {
        let history = History {
            ops: ops.to_vec(),
            ..History::default()
        };
        lost(&history, VersionScope::PerKey, |_| true).lost
    };
    assert_eq!(per_key(&[at(7, write(1, (0, 10))), other_key]), 0);
    assert_eq!(per_key(&[at(7, write(1, (0, 10))), at(7, write(5, (40, 50)))]), 0);
    // A cas that finds the value finds its version with it.
    let finds = at(7, cas_found(Some(1), (40, 50)));
    assert_eq!(found(&[at(7, write(1, (0, 10))), finds]).lost, 0);
}

/// The operation at one of three nodes.
fn of(node: u16, mut op: Op) -> Op {
    op.node = Some(NodeName(node));
    op
}

#[test]
fn a_write_that_all_final_reads_miss_was_lost() {
    let ops = |last: Op| {
        [
            of(0, write(1, (0, 10))),
            of(1, write(2, (20, 30))),
            of(2, read(2, (35, 40))),
            of(0, read(1, (50, 60))),
            of(1, read(1, (50, 60))),
            last,
        ]
    };
    assert_eq!(found(&ops(of(2, read(1, (50, 60))))).lost, 1);
    // A node that rejects reads does not count, but one that does not respond may have it.
    let lost_with = |code| {
        let mut ops = ops(Op {
            error: Some(code),
            ..of(2, op(Action::Read, Outcome::Fail, (50, 60)))
        });
        ops[2] = of(1, read(2, (35, 40)));
        found(&ops).lost
    };
    assert_eq!(lost_with(TEMPORARILY_UNAVAILABLE), 1);
    assert_eq!(lost_with(TIMEOUT), 0);
    // One node still has it, was not read, or was read before the last update.
    assert_eq!(found(&ops(of(2, read(2, (50, 60))))).lost, 0);
    assert_eq!(found(&ops(of(0, read(1, (70, 80))))).lost, 0);
    assert_eq!(found(&ops(of(2, read(1, (29, 31))))).lost, 0);
    // No final read claims linearizability.
    let history = History {
        ops: ops(of(2, read(1, (50, 60)))).to_vec(),
        ..History::default()
    };
    assert_eq!(lost(&history, VersionScope::AllKeys, |_| false).lost, 0);
}

/// The class and the reason of the violation in a run of one read mode that claims linearizability.
fn named(ops: &[Op]) -> (AnomalyClass, String) {
    let history = History {
        ops: ops.to_vec(),
        read_modes: vec!["log".into()],
        nodes: ["n1", "n2", "n3"].map(str::to_owned).to_vec(),
        ..History::default()
    };
    let verdict = check_linearizable(&history, &Options::default()).verdict;
    let mut found = verdict.counterexample().unwrap().clone();
    LostWrites::find(&history, VersionScope::AllKeys, |op| {
        op.read_mode == Some(ReadModeId(0))
    })
    .classify(&mut found);
    (found.class, found.reason)
}

#[test]
fn a_lost_write_is_distinguished_from_a_stale_read() {
    let seen_and_missed = [
        of(0, write(1, (0, 10))),
        of(1, write(2, (20, 30))),
        of(1, read(2, (40, 45))),
        of(0, read(1, (50, 60))),
    ];
    let ending = |last: [Op; 2]| [&seen_and_missed[..], &last].concat();
    let stale =
        "process 50 read 1, but 1 was overwritten by write 2, which returned just before the read began";
    assert_eq!(
        named(&ending([of(1, read(2, (70, 80))), of(2, read(2, (70, 80)))])),
        (AnomalyClass::StaleRead, stale.to_owned())
    );
    assert_eq!(
        named(&ending([of(1, read(1, (70, 80))), of(2, read(1, (70, 80)))])),
        (AnomalyClass::LostWrite, format!("write 2 was lost: {stale}"))
    );
}

#[test]
fn a_write_that_was_only_read_vanishes_but_is_not_lost() {
    let unknown = Op {
        outcome: Outcome::Info,
        ..of(1, write(2, (20, 30)))
    };
    let (class, reason) = named(&[
        of(0, write(1, (0, 10))),
        unknown,
        of(1, read(2, (40, 45))),
        of(0, read(1, (50, 60))),
        of(1, read(1, (70, 80))),
        of(2, read(1, (70, 80))),
    ]);
    assert_eq!(class, AnomalyClass::StaleRead);
    let start = "write 2 was never acknowledged, but its value was read and then vanished: process ";
    assert!(reason.starts_with(start), "{reason}");
}

#[test]
fn a_missed_write_is_observed_again_only_if_it_was_not_lost() {
    let count = |later: &[Op]| {
        let history = History {
            ops: [&[write(1, (0, 10)), write(2, (20, 30)), read(2, (31, 35))], later].concat(),
            ..History::default()
        };
        let missed = missed(&history, |_| true);
        (missed.writes, missed.observed_later)
    };
    assert_eq!(count(&[read(2, (40, 50))]), (0, 0));
    assert_eq!(count(&[read(1, (40, 50)), read(1, (60, 70))]), (1, 0));
    assert_eq!(count(&[read(1, (40, 50)), read(2, (45, 70))]), (1, 0));
    assert_eq!(count(&[read(1, (40, 50)), read(2, (60, 70))]), (1, 1));
    assert_eq!(count(&[read(1, (40, 50)), cas_found(Some(2), (60, 70))]), (1, 1));
}

#[test]
fn a_node_skips_a_write_only_if_it_has_returned_a_later_one() {
    let skipped = |node| {
        let on = |key, node, op| Op {
            key: Key(key),
            node: Some(NodeName(node)),
            ..op
        };
        let history = History {
            ops: vec![
                write(1, (0, 10)),
                write(2, (20, 30)),
                on(2, 0, write(3, (40, 50))),
                on(2, 0, read(3, (60, 70))),
                on(1, node, read(1, (80, 90))),
            ],
            ..History::default()
        };
        missed(&history, |_| true).skipped
    };
    assert_eq!([skipped(0), skipped(1)], [1, 0]);
}
