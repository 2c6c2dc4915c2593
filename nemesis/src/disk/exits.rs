//! Which exits of a node a disk fault explains.

use std::process::ExitStatus;

use nix::libc;

use super::Disk;
use crate::process::{Death, LogMark};

/// The exit statuses of a Rust and a Go program that panicked.
const RUST_PANIC: i32 = 101;
const GO_PANIC: i32 = 2;
/// A shell reports a signal as this plus its number.
const SIGNAL_BASE: i32 = 128;
/// Signals that no disk fault causes. SIGBUS is how a memory mapping reports an I/O error.
const PROGRAM_ERRORS: [i32; 5] = [
    libc::SIGSEGV,
    libc::SIGILL,
    libc::SIGFPE,
    libc::SIGSYS,
    libc::SIGTRAP,
];
/// Phrases that name an injected error.
const DISK_ERRORS: [&str; 8] = [
    "no space",
    "enospc",
    "disk full",
    "is full",
    "input/output error",
    "i/o error",
    "io error",
    "bus error",
];

/// Extends the excuse of a healed fault until it is dropped.
pub(crate) struct GracePeriod(Disk);

impl Drop for GracePeriod {
    fn drop(&mut self) {
        self.0.state().grace_periods -= 1;
    }
}

impl Disk {
    /// Sets the position from which a node's logs can explain its exit, unless an earlier fault still needs its own.
    pub(crate) fn mark_logs(&self, mark: LogMark) {
        let mut state = self.state();
        if state.grace_periods == 0 {
            state.logs = Some(mark);
        }
    }

    /// Stops rejecting requests, but keeps excusing an exit.
    pub(crate) fn accept_with_grace_period(&self) -> GracePeriod {
        let mut state = self.state();
        state.refusal = None;
        state.grace_periods += 1;
        GracePeriod(self.clone())
    }

    /// Whether a fault of this disk explains an exit. That requires a disk that is corrupted or has rejected requests,
    /// and a process that then logged a message and exited with a nonzero status. A signal, a runtime error or a silent
    /// exit is a crash. So is a panic, except for one of Go that names the disk's error.
    #[must_use]
    pub fn excuses(&self, death: &Death) -> bool {
        let state = self.state();
        let has_rejected = state.refusal.is_some() && state.refused > 0 || state.grace_periods > 0;
        let (is_corrupted, mark) = (state.corrupted, state.logs.clone());
        drop(state);
        if is_corrupted {
            return is_clean(death.status)
                && !death.last_lines.is_empty()
                && !has_runtime_error(&death.last_lines);
        }
        has_rejected
            && match mark {
                Some(mark) => is_deliberate(death.status, &mark.lines(), mark.is_partial),
                None => is_deliberate(death.status, &death.last_lines, false),
            }
    }
}

fn is_clean(status: ExitStatus) -> bool {
    let is_crash = |code: i32| code == RUST_PANIC || PROGRAM_ERRORS.contains(&(code - SIGNAL_BASE));
    status.code().is_some_and(|code| code != 0 && !is_crash(code))
}

fn has_runtime_error(lines: &[String]) -> bool {
    lines.iter().any(|line| line.starts_with("panic: runtime error"))
}

/// Whether a process stopped on purpose after a rejected request. If `lines` are partial, it has a log on the faulty
/// disk, to which it may have failed to write its reason.
fn is_deliberate(status: ExitStatus, lines: &[String], are_partial: bool) -> bool {
    let is_panic = |line: &String| line.starts_with("panic: ") || line.starts_with("fatal error: ");
    let names_error = |line: &String| {
        let line = line.to_ascii_lowercase();
        DISK_ERRORS.iter().any(|phrase| line.contains(phrase))
            || line
                .split(|c: char| !c.is_alphanumeric())
                .any(|word| word == "eio")
    };
    let has_aborted = status.code() == Some(SIGNAL_BASE + libc::SIGABRT)
        || status.code() == Some(GO_PANIC) && lines.iter().any(is_panic);
    let has_reason = match has_aborted {
        true => lines.iter().any(names_error),
        false => !lines.is_empty() || are_partial,
    };
    is_clean(status) && !has_runtime_error(lines) && has_reason
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;

    #[test]
    fn an_exit_needs_a_message_and_an_abort_must_name_the_error() {
        for (code, output, expected) in [
            (1, "fatal error: cannot append", true),
            (1, "", false),
            (0, "stopping", false),
            (2, "write wal: no space left on device\npanic: cannot save", true),
            (2, "panic: unreachable", false),
            (
                2,
                "no space left\npanic: runtime error: index out of range",
                false,
            ),
            (101, "no space left", false),
            (134, "fsync: Input/output error\nAborted", true),
            (134, "Assertion `next' failed.\nAborted", false),
            (139, "no space left\nSegmentation fault", false),
        ] {
            let lines: Vec<String> = output.lines().map(str::to_owned).collect();
            let status = ExitStatus::from_raw(code << 8);
            assert_eq!(is_deliberate(status, &lines, false), expected, "{code}: {output}");
        }
        assert!(is_deliberate(ExitStatus::from_raw(1 << 8), &[], true));
        let panic = ["panic: unreachable in writeIO".to_owned()];
        assert!(!is_deliberate(ExitStatus::from_raw(GO_PANIC << 8), &panic, true));
    }
}
