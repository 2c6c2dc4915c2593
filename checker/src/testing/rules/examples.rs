//! Small histories on both sides of the rules for logs, watches and queues, and the helpers that build them.

mod convergence;
mod leases;

use std::fmt::Write as _;

use crate::Verdict;
use crate::codec::{Content, Format, read_bytes};
use crate::linearizable::Options;
use crate::model::{BuiltIn, RuleReport, check_calls, check_eventual, check_rule};

/// An op whose invocation has the value `requested`.
fn op(process: u32, f: &str, requested: &str, outcome: &str, result: &str) -> String {
    format!(
        "{{:process {process} :type :invoke :f :{f} :value {requested}}}\n{{:process {process} :type :{outcome} :f :{f} :value {result}}}\n"
    )
}

fn ok(process: u32, f: &str, value: &str) -> String {
    op(process, f, value, "ok", value)
}

fn info(process: u32, f: &str, value: &str) -> String {
    op(process, f, value, "info", value)
}

fn report(model: BuiltIn, ops: &[&str]) -> RuleReport {
    let read = read_bytes(ops.concat().as_bytes(), Format::JepsenEdn, "h").unwrap();
    let Content::Calls(calls) = &read.content else {
        panic!("it has no header")
    };
    let check = if model.has_rule() {
        check_rule
    } else {
        check_eventual
    };
    check(calls, read.marks(), model, &Options::default()).unwrap()
}

/// Whether the history is rejected as input of the rule.
fn is_rejected(model: BuiltIn, text: &str) -> bool {
    let Ok(read) = read_bytes(text.as_bytes(), Format::JepsenEdn, "h") else {
        return true;
    };
    let Content::Calls(calls) = &read.content else {
        panic!("it has no header")
    };
    check_rule(calls, read.marks(), model, &Options::default()).is_err()
}

/// `valid`, `unknown` or the kind of the violation.
fn verdict(model: BuiltIn, ops: &[&str]) -> &'static str {
    match report(model, ops).verdict {
        Verdict::Valid => "valid",
        Verdict::Unknown(_) => "unknown",
        Verdict::Invalid(found) => found.kind,
    }
}

fn kafka(ops: &[&str]) -> &'static str {
    verdict(BuiltIn::Kafka, ops)
}

fn send(log: u32, offset: u32, message: &str) -> String {
    op(
        0,
        "send",
        &format!("[[:send {log} {message}]]"),
        "ok",
        &format!("[[:send {log} [{offset} {message}]]]"),
    )
}

fn poll(process: u32, logs: &str) -> String {
    op(
        process,
        "poll",
        "[[:poll]]",
        "ok",
        &format!("[[:poll {{{logs}}}]]"),
    )
}

/// Assigns the logs, and seeks to their beginning.
fn rewind(process: u32, logs: &str) -> String {
    ok(process, "assign", &format!("{logs} :seek-to-beginning? true"))
}

#[test]
fn the_end_of_a_log_must_be_polled() {
    let sent = send(1, 0, ":a") + &send(1, 1, ":b") + &poll(1, "1 [[0 :a]]");
    assert_eq!(kafka(&[&sent]), "unknown");
    assert_eq!(kafka(&[&sent, &poll(1, "1 [[1 :b]]")]), "valid");
    assert_eq!(
        kafka(&[&sent, &poll(1, "1 [[1 :b]]"), &info(2, "send", "[[:send 1 :c]]")]),
        "valid"
    );
}

#[test]
fn only_a_successful_poll_delivers_a_message() {
    for outcome in ["fail", "info"] {
        let polled = send(1, 0, ":a") + &op(1, "poll", "[[:poll]]", outcome, "[[:poll {1 [[0 :a]]}]]");
        assert_eq!(kafka(&[&polled]), "unknown");
        assert_eq!(kafka(&[&polled, &poll(2, "1 [[0 :a]]")]), "valid");
    }
}

