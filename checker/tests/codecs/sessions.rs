//! The formats of Plume, dbcop and Cobra, and the variants of Jepsen's that people write.

use splitbrain_checker::Verdict;
use splitbrain_checker::codec::{Content, Format, Imported, read_cobra, read_from};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::model::{BuiltIn, check_rule, check_sessions};

fn read(text: &str) -> Imported {
    read_from(text.as_bytes(), None, "h").unwrap_or_else(|error| panic!("{error}"))
}

fn shown(read: &Imported) -> Vec<String> {
    let Content::Calls(calls) = &read.content else {
        panic!("they are calls")
    };
    calls
        .calls
        .iter()
        .map(|call| format!("{} {call}", call.process))
        .collect()
}

#[test]
fn binary_dbcop_histories_are_detected_and_must_be_complete() {
    let numbers = |all: &[u64]| -> Vec<u8> { all.iter().flat_map(|number| number.to_le_bytes()).collect() };
    let event =
        |is_write: u8, value: u64, is_ok: u8| [vec![is_write], numbers(&[7, value]), vec![is_ok]].concat();
    let bytes = [
        numbers(&[1, 2, 1, 2, 2, 2]),
        b"db".to_vec(),
        // Two empty times, two sessions, and one transaction of two events.
        numbers(&[0, 0, 2, 1, 2]),
        [event(0, 0, 1), event(1, 5, 1), vec![1]].concat(),
        numbers(&[2, 1]),
        [event(1, 6, 1), vec![0]].concat(),
        numbers(&[2]),
        [event(1, 8, 0), event(0, 5, 1), vec![1]].concat(),
    ]
    .concat();
    let read = read_from(&bytes[..], None, "h").unwrap();
    assert_eq!(read.format, Format::Dbcop);
    assert_eq!(
        shown(&read),
        [
            "0 txn [[:r 7 nil] [:w 7 5]]",
            "1 txn [[:w 7 6]] failed",
            "1 txn [[:r 7 5]]"
        ]
    );
    for length in 48..bytes.len() {
        let error = read_from(&bytes[..length], None, "h").unwrap_err();
        assert!(error.to_string().contains("truncated"), "{error}");
    }
}

#[test]
fn the_sequential_rule_rejects_a_subkey_that_is_missing_after_one_was_found() {
    for (results, is_valid) in [("nil :a", true), (":b :a", true), (":b nil", false)] {
        let read = read(&format!(
            "{{:process 0 :type :invoke :f :write :value 1}} {{:process 1 :type :invoke :f :read :value 1}}
             {{:process 1 :type :ok :f :read :value [1 [{results}]]}}"
        ));
        let Content::Calls(calls) = &read.content else {
            panic!("they are calls")
        };
        let report = check_rule(
            calls,
            read.marks(),
            "sequential".parse().unwrap(),
            &Options::default(),
        )
        .unwrap();
        assert_eq!(report.verdict == Verdict::Valid, is_valid, "{results}");
        assert_eq!(
            matches!(report.verdict, Verdict::Invalid(_)),
            !is_valid,
            "{results}"
        );
    }
}

#[test]
fn the_formats_of_sessions_are_detected_and_give_the_same_transactions() {
    let json = r#"{"params": {}, "data": [[{"events": [{"Write": {"variable": 7, "version": 5}}], "committed": true}],
        [{"events": [{"Read": {"variable": 7, "version": 5}}], "committed": true}]]}"#;
    let log = |letter: u8, numbers: &[i64]| {
        let record = numbers.iter().flat_map(|number| number.to_be_bytes());
        let bytes = [
            &b"S"[..],
            &[0; 8],
            &[letter],
            &record.collect::<Vec<_>>(),
            b"C",
            &[0; 8],
        ]
        .concat();
        ("T.log".to_owned(), bytes)
    };
    for (read, format) in [
        (read("w(7,5,0,0)\r\n\r\nr(7, 5, 1, 1)\r\n"), Format::Plume),
        (read(json), Format::Dbcop),
        (read("[7:=5] // {7: 5}\n---\n[7==5]\n"), Format::Dbcop),
        (read("// two sessions\n[7:=5]\n---\n[7==5]\n"), Format::Dbcop),
        (
            read_cobra(&[log(b'W', &[5, 7, 9]), log(b'R', &[1, 5, 7, 9])]).expect("they are logs"),
            Format::Cobra,
        ),
    ] {
        assert_eq!(read.format, format);
        assert_eq!(shown(&read), ["0 txn [[:w 7 5]]", "1 txn [[:r 7 5]]"], "{format}");
    }
    let error = read_from(&b"w(7,5,0,0)\n\nr(7,x,1,1)\n"[..], None, "h").expect_err("x is no value");
    assert_eq!(error.line, 3);
}

