//! What an op completes with: filled in, or refused where it contradicts the invocation.

use splitbrain_checker::Verdict;
use splitbrain_checker::call::{Calls, Datum, Marks};
use splitbrain_checker::certificate::{NoCertificate, certify};
use splitbrain_checker::codec::{Content, Format, Imported};
use splitbrain_checker::consistency::{Consistency, Models};
use splitbrain_checker::history::Outcome;
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::model::{BuiltIn, check_calls, check_rule};

use super::{calls, read};

/// Ops one after the other on one process: the function, and the values of its invocation and of its completion.
fn ops(ops: &[(&str, &str, &str)]) -> String {
    let line = |(f, invoked, returned): &(&str, &str, &str)| {
        format!(
            "{{:process 0 :type :invoke :f :{f} :value {invoked}}}\n{{:process 0 :type :ok :f :{f} :value {returned}}}\n"
        )
    };
    ops.iter().map(line).collect()
}

fn holds(calls: &Calls) -> bool {
    let model = BuiltIn::of_calls(calls).expect("the ops tell");
    let report = check_calls(calls, model, &Options::default()).unwrap_or_else(|bad| panic!("{bad}"));
    matches!(report.verdict, Verdict::Valid)
}

#[test]
fn a_completion_fills_in_missing_values() {
    for (text, expected) in [
        (ops(&[("write", "nil", "5"), ("read", "nil", "5")]), true),
        (ops(&[("write", "1", "nil"), ("read", "nil", "1")]), true),
        (ops(&[("write", "1", "\"OK\""), ("read", "nil", "1")]), true),
        (
            ops(&[("write", "\"a\"", "\"OK\""), ("read", "nil", "\"a\"")]),
            true,
        ),
        (ops(&[("write", "nil", ":ok"), ("read", "nil", "nil")]), true),
        (
            ops(&[
                ("write", "[7 1]", "[7 1]"),
                ("cas", "[7 nil]", "[7 [1 2]]"),
                ("read", "[7 nil]", "[7 2]"),
            ]),
            true,
        ),
        (ops(&[("cas", "[nil 2]", "[nil 2]"), ("read", "nil", "2")]), true),
        (ops(&[("push", "nil", "4"), ("pop", "nil", "3")]), false),
    ] {
        assert_eq!(holds(&calls(&text, Format::JepsenEdn)), expected, "{text}");
    }
}

#[test]
fn a_completion_that_contradicts_its_invocation_is_refused_with_its_line() {
    for (f, invoked, returned, why) in [
        ("write", "1", "2", "write 1 was completed with 2"),
        ("cas", "[1 2]", "[1 3]", "cas [1 2] was completed with [1 3]"),
        ("write", "[7 1]", "[7 2]", "write 1 was completed with 2"),
        (
            "txn",
            "[[:r 1 nil]]",
            "[[:append 1 []]]",
            "[:r 1 nil] was completed with [:append 1 []]",
        ),
        (
            "txn",
            "[[:w 1 5]]",
            "[[:w 1 6]]",
            "[:w 1 5] was completed with [:w 1 6]",
        ),
        (
            "txn",
            "[[:r 1 nil]]",
            "[[:r 2 5]]",
            "[:r 1 nil] was completed with [:r 2 5]",
        ),
        (
            "txn",
            "[[:r 1 nil] [:w 1 2]]",
            "[[:r 1 nil]]",
            "a transaction of 2 steps was completed with one of 1 step",
        ),
        (
            "txn",
            "[]",
            "[[:r 1 nil]]",
            "a transaction of 0 steps was completed with one of 1 step",
        ),
        (
            "read",
            "[[:r 1 nil]]",
            "[[:w 1 2]]",
            "[:r 1 nil] was completed with [:w 1 2]",
        ),
    ] {
        let key = if invoked.starts_with("[7") {
            "[7 nil]"
        } else {
            "nil"
        };
        let before = if f == "txn" || f == "read" {
            String::new()
        } else {
            ops(&[("read", key, key)])
        };
        let line = before.lines().count() + 2;
        let error = read(&(before + &ops(&[(f, invoked, returned)])), Format::JepsenEdn).unwrap_err();
        assert!(error.starts_with(&format!("h:{line}: {why}; ")), "{error}");
    }
}