#[test]
fn the_final_polls_must_return_what_earlier_ones_did() {
    let (full, end) = (poll(2, "1 [[0 :a] [1 :b]]"), poll(2, ""));
    let read = send(1, 0, ":a") + &send(1, 1, ":b") + &full + &rewind(2, "[1]");
    assert_eq!(kafka(&[&read, &full, &end]), "valid");
    assert_eq!(kafka(&[&read, &poll(2, "1 [[0 :a]]"), &end]), "unknown");
    assert_eq!(kafka(&[&read, &end]), "unknown");
    assert_eq!(kafka(&[&read, &end, &full]), "valid");
    let failed = op(0, "send", "[[:send 2 :c]]", "fail", "[[:send 2 :c]]");
    assert_eq!(kafka(&[&read, &end, &failed]), "unknown");
    assert!(report(BuiltIn::Kafka, &[&read]).warnings[0].contains("not checked"));
    let unacknowledged = send(1, 0, ":a") + &info(5, "send", "[[:send 1 :b]]") + &full + &rewind(2, "[1]");
    assert_eq!(kafka(&[&unacknowledged, &full, &end]), "valid");
    assert_eq!(kafka(&[&unacknowledged, &poll(2, "1 [[0 :a]]"), &end]), "unknown");
}

#[test]
fn only_a_subscriber_may_move_and_only_between_polls() {
    let sent =
        send(1, 0, ":a") + &send(1, 1, ":b") + &send(1, 2, ":c") + &poll(3, "1 [[0 :a] [1 :b] [2 :c]]");
    let (subscribe, assign) = (ok(1, "subscribe", "[1]"), ok(1, "assign", "[1]"));
    let (first, last) = (poll(1, "1 [[0 :a]]"), poll(1, "1 [[2 :c]]"));
    let moved = report(
        BuiltIn::Kafka,
        &[&sent, &assign, &subscribe, &first, &last, &first],
    );
    assert_eq!(moved.verdict, Verdict::Valid);
    assert!(moved.warnings[0].contains("only within each poll"), "{moved:?}");
    assert_eq!(
        kafka(&[&sent, &subscribe, &poll(1, "1 [[0 :a] [2 :c]]")]),
        "skipped"
    );
    assert_eq!(
        kafka(&[&sent, &subscribe, &poll(1, "1 [[1 :b] [0 :a]]")]),
        "reordered"
    );
    assert_eq!(kafka(&[&sent, &subscribe, &assign, &first, &last]), "skipped");
    assert_eq!(
        kafka(&[&sent, &ok(2, "subscribe", "[1]"), &assign, &last, &first]),
        "reordered"
    );
    assert_eq!(
        kafka(&[&sent, &subscribe, &info(1, "assign", "[1]"), &last, &first]),
        "valid"
    );
}

#[test]
fn a_consumer_keeps_its_position_in_a_log_that_remains_assigned() {
    let sent =
        send(1, 0, ":a") + &send(1, 1, ":b") + &send(1, 2, ":c") + &poll(3, "1 [[0 :a] [1 :b] [2 :c]]");
    let (first, last) = (poll(1, "1 [[0 :a]]"), poll(1, "1 [[2 :c]]"));
    let assign = |logs| ok(1, "assign", logs);
    let after = |moves: &str, next: &str| kafka(&[&sent, &assign("[1]"), &first, moves, next]);
    assert_eq!(after(&assign("[2 1]"), &last), "skipped");
    assert_eq!(after(&assign("[2 1]"), &first), "reordered");
    assert_eq!(after(&assign("[2 1]"), &poll(1, "1 [[1 :b]]")), "valid");
    assert_eq!(after(&(assign("[2]") + &assign("[1]")), &last), "valid");
    assert_eq!(
        after(&(ok(1, "subscribe", "[1]") + &assign("[1]")), &last),
        "valid"
    );
    assert_eq!(after(&rewind(1, "[1]"), &first), "valid");
}

