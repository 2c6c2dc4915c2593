//! Turns crashes into findings, which are the same in every run of one bug.

use std::path::PathBuf;
use std::process::ExitStatus;

use splitbrain_nemesis::process::{describe_exit_status, fatal_message};
use splitbrain_reports::assessment::Finding;
use splitbrain_reports::results::EndedNode;

use crate::output;
use crate::recording::{Crash, describe_crashes};

/// The extensions of source files. They distinguish `log.rs:10` from a host and a port.
const SOURCE_EXTENSIONS: &str = "c cc cpp cxx h hpp rs go java kt scala erl ex js ts zig";

/// A finding for each distinct crash. Messages may name the `directories`, which differ between runs.
pub(crate) fn of_crashes(crashed: &[Crash], directories: &[PathBuf]) -> Vec<Finding> {
    let mut groups: Vec<(_, Vec<EndedNode>)> = Vec::new();
    for crash @ (node, _) in crashed {
        let identity = (identity(crash, directories), location(&node.last_lines));
        match groups.iter_mut().find(|(known, _)| *known == identity) {
            Some((_, nodes)) => nodes.push(node.clone()),
            None => groups.push((identity, vec![node.clone()])),
        }
    }
    let finding = |((identity, location), nodes): (_, Vec<EndedNode>)| {
        let mut finding = Finding::crash(&nodes[0].node, Some(identity), describe_crashes(&nodes));
        finding.location = location;
        finding
    };
    groups.into_iter().map(finding).collect()
}

/// How a node exited, and its panic or exception without the numbers, which differ between runs.
fn identity((node, status): &Crash, directories: &[PathBuf]) -> String {
    // Without a status, the name of the program distinguishes crashes.
    let how = status.map_or_else(
        || node.how.trim_start_matches(&node.node).to_owned(),
        describe_exit_status,
    );
    let Some(message) = crash_message(&node.last_lines).or_else(|| go_fatal(*status, &node.last_lines))
    else {
        return how;
    };
    let message = output::without_path_delimiters(&message, directories);
    format!("{how}: {}", output::normalized(&message))
}

/// The message of a crash. An arbitrary last line does not count, because it would split one bug into many.
fn crash_message(lines: &[String]) -> Option<String> {
    // A `[FATAL]` line may only announce the exception that follows.
    fatal_message(lines)
        .filter(|it| !it.contains("[FATAL]"))
        .or_else(|| final_error(lines))
        .or_else(|| error_with_details(lines))
        .or_else(|| fatal_message(lines))
}

/// An uncaught exception of Node.js, which its properties and the version follow, or an error of Rust with its cause.
fn error_with_details(lines: &[String]) -> Option<String> {
    let is_detail = |line: &String| {
        [" ", "}", "Node.js v", "Caused by:", "Stack backtrace:"]
            .iter()
            .any(|it| line.starts_with(it))
    };
    let at = lines.iter().rposition(|line| !is_detail(line))?;
    let (error, details) = (&lines[at], &lines[at + 1..]);
    let is_error = error.split([' ', ':']).next()?.ends_with("Error");
    let message = match details {
        [heading, cause, ..] if heading == "Caused by:" && cause.starts_with(' ') => {
            format!("{error}: {}", cause.trim())
        }
        [heading, ..] if heading == "Caused by:" || heading == "Stack backtrace:" => error.clone(),
        [.., last] if last.starts_with("Node.js v") => error.clone(),
        _ => return None,
    };
    is_error.then_some(message)
}

/// The line of Go's `log.Fatal`, which has no level. It begins with the date and the time, and exit status 1 follows.
fn go_fatal(status: Option<ExitStatus>, lines: &[String]) -> Option<String> {
    let last = lines
        .last()
        .filter(|_| status.and_then(|it| it.code()) == Some(1))?;
    let shape = last.replace(|c: char| c.is_ascii_digit(), "0");
    shape.starts_with("0000/00/00 00:00:00").then(|| last.clone())
}

/// The innermost frame of a stack trace, as `DIRECTORY/FILE:LINE`. It distinguishes crashes with a generic message.
fn location(lines: &[String]) -> Option<String> {
    let message = crash_message(lines)?;
    // The directories above these two differ between checkouts.
    let name = |path: &str| path[path.rmatch_indices('/').nth(1).map_or(0, |(at, _)| at + 1)..].to_owned();
    let start = lines
        .iter()
        .rposition(|line| !line.is_empty() && message.starts_with(line))?;
    // Python prints the frames before the message, the innermost last.
    let frames = lines[..start]
        .iter()
        .rev()
        .take_while(|line| line.starts_with("  "));
    let mut frames = frames.filter_map(|line| line.strip_prefix("  File \"")?.split_once("\", line "));
    if let Some((path, rest)) = frames.next() {
        return Some(format!("{}:{}", name(path), rest.split(',').next()?));
    }
    // Other threads may log their own source lines after the message.
    let frames = lines[start + 1..].iter().filter(|line| line.starts_with('\t'));
    std::iter::once(&lines[start])
        .chain(frames)
        .flat_map(|line| line.split([' ', '\t', '(', ')', '"', ']', ',']))
        .find_map(|word| {
            let (path, rest) = word.split_once(':')?;
            let (extension, line) = (
                path.rsplit_once('.')?.1,
                rest.split(':').next()?.parse::<u32>().ok()?,
            );
            let is_source = SOURCE_EXTENSIONS.split(' ').any(|it| it == extension);
            is_source.then(|| format!("{}:{line}", name(path)))
        })
}

