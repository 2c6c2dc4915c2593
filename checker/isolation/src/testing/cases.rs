//! Small histories of each anomaly, with what they show.
//!
//! They have the shapes of the cases in Elle's own tests, and the same verdicts; where this crate says more, the case says why.

use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::codec::edn_value;
use splitbrain_checker::history::Outcome;

use crate::{AnomalyKind, Options, Report, check_levels};

/// Transactions, one a line: its micro-ops in EDN, and before them, where it matters, `fail` or `info`, its process as `p1`, and
/// its interval as `3-5`. All others run at once, each in a process of its own.
pub(crate) fn calls(lines: &str) -> Calls {
    let lines = lines.lines().map(str::trim).filter(|line| !line.is_empty());
    let call = |(at, line): (u64, &str)| {
        let (words, txn) = line.split_at(line.find('[').expect("micro-ops"));
        let value = edn_value(txn).unwrap_or_else(|| panic!("{txn} is no EDN"));
        let mut call = Call {
            process: Datum::Int(100 + at as i64),
            f: "txn".into(),
            key: None,
            argument: value.clone(),
            answer: Some(value),
            outcome: Outcome::Ok,
            invoked_ns: at,
            completed_ns: Some(1_000 + at),
            error: None,
            events: (at, None),
        };
        for word in words.split_whitespace() {
            match (word, word.split_once('-')) {
                ("fail", _) => call.outcome = Outcome::Fail,
                ("info", _) => call.outcome = Outcome::Info,
                (_, Some((start, end))) => {
                    call.invoked_ns = start.parse().expect("a time");
                    call.completed_ns = Some(end.parse().expect("a time"));
                }
                _ => call.process = Datum::Int(word[1..].parse().expect("a process")),
            }
        }
        call
    };
    Calls {
        calls: (0..).zip(lines).map(call).collect(),
        has_times: true,
        ..Calls::default()
    }
}

fn check(lines: &str) -> Report {
    check_levels(&calls(lines), &Options::default()).expect("they are transactions")
}

/// What a history breaks, and the anomalies that it has, in a line each.
pub(crate) fn found(lines: &str) -> [String; 2] {
    let report = check(lines);
    let violated: Vec<&str> = report
        .weakest_violated()
        .iter()
        .map(|level| level.name())
        .collect();
    let anomalies: Vec<String> = report.anomalies.iter().map(ToString::to_string).collect();
    [violated.join(" "), anomalies.join(" ")]
}

#[track_caller]
pub(crate) fn expect(lines: &str, violated: &str, anomalies: &str) {
    assert_eq!(found(lines), [violated, anomalies], "{lines}");
}

#[test]
fn a_list_has_all_appends_of_a_transaction_in_their_order() {
    for list in ["[2]", "[2 3]", "[2 1 3]"] {
        let lines = format!("[[:append :x 1] [:append :x 2]]\n[[:append :x 3]]\n[[:r :x {list}]]");
        expect(&lines, "read-committed", "lost-elements");
    }
}

#[test]
fn reported_versions_order_the_writes() {
    expect("[[:w :x 1] [:w :y 1]]\n[[:w :x 2] [:w :y 2]]", "", "");
    expect(
        "[[:w :x 1 7] [:w :y 1 9]]\n[[:w :x 2 8] [:w :y 2 8]]",
        "read-uncommitted",
        "G0",
    );
    expect(
        "[[:append :x 1 8]]\n[[:append :x 2 7]]\n[[:r :x [1 2]]]",
        "read-uncommitted",
        "cyclic-versions",
    );
    // A transaction's version is that of its last append.
    expect(
        "[[:append :x 1 5]]\n[[:append :x 2 0] [:append :x 3 7]]\n[[:r :x [1 2 3]]]",
        "",
        "",
    );
    // Only the read reports the version of a write that did not return.
    let late = |read: &str| format!("info 0-1 [[:w :x 1]]\n2-3 [[:w :x 2 8]]\n4-5 [[:r :x {read}]]");
    assert_eq!(found(&late("1 7"))[0], "strong-read-atomic");
    expect(&late("1 9"), "", "");
    assert!(check(&late("1")).unused.is_some());
    // Versions distinguish writes of the same value.
    let twice = |version: u8| format!("0-1 [[:w :x 1 7]]\n2-3 [[:w :x 1 8]]\n4-5 [[:r :x 1 {version}]]");
    assert_eq!(found(&twice(7))[0], "strong-read-atomic");
    assert_eq!(check(&twice(8)).strongest_held(), [crate::Level::STRICT]);
}