/// Some tests write down what a read returns before it returns anything.
#[test]
fn a_read_may_be_invoked_with_an_empty_collection() {
    for (invoked, full, empty) in [("#{}", "#{1}", "#{}"), ("[]", "[1]", "[]")] {
        for (returned, expected) in [(full, true), (empty, false)] {
            let text = ops(&[("add", "1", "1"), ("read", invoked, returned)]);
            assert_eq!(holds(&calls(&text, Format::JepsenEdn)), expected, "{text}");
            // Of several sets.
            let (invoked, returned) = (format!("[7 {invoked}]"), format!("[7 {returned}]"));
            let text = ops(&[
                ("add", "[7 1]", "[7 1]"),
                ("read", "[8 #{}]", "[8 nil]"),
                ("read", &invoked, &returned),
            ]);
            assert_eq!(holds(&calls(&text, Format::JepsenEdn)), expected, "{text}");
        }
    }
}

/// The results of the reads are unknown, which is different from nil.
#[test]
fn a_transaction_may_complete_without_a_value() {
    for wrote in ["[[:append 1 2]]", "[[:w 1 2]]"] {
        for (returned, expected) in [("nil", true), ("[[:r 1 nil]]", false)] {
            let text = ops(&[("txn", wrote, wrote), ("txn", "[[:r 1 nil]]", returned)]);
            assert_eq!(holds(&calls(&text, Format::JepsenEdn)), expected, "{text}");
        }
    }
}

#[test]
fn a_list_without_appends_is_empty_among_registers() {
    let wrote = ("txn", "[[:w 1 2]]", "[[:w 1 2]]");
    for (seen, expected) in [
        ("[[:r 1 2] [:r 3 []]]", true),
        ("[[:r 1 2] [:r 3 []] [:r 3 nil]]", true),
        ("[[:r 1 2] [:r 3 [4]]]", false),
        ("[[:r 1 2] [:r 3 []] [:r 3 4]]", false),
        ("[[:r 1 []]]", false),
    ] {
        let text = ops(&[wrote, ("txn", seen, seen)]);
        assert_eq!(holds(&calls(&text, Format::JepsenEdn)), expected, "{text}");
    }
}

/// A failed or indeterminate op keeps the argument of its invocation, regardless of the completion's value.
#[test]
fn a_failure_does_not_change_the_argument() {
    for kind in ["fail", "info"] {
        let text = format!(
            "{{:process 1 :type :invoke :f :write :value 1}}\n{{:process 1 :type :{kind} :f :write :value 2}}\n"
        );
        let written = calls(&text, Format::JepsenEdn);
        assert_eq!(written.calls[0].argument, Datum::Int(1), "{kind}");
        let seen = |value: &str| {
            holds(&calls(
                &(text.clone() + &ops(&[("read", "nil", value)])),
                Format::JepsenEdn,
            ))
        };
        assert_eq!((seen("1"), seen("2")), (kind == "info", false), "{kind}");
    }
}

#[test]
fn a_cas_that_returns_false_did_not_succeed() {
    let cas = |returned: &str| {
        let text = ops(&[
            ("write", "1", "nil"),
            ("cas", "[5 2]", returned),
            ("read", "nil", "1"),
        ]);
        calls(&text, Format::JepsenEdn)
    };
    assert_eq!(cas("false").calls[1].outcome, Outcome::Fail);
    assert!(holds(&cas("false")) && !holds(&cas("true")));
}

/// As Jepsen's test of etcd writes them: for all keys, and in the files of single keys.
#[test]
fn versions_are_distinguished_from_values() {
    let with_key = |value: &str| format!("[7 {value}]");
    let tagged = |value: &str| format!("#jepsen.independent.Tuple [7 {value}]");
    let alone = |value: &str| value.to_owned();
    for of_key in [&with_key as &dyn Fn(&str) -> String, &tagged, &alone] {
        let text = |seen: &str| {
            let values = [
                ("write", "[nil 3]", "[1 3]"),
                ("cas", "[nil [3 4]]", "[2 [3 4]]"),
                ("read", "[nil nil]", seen),
            ];
            let values = values.map(|(f, invoked, returned)| (f, of_key(invoked), of_key(returned)));
            let values: Vec<(&str, &str, &str)> = values
                .iter()
                .map(|(f, invoked, returned)| (*f, &**invoked, &**returned))
                .collect();
            ops(&values)
                + &format!(
                    "{{:process 1 :type :invoke :f :write :value {}}}\n",
                    of_key("[nil 9]")
                )
        };
        assert!(holds(&calls(&text("[2 4]"), Format::JepsenEdn)));
        assert!(!holds(&calls(&text("[1 3]"), Format::JepsenEdn)));
        let found = read(&text("[2 4]"), Format::JepsenEdn).unwrap();
        let versions: Vec<Option<u64>> = (found.registers().unwrap().ops.iter())
            .map(|op| op.version.map(|version| version.0))
            .collect();
        assert_eq!(versions, [Some(1), Some(2), Some(2), None]);
        let error = read(&text("5"), Format::JepsenEdn).unwrap_err();
        assert!(error.starts_with("h:6: "), "{error}");
    }
}

