//! The end of a log file.

use std::cmp::Reverse;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

use super::LogFiles;

/// The read limit, regardless of line length. A backtrace takes tens of kilobytes.
const TAIL_BYTES: u64 = 64 * 1024;

/// How many of a dead node's last lines are kept.
const TAIL_LINES: usize = 20;

/// The sizes of a node's logs, in bytes. Later output belongs to its next incarnation.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Lengths {
    stdout: u64,
    stderr: u64,
}

impl Lengths {
    pub(super) fn of(logs: &LogFiles) -> Self {
        let length = |path: &Path| fs::metadata(path).map_or(0, |metadata| metadata.len());
        Self {
            stdout: length(&logs.stdout),
            stderr: length(&logs.stderr),
        }
    }

    /// The last lines that were written to stderr since then, or to stdout if there are none.
    pub(super) fn last_lines(&self, logs: &LogFiles) -> Vec<String> {
        let lines = last_lines(&logs.stderr, self.stderr, TAIL_LINES);
        match lines.is_empty() {
            true => last_lines(&logs.stdout, self.stdout, TAIL_LINES),
            false => lines,
        }
    }
}

/// Whether a line is a frame of a Rust or Java backtrace. The frames can exceed the line limit, and would displace the
/// cause that precedes them.
fn is_frame(line: &str) -> bool {
    let text = line.trim_start();
    let is_numbered = text
        .split_once(": ")
        .is_some_and(|(number, _)| number.parse::<u32>().is_ok());
    text.len() < line.len() && (is_numbered || text.starts_with("at "))
}

/// Whether a line is a frame of Go or Java, and not one of their runtimes.
fn is_of_program(line: &str) -> bool {
    let is_frame = line.starts_with("\tat ") || line.starts_with('\t') && line.contains(".go:");
    is_frame
        && !["src/runtime/", "\truntime/", "\tat java.", "\tat jdk."]
            .iter()
            .any(|it| line.contains(it))
}

/// Up to `count` last lines of the file after its first `skipped` bytes, without blank lines and backtraces, except the
/// innermost frame of a panic. The result is empty if the file cannot be read.
#[must_use]
pub fn last_lines(path: &Path, skipped: u64, count: usize) -> Vec<String> {
    let bytes = last_bytes(path, skipped).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let mut lines: Vec<&str> = Vec::new();
    let mut needs_frame = false;
    for line in text.lines().map(str::trim_end) {
        // A frame of Go is a function, followed by its indented location.
        if line.starts_with('\t') && (line.contains(".go:") || line.contains(".s:")) {
            lines.pop_if(|function| function.ends_with(')') || function.starts_with("created by "));
        } else if !(line.is_empty()
            || is_frame(line)
            || line.starts_with("goroutine ") && line.ends_with("]:"))
        {
            lines.push(line);
            needs_frame |= fatal_line(&[line]).is_some();
        }
        if needs_frame && is_of_program(line) {
            lines.push(line);
            needs_frame = false;
        }
    }
    // A long dump must displace neither the reason for it nor its frame.
    let reason = fatal_line(&lines);
    let frame = reason.and_then(|from| (from..lines.len()).find(|at| is_of_program(lines[*at])));
    let mut places = Vec::from_iter(0..lines.len());
    places.sort_by_key(|at| (Some(*at) != reason, Some(*at) != frame, Reverse(*at)));
    places.truncate(count);
    places.sort_unstable();
    places.into_iter().map(|at| without_colors(lines[at])).collect()
}

/// What the runtimes of Rust, Go, Java, Erlang and C, and common servers, write when a process aborts.
const FATAL: [&str; 11] = [
    "panicked at",
    "panic: ",
    "fatal error: ",
    "Exception in thread",
    "Caused by: ",
    "Kernel pid terminated",
    "terminate called",
    "Assertion ",
    "ASSERTION FAILED",
    "PANIC: ",
    "Fatal assertion",
];

fn fatal_line(lines: &[impl AsRef<str>]) -> Option<usize> {
    lines
        .iter()
        .rposition(|line| FATAL.iter().any(|marker| line.as_ref().contains(marker)))
}

/// The panic or exception among the last lines of a process, or else the very last line.
#[must_use]
pub fn reason_for_exit(lines: &[String]) -> Option<String> {
    fatal_message(lines).or_else(|| lines.last().cloned())
}