#[test]
fn a_set_is_initially_empty_regardless_of_registers() {
    let mut calls = calls("[[:r :x 0] [:r :s #{}] [:r :unused #{}] [:add :s 0]]\n[[:r :s #{0}]]");
    calls.initial = Some(Datum::Int(0));
    let report = check_levels(&calls, &Options::default()).unwrap();
    assert_eq!(report.strongest_held(), [crate::Level::STRICT], "{report:?}");
}

#[test]
fn reads_in_different_orders_report_no_spurious_anomalies() {
    let reads = |second: &str| {
        format!("[[:append :x 1] [:append :x 2]]\n[[:append :x 3]]\n[[:r :x [3 1 2]]]\n[[:r :x {second}]]")
    };
    expect(&reads("[1 2]"), "read-committed", "incompatible-order");
    expect(
        &reads("[1 2 2]"),
        "read-uncommitted",
        "duplicate-elements incompatible-order",
    );
}

#[test]
fn no_element_occurs_more_often_than_it_was_inserted() {
    for lines in [
        "[[:append :x 1] [:r :x [1 1]]]",
        "[[:append :x 1]]\n[[:append :x 1]]\n[[:r :x [1 1 1]]]",
        "[[:add :x 1]]\n[[:r :x [1 1]]]",
    ] {
        expect(lines, "read-uncommitted", "duplicate-elements");
    }
    for lines in [
        "[[:append :x 1]]\n[[:append :x 1]]\n[[:r :x [1 1 9]]]",
        "[[:add :x 1]]\n[[:r :x #{nil 1}]]",
    ] {
        expect(lines, "read-uncommitted", "garbage-read");
    }
}

#[test]
fn a_read_with_another_version_than_its_write_proves_nothing() {
    let report = check("[[:w :x 1 5]]\n[[:r :x 1 99]]");
    assert_eq!(
        report.verdict(crate::Level::STRICT),
        Some(splitbrain_checker::ClaimVerdict::Unknown)
    );
}

#[test]
fn cycles_have_their_common_names() {
    let name = |lines: &str| check(lines).anomalies[0].known_as();
    assert_eq!(
        name("[[:r :x nil] [:w :y 1]]\n[[:r :y nil] [:w :x 1]]"),
        Some("write skew")
    );
    assert_eq!(
        name("[[:w :x 1]]\n[[:w :y 1]]\n[[:r :x 1] [:r :y nil]]\n[[:r :x nil] [:r :y 1]]"),
        Some("long fork")
    );
    assert_eq!(name("[[:r :x 1] [:w :y 1]]\n[[:r :y 1] [:w :x 1]]"), None);
}

#[test]
fn writes_that_interleave_are_g0() {
    let crossed = "[[:append :x 1] [:append :y 1]]
        [[:append :x 2] [:append :y 2]]
        [[:r :x [1 2]] [:r :y [2 1]]]";
    expect(crossed, "read-uncommitted", "G0");
    // Unread appends are ordered after those that were read.
    let unread = "[[:append :x 1] [:append :y 1]]
        [[:append :x 2] [:append :y 2]]
        [[:append :x 3] [:append :y 3]]
        [[:r :x [1 2]]]
        [[:r :y [2]]]";
    expect(unread, "read-uncommitted", "G0");
}

#[test]
fn uncommitted_reads_are_g1() {
    expect("fail [[:append :x 1]]\n [[:r :x [1]]]", "read-committed", "G1a");
    expect("fail [[:w :x 1]]\n [[:r :x 1]]", "read-committed", "G1a");
    // It saw the one append of the other, and not the other.
    expect(
        "[[:append :x 1] [:append :x 2]]\n [[:r :x [1]]]",
        "read-committed",
        "G1b G-single",
    );
    expect("[[:w :x 1] [:w :x 2]]\n [[:r :x 1]]", "read-committed", "G1b");
    let circle = "[[:append :x 1] [:r :y [1]]]
        [[:append :x 2] [:append :y 1]]
        [[:r :x [1 2]] [:r :y [1]]]";
    expect(circle, "read-committed", "G1c");
    expect(
        "[[:w :x 1] [:r :y 1]]\n [[:w :y 1] [:r :x 1]]",
        "read-committed",
        "G1c",
    );
}

