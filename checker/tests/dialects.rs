//! How the histories of other tools look that people really have: of Jepsen's own tests, of Knossos' examples and of Elle's.

use splitbrain_checker::Verdict;
use splitbrain_checker::call::Calls;
use splitbrain_checker::codec::{Content, Format, Imported, read_from};
use splitbrain_checker::history::Warning;
use splitbrain_checker::linearizable::{Options, check_linearizable};
use splitbrain_checker::model::{BuiltIn, check_calls};

fn read(text: &str) -> Result<Imported, String> {
    read_from(text.as_bytes(), None, "h").map_err(|error| error.to_string())
}

fn calls(text: &str) -> Calls {
    match read(text)
        .unwrap_or_else(|error| panic!("{error}: {text}"))
        .content
    {
        Content::Calls(calls) => calls,
        Content::Native(_) => panic!("no header: {text}"),
    }
}

fn holds(text: &str) -> bool {
    let calls = calls(text);
    let model = BuiltIn::of_calls(&calls).expect("the ops tell");
    match check_calls(&calls, model, &Options::default()).unwrap().verdict {
        Verdict::Valid => true,
        Verdict::Invalid(_) => false,
        other => panic!("{other:?}"),
    }
}

/// A write of 1, and a read of `seen`, whose events have these times.
fn write_then_read(seen: &str, times: [u64; 4]) -> String {
    let [a, b, c, d] = times;
    format!(
        "{{:process 0 :type :invoke :f :write :value 1 :time {a}}}\n{{:process 0 :type :ok :f :write :value 1 :time {b}}}\n\
         {{:process 1 :type :invoke :f :read :time {c}}}\n{{:process 1 :type :ok :f :read :value {seen} :time {d}}}\n"
    )
}

#[test]
fn events_at_one_time_are_in_the_order_of_the_file() {
    for times in [[0; 4], [1_000_000, 2_000_000, 2_000_000, 3_000_000]] {
        assert!(holds(&write_then_read("1", times)));
        assert!(!holds(&write_then_read("nil", times)), "{times:?}");
    }
    let event = |kind: &str, process: u64, f: &str, value: &str| {
        format!("{{\"time\":5,\"type\":\"{kind}\",\"process\":{process},\"f\":\"{f}\",\"key\":7{value}}}\n")
    };
    let native = [
        "{\"splitbrain\":\"history\",\"version\":1,\"model\":\"register\"}\n".to_owned(),
        event("invoke", 0, "write", ",\"value\":1"),
        event("ok", 0, "write", ",\"value\":1"),
        event("invoke", 1, "read", ""),
        event("ok", 1, "read", ",\"value\":null"),
    ];
    let Content::Native(parsed) = read(&native.concat()).unwrap().content else {
        panic!("it has a header")
    };
    let report = check_linearizable(&parsed.history, &Options::default());
    assert!(report.verdict.is_invalid());
}

#[test]
fn out_of_order_timestamps_are_ignored() {
    // By these the read would have begun before the write returned.
    let text = write_then_read("nil", [10, 2_000, 1_500, 3_000]);
    assert!(!holds(&text));
    assert_eq!(read(&text).unwrap().warnings, [Warning::Overtaken { line: 3 }]);
    // However far: the order of the file counts.
    let text = write_then_read("nil", [10, 7_000_000_000, 2_000_000_000, 8_000_000_000]);
    assert!(!holds(&text));
    assert_eq!(read(&text).unwrap().warnings, [Warning::Overtaken { line: 3 }]);
    // But the clock of one process is one clock.
    let error = read(&write_then_read("1", [10, 9, 11, 12])).unwrap_err();
    assert!(error.starts_with("h:2: time goes backward"), "{error}");
}

#[test]
fn a_cas_that_failed_for_another_reason_compared_nothing() {
    let text = |failure: &str| {
        let line = |rest: &str| format!("INFO  jepsen.util - {rest}\n");
        [
            line("0\t:invoke\t:write\t3"),
            line("0\t:ok\t:write\t3"),
            line("1\t:invoke\t:cas\t[3 4]"),
            line(&format!("1\t:fail\t:cas\t{failure}")),
        ]
        .concat()
    };
    assert!(!holds(&text("[3 4]")));
    assert!(holds(&text("[3 4]\t:connection-refused")));
    assert!(holds(&text(":connection-refused")));
}

/// Knossos writes into an invocation what came of it.
#[test]
fn a_read_invoked_with_its_result_does_not_imply_keys() {
    let event =
        |kind: &str, f: &str, value: &str| format!("{{:process 0 :type :{kind} :f :{f} :value {value}}}\n");
    let op = |f: &str, value: &str| event("invoke", f, value) + &event("ok", f, value);
    let written = op("write", "[1 1]") + &op("write", "[2 5]");
    let error = read(&(written.clone() + &op("read", "[1 1]"))).unwrap_err();
    assert!(error.starts_with("h:5: every value is a pair"), "{error}");
    // A read that never completed is sufficient.
    assert!(holds(
        &(written.clone() + &op("read", "[1 1]") + &event("invoke", "read", "[1 nil]"))
    ));
    // So does a value that is no pair.
    assert!(!holds(&(op("write", "7") + &written + &op("read", "[1 1]"))));
}

