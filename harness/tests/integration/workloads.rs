//! `check` of workloads as Jepsen and Maelstrom write them: each is found out from its ops, and judged as what it is.

use serde_json::Value;

use crate::support;

/// A history of ops, each invoked and completed at once: process, function, argument, kind of completion, and its value.
fn history(ops: &[(u32, &str, &str, &str, &str)]) -> String {
    let pair = |(process, f, argument, kind, answer): &(u32, &str, &str, &str, &str)| {
        format!(
            "{{:process {process} :type :invoke :f :{f} :value {argument}}}\n{{:process {process} :type :{kind} :f :{f} :value {answer}}}\n"
        )
    };
    ops.iter().map(pair).collect()
}

fn check(options: &[&str], history: &str) -> (Option<i32>, Value, String) {
    let found = support::output_of(&[&["check", "--json"], options, &["-"]].concat(), history);
    let told = String::from_utf8_lossy(&found.stdout);
    let line = serde_json::from_str(&told).unwrap_or_else(|error| panic!("{error}: {found:?}"));
    (
        found.status.code(),
        line,
        String::from_utf8_lossy(&found.stderr).into_owned(),
    )
}

/// What must come out: the model, the verdict, and the beginning of the reason.
#[track_caller]
fn expect(
    options: &[&str],
    ops: &[(u32, &str, &str, &str, &str)],
    (model, verdict, reason): (&str, &str, &str),
) -> Value {
    let (_, line, _) = check(options, &history(ops));
    assert_eq!(
        (&line["model"], &line["verdict"]),
        (&model.into(), &verdict.into()),
        "{line}"
    );
    assert!(line["reason"].as_str().unwrap().starts_with(reason), "{line}");
    line
}

#[test]
fn transactions_are_told_by_their_value() {
    let long_fork = [
        (0, "write", "[[:w 0 1]]", "ok", "[[:w 0 1]]"),
        (
            1,
            "read",
            "[[:r 0 nil] [:r 1 nil]]",
            "ok",
            "[[:r 0 1] [:r 1 nil]]",
        ),
        (0, "write", "[[:w 1 1]]", "ok", "[[:w 1 1]]"),
    ];
    expect(&[], &long_fork, ("multi-register", "valid", ""));
    let stale = (
        2,
        "read",
        "[[:r 1 nil] [:r 0 nil]]",
        "ok",
        "[[:r 1 1] [:r 0 nil]]",
    );
    let forked = [&long_fork[..], &[stale]].concat();
    expect(
        &[],
        &forked,
        ("multi-register", "invalid", "process 2 read nil from 0"),
    );
    let reason = "process 1 saw the write to 0 but not to 1, process 2 the write to 1 but not to 0";
    let line = expect(
        &["--model", "long-fork"],
        &forked,
        ("long-fork", "invalid", reason),
    );
    assert_eq!(line["consistency"], "own-rule");
    assert_eq!(line["explanation"]["counts"]["long-fork"], 1);
    let append = [
        (0, "append", "[[:append 1 2]]", "ok", "[[:append 1 2]]"),
        (0, "read", "[[:r 1 nil]]", "ok", "[[:r 1 [2]]]"),
    ];
    expect(&[], &append, ("list-append", "valid", ""));
}

#[test]
fn a_set_is_told_from_a_register_by_what_is_read() {
    let written = [(0, "write", "1", "ok", "1"), (0, "write", "2", "ok", "2")];
    let with = |answer: &'static str| [&written[..], &[(1, "read", "nil", "ok", answer)]].concat();
    expect(&[], &with("#{1 2}"), ("set", "valid", ""));
    expect(&[], &with("[2 1]"), ("set", "valid", ""));
    expect(
        &[],
        &with("[2 1 2]"),
        ("set", "invalid", "process 1's read has 2 twice"),
    );
    expect(&[], &with("#{2}"), ("set", "invalid", "process 1's read lacks 1"));
    let reversed = "process 1's read lacks 1, though it has that of process 0's write 2";
    expect(
        &["--model", "causal-reverse"],
        &with("#{2}"),
        ("causal-reverse", "invalid", reversed),
    );
    expect(
        &["--model", "causal-reverse"],
        &with("#{1}"),
        ("causal-reverse", "valid", ""),
    );
    // Nobody can tell what this is.
    for options in [&[][..], &["--model=register"]] {
        let (code, line, _) = check(options, &history(&with("[0 [1 3]]")));
        assert_eq!(code, Some(2), "{line}");
        let error = line["error"].as_str().unwrap();
        assert!(
            error.contains("returned [0 [1 3]], but only single values were written"),
            "{error}"
        );
    }
}

