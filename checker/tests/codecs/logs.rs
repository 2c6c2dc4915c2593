//! Jepsen's logs, old and new, and its `history.txt`.

use splitbrain_checker::Verdict;
use splitbrain_checker::codec::{Content, Format, Imported, read_from};
use splitbrain_checker::history::Warning;
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::model::{BuiltIn, check_calls};

/// A write of 3 and a read, as Jepsen prints ops.
fn events(seen: &str) -> Vec<String> {
    [
        "0\t:invoke\t:write\t[7 3]",
        "0\t:ok\t:write\t[7 3]",
        ":nemesis\t:info\t:start\tnil",
        "1\t:invoke\t:read\t[7 nil]",
        &format!("1\t:ok\t:read\t[7 {seen}]"),
    ]
    .map(str::to_owned)
    .to_vec()
}

fn read(text: &str) -> Result<Imported, String> {
    read_from(text.as_bytes(), None, "h").map_err(|error| error.to_string())
}

fn holds(read: &Imported) -> bool {
    let Content::Calls(calls) = &read.content else {
        panic!("no header");
    };
    let model = BuiltIn::of_calls(calls).expect("the ops tell");
    let report = check_calls(calls, model, &Options::default()).expect("they are registers");
    matches!(report.verdict, Verdict::Valid)
}

/// The prefix that each version writes before an event, and unrelated lines between events.
#[test]
fn logs_of_every_version_are_read() {
    let console = "INFO [2021-04-13 23:32:29,761] jepsen worker 0 - jepsen.util ";
    let file = "2024-08-10 07:24:27,635{GMT}\tINFO\t[jepsen worker 0] jepsen.util: ";
    let newest = file.replace("jepsen.util", "jepsen.print");
    for (before, other) in [
        (
            "INFO  jepsen.util - ",
            "INFO  jepsen.core - Running test\n{:name \"x\"}\n",
        ),
        (
            console,
            "WARN [2021-04-13 23:32:29,761] main - jepsen.core Running:\n{:a\t:b}\n",
        ),
        (
            file,
            "2024-08-10 07:24:27,635{GMT}\tINFO\t[jepsen test runner] jepsen.core: Running test:\n\tat x.y(z)\n",
        ),
        (
            &newest,
            "2024-08-10 07:24:27,635{GMT}\tWARN\t[main] jepsen.core: 3 of\t4\n",
        ),
        (
            "INFO\t[jepsen worker 3] jepsen.util: ",
            "INFO\t[main] jepsen.core: x\n",
        ),
        ("", ""),
    ] {
        for (seen, expected) in [("3", true), ("4", false)] {
            let lines: Vec<String> = events(seen)
                .iter()
                .map(|event| format!("{before}{event}\n"))
                .collect();
            // Some editors put a mark before the first line.
            let text = format!("\u{feff}{other}{}", lines.join(other));
            let read = read(&text).unwrap_or_else(|error| panic!("{error}: {text}"));
            assert_eq!(
                (read.format, holds(&read)),
                (Format::KnossosLog, expected),
                "{text}"
            );
            let Content::Calls(calls) = &read.content else {
                panic!("no header")
            };
            assert_eq!((calls.calls.len(), calls.nemesis.len()), (2, 1), "{text}");
        }
    }
}

/// As they are copied from a screen, and as Knossos once kept them.
#[test]
fn events_may_have_extra_spaces_and_brackets() {
    let spaced = |event: &String| event.replace('\t', "   ");
    let in_brackets = |event: &String| format!("[{event}]");
    let spaced_in_brackets = |event: &String| format!("[{}]", spaced(event));
    let old_log = |event: &String| format!("INFO  jepsen.util - {}", spaced(event));
    for form in [
        &spaced as &dyn Fn(&String) -> String,
        &in_brackets,
        &spaced_in_brackets,
        &old_log,
    ] {
        for (seen, expected) in [("3", true), ("4", false)] {
            let mut events = events(seen);
            events.push("2\t:invoke\t:cas\t[7 [3 4]]".to_owned());
            events.push("2\t:info\t:cas\t[7 [3 4]]\t:timed-out".to_owned());
            let line_end = if expected { "\n" } else { "\r" };
            let text: String = events.iter().map(|event| form(event) + line_end).collect();
            let read = read(&text).unwrap_or_else(|error| panic!("{error}: {text}"));
            assert_eq!(
                (read.format, holds(&read)),
                (Format::KnossosLog, expected),
                "{text}"
            );
            let Content::Calls(calls) = &read.content else {
                panic!("no header")
            };
            assert_eq!((calls.calls.len(), calls.nemesis.len()), (3, 1), "{text}");
            assert!(calls.calls[2].error.is_some(), "{text}");
        }
    }
}

