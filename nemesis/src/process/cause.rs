//! Whether an injected condition explains the exit of a process, according to its status and its output.

use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;

use nix::libc;

/// The exit statuses of a Rust and a Go program that panicked.
const RUST_PANIC: i32 = 101;
const GO_PANIC: i32 = 2;
/// A shell reports a signal as this plus its number.
const SIGNAL_BASE: i32 = 128;

/// What Go, the JVM and glibc write about a defect that no injected condition explains.
const DEFECTS: [&str; 14] = [
    "panic: runtime error",
    "[signal SIGSEGV",
    "SIGSEGV: ",
    "#  SIGSEGV (",
    "#  SIGILL (",
    "#  SIGFPE (",
    "malloc(): ",
    "realloc(): ",
    "munmap_chunk(): ",
    "double free or corruption",
    "free(): ",
    "corrupted size vs. prev_size",
    "corrupted double-linked list",
    "*** stack smashing detected",
];

/// What precedes the type of error in a report of the address and memory sanitizers.
const SANITIZERS: [&str; 2] = ["ERROR: AddressSanitizer: ", "MemorySanitizer: "];
/// Their reports that an injected condition may explain. All others are defects.
const SANITIZER_CONDITIONS: [&str; 11] = [
    "out of memory",
    "out-of-memory",
    "allocator is out of memory",
    "failed to allocate",
    "requested allocation size",
    "allocation-size-too-big",
    "specified RSS limit",
    "rss-limit-exceeded",
    // The sanitizer could not map memory for itself.
    "CHECK failed",
    // A disk error can cause SIGBUS, and a server may abort deliberately.
    "BUS",
    "ABRT",
];
/// The reports of any other sanitizer that are defects.
const SANITIZER_DEFECTS: [&str; 3] = ["SEGV", "FPE", "heap-use-"];
/// The exceptions of C++ that correspond to the runtime errors of Go. A server may stop deliberately with any other.
const CXX_DEFECTS: [&str; 4] = [
    "out_of_range",
    "bad_optional_access",
    "bad_variant_access",
    "bad_function_call",
];

/// Phrases that report a failure to allocate memory or a thread, whose stack needs memory.
const MEMORY_ERRORS: [&str; 21] = [
    "memory allocation",
    "allocate memory",
    "out of memory",
    "outofmemory",
    "memoryerror",
    "spawn thread",
    "spawn worker thread",
    "create native thread",
    "start new thread",
    "pthread_create",
    "bad_alloc",
    "failed to allocate",
    "insufficient memory",
    "enomem",
    "not enough memory",
    "memory exhausted",
    "_alloc: cannot allocate",
    "_alloc: cannot reallocate",
    "create new os thread",
    // C++ reports a failure to create a thread as EAGAIN.
    "thread: resource temporarily unavailable",
    "what():  resource temporarily unavailable",
];
const DISK_ERRORS: [&str; 10] = [
    "no space",
    "enospc",
    "disk full",
    "is full",
    "input/output error",
    "i/o error",
    "io error",
    "bus error",
    "operating system error 5",
    "operating system error 28",
];
const CORRUPTION_ERRORS: [&str; 7] = [
    "corrupt",
    "checksum",
    "mismatch",
    "invalid",
    "truncated",
    "damaged",
    "magic",
];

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
        let phrases: &[&str] = match self {
            Self::Memory => &MEMORY_ERRORS,
            Self::DiskError => &DISK_ERRORS,
            Self::Corruption => &CORRUPTION_ERRORS,
        };
        let mut words = line.split(|c: char| !c.is_alphanumeric());
        phrases.iter().any(|phrase| line.contains(phrase))
            || self == Self::DiskError && words.any(|word| word == "eio")
    }

    /// Whether a line gives a reason for an abort other than this condition.
    fn is_unrelated_abort(self, line: &str) -> bool {
        let is_runtime_error = continues_with(
            line,
            "terminate called after throwing an instance of 'std::",
            &CXX_DEFECTS,
        );
        match self {
            Self::Memory => {
                // An assertion may check the allocation itself.
                let is_related = self.is_named_in(line) || line.contains("alloc") || line.contains("thread");
                is_runtime_error || is_failed_assert(line) && !is_related
            }
            Self::DiskError => is_runtime_error,
            Self::Corruption => false,
        }
    }

    /// Whether a process that logged `lines` since the injection stopped because of this condition. If they are
    /// partial, it has another log that cannot be read.
    pub(crate) fn explains(self, status: ExitStatus, lines: &[String], are_partial: bool) -> bool {
        if lines.iter().any(|line| is_defect(line)) {
            return false;
        }
        let is_named = lines.iter().any(|line| self.is_named_in(line));
        let code = status.code();
        // A corrupted file can violate any invariant, so a panic need not name it.
        if code == Some(GO_PANIC)
            && self != Self::Corruption
            && let Some(message) = lines.iter().rev().find_map(|line| go_panic(line))
        {
            return lines
                .iter()
                .any(|line| is_part_of_panic(line, message) && self.is_named_in(line));
        }
        match status.signal().or(code.map(|code| code - SIGNAL_BASE)) {
            Some(libc::SIGSEGV | libc::SIGFPE | libc::SIGSYS) => false,
            Some(libc::SIGABRT) if lines.iter().any(|line| self.is_unrelated_abort(line)) => false,
            // Runtimes report a failed allocation in many ways: Rust may panic, and V8 executes a trap instruction.
            _ if self == Self::Memory => is_named,
            Some(libc::SIGILL | libc::SIGTRAP) => false,
            // SIGBUS is how a memory mapping reports an I/O error.
            Some(libc::SIGABRT | libc::SIGBUS) => is_named && !lines.iter().any(|line| is_failed_check(line)),
            _ => {
                code.is_some_and(|code| code != 0 && code != RUST_PANIC) && (!lines.is_empty() || are_partial)
            }
        }
    }
}

