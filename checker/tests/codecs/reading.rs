//! What is read, and what is refused by its line.

use std::path::Path;

use splitbrain_checker::Verdict;
use splitbrain_checker::call::Datum;
use splitbrain_checker::codec::{
    Content, Format, export_calls, read_bytes, read_file, read_from, to_registers,
};
use splitbrain_checker::history::Outcome;
use splitbrain_checker::linearizable::{Options, check_linearizable};
use splitbrain_checker::model::{BuiltIn, check_calls};

use super::{JEPSEN, calls, exported, read};

#[test]
fn a_jepsen_history_is_parsed() {
    let calls = calls(JEPSEN, Format::JepsenEdn);
    let shown: Vec<String> = calls
        .calls
        .iter()
        .map(|call| format!("{}: {call}", call.process))
        .collect();
    assert_eq!(
        shown,
        ["0: write 7 1", "1: read 7", "1: cas 7 [1 2] failed", "2: read 7"]
    );
    let outcomes: Vec<Outcome> = calls.calls.iter().map(|call| call.outcome).collect();
    assert_eq!(
        outcomes,
        [Outcome::Ok, Outcome::Info, Outcome::Fail, Outcome::Info]
    );
    assert_eq!(
        calls.calls[2].error.as_ref().map(Datum::to_string),
        Some("[:missing \"x\"]".to_owned())
    );
    assert_eq!(
        (calls.calls[0].invoked_ns, calls.calls[0].completed_ns),
        (10, Some(30))
    );
    assert_eq!(calls.nemesis.len(), 1);
    let history = to_registers(&calls).expect("they are registers");
    // A failed cas of Jepsen says only that it had no effect.
    assert!(
        check_linearizable(&history, &Options::default())
            .verdict
            .is_valid()
    );
}

#[test]
fn one_vector_or_list_of_maps_is_a_history_too() {
    let one_by_one = calls(JEPSEN, Format::JepsenEdn);
    for (open, close) in [('[', ']'), ('(', ')')] {
        let text = format!("{open}{JEPSEN}{close}");
        assert_eq!(calls(&text, Format::JepsenEdn), one_by_one);
    }
}

#[test]
fn a_read_of_nil_is_a_read() {
    let text = "{:type :invoke :process 1 :f :write :value 4}\n{:type :ok :process 1 :f :write :value 4}\n\
                {:type :invoke :process 1 :f :read}\n{:type :ok :process 1 :f :read :value nil}\n";
    let history = to_registers(&calls(text, Format::JepsenEdn)).expect("they are registers");
    assert!(
        check_linearizable(&history, &Options::default())
            .verdict
            .is_invalid()
    );
}

#[test]
fn a_reused_process_does_not_complete_its_old_op() {
    let text = "INFO  jepsen.util - 0\t:invoke\t:write\t3\nINFO  jepsen.util - 0\t:info\t:write\t:timed-out\n\
                INFO  jepsen.util - 0\t:invoke\t:read\tnil\nINFO  jepsen.util - 0\t:ok\t:read\t3\n";
    let calls = calls(text, Format::KnossosLog);
    let outcomes: Vec<Outcome> = calls.calls.iter().map(|call| call.outcome).collect();
    assert_eq!(outcomes, [Outcome::Info, Outcome::Ok]);
    assert!(calls.failed_cas_observes && !calls.has_times);
}

/// Java names constants in capitals, and strings that were keywords may keep their colon.
#[test]
fn names_and_times_from_other_languages_are_parsed() {
    let json = r#"{"process":1,"type":"INVOKE","f":"WRITE","value":4,"time":1.65E12}
{"process":1,"type":"OK","f":"WRITE","value":4,"time":1.65E12}
{"process":1.0,"type":":invoke","f":":read","value":null,"time":1650000000010}
{"process":1,"type":":ok","f":":read","value":4,"time":1650000000020.0}
"#;
    let read = read_from(json.as_bytes(), None, "h").expect("all is told");
    let Content::Calls(calls) = read.content else {
        panic!("no header")
    };
    let shown: Vec<String> = calls.calls.iter().map(ToString::to_string).collect();
    assert_eq!(shown, ["write 4", "read -> 4"]);
    assert_eq!(calls.calls[1].invoked_ns, 1_650_000_000_010);
    let error = read_bytes(json.replace("1.65E12", "1.5").as_bytes(), Format::ElleJson, "h").unwrap_err();
    assert!(
        error
            .to_string()
            .contains("must be an integer number of nanoseconds"),
        "{error}"
    );
}