#[test]
fn updates_of_aborted_writes_are_dirty() {
    let direct = "fail [[:append :x 1]]\n [[:append :x 2]]\n [[:r :x [1 2]]]";
    expect(direct, "read-committed", "G1a dirty-update");
    let indirect = "fail [[:append :x 1]]\n info [[:append :x 2]]\n [[:append :x 3]]\n [[:r :x [1 2 3]]]";
    expect(indirect, "read-committed", "G1a dirty-update");
}

#[test]
fn malformed_lists_are_reported() {
    let disagree = "[[:append :x 1] [:r :y [1]]]
        [[:append :x 2]]
        [[:append :x 3] [:append :y 1]]
        [[:r :x [1 3]]]
        [[:r :x [1 2 3]]]";
    expect(disagree, "read-committed", "G1c incompatible-order");
    let twice = "[[:append :x 1] [:r :y [1]]]\n [[:append :x 2] [:append :y 1]]\n [[:r :x [1 2 1]]]";
    expect(twice, "read-uncommitted", "duplicate-elements G1c");
    expect(
        "[[:append :x 1]]\n [[:r :x [1 7]]]",
        "read-uncommitted",
        "garbage-read",
    );
    // Less than anybody wrote to that key, and not the first key.
    expect(
        "[[:w :x 1] [:w :y 5]]\n [[:r :y 4]]",
        "read-uncommitted",
        "garbage-read",
    );
    // Elle calls this valid, and notes beside its test that it should not.
    expect(
        "p0 0-1 [[:w :x 1]]\n p0 2-3 [[:r :x 2]]",
        "read-uncommitted",
        "garbage-read",
    );
}

#[test]
fn transactions_that_contradict_themselves_are_internal() {
    expect(
        "[[:w :x 1]]\n [[:w :x 2]]\n [[:r :x 1] [:r :x 2]]",
        "read-atomic",
        "internal",
    );
    expect("[[:w :x 1] [:w :x 2] [:r :x nil]]", "read-atomic", "internal");
    expect("[[:append 0 6] [:r 0 nil]]", "read-atomic", "internal");
    expect("[[:r :x [1]] [:append :x 1]]", "read-committed", "future-read");
    let between = "[[:append :x 1] [:append :x 2] [:append :x 4]]\n [[:append :x 3] [:r :x [1 2 3 4]]]";
    expect(between, "read-uncommitted", "G0 internal");
    expect(
        "[[:r :y [5 6]] [:append :x 3] [:r :x [1 2 3]] [:append :x 4] [:r :x [1 2 3 4]]]
        [[:append :y 5] [:append :y 6]]
        [[:append :x 1] [:append :x 2]]",
        "",
        "",
    );
}

#[test]
fn a_single_anti_dependency_violates_snapshot_levels() {
    let blind = "[[:append :x 1] [:append :y 1]]\n [[:append :x 2] [:r :y nil]]\n [[:r :x [1 2]]]";
    expect(blind, "repeatable-read parallel-snapshot-isolation", "G-single");
    // Elle says the same of this, but a reader that saw a part of another transaction breaks weaker levels as well.
    let half = "[[:append :x 1] [:append :y 1]]\n [[:r :x [1]] [:r :y nil]]";
    expect(half, "monotonic-atomic-view", "non-monotonic-read G-single");
    // A read of one part shows that the entire transaction took effect.
    let unknown = format!("info {half}");
    expect(&unknown, "monotonic-atomic-view", "non-monotonic-read G-single");
    let other_way = "[[:append :x 1] [:append :y 1]]\n [[:r :y nil] [:r :x [1]]]";
    expect(other_way, "read-atomic", "fractured-read G-single");
    let initial = "[[:r :x nil] [:r :y 1]]\n [[:w :y 1] [:w :x 2]]";
    expect(initial, "read-atomic", "fractured-read G-single");
}