#[test]
fn an_indeterminate_transaction_commits_all_of_its_sends_or_none() {
    let steps = "[[:send 1 :a] [:send 2 :b]]";
    let (placed, unplaced) = (
        op(5, "txn", steps, "info", "[[:send 1 [0 :a]] [:send 2 [0 :b]]]"),
        info(5, "txn", steps),
    );
    let (first, from_middle) = (poll(1, "1 [[0 :a]]"), send(2, 1, ":c") + &poll(2, "2 [[1 :c]]"));
    let later = rewind(2, "[2]") + &from_middle;
    for txn in [&placed, &unplaced] {
        assert_eq!(kafka(&[txn, &later]), "valid");
        assert_eq!(
            kafka(&[txn, &first, &poll(3, "2 [[0 :b]]"), &from_middle]),
            "valid"
        );
        assert_eq!(kafka(&[txn, &first, &from_middle]), "unknown");
        assert_eq!(kafka(&[txn, &first]), "unknown");
        assert_eq!(kafka(&[txn, &first, &later]), "torn");
    }
    // It may have committed after the later send.
    assert_eq!(kafka(&[&unplaced, &later, &first]), "unknown");
    assert_eq!(
        kafka(&[&placed, &first, &send(2, 0, ":c"), &poll(2, "2 [[0 :c]]")]),
        "inconsistent-offset"
    );
    assert_eq!(
        kafka(&[
            &info(5, "txn", "[[:send 1 :a] [:send 1 :b]]"),
            &rewind(1, "[1]"),
            &poll(1, "1 [[1 :b]]")
        ]),
        "torn"
    );
    // Another send explains the message that was polled.
    assert_eq!(
        kafka(&[&placed, &info(6, "send", "[[:send 1 :a]]"), &first, &later]),
        "valid"
    );
}

#[test]
fn the_sends_of_an_indeterminate_transaction_keep_their_order() {
    let txn = send(2, 0, ":c") + &poll(2, "2 [[0 :c]]") + &info(5, "txn", "[[:send 1 :a] [:send 1 :b]]");
    assert_eq!(kafka(&[&txn, &poll(1, "1 [[0 :a] [1 :b]]")]), "valid");
    assert_eq!(kafka(&[&txn, &poll(1, "1 [[0 :b] [1 :a]]")]), "reordered");
    let half = op(
        5,
        "txn",
        "[[:send 1 :a] [:send 1 :b]]",
        "info",
        "[[:send 1 [1 :a]] [:send 1 :b]]",
    );
    assert_eq!(kafka(&[&half, &poll(1, "1 [[0 :b] [1 :a]]")]), "reordered");
}

#[test]
fn transactions_do_not_poll_each_other_in_a_cycle() {
    let invoke = |process: u32| {
        format!("{{:process {process} :type :invoke :f :txn :value [[:send {process} :m] [:poll]]}}\n")
    };
    let complete = |process: u32, polled: Option<u32>| {
        let polled = polled.map_or(String::new(), |log| format!("{log} [[0 :m]]"));
        format!(
            "{{:process {process} :type :ok :f :txn :value [[:send {process} [0 :m]] [:poll {{{polled}}}]]}}\n"
        )
    };
    let (all, read) = (invoke(1) + &invoke(2) + &invoke(3), poll(4, "1 [[0 :m]]"));
    let chain = complete(1, Some(2)) + &complete(2, Some(3));
    assert_eq!(kafka(&[&all, &chain, &complete(3, None), &read]), "valid");
    assert_eq!(kafka(&[&all, &chain, &complete(3, Some(1))]), "G1c");
    // The first returns before the third, on which it depends through the second, begins.
    let late = invoke(3) + &complete(3, None) + &complete(2, Some(3));
    assert_eq!(
        kafka(&[&invoke(1), &invoke(2), &complete(1, Some(2)), &late, &read]),
        "G1c"
    );
}

#[test]
fn a_final_watch_must_reach_the_last_acknowledged_change() {
    let read = op(0, "put", "[nil 1 7]", "ok", "[1 1 7]") + &op(1, "watch", "1", "ok", "[[1 1 7]]");
    let last = |changes| op(1, "watch", "1 :final? true", "ok", changes);
    assert_eq!(verdict(BuiltIn::Watch, &[&read, &last("[]")]), "unknown");
    let later = op(0, "put", "[nil 1 8]", "ok", "[2 1 8]");
    let warnings = |ops: &[&str]| report(BuiltIn::Watch, ops).warnings.len();
    assert_eq!((warnings(&[&read]), warnings(&[&read, &later])), (0, 1));
    assert_eq!(
        verdict(BuiltIn::Watch, &[&read, &last("[]"), &last("[[1 1 7]]")]),
        "valid"
    );
}