#[test]
fn bad_input_is_refused_by_line() {
    let invoke = "{:type :invoke, :process 1, :f :read, :time 5}\n";
    for (text, format, expected) in [
        ("", Format::JepsenEdn, "h:1: the file is empty"),
        (
            "{:type :ok, :process 1, :f :read}",
            Format::JepsenEdn,
            "h:1: process 1 completes an op that it has not invoked",
        ),
        (
            &invoke.repeat(2),
            Format::JepsenEdn,
            "h:2: process 1 invokes an op while its read is still open",
        ),
        (
            &format!("{invoke}{{:type :ok, :process 1, :f :read, :time 4}}"),
            Format::JepsenEdn,
            "h:2: time goes backward, from 5 ns to 4 ns",
        ),
        (
            &format!("{invoke}{{:type :ok, :process 1, :f :write, :time 6}}"),
            Format::JepsenEdn,
            "h:2: process 1 completes `write`, but its open op is `read`",
        ),
        (
            &format!("{invoke}\n7"),
            Format::JepsenEdn,
            "h:3: not an event: an op must be a map, but is an integer",
        ),
        (
            "{:type :ok, :f :read}",
            Format::JepsenEdn,
            "h:1: process nil completes an op that it has not invoked",
        ),
        (
            "{:type :huh, :f :read, :process 1}",
            Format::JepsenEdn,
            "h:1: not an event: the `type` of the op is `huh`, not invoke, ok, fail or info",
        ),
        (
            "{:type :invoke, :f :cas, :value [1 [2 3]], :process 1}\n{:type :invoke, :f :read, :value nil, :process 2}",
            Format::JepsenEdn,
            "h:2: some ops have a key and some do not; use [key value] in all invocations and completions, \
             or in none",
        ),
        (
            "[{\"type\": \"invoke\", \"process\": 1, \"f\": \"read\"}\n {}]",
            Format::ElleJson,
            "h:2: not an event: a comma is missing between two ops (column 2)",
        ),
        (
            "[{\"type\": invoke}]",
            Format::ElleJson,
            "h:1: not an event: expected value (column 11)",
        ),
        (
            "x jepsen.util - 1\t:invoked\t:read\tnil\n",
            Format::KnossosLog,
            "h:1: not an event: `:invoked` is not :invoke, :ok, :fail or :info",
        ),
    ] {
        assert_eq!(read(text, format).map(|_| ()), Err(expected.to_owned()), "{text}");
    }
    let error = read_bytes(b"{:a \"\xff\"}", Format::JepsenEdn, "h").expect_err("it is no text");
    assert!(
        error
            .to_string()
            .starts_with("h:1: not valid UTF-8 text; convert it"),
        "{error}"
    );
}

#[test]
fn a_byte_order_mark_selects_the_encoding() {
    // Surrogate pairs cross the boundaries of the decoder's buffer.
    let value = "😀x".repeat(20_000);
    for text in [
        format!("{{:process 0 :type :invoke :f :write :value \"{value}\"}}\r\n"),
        format!(r#"[{{"process": 0, "type": "invoke", "f": "write", "value": "{value}"}}]"#),
        "0\t:invoke\t:write\t3\n".to_owned(),
        "w(1,1,0,0)\n".to_owned(),
        r#"{"splitbrain":"history","version":1,"model":"register","nodes":[],"read_modes":[]}"#.to_owned(),
    ] {
        let parse = |bytes: &[u8]| format!("{:?}", read_from(bytes, None, "h").unwrap());
        let (expected, marked) = (parse(text.as_bytes()), format!("\u{feff}{text}"));
        assert_eq!(parse(marked.as_bytes()), expected);
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            assert_eq!(
                parse(&Vec::from_iter(marked.encode_utf16().flat_map(order))),
                expected
            );
        }
    }
}