/// Jepsen's model of etcd holds a version beside the value, and values are written again and again.
#[test]
fn a_version_that_contradicts_the_order_is_no_less_wrong_than_a_value() {
    let write = |invoked, returned| ("write", invoked, returned);
    let written = [
        write("[nil 3]", "[1 3]"),
        write("[nil 4]", "[2 4]"),
        write("[nil 3]", "[3 3]"),
        ("read", "[nil nil]", "[3 3]"),
    ];
    let then = |last: (&'static str, &'static str, &'static str)| {
        let read = read(&ops(&[&written[..], &[last]].concat()), Format::JepsenEdn).unwrap();
        let scope = read.versions.expect("its values have versions");
        let history = read.registers().expect("they are registers");
        let models = Models::new(&history, scope, &Options::default());
        let verdict = models.check(Consistency::Linearizable);
        assert_eq!(models.holds(Consistency::Linearizable), Some(verdict.is_valid()));
        // The verifier of a certificate sees no versions.
        let certificate = certify(&history, &verdict, &Options::default());
        assert_eq!(
            certificate.err(),
            verdict.is_invalid().then_some(NoCertificate::ByVersions)
        );
        verdict.counterexample().map(|found| found.reason.clone())
    };
    assert_eq!(then(("read", "[nil nil]", "[3 3]")), None);
    assert_eq!(then(write("[nil 4]", "[4 4]")), None);
    let stale = then(("read", "[nil nil]", "[1 3]")).expect("version 3 had been read");
    assert_eq!(
        stale,
        "process 0 read 3 with version 1, but the read of 3 by process 0 with version 3 had returned 1 event before the read began"
    );
    assert!(then(write("[nil 5]", "[3 5]")).is_some());
    assert!(then(write("[nil 3]", "[3 3]")).is_some());
}

/// If the client chooses both parts of a pair, neither is a version.
#[test]
fn registers_of_two_fields_have_no_versions() {
    for key in ["", "7 "] {
        let of_key = |value: &str| match key {
            "" => value.to_owned(),
            key => format!("[{key}{value}]"),
        };
        let text = |seen: &str| {
            let values = [("write", "[5 1]"), ("write", "[3 2]")].map(|(f, value)| (f, of_key(value)));
            let (invoked, seen) = (of_key("[nil nil]"), of_key(seen));
            let mut all: Vec<(&str, &str, &str)> =
                values.iter().map(|(f, value)| (*f, &**value, &**value)).collect();
            all.push(("read", &invoked, &seen));
            ops(&all)
        };
        let right = read(&text("[3 2]"), Format::JepsenEdn).unwrap();
        assert!(right.versions.is_none());
        assert!(holds(&calls(&text("[3 2]"), Format::JepsenEdn)));
        assert!(!holds(&calls(&text("[5 2]"), Format::JepsenEdn)));
    }
}

/// Keys of `independent` before whole transactions: each is a world of its own.
#[test]
fn transactions_of_independent_keys_are_separate() {
    for tag in ["", "#jepsen.independent.Tuple "] {
        let txn = |steps: &str| ("txn", format!("{tag}{steps}"));
        let text = |ops: &[(&str, String)]| {
            let ops: Vec<(&str, &str, &str)> =
                ops.iter().map(|(f, value)| (*f, &**value, &**value)).collect();
            self::ops(&ops)
        };
        let two = [txn("[1 [[:w :x 5]]]"), txn("[2 [[:r :x nil]]]")];
        let apart = calls(&text(&two), Format::JepsenEdn);
        assert!(holds(&apart));
        // The steps have the whole keys, which is all that the check of isolation levels looks at.
        assert!(apart.calls.iter().all(|call| call.key.is_none()), "{apart:?}");
        let one = [txn("[1 [[:w :x 5]]]"), txn("[1 [[:r :x nil]]]")];
        assert!(!holds(&calls(&text(&one), Format::JepsenEdn)));
    }
}