#[test]
fn anti_dependencies_apart_are_a_long_fork() {
    let fork = "[[:append :x 1]]\n [[:r :x [1]] [:r :y nil]]\n [[:append :y 1]]\n [[:r :y [1]] [:r :x nil]]";
    expect(fork, "repeatable-read snapshot-isolation", "G-nonadjacent");
    let registers = fork.replace(":append", ":w").replace("[1]", "1");
    expect(&registers, "repeatable-read snapshot-isolation", "G-nonadjacent");
}

#[test]
fn anti_dependencies_in_a_row_are_write_skew() {
    expect(
        "[[:append :x 1] [:r :y nil]]\n [[:append :y 1] [:r :x nil]]",
        "repeatable-read",
        "G2-item",
    );
    expect(
        "[[:r :x nil] [:w :y 1]]\n [[:r :y nil] [:w :x 1]]",
        "repeatable-read",
        "G2-item",
    );
}

/// Appends may wait for the commit, which `read-committed` allows; then the other one came between the read and the write.
#[test]
fn a_read_after_an_append_of_its_own_shows_a_lost_update_too() {
    let overtaken = "[[:append :x 1] [:r :x [1]]]\n [[:append :x 2]]\n [[:r :x [2]]]";
    expect(overtaken, "cursor-stability", "lost-update");
    let both = "[[:append :x 1] [:r :x [1]]]\n [[:append :x 2] [:r :x [2]]]";
    expect(both, "cursor-stability", "lost-update");
    expect(&overtaken.replace("[2]]]", "[1 2]]]"), "", "");
    // Nothing shows that the append was made on what such a read saw.
    let without_own = "[[:append :x 1] [:r :x []]]\n [[:append :x 2]]\n [[:r :x [2 1]]]";
    assert!(
        check(without_own)
            .anomalies
            .iter()
            .all(|anomaly| anomaly.kind != AnomalyKind::LostUpdate)
    );
}

#[test]
fn updates_of_one_version_lose_one() {
    let lost = "[[:append :x 0]]\n [[:r :x [0]] [:append :x 1]]\n [[:r :x [0]] [:append :x 2]]";
    expect(lost, "cursor-stability", "lost-update");
    let registers = "[[:w :x 0]]\n [[:r :x 0] [:w :x 1]]\n [[:r :x 0] [:w :x 2]]";
    expect(registers, "cursor-stability", "lost-update");
    expect(
        "[[:r :x nil] [:append :x 1] [:append :x 2]]\n [[:r :x [1 2]]]",
        "",
        "",
    );
}

#[test]
fn real_time_order_applies_only_to_strong_levels() {
    let stale = "p0 0-1 [[:append :x 1]]
        p1 2-3 [[:append :x 2]]
        p2 4-5 [[:r :x [1]]]
        p3 6-7 [[:r :x [1 2]]]";
    // Elle names strong snapshot isolation, the weakest strong level that it knows beside read committed.
    expect(
        stale,
        "strong-read-atomic",
        "fractured-read-realtime G-single-realtime",
    );
    let own = stale.replace("p2", "p1");
    expect(
        &own,
        "strong-session-read-atomic",
        "fractured-read-process G-single-process",
    );
    let fork = "p0 0-9 [[:r :x nil] [:r :z [1]]]
        p1 1-2 [[:append :x 1]]
        p1 3-4 [[:r :z nil]]
        p2 5-6 [[:append :z 1]]";
    let violated = "strong-session-repeatable-read strong-session-snapshot-isolation strong-causal";
    let anomalies = "G-nonadjacent-process causality-violation-realtime G-single-realtime";
    expect(fork, violated, anomalies);
    let flow = "p1 0-1 [[:r :x [1]] [:append :y 1]]
        p2 2-3 [[:r :y [1]]]
        p2 4-5 [[:append :x 1]]";
    expect(flow, "strong-session-read-committed", "G1c-process");
}

