//! Unexpected exits of node processes.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use nix::sys::signal::Signal;

use crate::node::Node;

/// Phrases in the output of a process that failed to allocate memory.
const WANT_OF_MEMORY: [&str; 14] = [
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
];

/// A node's process that exited unexpectedly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Death {
    /// The node.
    pub node: Node,
    /// The process.
    pub pid: u32,
    /// The name of its program, if the node may consist of several.
    pub program: Option<String>,
    /// Its exit status.
    pub status: ExitStatus,
    /// The last lines that it wrote to stderr, or to stdout if stderr is empty. Under a memory fault, a line
    /// of any log that reports a failed allocation precedes them.
    pub last_lines: Vec<String>,
    /// Whether it had been denied memory by a fault.
    pub had_no_memory: bool,
}

impl Death {
    /// A short description for an exit with a known cause: the status, and the out-of-memory message or else the last
    /// log line.
    #[must_use]
    pub fn in_short(&self) -> String {
        let telling = self
            .last_lines
            .iter()
            .find(|line| self.had_no_memory && names_want_of_memory(line));
        match telling
            .cloned()
            .or_else(|| super::reason_for_exit(&self.last_lines))
        {
            Some(line) => format!("{}: {line}", self.ending()),
            None => self.ending(),
        }
    }

    /// Whether a memory fault explains the exit: the fault was active, and the last log lines report a failure to
    /// allocate memory or a thread, whose stack needs memory. The messages of Rust, C, C++, Go, Java and Python
    /// are recognized.
    #[must_use]
    pub fn is_for_want_of_memory(&self) -> bool {
        self.had_no_memory && self.last_lines.iter().any(|line| names_want_of_memory(line))
    }

    /// The node and its exit status, as a sentence without a full stop.
    #[must_use]
    pub fn ending(&self) -> String {
        let how = how_it_ended(self.status);
        match &self.program {
            Some(program) => format!("{}: {program} {how}", self.node),
            None => format!("{} {how}", self.node),
        }
    }
}

/// An exit status as the predicate of a sentence.
pub(super) fn how_it_ended(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exited with status {code}"),
        (None, Some(number)) => match Signal::try_from(number) {
            Ok(signal) => format!("was killed by signal {number} ({signal})"),
            Err(_) => format!("was killed by signal {number}"),
        },
        (None, None) => format!("exited ({status})"),
    }
}

impl std::fmt::Display for Death {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.ending())?;
        match self.last_lines.as_slice() {
            [] => f.write_str("; its log is empty"),
            lines => write!(f, "; its last log lines: {}", lines.join(" | ")),
        }
    }
}

/// Whether a log line reports a failed allocation.
pub(crate) fn names_want_of_memory(line: &str) -> bool {
    let line = line.to_ascii_lowercase();
    WANT_OF_MEMORY.iter().any(|words| line.contains(words))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_allocations_of_common_runtimes_are_recognized() {
        assert!(names_want_of_memory("  what():  std::bad_alloc"));
        assert!(names_want_of_memory("runtime/cgo: pthread_create failed"));
        assert!(names_want_of_memory("RuntimeError: can't start new thread"));
        assert!(!names_want_of_memory("started a thread, with 5 MB of memory"));
    }
}