#[test]
fn the_completion_may_supply_the_written_value() {
    let text = "{:process 0 :type :invoke :f :write :value nil}\n{:process 0 :type :ok :f :write :value 5}\n\
                {:process 0 :type :invoke :f :read :value nil}\n{:process 0 :type :ok :f :read :value 5}\n";
    assert!(holds(text));
}

#[test]
fn transactions_of_elle_need_no_name_and_json_no_array() {
    let event =
        |kind: &str, value: &str| format!("{{\"process\":0,\"type\":\"{kind}\",\"value\":[[{value}]]}}");
    let events = [
        event("invoke", "\"append\",1,1"),
        event("ok", "\"append\",1,1"),
        event("invoke", "\"r\",1,null"),
        event("ok", "\"r\",1,null"),
    ];
    let array = format!("[{}]", events.join(",\n"));
    for text in [array, events.join("\n")] {
        assert_eq!(read(&text).unwrap().format, Format::ElleJson);
        assert!(!holds(&text));
    }
    let error = read("{:process 0 :type :invoke :value 3}").unwrap_err();
    assert_eq!(error, "h:1: not an event: the op has no `f`");
}

#[test]
fn keys_are_inferred_without_reads_if_the_ops_need_them() {
    let op = |f: &str, value: &str| {
        format!(
            "{{:process 0 :type :invoke :f {f} :value {value}}}\n{{:process 0 :type :ok :f {f} :value {value}}}\n"
        )
    };
    let objects = |text: String, model: BuiltIn| {
        let report = check_calls(&calls(&text), model, &Options::default());
        let report = report.unwrap_or_else(|bad| panic!("{bad}: {text}"));
        assert!(matches!(report.verdict, Verdict::Valid), "{text}");
        report.objects
    };
    let puts = op(":put", "[1 \"a\"]") + &op(":put", "[2 \"b\"]");
    assert_eq!(objects(puts, BuiltIn::Kv), 2);
    let increments = op(":increment", "[1 nil]") + &op(":add", "[2 5]");
    assert_eq!(objects(increments, BuiltIn::Counter), 2);
    let adds = op(":add", "[1 4]") + &op(":add", "[2 5]");
    assert_eq!(objects(adds.clone(), BuiltIn::Counter), 2);
    // Whether they have keys or are pairs, they were added.
    assert!(objects(adds, BuiltIn::Set) > 0);
}

/// Knossos' registers hold 0 at first.
#[test]
fn a_wrong_initial_value_gets_a_suggestion() {
    let op = |f: &str, value: &str| {
        let invoked = if f == "read" { "nil" } else { value };
        format!(
            "{{:process 0 :type :invoke :f :{f} :value {invoked}}}\n{{:process 0 :type :ok :f :{f} :value {value}}}\n"
        )
    };
    let txn = |read: &str, write: &str| {
        format!(
            "{{:process 0 :type :invoke :f :txn :value [[:r :x nil] [:w :y {write}]]}}\n\
             {{:process 0 :type :ok :f :txn :value [[:r :x {read}] [:w :y {write}]]}}\n"
        )
    };
    let missing = |text: &str, model: BuiltIn| {
        let mut calls = calls(text);
        let holds = |calls: &Calls| {
            let report = check_calls(calls, model, &Options::default()).unwrap();
            matches!(report.verdict, Verdict::Valid)
        };
        assert!(!holds(&calls), "{text}");
        let found = model.missing_initial(&calls, &Options::default()).unwrap();
        calls.initial.clone_from(&found);
        assert_eq!(holds(&calls), found.is_some(), "{text}");
        found.map(|value| value.to_string())
    };
    let zero = Some("0".to_owned());
    let good = op("read", "0") + &op("cas", "[0 1]") + &op("write", "0") + &op("read", "0");
    assert_eq!(missing(&good, BuiltIn::CasRegister), zero);
    // What was overwritten does not come back.
    let stale = op("read", "0") + &op("write", "1") + &op("read", "0");
    assert_eq!(missing(&stale, BuiltIn::CasRegister), None);
    // One register began with nil, and no register with two values.
    assert_eq!(missing(&(op("read", "nil") + &good), BuiltIn::CasRegister), None);
    assert_eq!(missing(&(op("read", "3") + &good), BuiltIn::CasRegister), None);
    assert_eq!(
        missing(&(txn("0", "0") + &txn("0", "1")), BuiltIn::MultiRegister),
        zero
    );
    let counts = op("add", "2") + &op("read", "7") + &op("add", "1") + &op("read", "8");
    assert_eq!(missing(&counts, BuiltIn::Counter), Some("5".to_owned()));
    assert_eq!(missing(&(counts + &op("read", "7")), BuiltIn::Counter), None);
}
