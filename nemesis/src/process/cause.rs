//! Whether the message of an exit names the error that a fault injected.

use super::message::Message;

/// Phrases that report a failure to allocate memory or a thread, whose stack needs memory.
const MEMORY_ERRORS: &str = "memory allocation|allocate memory|out of memory|out-of-memory|outofmemory|memoryerror|enomem|\
    insufficient memory|not enough memory|memory exhausted|failed to allocate|bad_alloc|_alloc: cannot|spawn thread|\
    spawn worker thread|native thread|start new thread|pthread_create|newosproc|new os thread|\
    thread: resource temporarily unavailable|what():  resource temporarily unavailable";
/// Phrases that report ENOSPC or EIO. A memory mapping reports them as SIGBUS.
const DISK_ERRORS: &str = "no space|enospc|storagefull|disk full|is full|input/output error|i/o error|io error|bus error|\
    sigbus|sanitizer: bus|operating system error 5|operating system error 28";
const CORRUPTION_ERRORS: &str = "corrupt|checksum|mismatch|invalid|truncated|damaged|magic";

/// A condition to which a correct process may respond by exiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    Memory,
    DiskError,
    Corruption,
}

impl Cause {
    /// Whether a log line reports this condition.
    pub(crate) fn is_named_in(self, line: &str) -> bool {
        let line = line.to_ascii_lowercase();
        let phrases = match self {
            Self::Memory => MEMORY_ERRORS,
            Self::DiskError => DISK_ERRORS,
            Self::Corruption => CORRUPTION_ERRORS,
        };
        let mut words = line.split(|c: char| !c.is_alphanumeric());
        phrases.split('|').any(|phrase| line.contains(phrase))
            || self == Self::DiskError && words.any(|word| word == "eio")
    }

    /// Whether a process stopped because of this condition.
    pub(crate) fn is_named_by(self, message: &Message<'_>) -> bool {
        !message.is_defect && self.line_of(message).is_some()
    }

    /// The last line that names it. An earlier line at an informational level, such as a setting at start-up, reports no error.
    pub(super) fn line_of<'a>(self, message: &Message<'a>) -> Option<&'a str> {
        let mut backward = message.lines.iter().copied().rev().enumerate();
        let found =
            backward.find(|(at, line)| self.is_named_in(line) && (*at == 0 || !is_informational(line)));
        found.map(|(_, line)| line)
    }
}