/// The ops of a long run come after thousands of lines about its set-up.
#[test]
fn a_log_is_detected_before_its_first_op() {
    let line =
        "2024-08-10 07:24:27,635{GMT}\tINFO\t[jepsen node n1] jepsen.os.debian: :n1 setting up debian\n";
    let text = line.repeat(200) + &events("4").join("\n") + "\n";
    assert!(!holds(&read(&text).unwrap()));
    let error = read(line).unwrap_err();
    assert!(error.contains("no line contains an op"), "{error}");
}

/// Only the oldest logs say of a failed cas that it compared.
#[test]
fn a_failed_cas_observes_nothing_in_newer_logs() {
    let events = [
        "0\t:invoke\t:write\t3",
        "0\t:ok\t:write\t3",
        "1\t:invoke\t:cas\t[3 4]",
        "1\t:fail\t:cas\t[3 4]",
    ];
    let log = |before: &str| events.map(|event| format!("{before}{event}\n")).concat();
    assert!(!holds(&read(&log("INFO  jepsen.util - ")).unwrap()));
    assert!(holds(
        &read(&log("INFO\t[jepsen worker 3] jepsen.util: ")).unwrap()
    ));
    assert!(holds(&read(&log("")).unwrap()));
}

/// Editors leave the last line end away, and full disks cut lines off.
#[test]
fn an_unterminated_last_line_counts_if_it_is_complete() {
    let log = |written: &str, last: &str| {
        format!("0\t:invoke\t:write\t{written}\n0\t:ok\t:write\t{written}\n1\t:invoke\t:read\tnil\n{last}")
    };
    for (written, last, is_complete) in [
        ("3", "1\t:ok\t:read\t7", true),
        ("3", "1\t:ok\t:read\t3", true),
        ("3", "1\t:ok\t:read\tnil", true),
        ("[7 1]", "1\t:ok\t:read\t[7 2]", true),
        // Of 72, or of nil.
        ("72", "1\t:ok\t:read\t7", false),
        ("3", "1\t:ok\t:read\tni", false),
        ("3", "1\t:ok\t:read\t", false),
        ("3", "1\t:ok\t:re", false),
        ("3", "1\t:fail\t:read\tnil", true),
        ("3", "INFO jepsen.core - Run complete", true),
    ] {
        let text = log(written, last);
        let cut_off = Warning::CutOff {
            line: 4,
            bytes: last.len(),
        };
        let expected = if is_complete { vec![] } else { vec![cut_off] };
        assert_eq!(
            read_from(text.as_bytes(), None, "h").unwrap().warnings,
            expected,
            "{text}"
        );
        // With its end it is whole in any case.
        assert!(read(&(text + "\n")).is_err() || !last.ends_with("re"));
    }
    assert!(!holds(&read(&log("3", "1\t:ok\t:read\t7")).unwrap()));
    assert!(holds(&read(&log("72", "1\t:ok\t:read\t7")).unwrap()));
}

#[test]
fn events_may_be_indented_and_have_a_named_process() {
    let text = "10 :invoke :write 1\n 2 :invoke :read nil\nc-3\t:invoke\t:read\tnil\n  :type :ok :f :read\ngot :ok again\n";
    let processes = super::calls(text, Format::KnossosLog)
        .calls
        .into_iter()
        .map(|call| call.process.to_string());
    assert_eq!(Vec::from_iter(processes), ["10", "2", "c-3"]);
}
