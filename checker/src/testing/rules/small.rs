//! Small histories, each with what a rule must say of it.

use crate::Verdict;
use crate::call::Calls;
use crate::codec::{Content, Format, Imported, edn_value, read_bytes};
use crate::linearizable::Options;
use crate::model::{BadCall, BuiltIn, RuleReport, check_eventual, check_rule};

/// Ops one after the other: process, function, argument, kind of completion, and its value.
type Ops<'a> = &'a [(u32, &'a str, &'a str, &'a str, &'a str)];

fn text(ops: Ops<'_>) -> String {
    let pair = |(process, f, argument, kind, result): &(u32, &str, &str, &str, &str)| {
        format!(
            "{{:process {process} :type :invoke :f :{f} :value {argument}}}\n{{:process {process} :type :{kind} :f :{f} :value {result}}}\n"
        )
    };
    ops.iter().map(pair).collect()
}

fn read(text: &str, format: Format) -> (Calls, Imported) {
    let read = read_bytes(text.as_bytes(), format, "h").unwrap_or_else(|error| panic!("{error}: {text}"));
    match &read.content {
        Content::Calls(calls) => (calls.clone(), read),
        Content::Native(_) => panic!("{text}"),
    }
}

fn run_rule(model: BuiltIn, text: &str) -> RuleReport {
    let (calls, read) = read(text, Format::JepsenEdn);
    check_rule(&calls, read.marks(), model, &Options::default()).unwrap_or_else(|bad| panic!("{bad}: {text}"))
}

/// `valid`, `unknown`, or the kind of the violation.
fn outcome_of(report: &RuleReport) -> &'static str {
    match &report.verdict {
        Verdict::Valid => "valid",
        Verdict::Unknown(_) => "unknown",
        Verdict::Invalid(violation) => violation.kind,
    }
}

#[track_caller]
fn expect(model: BuiltIn, ops: Ops<'_>, expected: &str) {
    let report = run_rule(model, &text(ops));
    assert_eq!(outcome_of(&report), expected, "{report:?}");
}

#[test]
fn forks_are_found_whichever_keys_are_read_together() {
    let write = |key| (0, "txn", key, "ok", key);
    let read = |process, seen| (process, "txn", seen, "ok", seen);
    let writes = [write("[[:w 0 1]]"), write("[[:w 1 1]]"), write("[[:w 2 1]]")];
    for (reads, expected) in [
        // Of two readers one reads more.
        (
            &["[[:r 0 1] [:r 1 nil]]", "[[:r 2 nil] [:r 1 1] [:r 0 nil]]"][..],
            "long-fork",
        ),
        // Three readers in a circle, no two of whom read two keys in common.
        (
            &[
                "[[:r 0 1] [:r 1 nil]]",
                "[[:r 1 1] [:r 2 nil]]",
                "[[:r 2 1] [:r 0 nil]]",
            ],
            "long-fork",
        ),
        (
            &[
                "[[:r 0 1] [:r 1 nil]]",
                "[[:r 1 1] [:r 2 nil]]",
                "[[:r 2 1] [:r 0 1]]",
            ],
            "valid",
        ),
        (&["[[:r 0 nil] [:r 0 1]]"], "unrepeatable"),
        (&["[[:r 0 2]]"], "unexpected"),
    ] {
        let reads: Vec<_> = (1..)
            .zip(reads)
            .map(|(process, seen)| read(process, *seen))
            .collect();
        expect(BuiltIn::LongFork, &[&writes[..], &reads].concat(), expected);
    }
    // Read before anybody wrote it.
    expect(
        BuiltIn::LongFork,
        &[read(1, "[[:r 0 1]]"), write("[[:w 0 1]]")],
        "unexpected",
    );
}