#[test]
fn binary_files_and_other_encodings_are_rejected() {
    // xz, Jepsen's binary format, UTF-32, and UTF-16 without a byte order mark.
    for bytes in [
        &b"\xfd7zXZ\0"[..],
        b"JEPSEN\0\0",
        b"\xff\xfe\0\0{\0\0\0",
        b"{\0}\0",
    ] {
        for format in [None, Some(Format::KnossosLog)] {
            let error = read_from(bytes, format, "h").unwrap_err().to_string();
            assert!(error.contains("decompress it, save it as UTF-8"), "{error}");
        }
    }
}

#[test]
fn a_truncated_file_is_read_up_to_the_truncation() {
    let json = exported(&calls(JEPSEN, Format::JepsenEdn), Format::ElleJson);
    let log = "INFO  jepsen.util - 0\t:invoke\t:write\t3\nINFO  jepsen.util - 0\t:ok\t:wri";
    for (text, format) in [(JEPSEN.trim_end(), Format::JepsenEdn), (&json, Format::ElleJson)] {
        let mut used = 0;
        for end in (0..text.len()).filter(|end| text.is_char_boundary(*end)) {
            match read(&text[..end], format) {
                Ok(read) => {
                    let full = read.warnings.is_empty();
                    let Content::Calls(calls) = read.content else {
                        panic!("these are calls");
                    };
                    // Without a warning every event before the cut was taken.
                    assert!(!full || text[..end].matches("process").count() >= calls.calls.len());
                    used += 1;
                }
                // A bare word may be the beginning of a longer one, but is no op.
                Err(error) => assert!(
                    error.contains("the file is empty") || error.contains("not an event"),
                    "{format}, {end}: {error}"
                ),
            }
        }
        assert!(
            used * 2 > text.len(),
            "{format}: only {used} of {} cuts",
            text.len()
        );
    }
    let cut = read(log, Format::KnossosLog).expect("one event is whole");
    assert_eq!(cut.warnings.len(), 1);
}

#[test]
fn an_unclosed_op_does_not_hide_later_ones() {
    let (first, later) = (
        "{:process 0 :type :invoke :f :read}\n",
        "{:process 0 :type :ok :f :read}\n",
    );
    for damaged in [
        "{:process 1\n",
        "{:type :invoke :f :wr",
        "{:process 0 :type :info :f :read :error {:type :fail :code 5",
        "{:type :invoke :error \"a\"b\"}\n",
    ] {
        let error = read(&[first, damaged, later].concat(), Format::JepsenEdn).unwrap_err();
        assert!(
            error.starts_with("h:2: ") && error.contains("unclosed"),
            "{error}"
        );
        let truncated = read(&[first, damaged].concat(), Format::JepsenEdn).unwrap();
        assert_eq!(truncated.warnings.len(), 1);
    }
    let multiline = "{:process 0\n :type :info\n :error\n {:type :timeout";
    assert!(read(&[first, multiline].concat(), Format::JepsenEdn).is_ok());
    let json = r#"[{"process":0,"type":"invoke","f":"read"},
        {"process":1,"type":"invoke","f":"txn","value":[
        {"process":0,"type":"ok","f":"read"}]"#;
    assert!(read(json, Format::ElleJson).unwrap_err().contains("unclosed"));
}

/// Gives a few bytes at a time, as a pipe may.
struct Trickle<'a>(&'a [u8]);

impl std::io::Read for Trickle<'_> {
    fn read(&mut self, into: &mut [u8]) -> std::io::Result<usize> {
        let some = self.0.len().min(into.len()).min(1000);
        into[..some].copy_from_slice(&self.0[..some]);
        self.0 = &self.0[some..];
        Ok(some)
    }
}

