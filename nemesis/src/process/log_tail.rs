//! The end of a log file.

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

/// Up to `count` last lines of the file after its first `skipped` bytes, without blank lines and backtrace frames. The
/// result is empty if the file cannot be read.
#[must_use]
pub fn last_lines(path: &Path, skipped: u64, count: usize) -> Vec<String> {
    let bytes = last_bytes(path, skipped).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let mut lines: Vec<&str> = Vec::new();
    for line in text.lines().map(str::trim_end) {
        // A frame of Go is a function, followed by its indented location.
        if line.starts_with('\t') && (line.contains(".go:") || line.contains(".s:")) {
            lines.pop_if(|function| function.ends_with(')') || function.starts_with("created by "));
        } else if !(line.is_empty()
            || is_frame(line)
            || line.starts_with("goroutine ") && line.ends_with("]:"))
        {
            lines.push(line);
        }
    }
    let first = lines.len().saturating_sub(count);
    // A long dump must not displace the reason for it.
    let mut kept = lines[first..].to_vec();
    if let (Some(at), Some(oldest)) = (fatal_line(&lines).filter(|at| *at < first), kept.first_mut()) {
        *oldest = lines[at];
    }
    kept.into_iter().map(without_colors).collect()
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
    fn a_go_panic_is_the_last_line_despite_its_goroutines() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let frames = "main.restart(0x2)\n\t/src/main.go:28 +0x20\ncreated by main.main\n\t/src/main.go:9\n";
        fs::write(
            &log,
            format!("panic: out of range\n\ngoroutine 1 [running]:\n{frames}"),
        )
        .unwrap();
        assert_eq!(last_lines(log.path(), 0, 5), ["panic: out of range"]);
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