/// Elle's first example: by each of the reads the others had happened.
#[test]
fn transactions_need_no_invocations() {
    let cycle = "{:process 0, :type :ok, :value [[:append :a 1] [:r :b [1]]]}
{:process 1, :type :ok, :value [[:append :a 2] [:append :b 1]]}
{:process 2, :type :ok, :value [[:r :a [1 2]]]}\n";
    assert!(!holds(&calls(cycle, Format::JepsenEdn)));
    // As Jepsen's long-fork test calls them.
    let named = cycle.replace(":type :ok", ":type :ok, :f :read");
    assert!(!holds(&calls(&named, Format::JepsenEdn)));
    // The first transaction in the file may have happened last.
    let late =
        "{:process 0, :type :ok, :value [[:r :a [1]]]}\n{:process 0, :type :ok, :value [[:append :a 1]]}\n";
    let Imported { content, notes, .. } = read(late, Format::JepsenEdn).unwrap();
    let Content::Calls(late_calls) = content else {
        panic!("no header")
    };
    assert!(holds(&late_calls));
    assert!(notes[0].contains("the history has no invocations"), "{notes:?}");
    let mixed = late.to_owned() + "{:process 1, :type :invoke, :value [[:r :a nil]]}";
    assert_eq!(
        read(&mixed, Format::JepsenEdn).unwrap_err(),
        "h:1: process 0 completes an op that it has not invoked"
    );
}

/// Elle's example of its paper: each pair of events is an op.
#[test]
fn transactions_need_no_process_where_they_do_not_overlap() {
    let event = |kind: &str, value: &str| format!("{{:type :{kind} :value {value}}}\n");
    let append = event("invoke", "[[:append 4 1]]") + &event("ok", "[[:append 4 1]]");
    let text = |seen: &str| {
        append.clone() + &event("invoke", "[[:r 4 nil]]") + &event("ok", &format!("[[:r 4 {seen}]]"))
    };
    assert!(holds(&calls(&text("[1]"), Format::JepsenEdn)));
    assert!(!holds(&calls(&text("nil"), Format::JepsenEdn)));
    let error = read(&event("invoke", "[[:r 4 nil]]").repeat(2), Format::JepsenEdn).unwrap_err();
    assert!(
        error.starts_with("h:2: two ops with the same `f` are open at once")
            && error.ends_with("add a `process` to each op"),
        "{error}"
    );
    let error = read(
        &(append + "{:process 1 :type :invoke :value [[:r 4 nil]]}"),
        Format::JepsenEdn,
    )
    .unwrap_err();
    assert_eq!(
        error,
        "h:3: some ops have a `process` and some do not; add it to all of them"
    );
}

/// The function identifies the op of a completion, if only one op with that function is open.
#[test]
fn ops_need_no_process_if_their_functions_differ() {
    let event = |kind: &str, f: &str, value: &str| format!("{{:type :{kind} :f :{f} :value {value}}}\n");
    let text = |seen: &str| {
        event("invoke", "read", "nil")
            + &event("invoke", "write", "1")
            + &event("ok", "read", seen)
            + &event("ok", "write", "1")
            + &event("invoke", "read", "nil")
            + &event("ok", "read", "1")
    };
    assert!(holds(&calls(&text("1"), Format::JepsenEdn)) && holds(&calls(&text("nil"), Format::JepsenEdn)));
    assert!(!holds(&calls(&text("2"), Format::JepsenEdn)));
}

#[test]
fn a_drain_shows_that_values_have_keys() {
    let text = ops(&[("enqueue", "[7 1]", "[7 1]"), ("drain", "[7 nil]", "[7 [1]]")]);
    let read = calls(&text, Format::JepsenEdn);
    assert!(read.calls.iter().all(|call| call.key == Some(Datum::Int(7))));
}

#[test]
fn an_addition_is_filled_in_and_only_a_counter_may_return_another_number() {
    for (invoked, completed, seen, expected) in [
        ("nil", "4", "#{4}", true),
        ("nil", "4", "#{}", false),
        ("4", "false", "#{4}", true),
        ("nil", "4", "1", true),
        ("nil", "true", "1", true),
        ("4", "9", "4", true),
    ] {
        let text = ops(&[("add", invoked, completed), ("read", "nil", seen)]);
        assert_eq!(holds(&calls(&text, Format::JepsenEdn)), expected, "{text}");
    }
    let error = read(
        &ops(&[("add", "4", "9"), ("read", "nil", "#{4}")]),
        Format::JepsenEdn,
    )
    .unwrap_err();
    assert!(error.starts_with("h:2: add 4 was completed with 9"), "{error}");
}

fn indeterminate(f: &str, invoked: &str, completed: &str) -> String {
    ops(&[(f, invoked, completed)]).replace(":type :ok", ":type :info")
}