#[test]
fn a_pass_needs_every_final_watcher_and_no_unexplained_cancellation() {
    let puts = op(0, "put", "[nil 1 7]", "ok", "[1 1 7]") + &op(0, "put", "[nil 1 8]", "ok", "[2 1 8]");
    let last = |process, outcome, changes| op(process, "watch", "2 :final? true", outcome, changes);
    let watch = |more: &[&str]| {
        verdict(
            BuiltIn::Watch,
            &[&puts, &more.concat(), &last(1, "ok", "[[2 1 8]]")],
        )
    };
    assert_eq!(watch(&[&last(2, "ok", "[]")]), "unknown");
    assert_eq!(watch(&[&last(2, "ok", "[]"), &last(2, "info", "nil")]), "valid");
    assert_eq!(
        watch(&[&op(2, "watch", "1 :final? true", "ok", "[[1 1 7]]")]),
        "valid"
    );
    let cancelled = op(2, "watch", "1", "ok", "[[:compacted 2]]");
    assert_eq!(watch(&[&cancelled]), "unknown");
    assert_eq!(watch(&[&ok(0, "compact", "2"), &cancelled]), "valid");
    assert_eq!(
        watch(&[&op(3, "watch", "1", "ok", "[[1 1 7]]"), &cancelled]),
        "valid"
    );
}

#[test]
fn a_delete_writes_nil_and_an_absent_counter_is_zero() {
    let keyed = |process, f, requested: &str, result: &str| {
        op(
            process,
            f,
            &format!("{requested} :key 1"),
            "ok",
            &format!("{result} :key 1"),
        )
    };
    let is_valid = |model, ops: &[&str]| {
        let read = read_bytes(ops.concat().as_bytes(), Format::JepsenEdn, "h").unwrap();
        let Content::Calls(calls) = read.content else {
            panic!("it has no header")
        };
        matches!(
            check_calls(&calls, model, &Options::default()).unwrap().verdict,
            Verdict::Valid
        )
    };
    let (absent, present) = (keyed(1, "read", "nil", "nil"), keyed(1, "read", "nil", "5"));
    for model in [BuiltIn::Register, BuiltIn::CasRegister, BuiltIn::Kv] {
        let deleted = keyed(0, "write", "5", "5") + &keyed(0, "delete", "nil", "nil");
        assert!(is_valid(model, &[&deleted, &absent]) && !is_valid(model, &[&deleted, &present]));
    }
    let add = keyed(0, "add", "5", "5");
    assert!(
        is_valid(BuiltIn::Counter, &[&absent, &add, &present])
            && !is_valid(BuiltIn::Counter, &[&add, &absent])
    );
}

