//! The message of an exit: its crash report, or else its last output.

use std::process::ExitStatus;

use nix::libc;

use super::{reported_signal, without_colors};

/// What begins the line with which a runtime reports an error that nothing handled: two of Go, and one of C++.
const REPORT_PREFIXES: [&str; 3] = ["panic: ", "fatal error: ", "terminate called"];
/// The same for .NET. Python's asyncio logs it too and continues, so it is not quoted as the reason for an exit.
const DOTNET_PREFIX: &str = "Unhandled exception";
/// What occurs within such a line.
const REPORT_PHRASES: [&str; 5] = [
    "panicked at",           // Rust
    "Exception in thread",   // The JVM
    "Kernel pid terminated", // Erlang
    "Assertion `",           // glibc
    "Sanitizer: ",           // The sanitizers of LLVM and GCC
];
/// What gives the reason for an exit, but is no crash report by itself.
const REASON_PHRASES: [&str; 6] = [
    "Caused by: ",      // The JVM
    "Assertion ",       // InnoDB
    "ASSERTION FAILED", // Redis and Valkey
    "PANIC: ",          // PostgreSQL
    "Fatal assertion",  // MongoDB
    "[FATAL]",          // InnoDB
];
/// The reports of invalid memory accesses, by Go, the JVM and glibc. No injected error explains one.
const DEFECT_PREFIXES: &str = "panic: runtime error|[signal SIGSEGV|SIGSEGV: |#  SIGSEGV|#  SIGILL|#  SIGFPE|malloc(): |\
    realloc(): |free(): |munmap_chunk(): |double free|corrupted size vs|corrupted double-linked|*** stack smashing";
/// The exceptions of Python that correspond to the runtime errors of Go. Its traceback also quotes the error that was
/// being handled, so a defect in the handler of a disk error would otherwise count as naming that error.
const PYTHON_DEFECTS: &str = "AttributeError|TypeError|NameError|UnboundLocalError|IndexError|KeyError";

/// Why a process exited, according to its output.
#[derive(Debug)]
pub(crate) struct Message<'a> {
    pub(crate) lines: Vec<&'a str>,
    /// Whether the report shows an invalid instruction, memory access or reference.
    pub(crate) is_defect: bool,
}

impl<'a> Message<'a> {
    /// The message among the `last_lines` of a process and its `recent` lines, which may include other logs.
    pub(crate) fn of(status: ExitStatus, last_lines: &'a [String], recent: &'a [String]) -> Self {
        let report = crash_report(last_lines);
        let exception = report
            .and_then(<[String]>::last)
            .and_then(|line| line.split(':').next());
        let is_defect = is_program_error(status)
            || last_lines.iter().chain(recent).any(|line| is_defect(line))
            || PYTHON_DEFECTS.split('|').any(|it| Some(it) == exception);
        // The loggers of Go write the details of a panic on an earlier line, which repeats its text.
        let panic = report.and_then(|report| report[0].strip_prefix("panic: "));
        let panic = panic.map(|text| text.trim_end_matches(" [recovered]"));
        let details = recent
            .iter()
            .filter(|line| panic.is_some_and(|text| line.contains(text)));
        Self {
            lines: details
                .chain(report.unwrap_or(recent))
                .map(String::as_str)
                .collect(),
            is_defect,
        }
    }
}

/// Whether the kernel ended a process for an invalid instruction or memory access, also behind a wrapper script.
#[must_use]
pub fn is_program_error(status: ExitStatus) -> bool {
    matches!(
        reported_signal(status),
        Some(libc::SIGSEGV | libc::SIGILL | libc::SIGFPE | libc::SIGSYS)
    )
}

fn is_defect(line: &str) -> bool {
    // `perror("malloc()")` begins like a heap error.
    DEFECT_PREFIXES.split('|').any(|it| line.starts_with(it)) && !line.ends_with("Cannot allocate memory")
}

/// Whether a line gives the reason why a process aborts. It may follow the prefix of a logger.
pub(super) fn is_fatal(line: &str) -> bool {
    let is_of_glog = line.contains("] Check failed: ") && without_colors(line).starts_with('F');
    // Redis and Valkey name the expression on the line after `ASSERTION FAILED`.
    let is_of_redis = line.contains("==> ") && line.contains("' is not true");
    let mut phrases = REPORT_PREFIXES
        .iter()
        .chain(&REPORT_PHRASES)
        .chain(&REASON_PHRASES);
    is_of_glog || is_of_redis || phrases.any(|it| line.contains(it))
}

/// The lines from the start of the first crash report, because one failure can bring down several threads.
pub(super) fn crash_report(lines: &[String]) -> Option<&[String]> {
    let starts_report = |line: &String| {
        REPORT_PREFIXES.iter().any(|it| line.starts_with(it))
            || line.starts_with(DOTNET_PREFIX)
            || REPORT_PHRASES.iter().any(|it| line.contains(it))
            || is_defect(line)
    };
    let start = final_exception(lines).or_else(|| lines.iter().position(starts_report))?;
    Some(&lines[start..])
}

/// Python and Node.js print handled exceptions in the same form, so only one that ends the output counts.
fn final_exception(lines: &[String]) -> Option<usize> {
    let (last, earlier) = lines.split_last()?;
    if last.starts_with("Node.js v") {
        return earlier.iter().rposition(|line| !line.starts_with([' ', '}']));
    }
    let is_frame = |line: &String| line.starts_with("  File \"");
    let mut indented = earlier.iter().rev().take_while(|line| line.starts_with("  "));
    // The first traceback belongs to the exception from which the last one was raised.
    let first = earlier.iter().position(is_frame);
    let last = earlier
        .iter()
        .rposition(is_frame)
        .filter(|_| indented.any(is_frame))?;
    let is_chained = earlier.iter().any(|line| line.contains("above exception"));
    first.filter(|_| is_chained).or(Some(last))
}