/// Whether a line reports a defect that no injected condition explains.
fn is_defect(line: &str) -> bool {
    // `perror("malloc()")` begins like a heap error.
    DEFECTS.iter().any(|start| line.starts_with(start)) && !line.ends_with("Cannot allocate memory")
        || continues_with(line, "Sanitizer: ", &SANITIZER_DEFECTS)
        || SANITIZERS
            .iter()
            .any(|marker| line.contains(marker) && !continues_with(line, marker, &SANITIZER_CONDITIONS))
}

fn continues_with(line: &str, marker: &str, kinds: &[&str]) -> bool {
    line.split_once(marker)
        .is_some_and(|(_, rest)| kinds.iter().any(|kind| rest.starts_with(kind)))
}

/// The message of a panic or fatal error of Go.
fn go_panic(line: &str) -> Option<&str> {
    let message = line
        .strip_prefix("panic: ")
        .or(line.strip_prefix("fatal error: "))?;
    Some(message.trim_end_matches(" [recovered]"))
}

/// Whether a line belongs to a panic of Go, unlike an earlier warning about an error that was handled. Loggers and the
/// runtime write the details on separate lines.
fn is_part_of_panic(line: &str, message: &str) -> bool {
    let lowercase = line.to_ascii_lowercase();
    line.contains(message)
        || line.starts_with("runtime")
        || line.starts_with("[signal ")
        || lowercase.contains("panic")
        || lowercase.contains("fatal")
}

/// Whether a line reports a panic of Rust or a failed `assert` of C, either of which can end in SIGABRT.
fn is_failed_check(line: &str) -> bool {
    line.contains("panicked at") || is_failed_assert(line)
}

