//! Unexpected exits of node processes.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use nix::sys::signal::Signal;

use super::Cause;
use crate::node::Node;

/// A node's process that exited unexpectedly.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct UnexpectedExit {
    /// The node.
    pub node: Node,
    /// The process.
    pub pid: u32,
    /// The name of its program, if the node may consist of several.
    pub program: Option<String>,
    /// Its exit status.
    #[serde(with = "crate::process::wait_status")]
    pub status: ExitStatus,
    /// The last lines of its output and of its log files. Under a memory fault, a line that reports a failed allocation precedes them.
    pub last_lines: Vec<String>,
    /// Whether it had been denied memory by a fault, and reported a failed allocation since then.
    pub had_no_memory: bool,
    /// Whether its last lines are too old to give the reason.
    pub is_silent: bool,
}

impl UnexpectedExit {
    /// A short description for an exit with a known cause: the status, and the out-of-memory message or else the last
    /// log line.
    #[must_use]
    pub fn summary(&self) -> String {
        let allocation = self
            .last_lines
            .iter()
            .find(|line| self.had_no_memory && Cause::Memory.is_named_in(line));
        match allocation
            .cloned()
            .or_else(|| super::reason_for_exit(&self.last_lines))
        {
            Some(line) => format!("{}: {line}", self.describe_status()),
            None => self.describe_status(),
        }
    }

    /// The last line of its message that names a disk error or corruption.
    #[must_use]
    pub fn storage_error(&self) -> Option<&str> {
        let message = self.message(&self.last_lines);
        let named = [Cause::DiskError, Cause::Corruption].map(|cause| cause.line_of(&message));
        named.into_iter().flatten().next().filter(|_| !self.had_no_memory)
    }

    /// Whether a memory fault explains the exit: the fault was active, and the last log lines report a failure to
    /// allocate memory or a thread, whose stack needs memory. The messages of Rust, C, C++, Go, Java and Python
    /// are recognized. A segmentation fault or an unrelated panic of Go is a crash.
    #[must_use]
    pub fn is_out_of_memory(&self) -> bool {
        self.had_no_memory && Cause::Memory.is_named_by(&self.message(&self.last_lines))
    }

    /// The node and its exit status, as a sentence without a full stop.
    #[must_use]
    pub fn describe_status(&self) -> String {
        let how = describe_exit_status(self.status);
        match &self.program {
            Some(program) => format!("{}: {program} {how}", self.node),
            None => format!("{} {how}", self.node),
        }
    }
}

/// The signal that an exit status may stand for. Shells and the JVM report a signal as 128 plus its number.
#[must_use]
pub fn reported_signal(status: ExitStatus) -> Option<i32> {
    status.signal().or(status.code().map(|code| code - 128))
}

/// An exit status as the predicate of a sentence.
#[must_use]
pub fn describe_exit_status(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exited with status {code}"),
        (None, Some(number)) => match Signal::try_from(number) {
            Ok(signal) => format!("was killed by signal {number} ({signal})"),
            Err(_) => format!("was killed by signal {number}"),
        },
        (None, None) => format!("exited ({status})"),
    }
}

impl std::fmt::Display for UnexpectedExit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.describe_status())?;
        match self.last_lines.as_slice() {
            [] => f.write_str("; its log is empty"),
            lines => write!(f, "; its last log lines: {}", lines.join(" | ")),
        }
    }
}