#[test]
fn deletes_reordered_steps_flat_cas_and_final_reads_are_understood() {
    let op = |f: &str, invoked: &str, returned: &str| {
        read(&format!(
            "{{:process 0 :type :invoke :f :{f} :value {invoked}}} {{:process 0 :type :ok :f :{f} :value {returned}}}"
        ))
    };
    let txn = op("txn", "[[:delete 1] [:r 2 nil]]", "[[:r 2 3] [:delete 1]]");
    assert_eq!(shown(&txn), ["0 txn [[:r 2 3] [:w 1 nil]]"]);
    assert_eq!(shown(&op("cas", "[:k 1 2]", "[:k 1 2]")), ["0 cas :k [1 2]"]);
    let last = op("final-read", "nil", "5");
    assert_eq!(shown(&last), ["0 read -> 5"]);
    assert!(last.marks().has_finals());
}

#[test]
fn set_full_counts_the_outcome_of_each_element() {
    let ops = [
        ("add", "1"),
        ("add", "2"),
        ("add", "3"),
        ("read", "[1 3]"),
        ("read", "[1 2]"),
        ("add", "4"),
    ];
    let lines = (0_u64..).zip(ops).map(|(at, (f, value))| {
        let (invoked, start_ns) = (if f == "read" { "nil" } else { value }, at * 10_000_000);
        format!(
            "{{:process 0 :type :invoke :f :{f} :value {invoked} :time {start_ns}}} {{:process 0 :type :ok :f :{f} :value {value} :time {}}}\n",
            start_ns + 1_000_000
        )
    });
    let read = read(&lines.collect::<String>());
    let Content::Calls(calls) = &read.content else {
        panic!("they are calls")
    };
    let report = check_rule(calls, read.marks(), BuiltIn::SetFull, &Options::default()).expect("it is a set");
    assert!(matches!(&report.verdict, Verdict::Invalid(found) if found.kind == "lost"));
    for count in [
        ("stable", 2),
        ("stale", 1),
        ("lost", 1),
        ("never-read", 1),
        ("stable-latency-max-ms", 19),
    ] {
        assert!(report.counts.contains(&count), "{count:?}: {:?}", report.counts);
    }
}

#[test]
fn a_late_stale_read_has_a_short_counterexample() {
    let op = |process: u8, f: &str, value: u32| {
        let argument = if f == "read" {
            "nil".to_owned()
        } else {
            value.to_string()
        };
        let fields = format!(":process {process} :f :{f} :value");
        format!("{{:type :invoke {fields} {argument}}}\n{{:type :ok {fields} {value}}}\n")
    };
    let writes: String = (1..=100).map(|value| op(0, "write", value)).collect();
    let read = read(&[writes, op(1, "read", 100), op(1, "read", 1)].concat());
    let Content::Calls(calls) = &read.content else {
        panic!("they are calls")
    };
    let report = check_sessions(calls, Consistency::Session, &Options::default()).expect("it is a register");
    let Verdict::Invalid(found) = report.verdict else {
        panic!("the second read is stale")
    };
    assert_eq!(
        found.counterexample.reason,
        "no order of the writes satisfies the sessions: process 1's read -> 100 came before its read -> 1; \
         process 0's write 1 came before its write 100"
    );
}