#[test]
fn names_of_accounts_are_the_same_in_edn_and_json() {
    let lines = |balances: &str| {
        format!(
            "{{\"process\":0,\"type\":\"invoke\",\"f\":\"read\",\"value\":null}}\n{{\"process\":0,\"type\":\"ok\",\"f\":\"read\",\"value\":{balances}}}\n"
        )
    };
    for (initial, balances, expected) in [
        ("{0 10, 1 10}", r#"{"0":10,"1":10}"#, "valid"),
        ("{:0 10, :1 10}", r#"{"0":10,"1":10}"#, "valid"),
        ("{:a 10, :b 10}", r#"{"a":10,"b":10}"#, "valid"),
        ("{0 10, 1 10}", r#"{"0":10,"01":10}"#, "unknown-account"),
    ] {
        let (mut calls, read) = read(&lines(balances), Format::ElleJson);
        calls.initial = edn_value(initial);
        let report = check_rule(&calls, read.marks(), BuiltIn::Bank, &Options::default()).unwrap();
        assert_eq!(outcome_of(&report), expected, "{initial} {balances}: {report:?}");
    }
}

#[test]
fn logs_keep_their_names() {
    let one = (0, "send", "[[:send \"1\" 5]]", "ok", "[[:send \"1\" [0 5]]]");
    let other = (0, "send", "[[:send \"01\" 6]]", "ok", "[[:send \"01\" [0 6]]]");
    let same = (0, "send", "[[:send 1 6]]", "ok", "[[:send 1 [0 6]]]");
    expect(BuiltIn::Kafka, &[one, other], "unknown");
    expect(BuiltIn::Kafka, &[one, same], "inconsistent-offset");
}

#[test]
fn a_crash_resets_the_consumer_position() {
    let poll = (1, "poll", "[[:poll]]", "ok", "[[:poll {1 [[0 5] [1 6]]}]]");
    let sent = [
        (0, "send", "[[:send 1 5]]", "ok", "[[:send 1 [0 5]]]"),
        (0, "send", "[[:send 1 6]]", "ok", "[[:send 1 [1 6]]]"),
        (1, "assign", "[1]", "ok", "[1]"),
        poll,
    ];
    expect(BuiltIn::Kafka, &[&sent[..], &[poll]].concat(), "reordered");
    let crash = (1, "crash", "nil", "ok", "nil");
    expect(BuiltIn::Kafka, &[&sent[..], &[crash, poll]].concat(), "valid");
}

#[test]
fn an_echo_may_be_a_map_itself() {
    for (sent, result, expected) in [
        ("{:echo \"hi\"}", "{:echo \"hi\"}", "valid"),
        (
            "{:echo \"hi\"}",
            "{:type \"echo_ok\" :echo {:echo \"hi\"}}",
            "valid",
        ),
        ("{:echo \"hi\"}", "{:type \"echo_ok\" :echo \"hi\"}", "unknown"),
        ("{:echo \"hi\"}", "{:echo \"ho\"}", "changed"),
    ] {
        expect(BuiltIn::Echo, &[(0, "echo", sent, "ok", result)], expected);
    }
}

#[test]
fn without_ops_there_is_no_verdict() {
    let rules = BuiltIn::ALL.iter().filter(|model| model.has_rule());
    for model in rules {
        let report = check_rule(
            &Calls::default(),
            &Default::default(),
            *model,
            &Options::default(),
        );
        assert_eq!(outcome_of(&report.unwrap()), "unknown", "{model}");
    }
}

#[test]
fn a_watch_from_revision_zero_is_rejected() {
    let (calls, read) = read(&text(&[(0, "watch", "0", "ok", "[]")]), Format::JepsenEdn);
    let rejected = check_rule(&calls, read.marks(), BuiltIn::Watch, &Options::default()).unwrap_err();
    assert!(rejected.why.contains("revision 0"), "{rejected}");
}

fn eventual(model: BuiltIn, text: &str, options: &Options) -> Result<RuleReport, BadCall> {
    let (calls, read) = read(text, Format::JepsenEdn);
    check_eventual(&calls, read.marks(), model, options)
}

#[test]
fn enqueuing_nil_is_rejected() {
    let text = text(&[(0, "enqueue", "nil", "ok", "nil")]);
    let refused = eventual(BuiltIn::Queue, &text, &Options::default()).unwrap_err();
    assert!(refused.why.starts_with("enqueue of nil"), "{refused}");
}

#[test]
fn an_element_that_one_read_has_twice_is_missing_from_another() {
    let last = |process, all| {
        text(&[(process, "read", "nil", "ok", all)]).replace(":f :read", ":f :read :final? true")
    };
    let text = text(&[(0, "add", "1", "ok", "1")]) + &last(0, "[1 1]") + &last(1, "[]");
    let report = eventual(BuiltIn::Set, &text, &Options::default()).unwrap();
    assert!(report.counts.contains(&("missing", 1)), "{report:?}");
}

/// The totals that indeterminate additions allow are computed without storing each of them.
#[test]
fn large_additions_take_little_memory() {
    let unknown: Vec<String> = (1..=12).map(|more| format!("{more}000000000000")).collect();
    let adds: Vec<_> = unknown
        .iter()
        .map(|more| (0, "add", &**more, "info", "nil"))
        .collect();
    let small = Options {
        memory_limit_bytes: 1 << 20,
        ..Options::default()
    };
    for (seen, expected) in [("30000000000007", "valid"), ("30000000000008", "wrong-total")] {
        let counted = text(&adds) + &text(&[(1, "add", "7", "ok", "7"), (1, "read", "nil", "ok", seen)]);
        let counted = counted.replace(":f :read", ":f :read :final? true");
        let report = eventual(BuiltIn::Counter, &counted, &small).unwrap();
        assert_eq!(outcome_of(&report), expected, "{report:?}");
    }
    // Of so many the totals are not all looked at.
    let unknown: Vec<String> = (0..60).map(|bit| (1_i64 << bit).to_string()).collect();
    let adds: Vec<_> = unknown
        .iter()
        .map(|more| (0, "add", &**more, "info", "nil"))
        .collect();
    let counted = text(&adds) + &text(&[(1, "read", "nil", "ok", "123456789012345")]);
    let report = eventual(
        BuiltIn::Counter,
        &counted.replace(":f :read", ":f :read :final? true"),
        &Options::default(),
    );
    assert_eq!(outcome_of(&report.unwrap()), "unknown");
}