/// The panic or exception among the last lines of a process.
#[must_use]
pub fn fatal_message(lines: &[String]) -> Option<String> {
    let at = fatal_line(lines)?;
    // Rust and C++ write the message on the next line.
    let continues = lines[at].ends_with(':') || lines[at].starts_with("terminate called");
    Some(match lines.get(at + 1).filter(|_| continues) {
        Some(message) => format!("{} {}", lines[at], message.trim()),
        None => lines[at].clone(),
    })
}

/// Many servers color their logs even in a file.
fn without_colors(line: &str) -> String {
    let mut parts = line.split("\x1b[");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';');
        text += rest.strip_prefix('m').unwrap_or(part);
    }
    text
}

fn last_bytes(path: &Path, skipped: u64) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES).max(skipped)))?;
    let mut bytes = Vec::new();
    file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colors_are_removed() {
        assert_eq!(without_colors("\x1b[1;32m INFO\x1b[0m 2m"), " INFO 2m");
    }

    #[test]
    fn words_of_an_earlier_life_are_not_the_last_ones() {
        let folder = tempfile::tempdir().unwrap();
        let logs = LogFiles {
            stdout: folder.path().join("stdout"),
            stderr: folder.path().join("stderr"),
        };
        fs::write(&logs.stderr, "memory allocation of 9 bytes failed\n").unwrap();
        let before = Lengths::of(&logs);
        assert!(before.last_lines(&logs).is_empty());
        fs::write(&logs.stdout, "bye\n").unwrap();
        assert_eq!(before.last_lines(&logs), ["bye"]);
    }

    #[test]
    fn a_go_panic_keeps_only_its_innermost_frame() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let frames = "main.restart(0x2)\n\t/src/main.go:28 +0x20\ncreated by main.main\n\t/src/main.go:9\n";
        fs::write(
            &log,
            format!("panic: out of range\n\ngoroutine 1 [running]:\n{frames}"),
        )
        .unwrap();
        assert_eq!(
            last_lines(log.path(), 0, 5),
            ["panic: out of range", "\t/src/main.go:28 +0x20"]
        );
        assert_eq!(last_lines(log.path(), 0, 1), ["panic: out of range"]);
    }

    #[test]
    fn the_cause_is_found_before_a_long_backtrace() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        let frames: String = (0..40)
            .map(|at| format!("  {at}: core::panicking::panic_fmt\n             at /rustc/library/core/src/panicking.rs:80:14\n"))
            .collect();
        let text = format!(
            "starting\nthread 'main' panicked at main.rs:7:5:\nout of memory\nstack backtrace:\n{frames}"
        );
        fs::write(&path, text).unwrap();
        assert_eq!(
            last_lines(&path, 0, 3),
            [
                "thread 'main' panicked at main.rs:7:5:",
                "out of memory",
                "stack backtrace:"
            ]
        );
        fs::write(&path, "7: a line that is no frame\nat noon\n").unwrap();
        assert_eq!(last_lines(&path, 0, 3).len(), 2);
    }

    #[test]
    fn only_the_end_is_read() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        assert!(last_lines(&path, 0, 3).is_empty());
        fs::write(&path, "one\ntwo\n\nthree\nfour\n").unwrap();
        assert_eq!(last_lines(&path, 0, 3), ["two", "three", "four"]);
        assert_eq!(last_lines(&path, 0, 9).len(), 4);
        assert_eq!(last_lines(&path, 9, 9), ["three", "four"]);
        fs::write(&path, format!("{}\nend", "x".repeat(100_000))).unwrap();
        let lines = last_lines(&path, 0, 9);
        assert_eq!(lines.last().unwrap(), "end");
        assert!(lines.iter().map(String::len).sum::<usize>() <= TAIL_BYTES as usize);
        fs::write(&path, b"\xff\xfe broken\n").unwrap();
        assert_eq!(last_lines(&path, 0, 1).len(), 1);
    }

    #[test]
    fn the_reason_for_an_exit_is_its_panic_or_exception() {
        let reason =
            |text: &str| reason_for_exit(&text.lines().map(str::to_owned).collect::<Vec<_>>()).unwrap();
        assert_eq!(
            reason("thread 'main' panicked at a.rs:1:\nno log\nnote: run with"),
            "thread 'main' panicked at a.rs:1: no log"
        );
        assert_eq!(
            reason("panic: index out of range\nmain.main()\nexit status 2"),
            "panic: index out of range"
        );
        assert_eq!(
            reason("Traceback (most recent call last):\n  File x\nKeyError: 3"),
            "KeyError: 3"
        );
        assert_eq!(
            reason("Kernel pid terminated (init) (not_a_dets_file)\nCrash dump is being written"),
            "Kernel pid terminated (init) (not_a_dets_file)"
        );
    }
}