/// Whether the level of a line is `INFO` or lower, in a plain or a structured format.
fn is_informational(line: &str) -> bool {
    let words = Vec::from_iter(
        line.split(|c: char| !c.is_alphanumeric())
            .filter(|it| !it.is_empty()),
    );
    words.iter().any(|word| ["INFO", "DEBUG", "TRACE"].contains(word))
        || words
            .array_windows()
            .any(|pair| matches!(pair, ["level", "info" | "debug" | "trace"]))
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;
    use std::process::ExitStatus;

    use super::*;

    fn check(cause: Cause, cases: &[(i32, &str, bool)]) {
        for &(code, output, expected) in cases {
            let lines: Vec<String> = output.lines().map(str::to_owned).collect();
            // A signal has the same meaning with and without a wrapper script.
            let signal = (code > 128).then_some(code - 128);
            for status in signal.into_iter().chain([code << 8]).map(ExitStatus::from_raw) {
                let message = Message::of(status, &lines, &lines);
                assert_eq!(cause.is_named_by(&message), expected, "{status}: {output}");
            }
        }
    }

    #[test]
    fn an_earlier_informational_line_names_no_error() {
        check(
            Cause::Corruption,
            &[
                (1, "INFO corruption check=on\nERROR entry 41 is missing", false),
                (
                    1,
                    "{\"level\":\"info\",\"checksums\":true}\nentry 41 is missing",
                    false,
                ),
                (1, "ERROR bad checksum\nINFO shutting down", true),
                (1, "INFO stopping after a bad checksum", true),
            ],
        );
    }

    #[test]
    fn an_exit_may_name_a_disk_error_in_any_language_and_with_any_status() {
        let python = "Traceback (most recent call last):\n  File \"a.py\", line 1, in f";
        let chained = |last: &str| {
            format!(
                "{python}\nOSError: No space left\nDuring handling of the above exception:\n{python}\n{last}"
            )
        };
        check(
            Cause::DiskError,
            &[
                (0, "shutting down: No space left on device", true),
                (1, "cannot append", false),
                (1, "", false),
                (
                    1,
                    "Exception in thread \"main\" E\nCaused by: IOException: Input/output error",
                    true,
                ),
                (
                    1,
                    "no space left\nException in thread \"main\" java.lang.NullPointerException",
                    false,
                ),
                (1, &chained("Fatal: cannot persist"), true),
                (1, &chained("AttributeError: no path"), false),
                (1, "Error: EIO: write\n  code: 'EIO'\n}\nNode.js v22.1.0", true),
                (
                    1,
                    "retrying after EIO\nTypeError: x is null\nNode.js v22.1.0",
                    false,
                ),
                (2, "panic: write wal: no space left on device", true),
                (
                    2,
                    "cannot save: no space left on device\npanic: cannot save",
                    true,
                ),
                (2, "no space left, retrying\npanic: unreachable", false),
                (2, "fatal error: fault\n[signal SIGBUS: bus error code=0x2]", true),
                (
                    2,
                    "panic: runtime error: index out of range\nno space left",
                    false,
                ),
                (101, "thread 'main' panicked at a.rs:1:\nno space left", true),
                (
                    101,
                    "no space left\nthread 'main' panicked at a.rs:1:\nunreachable",
                    false,
                ),
                (134, "PANIC: could not fsync: Input/output error", true),
                (
                    134,
                    "operating system error 5\nInnoDB: Assertion failure in file a.cc",
                    true,
                ),
                (134, "no space left\nAssertion `next' failed.", false),
                (
                    101,
                    "panicked at a.rs:1:\nno space left\npanicked at b.rs:2:\nPoisonError",
                    true,
                ),
                (139, "no space left", false),
            ],
        );
    }

    #[test]
    fn a_handled_allocation_failure_does_not_explain_a_later_crash() {
        check(
            Cause::Memory,
            &[
                (1, "RuntimeError: can't start new thread", true),
                (1, "started a thread, with 5 MB of memory", false),
                (1, "eheap_alloc: Cannot allocate 80 bytes of memory", true),
                (1, "cannot allocate a port", false),
                (1, "malloc(): Cannot allocate memory", true),
                (
                    1,
                    "==7==ERROR: AddressSanitizer: out of memory: allocator is trying",
                    true,
                ),
                (2, "fatal error: runtime: out of memory", true),
                (2, "runtime/cgo: pthread_create failed\nSIGABRT: abort", true),
                (101, "panicked at a.rs:1:\nfailed to spawn thread", true),
                (
                    134,
                    "terminate called after throwing an instance of 'std::bad_alloc'",
                    true,
                ),
            ],
        );
        for (code, report) in [
            (1, "==7==ERROR: AddressSanitizer: heap-use-after-free on address"),
            (1, "==7==WARNING: MemorySanitizer: use-of-uninitialized-value"),
            (2, "fatal error: concurrent map writes"),
            (134, "free(): invalid pointer"),
            (134, "#  SIGSEGV (0xb) at pc=0x1, pid=7, tid=8"),
            (
                134,
                "terminate called after throwing an instance of 'std::out_of_range'",
            ),
            (139, ""),
        ] {
            check(
                Cause::Memory,
                &[(code, &format!("out of memory, retrying\n{report}"), false)],
            );
        }
    }

    #[test]
    fn a_memory_error_is_not_classified_as_file_corruption() {
        check(
            Cause::Corruption,
            &[
                (134, "record 7 has a wrong checksum", true),
                (134, "Using crc32 instructions", false),
                (134, "malloc(): corrupted top size", false),
                (134, "double free or corruption (out)", false),
                (2, "panic: runtime error: invalid memory address", false),
            ],
        );
    }
}