fn is_failed_assert(line: &str) -> bool {
    line.contains("Assertion `") && line.ends_with("' failed.")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(cause: Cause, cases: &[(i32, &str, bool)]) {
        for &(code, output, expected) in cases {
            let lines: Vec<String> = output.lines().map(str::to_owned).collect();
            // A signal has the same meaning with and without a wrapper script.
            let signal = (code > SIGNAL_BASE).then_some(code - SIGNAL_BASE);
            for status in signal.into_iter().chain([code << 8]).map(ExitStatus::from_raw) {
                assert_eq!(
                    cause.explains(status, &lines, false),
                    expected,
                    "{status}: {output}"
                );
            }
        }
    }

    #[test]
    fn a_disk_error_explains_an_exit_with_a_message_and_an_abort_that_names_it() {
        check(
            Cause::DiskError,
            &[
                (1, "fatal error: cannot append", true),
                (1, "", false),
                (0, "stopping", false),
                (2, "panic: write wal: no space left on device", true),
                (
                    2,
                    "cannot save: no space left on device\npanic: cannot save",
                    true,
                ),
                (2, "no space left, retrying\npanic: unreachable", false),
                (2, "panic: unreachable in writeIO", false),
                (2, "fatal error: fault\n[signal SIGBUS: bus error code=0x2]", true),
                (
                    2,
                    "no space left\npanic: runtime error: index out of range",
                    false,
                ),
                (101, "no space left", false),
                (134, "PANIC: could not fsync: Input/output error", true),
                (134, "[FATAL] pwrite returned -1, operating system error 5", true),
                (134, "checkpoint complete", false),
                (134, "no space left\nAssertion `next' failed.", false),
                (134, "thread 'main' panicked at a.rs:1:\nno space left", false),
                (139, "no space left", false),
            ],
        );
        assert!(Cause::DiskError.explains(ExitStatus::from_raw(1 << 8), &[], true));
        assert!(!Cause::DiskError.explains(ExitStatus::from_raw(libc::SIGKILL), &[], true));
    }

    #[test]
    fn a_handled_allocation_failure_does_not_explain_a_later_crash() {
        check(
            Cause::Memory,
            &[
                (1, "RuntimeError: can't start new thread", true),
                (1, "started a thread, with 5 MB of memory", false),
                (2, "fatal error: runtime: out of memory", true),
                (2, "runtime/cgo: pthread_create failed\nSIGABRT: abort", true),
                (
                    2,
                    "out of memory, retrying\nfatal error: concurrent map writes",
                    false,
                ),
                (101, "panicked at a.rs:1:\nfailed to spawn thread", true),
                (134, "  what():  std::bad_alloc", true),
                (134, "  what():  Resource temporarily unavailable", true),
                (1, "eheap_alloc: Cannot allocate 80 bytes of memory", true),
                (1, "cannot allocate a port", false),
                (1, "malloc(): Cannot allocate memory", true),
                (134, "out of memory, retrying\nfree(): invalid pointer", false),
                (139, "out of memory, retrying", false),
            ],
        );
    }

    #[test]
    fn a_defect_that_a_runtime_reports_is_a_crash_after_a_handled_error() {
        let uncaught = |name: &str| format!("terminate called after throwing an instance of 'std::{name}'");
        for (cause, warning) in [
            (Cause::Memory, "out of memory"),
            (Cause::DiskError, "no space left"),
        ] {
            for (code, line, expected) in [
                (
                    1,
                    "==7==ERROR: AddressSanitizer: heap-use-after-free on address",
                    false,
                ),
                (1, "==7==ERROR: AddressSanitizer: SEGV on unknown address", false),
                (
                    1,
                    "==7==ERROR: AddressSanitizer: out of memory: allocator is trying",
                    true,
                ),
                (
                    1,
                    "==7==ERROR: AddressSanitizer: container-overflow on address",
                    false,
                ),
                (
                    1,
                    "==7==WARNING: MemorySanitizer: use-of-uninitialized-value",
                    false,
                ),
                (
                    1,
                    "==7==ERROR: AddressSanitizer failed to allocate 0x1000 bytes",
                    true,
                ),
                (
                    1,
                    "==7==ERROR: AddressSanitizer: requested allocation size 0x1",
                    true,
                ),
                (1, "==7==ERROR: AddressSanitizer: BUS on unknown address", true),
                (1, "SUMMARY: MemorySanitizer: out-of-memory", true),
                (134, "#  SIGSEGV (0xb) at pc=0x1, pid=7, tid=8", false),
                (134, "#  SIGBUS (0x7) at pc=0x1, pid=7, tid=8", true),
                (134, uncaught("out_of_range").as_str(), false),
                (134, uncaught("runtime_error").as_str(), true),
                (134, "db: a.c:1: main: Assertion `count == 0' failed.", false),
                (134, r#"{"s":"F","c":"ASSERT","msg":"Fatal assertion"}"#, true),
                (134, "InnoDB: Assertion failure in file os0file.cc", true),
            ] {
                check(cause, &[(code, format!("{warning}\n{line}").as_str(), expected)]);
            }
        }
        check(
            Cause::Memory,
            &[(134, "out of memory\nAssertion `allocated' failed.", true)],
        );
    }

    #[test]
    fn corruption_explains_an_abort_only_if_it_is_named() {
        check(
            Cause::Corruption,
            &[
                (1, "cannot load the log", true),
                (1, "", false),
                (2, "panic: page 2 already freed", true),
                (2, "panic: runtime error: slice bounds out of range", false),
                (134, "record 7 has a wrong checksum", true),
                (134, "Using crc32 instructions", false),
                (134, "malloc(): corrupted top size", false),
                (
                    2,
                    "fatal error: fault\n[signal SIGSEGV: segmentation violation]",
                    false,
                ),
                (134, "double free or corruption (out)", false),
            ],
        );
    }
}