/// Wherever the windows fall through which a file is read.
#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_long_file_is_read_as_a_short_one() {
    let edn = "{:type :invoke, :process 1, :f :write, :value [\"\\ud83d\\ude00 é\" #{:a} 12N], :time 5} ; a comment\n\
               {:type :ok, :process 1, :f :write, :value nil, :time 5}\n";
    let json = "{\"type\":\"invoke\",\"process\":1,\"f\":\"write\",\"value\":[\"\\ud83d\\ude00 é\",-1.5e3,true]},\n\
                {\"type\":\"ok\",\"process\":1,\"f\":\"write\",\"value\":null},\n";
    let log = "INFO  jepsen.util - 1\t:invoke\t:write\t[\"\\ud83d\\ude00 é\" 12N]\n\
               INFO  jepsen.util - 1\t:ok\t:write\tnil\n";
    for blanks in 0..160 {
        for (op, format) in [
            (edn, Format::JepsenEdn),
            (json, Format::ElleJson),
            (log, Format::KnossosLog),
        ] {
            let ops = op.repeat(700);
            let text = match format {
                Format::ElleJson => format!("{}[{}]", " ".repeat(blanks), ops.trim_end_matches(",\n")),
                _ => format!("{}{ops}", " ".repeat(blanks)),
            };
            let read = read_from(Trickle(text.as_bytes()), Some(format), "h").expect("it is a history");
            assert_eq!(read.warnings, []);
            assert_eq!(read.line_of(1399), Some(1400), "{format}");
            let Content::Calls(calls) = read.content else {
                panic!("these are calls");
            };
            assert_eq!(calls.calls.len(), 700);
            assert_eq!(calls.calls[699].argument, calls.calls[0].argument);
        }
    }
}

#[test]
fn a_file_that_cannot_be_opened_is_named() {
    let error = read_file(Path::new("no/such/file"), None).expect_err("there is none");
    assert!(
        error.to_string().starts_with("no/such/file: cannot be read"),
        "{error}"
    );
}

/// A client may have any name, and its responses must not be dropped. Jepsen's nemesis, and any process that behaves
/// like it, is not a client.
#[test]
fn a_named_process_is_a_client_if_it_invokes_or_completes() {
    let calls = |text: &str| match read(text, Format::JepsenEdn).unwrap().content {
        Content::Calls(calls) => calls,
        Content::Native(_) => panic!("no header"),
    };
    let named = calls(
        "{:process :a, :type :invoke, :f :write, :value 1}\n{:process :nemesis, :type :info, :f :start}\n\
         {:process :a, :type :info, :f :write, :value 1}\n{:process \"chaos\", :type :info, :f :kill}\n\
         {:process b, :type :invoke, :f :read}\n{:process b, :type :ok, :f :read, :value 2}\n\
         {:process :nemesis, :type :ok, :f :stop}\n",
    );
    let who: Vec<String> = named.calls.iter().map(|call| call.process.to_string()).collect();
    assert_eq!(who, [":a", "b"]);
    let injectors: Vec<String> = named
        .nemesis
        .iter()
        .map(|event| event.process.to_string())
        .collect();
    assert_eq!(injectors, [":nemesis", "\"chaos\"", ":nemesis"]);
    let found = check_calls(&named, BuiltIn::Register, &Options::default()).unwrap();
    assert!(matches!(found.verdict, Verdict::Invalid(_)), "{found:?}");
    // JSON has no keywords: what was one is said to be lost.
    let losses = export_calls(&named, Format::ElleJson, Vec::new()).unwrap();
    assert!(losses[0].what.starts_with("the value types"), "{losses:?}");
    let refused = |text: &str, why: &str| {
        let error = read(text, Format::JepsenEdn).unwrap_err();
        assert!(error.contains(why), "{error}");
    };
    let invoked = "{:process :a, :type :invoke, :f :write, :value 1}\n";
    let ok = "{:process :a, :type :ok, :f :write, :value 1}\n";
    let info = "{:process :a, :type :info, :f :write, :value 1}\n";
    refused(ok, "h:1: process :a completes an op that it has not invoked");
    // None is a client and a fault injector.
    refused(
        &[invoked, ok, info].concat(),
        "h:3: process :a completes an op that it has not invoked",
    );
    refused(
        &[info, invoked].concat(),
        "h:2: process :a invokes an op after an earlier `info` event that had no invocation",
    );
}

#[test]
fn a_duplicate_field_is_rejected() {
    let edn =
        "{:process 0 :type :invoke :f :write :value 1}\n{:process 0 :type :ok :f :write :value 1 :value 2}";
    let error = read(edn, Format::JepsenEdn).unwrap_err();
    assert_eq!(error, "h:2: not an event: the op has more than one `value`");
    let json = r#"{"process": 0, "process": 1, "type": "invoke", "f": "read"}"#;
    let error = read(json, Format::ElleJson).unwrap_err();
    assert_eq!(error, "h:1: not an event: the op has more than one `process`");
}