#[test]
fn set_anomalies_name_the_element() {
    let skew = "[[:r :x #{}] [:add :y 1]]\n [[:r :y #{}] [:add :x 1]]";
    expect(skew, "repeatable-read", "G2-item");
    let half = "[[:add :x 1] [:add :y 2]]\n [[:add :x 3]]\n [[:r :x #{1 3}] [:r :y nil]]";
    expect(half, "monotonic-atomic-view", "non-monotonic-read G-single");
    expect(
        "[[:add :x 1]]\n [[:add :x 3]]\n [[:r :x [3]]]\n [[:r :x #{1}]]",
        "repeatable-read snapshot-isolation",
        "G-nonadjacent",
    );
    expect(
        "[[:add :x 1]]\n [[:r :x #{1 7}]]",
        "read-uncommitted",
        "garbage-read",
    );
    let report = check(skew);
    assert_eq!(
        report.anomalies[0].steps[0],
        "T1 read :x without 1 before T2 added 1 to :x"
    );
}

#[test]
fn cycles_explain_each_step() {
    let report =
        check("[[:append :x 1]]\n [[:r :x [1]] [:r :y nil]]\n [[:append :y 1]]\n [[:r :y [1]] [:r :x nil]]");
    let [fork] = &report.anomalies[..] else {
        panic!("{:?}", report.anomalies)
    };
    assert_eq!(
        fork.cycle.as_deref(),
        Some("T1 -wr-> T2 -rw-> T3 -wr-> T4 -rw-> T1")
    );
    let steps = [
        "T2 read [1] from :x after T1 appended 1 to :x",
        "T2 read nil from :y before T3 appended 1 to :y",
        "T4 read [1] from :y after T3 appended 1 to :y",
        "T4 read nil from :x before T1 appended 1 to :x",
    ];
    assert_eq!(fork.steps, steps);
}

#[test]
fn each_step_names_the_relevant_read_of_a_key() {
    for reads in ["[:r :x [1]] [:r :x [1 2]]", "[:r :x [1 2]] [:r :x [1]]"] {
        let report = check(&format!(
            "[[:append :x 1]]\n [[:append :x 2]]\n [{reads} [:append :x 3]]"
        ));
        let lost = report
            .anomalies
            .iter()
            .find(|anomaly| anomaly.kind == AnomalyKind::LostUpdate);
        let steps = lost.unwrap().steps.join("; ");
        assert!(steps.contains("read [1] from :x before"), "{steps}");
        assert!(!steps.contains("read [1] from :x after"), "{steps}");
    }
}

#[test]
fn values_of_several_writers_are_decided_by_trying_each() {
    let report = check("[[:w :x 1]]\n [[:w :x 1]]\n [[:r :x 1]]");
    let held: Vec<&str> = report.strongest_held().iter().map(|level| level.name()).collect();
    assert_eq!(held, ["strict-serializable"]);
}

#[test]
fn an_element_of_several_writers_may_hide_writes_that_interleave() {
    let report = check(
        "[[:append :x 1]]
         [[:append :x 1]]
         [[:append :x 2] [:append :y 2]]
         [[:append :x 3] [:append :y 3]]
         [[:r :x [1 1 2 3]] [:r :y [3 2]]]",
    );
    assert_eq!(report.strongest_held(), []);
}

#[test]
fn a_read_with_a_wrong_version_may_hide_writes_that_interleave() {
    let report = check(
        "[[:w :x 1] [:w :y 1 9]]
         [[:w :x 2 8] [:w :y 2 8]]
         [[:r :x 1 9]]
         [[:r :x 1 7]]",
    );
    assert_eq!(report.strongest_held(), []);
}

#[test]
fn non_transactions_are_rejected() {
    for (line, why) in [
        ("[[:double :x 1]]", "a transaction cannot contain :double"),
        (
            "[[:r :x 1 :new]]",
            "the fourth element of a micro-op is its version",
        ),
        ("[[:r :x 1 2 3]]", "the value of a transaction must be a list"),
        (
            "[[:append :x 1] [:w :x 2]]",
            "the key :x is used as more than one type",
        ),
        ("[[:append :x 1] [:r :x 2]]", "a read of the list :x returned 2"),
    ] {
        let refused = check_levels(&calls(line), &Options::default()).expect_err("it is none");
        assert!(refused.why.starts_with(why), "{refused}");
    }
}