#[test]
fn an_element_that_is_read_twice_is_in_no_set() {
    let read = (1, "read", "nil", "ok", "[1 1]");
    let ops = [(0, "add", "1", "ok", "1"), read];
    expect(
        &[],
        &ops,
        (
            "set",
            "invalid",
            "process 1's read has 1 twice, but a set has no duplicates",
        ),
    );
    // Also where elements are removed, which takes a search.
    let ops = [(0, "add", "1", "ok", "1"), (0, "remove", "2", "ok", "2"), read];
    expect(
        &[],
        &ops,
        (
            "set",
            "invalid",
            "process 1's read has 1 twice, but a set has no duplicates",
        ),
    );
    expect(
        &["--consistency=eventual", "--model=set"],
        &ops[..1],
        ("set", "unknown", "no read began"),
    );
}

#[test]
fn a_bank_keeps_its_total() {
    let transfer = "{:from 0 :to 1 :amount 15}";
    let read = |answer: &'static str| (0, "read", "nil", "ok", answer);
    let ops = |last: &'static str| {
        [
            (2, "transfer", "{:from 0 :to 0 :amount 1}", "ok", "nil"),
            read("{0 10 1 10}"),
            (1, "transfer", transfer, "info", "nil"),
            read(last),
        ]
    };
    expect(&[], &ops("{0 10 1 10}"), ("bank", "valid", ""));
    expect(
        &[],
        &ops("{0 -4 1 25}"),
        ("bank", "invalid", "process 0's read sums to 21, not 20"),
    );
    expect(
        &[],
        &ops("{0 -5 1 25}"),
        (
            "bank",
            "unknown",
            "process 0 read -5 in account 0; the history does not show whether that is allowed",
        ),
    );
    expect(
        &["--model=bank"],
        &ops("{0 -5 1 25}"),
        ("bank", "invalid", "process 0 read -5 in account 0"),
    );
    expect(
        &["--model=overdraft-bank"],
        &ops("{0 -5 1 25}"),
        ("overdraft-bank", "valid", ""),
    );
    expect(
        &["--initial=30"],
        &ops("{0 10 1 10}"),
        ("bank", "invalid", "process 0's read sums to 20, not 30"),
    );
    let accounts = ["--initial", "{0 20}"];
    expect(
        &accounts,
        &ops("{0 10 1 10}"),
        ("bank", "invalid", "process 0 read account 1, which never existed"),
    );
    expect(
        &[],
        &ops("{0 10 1 nil}"),
        ("bank", "invalid", "process 0 read no balance for account 1"),
    );
}

#[test]
fn ids_echoes_and_exclusive_insertions_have_their_rules() {
    let generate = |process, id| (process, "generate", "nil", "ok", id);
    let ids = [
        generate(0, "7"),
        generate(1, "8"),
        generate(2, "7"),
        generate(3, "7"),
    ];
    expect(&[], &ids[..2], ("unique-ids", "valid", ""));
    let line = expect(&[], &ids, ("unique-ids", "invalid", "7 was generated 3 times"));
    assert_eq!(
        (
            &line["explanation"]["counts"]["duplicated"],
            &line["explanation"]["counts"]["generated"]
        ),
        (&1.into(), &4.into())
    );
    let echo = |text| [(0, "echo", "\"hello 3\"", "ok", text)];
    expect(
        &[],
        &echo("{:type \"echo_ok\", :echo \"hello 3\"}"),
        ("echo", "valid", ""),
    );
    expect(
        &[],
        &echo("{:type \"echo_ok\", :echo \"hello 4\"}"),
        ("echo", "invalid", "process 0 sent"),
    );
    let insert = |process, ids| (process, "insert", ids, "ok", ids);
    let both = [insert(0, "[1 [4 nil]]"), insert(1, "[1 [nil 5]]")];
    expect(&[], &both, ("adya-g2", "invalid", "process 0's insert"));
    expect(&[], &both[..1], ("adya-g2", "valid", ""));
}