/// The last line, if it is a Python exception or has the level `fatal`. Unlike a panic, such a line is not proof of a crash
/// unless the process ends with it.
fn final_error(lines: &[String]) -> Option<String> {
    let mut backward = lines.iter().rev().filter(|line| !line.trim().is_empty());
    let last = backward.next()?;
    let follows_traceback = backward
        .take_while(|it| it.starts_with("  "))
        .any(|it| it.starts_with("  File \""));
    let first_word = last.split([' ', ':']).next().unwrap_or_default();
    let is_exception = ["Error", "Exception"].iter().any(|it| first_word.ends_with(it)) || follows_traceback;
    let is_glog = first_word
        .strip_prefix('F')
        .is_some_and(|date| date.parse::<u32>().is_ok());
    (is_exception || is_glog || last.to_ascii_lowercase().contains("fatal")).then(|| last.clone())
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;

    #[test]
    fn a_final_exception_or_fatal_line_identifies_a_crash() {
        let error = |lines: &[&str]| final_error(&Vec::from_iter(lines.iter().map(|it| (*it).to_owned())));
        for last in [
            "KeyError: 'segment'",
            "F0131 03:00:12 wal.go:7] bad crc",
            r#"{"level":"fatal","msg":"bad crc"}"#,
        ] {
            assert_eq!(error(&["started", last, ""]).as_deref(), Some(last));
        }
        assert_eq!(error(&["KeyError: 'segment'", "INFO elected"]), None);
    }

    #[test]
    fn a_generic_line_does_not_displace_an_exception() {
        for earlier in ["[FATAL] unhandled exception", "[health] Check failed: timeout"] {
            let lines = [earlier, "KeyError: 'a'"].map(str::to_owned);
            assert_eq!(crash_message(&lines).as_deref(), Some("KeyError: 'a'"));
        }
    }

    #[test]
    fn the_location_is_the_innermost_frame_of_the_program() {
        for (output, expected) in [
            (
                "a.rs:1 started\nthread 'main' panicked at src/log.rs:10:5:\nempty",
                Some("src/log.rs:10"),
            ),
            (
                "panic: nil\n\npanic()\n\t/go/src/runtime/panic.go:9 +0x1\nmain.f()\n\t/x/wal.go:77 +0x2",
                Some("x/wal.go:77"),
            ),
            (
                "Exception in thread \"a\" E\n\tat p.Log.add(Log.java:3)",
                Some("Log.java:3"),
            ),
            (
                "  File \"/a/x.py\", line 1, in f\n  File \"/a/y.py\", line 2, in g\n    d[0]\nKeyError: 0",
                Some("a/y.py:2"),
            ),
            ("panic: cannot reach db.example.com:5432", None),
            ("wal.go:7 compacted", None),
            ("panic: nil\nI0131 peer.go:12] connected", None),
        ] {
            let log = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&log, output).unwrap();
            let lines = splitbrain_nemesis::process::last_lines(log.path(), 0, 20);
            assert_eq!(location(&lines).as_deref(), expected, "{output}");
        }
    }

    fn crash(node: &str, line: &str) -> Crash {
        let ended = EndedNode {
            node: node.to_owned(),
            how: format!("{node} exited with status 2"),
            last_lines: vec![line.to_owned()],
        };
        (ended, Some(ExitStatus::from_raw(2 << 8)))
    }

    #[test]
    fn crashes_differ_by_their_messages_but_not_by_their_numbers() {
        let crashed = [
            crash("n1", "panic: index 17 is past 0x1f"),
            crash("n2", "panic: empty batch"),
            crash("n3", "panic: index 4 is past 0x2"),
            crash("n4", "compacted the log"),
        ];
        let findings = of_crashes(&crashed, &[]);
        let anomalies: Vec<_> = findings.iter().map(|it| it.anomaly.as_deref().unwrap()).collect();
        assert_eq!(
            anomalies,
            [
                "exited with status 2: panic: index N is past N",
                "exited with status 2: panic: empty batch",
                "exited with status 2"
            ]
        );
        assert!(findings[0].summary.contains("n3"));
    }

    #[test]
    fn the_errors_of_runtimes_identify_a_crash_but_an_incidental_line_does_not() {
        for (status, output, expected) in [
            (
                1,
                "TypeError: no log\n  code: 3\n}\nNode.js v22.1.0",
                ": TypeError: no log",
            ),
            (
                1,
                "Error: cannot open\nCaused by:\n    no log",
                ": Error: cannot open: no log",
            ),
            (1, "Error: cannot open\nCaused by:", ": Error: cannot open"),
            (1, "2026/01/31 03:00:12 no log", ": N/N/N no log"),
            (2, "2026/01/31 03:00:12 elected", ""),
            (1, "Error: a timeout\n  retrying", ""),
            (1, "INFO elected", ""),
        ] {
            let node = EndedNode {
                node: "n1".to_owned(),
                how: String::new(),
                last_lines: output.lines().map(str::to_owned).collect(),
            };
            assert_eq!(
                identity(&(node, Some(ExitStatus::from_raw(status << 8))), &[]),
                format!("exited with status {status}{expected}")
            );
        }
    }
}