#[test]
fn watches_have_deletes_notifications_and_keys_of_any_type() {
    let put = op(0, "put", r#"[nil "a" 7]"#, "ok", r#"[1 "a" 7]"#);
    let delete = |outcome, result| op(1, "delete", r#"[nil "a" nil]"#, outcome, result);
    let deleted = delete("ok", r#"[2 "a" nil]"#);
    for (from, events, expected) in [
        (
            "1",
            r#"[[1 "a" 7] [:progress 1] [2 "a" nil] [:progress 9]]"#,
            "valid",
        ),
        ("1", "[[:compacted 2]]", "valid"),
        ("5", "[[:progress 2]]", "valid"),
        ("1", r#"[[2 "a" nil]]"#, "missed-change"),
        ("1", r#"[[1 "a" 7] [:progress 2]]"#, "premature-progress"),
        ("2", r#"[[:progress 2] [2 "a" nil]]"#, "premature-progress"),
        ("5", r#"[[2 "a" nil]]"#, "disordered-changes"),
        ("1", r#"[[1 "a" nil]]"#, "contradicting-changes"),
        ("3", r#"[[3 "a" nil]]"#, "repeated-change"),
        ("3", r#"[[3 "b" nil]]"#, "unexpected-change"),
    ] {
        let ops: [&str; 4] = [
            &put,
            &deleted,
            &ok(0, "compact", "2"),
            &op(2, "watch", from, "ok", events),
        ];
        assert_eq!(verdict(BuiltIn::Watch, &ops), expected, "{events}");
    }
    let miss = ok(3, "delete", r#"[nil "a" nil]"#);
    assert_eq!(verdict(BuiltIn::Watch, &[&put, &miss]), "missing-key");
    assert_eq!(verdict(BuiltIn::Watch, &[&miss, &put]), "valid");
    assert_eq!(verdict(BuiltIn::Watch, &[&put, &deleted, &miss]), "valid");
    assert_eq!(
        verdict(BuiltIn::Watch, &[&delete("info", "nil"), &put, &miss]),
        "valid"
    );
}

#[test]
fn an_indeterminate_dequeue_accounts_for_one_element() {
    let (sent, timeout) = (ok(0, "enqueue", "1") + &ok(0, "enqueue", "2"), |process| {
        info(process, "dequeue", "nil")
    });
    let (empty, queue) = (ok(1, "dequeue", "nil"), |ops: &[&str]| {
        verdict(BuiltIn::Queue, ops)
    });
    assert_eq!(queue(&[&sent, &timeout(2), &empty]), "lost");
    assert_eq!(queue(&[&sent, &timeout(2), &timeout(3), &empty]), "unknown");
    // An element may arrive after a dequeue has found the queue empty.
    let late = op(1, "dequeue", "nil", "ok", "1");
    assert_eq!(queue(&[&sent, &empty, &late, &timeout(3)]), "unknown");
    assert_eq!(queue(&[&sent, &empty, &late]), "unknown");
    assert_eq!(queue(&[&sent, &empty, &late, &empty]), "lost");
    assert_eq!(queue(&[&sent, &late, &empty, &late]), "lost");
}

#[test]
fn an_impossible_empty_response_is_found_without_a_search() {
    for (model, insert, remove) in [
        (BuiltIn::FifoQueue, "enqueue", "dequeue"),
        (BuiltIn::Stack, "push", "pop"),
    ] {
        for values in [40, 7] {
            let mut text = String::new();
            for outcome in ["invoke", "ok"] {
                for process in 0..40 {
                    writeln!(
                        text,
                        "{{:process {process} :type :{outcome} :f :{insert} :value {}}}",
                        process % values
                    )
                    .unwrap();
                }
            }
            text += &(info(40, remove, "nil") + &info(41, remove, "nil") + &ok(42, remove, "nil"));
            let Content::Calls(calls) = read_bytes(text.as_bytes(), Format::JepsenEdn, "h")
                .unwrap()
                .content
            else {
                panic!("it has no header")
            };
            let options = Options {
                memory_limit_bytes: 16 << 20,
                ..Options::default()
            };
            let Verdict::Invalid(found) = check_calls(&calls, model, &options).unwrap().verdict else {
                panic!("{model} with {values} values")
            };
            assert!(
                found.culprit == 42 && found.reason.contains("can have removed only 2"),
                "{found:?}"
            );
        }
    }
}

#[test]
fn a_history_that_cannot_violate_its_rule_is_unknown() {
    let read = |value| op(1, "read", "nil", "ok", value).repeat(2);
    let polled = poll(1, "1 [[0 :a]]");
    let bank = |key: u32| op(1, "read", &format!("nil :key {key}"), "ok", "{:a 0}").repeat(2);
    let txn = |value: &str| {
        ok(0, "txn", "[[:w 1 5]]") + &op(1, "txn", "[[:r 1 nil]]", "ok", &format!("[[:r 1 {value}]]"))
    };
    for (model, weak, strong) in [
        (BuiltIn::Bank, read("{}"), read("{:a 0}")),
        (
            BuiltIn::Bank,
            bank(1) + &info(2, "read", "nil :key 2"),
            bank(1) + &bank(2),
        ),
        (
            BuiltIn::CausalReverse,
            ok(0, "add", "5") + &read("[]"),
            ok(0, "add", "5") + &read("[5]"),
        ),
        (BuiltIn::LongFork, txn("nil"), txn("5")),
        (BuiltIn::Sequential, read("[1 [nil nil]]"), read("[1 [nil :a]]")),
        (
            BuiltIn::Kafka,
            info(0, "send", "[[:send 1 :a]]") + &polled,
            send(1, 0, ":a") + &polled,
        ),
    ] {
        let verdict = |text: &str| report(model, &[text]).verdict;
        assert!(matches!(verdict(&weak), Verdict::Unknown(_)), "{model}");
        assert_eq!(verdict(&strong), Verdict::Valid, "{model}");
    }
}

#[test]
fn a_duplicate_id_names_each_of_its_keys() {
    let generate = |key| op(key, "generate", &format!("nil :key {key}"), "ok", "7");
    let Verdict::Invalid(found) = report(BuiltIn::UniqueIds, &[&generate(1), &generate(2)]).verdict else {
        panic!("IDs are unique across keys")
    };
    assert!(
        found
            .counterexample
            .reason
            .ends_with("process 1 on key 1, process 2 on key 2")
    );
}

#[test]
fn set_full_needs_a_stable_element_of_each_key() {
    let add = |key: u32| ok(0, "add", &format!("5 :key {key}"));
    let read = |key: u32| op(1, "read", &format!("nil :key {key}"), "ok", "[5]");
    let first = add(1) + &read(1);
    assert_eq!(verdict(BuiltIn::SetFull, &[&first, &add(2)]), "unknown");
    assert_eq!(verdict(BuiltIn::SetFull, &[&first, &add(2), &read(2)]), "valid");
    assert_eq!(
        verdict(BuiltIn::SetFull, &[&first, &info(2, "add", "5 :key 2")]),
        "valid"
    );
}

#[test]
fn a_watch_of_only_some_keys_is_rejected() {
    let put = |key: u32| {
        op(
            0,
            "put",
            &format!("[nil {key} 7] :key {key}"),
            "ok",
            &format!("[{key} {key} 7]"),
        )
    };
    let watch = |key: &str, events: &str| {
        op(
            1,
            "watch",
            &format!("1 :key {key}"),
            "ok",
            &format!("{events} :key {key}"),
        )
    };
    let (puts, first, second, both) = (put(1) + &put(2), "[[1 1 7]]", "[[2 2 7]]", "[[1 1 7] [2 2 7]]");
    let rejects = |ops: &[&str]| is_rejected(BuiltIn::Watch, &ops.concat());
    assert!(rejects(&[&puts, &watch("2", second)]));
    assert!(rejects(&[&puts, &watch(":low", first), &watch(":high", second)]));
    assert!(rejects(&[&put(1), &watch("2", "[[:progress 1]]")]));
    let after = |watches: String| verdict(BuiltIn::Watch, &[&puts, &watches]);
    assert_eq!(after(watch("1", both)), "valid");
    assert_eq!(after(watch(":a", both) + &watch(":b", both)), "valid");
    assert_eq!(after(watch(":all", second)), "missed-change");
    assert_eq!(
        after(watch("1", "[[1 1 7] [2 2 7] [3 1 9]]")),
        "unexpected-change"
    );
}

#[test]
fn a_broadcast_or_send_that_returns_false_is_rejected() {
    for (model, f, value) in [
        (BuiltIn::Broadcast, "broadcast", "5"),
        (BuiltIn::Kafka, "send", "[[:send 1 :a]]"),
    ] {
        assert!(is_rejected(model, &op(0, f, value, "ok", "false")), "{f}");
        assert!(!is_rejected(model, &op(0, f, value, "fail", "false")), "{f}");
        assert!(!is_rejected(model, &op(0, f, value, "ok", "true")), "{f}");
    }
}