#[test]
fn logs_tell_what_was_seen_with_each_finding() {
    let send = |process, kind, step, told| (process, "send", step, kind, told);
    let poll = |process, told| (process, "poll", "[[:poll]]", "ok", told);
    let a = send(0, "ok", "[[:send :x 1]]", "[[:send :x [0 1]]]");
    let b = send(0, "ok", "[[:send :x 2]]", "[[:send :x [1 2]]]");
    let whole = [
        a,
        b,
        poll(1, "[[:poll {:x [[0 1] [1 2]]}]]"),
        (1, "crash", "nil", "info", "nil"),
    ];
    let line = expect(&[], &whole, ("kafka", "valid", ""));
    assert_eq!(
        (
            &line["explanation"]["counts"]["acknowledged"],
            &line["explanation"]["counts"]["polled"]
        ),
        (&2.into(), &2.into())
    );
    let failed = send(0, "fail", "[[:send :x 1]]", "[[:send :x 1]]");
    let cases: [(&[_], &str); 8] = [
        (
            &[failed, poll(1, "[[:poll {:x [[0 1]]}]]")],
            "message 1 of log :x should not be there: process 1's poll returned it, though process 0's send of it had failed",
        ),
        (
            &[a, poll(1, "[[:poll {:x [[0 1] [1 7]]}]]")],
            "message 7 of log :x should not be there: process 1's poll returned it, but it was never sent",
        ),
        (
            &[a, b, poll(1, "[[:poll {:x [[1 2]]}]]")],
            "message 1 of log :x was lost: process 0's send was acknowledged at offset 0, but no poll \
             returned it, though process 1's poll advanced to offset 1",
        ),
        (
            &[a, send(2, "ok", "[[:send :x 3]]", "[[:send :x [0 3]]]")],
            "log :x has several messages at offset 0: 1 by process 0's send, and 3 by process 2's send",
        ),
        (
            &[a, poll(1, "[[:poll {:x [[0 1] [1 1]]}]]")],
            "message 1 of log :x appears 2 times, though it was sent once: at offset 0 by process 0's send, \
             and at 1 by process 1's poll",
        ),
        (
            &[b, send(2, "ok", "[[:send :x 3]]", "[[:send :x [0 3]]]")],
            "log :x is out of order: the message that process 2's send sent is at offset 0, though process \
             0's send had received offset 1 before that send began",
        ),
        (
            &[a, b, poll(1, "[[:poll {:x [[1 2] [0 1]]}]]")],
            "log :x was read backwards: process 1's poll returned offset 0 after offset 1",
        ),
        (
            &[(
                0,
                "txn",
                "[[:send :x 1] [:poll]]",
                "ok",
                "[[:send :x [0 1]] [:poll {:x [[0 1]]}]]",
            )],
            "message 1 of log :x was read too early: process 0's txn returned it, which had sent it itself \
             and not yet committed",
        ),
    ];
    for (ops, reason) in cases {
        expect(&[], ops, ("kafka", "invalid", reason));
    }
    // Whether the poll that never returned took the first message, nobody knows.
    let hidden = [
        a,
        b,
        (2, "poll", "[[:poll]]", "info", "nil"),
        poll(1, "[[:poll {:x [[1 2]]}]]"),
    ];
    expect(
        &[],
        &hidden,
        (
            "kafka",
            "unknown",
            "message 1 of log :x may be lost: process 0's send was acknowledged at offset 0",
        ),
    );
}

#[test]
fn sets_and_counters_may_be_late_but_not_in_the_end() {
    let eventual = ["--consistency=eventual"];
    let add = (0, "add", "3", "ok", "3");
    let read = |answer| (1, "read", "nil", "ok", answer);
    let late = [add, read("[]"), read("[3]")];
    expect(&[], &late, ("set", "invalid", "process 1's read lacks 3"));
    let line = expect(&eventual, &late, ("set", "valid", ""));
    assert_eq!(line["consistency"], "eventual");
    expect(
        &eventual,
        &late[..2],
        ("set", "unknown", "process 1's last read lacks 3"),
    );
    expect(
        &eventual,
        &[add, read("[3 4]")],
        (
            "set",
            "invalid",
            "process 1's read has 4, which no op could have added",
        ),
    );
    let broadcast = [(0, "broadcast", "3", "ok", "3"), read("[]")];
    expect(
        &[],
        &broadcast,
        ("broadcast", "unknown", "process 1's last read lacks 3"),
    );
    let finals = history(&broadcast).replace(":f :read", ":f :read :final? true");
    let (code, line, _) = check(&[], &finals);
    assert_eq!((code, &line["model"]), (Some(1), &"broadcast".into()), "{line}");
    assert_eq!(line["explanation"]["counts"]["lost"], 1, "{line}");
    let (put, take) = ((0, "enqueue", "3", "ok", "3"), (1, "dequeue", "nil", "ok", "nil"));
    let queue = ["--consistency=eventual", "--model=queue"];
    let reason = "process 0's enqueue 3 was acknowledged, but 3 was never dequeued, though process 1 found the queue \
         empty";
    expect(&queue, &[put, take], ("queue", "invalid", reason));
    expect(
        &queue,
        &[put],
        ("queue", "unknown", "process 0's enqueue 3 was acknowledged"),
    );
    expect(&eventual, &[add, read("0"), read("3")], ("counter", "valid", ""));
    expect(
        &eventual,
        &[add, read("4")],
        ("counter", "invalid", "process 1 read 4"),
    );
}

#[test]
fn what_cannot_be_judged_is_refused_by_name() {
    let refused = |options: &[&str], ops: &[(u32, &str, &str, &str, &str)], why: &str| {
        let (code, line, _) = check(options, &history(ops));
        assert_eq!(code, Some(2), "{line}");
        assert!(line["error"].as_str().unwrap().contains(why), "{why}: {line}");
    };
    let generate = [(0, "generate", "nil", "ok", "7")];
    refused(
        &[],
        &[(0, "read-init", "nil", "ok", "0")],
        "Jepsen's `causal` test",
    );
    refused(
        &["--consistency=eventual"],
        &generate,
        "`eventual` applies only to registers, sets, counters and",
    );
    refused(&["--consistency=session"], &generate, "has its own rule");
    refused(
        &["--model=bank"],
        &generate,
        "the model `bank` has no `generate`, only transfer and read",
    );
}