#[test]
fn an_indeterminate_completion_fills_in_a_value_but_not_an_error() {
    let (append, list) = ("[[:r 2 nil] [:append 1 nil]]", "[[:r 1 nil]]");
    for (update, seen, expected) in [
        (("write", "nil", "4"), ("read", "nil", "4"), true),
        (("write", "nil", "4"), ("read", "nil", "5"), false),
        (("write", "nil", ":timeout"), ("read", "nil", ":timeout"), false),
        (
            ("txn", append, "[[:r 2 [9]] [:append 1 4]]"),
            ("txn", list, "[[:r 1 [4]]]"),
            true,
        ),
        (
            ("txn", append, "[[:r 2 [9]] [:append 1 4]]"),
            ("txn", list, "[[:r 1 [5]]]"),
            false,
        ),
    ] {
        let text = indeterminate(update.0, update.1, update.2) + &ops(&[seen]);
        assert_eq!(holds(&calls(&text, Format::JepsenEdn)), expected, "{text}");
    }
}

#[test]
fn an_update_of_an_unknown_value_is_rejected_if_a_read_may_have_seen_it() {
    let text = |invoked, seen| {
        ops(&[("write", invoked, "3")])
            + &indeterminate("write", "nil", "nil")
            + &ops(&[("read", "nil", seen)])
    };
    let error = read(&text("nil", "4"), Format::JepsenEdn).unwrap_err();
    assert!(
        error.starts_with("h:4: ") && error.contains("without a value"),
        "{error}"
    );
    assert!(holds(&calls(&text("nil", "3"), Format::JepsenEdn)));
    for (invoked, has_note) in [("nil", true), ("3", false)] {
        let notes = read(&text(invoked, "nil"), Format::JepsenEdn).unwrap().notes;
        assert_eq!(notes.concat().contains("write of nil"), has_note, "{notes:?}");
    }
    // If invocations have their values, it is a write of nil.
    assert!(!holds(&calls(&text("3", "4"), Format::JepsenEdn)));
}

#[test]
fn a_result_that_denies_the_effect_is_rejected() {
    for (f, invoked, denied, confirmed) in [
        ("acquire", "nil", "false", "true"),
        ("enqueue", "4", "false", "true"),
        ("write", "4", "false", "true"),
        ("cas", "[4 5]", "0", "17"),
    ] {
        let error = read(&ops(&[(f, invoked, denied)]), Format::JepsenEdn).unwrap_err();
        assert!(error.contains("no effect as `:fail`"), "{error}");
        assert!(read(&ops(&[(f, invoked, confirmed)]), Format::JepsenEdn).is_ok());
    }
    let boolean = ops(&[
        ("write", "false", "false"),
        ("write", "nil", "false"),
        ("read", "nil", "false"),
    ]);
    assert!(holds(&calls(&boolean, Format::JepsenEdn)));
    let lock = calls(
        &ops(&[("acquire", "nil", "nil"), ("release", "nil", "false")]),
        Format::JepsenEdn,
    );
    assert!(check_calls(&lock, BuiltIn::Lock, &Options::default()).is_err());
}

#[test]
fn an_addition_is_filled_in_without_a_read_of_the_whole_set() {
    for (invoked, completed, found, expected) in [
        ("nil", "4", "true", true),
        ("nil", "4", "false", false),
        ("4", "1", "true", true),
    ] {
        let text = ops(&[("add", invoked, completed), ("contains", "4", found)]);
        assert_eq!(holds(&calls(&text, Format::JepsenEdn)), expected, "{text}");
    }
}

#[test]
fn an_update_that_returns_false_does_not_count_as_applied() {
    for (result, is_rejected) in [("false", true), ("true", false)] {
        let options = Options::default();
        let counter = calls(&ops(&[("decrement", "3", result)]), Format::JepsenEdn);
        assert_eq!(
            check_calls(&counter, BuiltIn::Counter, &options).is_err(),
            is_rejected
        );
        let rows = calls(&ops(&[("insert", "[7 [4 nil]]", result)]), Format::JepsenEdn);
        let checked = check_rule(&rows, &Marks::default(), "adya-g2".parse().unwrap(), &options);
        assert_eq!(checked.is_err(), is_rejected);
    }
}

#[test]
fn a_verbatim_reading_lowercases_an_uppercase_name() {
    let text = ops(&[("INCR", "nil", "1")]);
    let read = splitbrain_checker::codec::read_verbatim(text.as_bytes(), None, "history.edn").unwrap();
    let Content::Calls(calls) = read.content else {
        panic!("an EDN history consists of calls");
    };
    assert_eq!(&*calls.calls[0].f, "incr");
}
