//! Whether a process with a restart policy has recovered. Its supervisor hides its exits, so a crash loop looks like a running node.

use std::fs;
use std::io;
use std::path::Path;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use nix::libc;
use splitbrain_consensus::NodeId;
use splitbrain_systems::state_dir;

use super::exec::write_atomically;
use super::readiness::Probe;

/// How long a restarted process must run. Docker considers a start successful after the same time.
pub(crate) const STABLE_AFTER: Duration = Duration::from_secs(10);
/// The file in a node's state directory that says why it has not recovered. It is empty or absent if it has.
const UNSTABLE: &str = "unstable";

/// Whether an exit is a crash despite a restart policy: death by a signal, or the status with which a wrapper script
/// reports a program error. SIGABRT and SIGBUS are omitted there, because they can be responses to a fault. So can any
/// signal in a program that the script starts without memory.
pub(super) fn is_crash(status: ExitStatus, has_memory: bool) -> bool {
    const PROGRAM_ERRORS: [i32; 4] = [libc::SIGSEGV, libc::SIGILL, libc::SIGFPE, libc::SIGSYS];
    status
        .code()
        .is_none_or(|code| has_memory && PROGRAM_ERRORS.contains(&(code - 128)))
}

/// A start of a process that is not yet known to be successful.
pub(super) struct Attempt {
    began: Instant,
    /// The readiness check, until it has succeeded.
    pub(super) probe: Option<Probe>,
    /// What preceded the start, as a clause.
    cause: String,
}

impl Attempt {
    pub(super) fn new(cause: String, probe: Probe) -> Self {
        Self {
            began: Instant::now(),
            probe: Some(probe),
            cause,
        }
    }

    /// Why the process with this name has not recovered, if that is so.
    pub(super) fn problem(&self, name: &str) -> Option<String> {
        let lacking = match &self.probe {
            _ if self.began.elapsed() < STABLE_AFTER => format!("stay up for {} s", STABLE_AFTER.as_secs()),
            Some(_) => "become ready".to_owned(),
            None => return None,
        };
        Some(format!("`{name}` did not {lacking} after {}", self.cause))
    }
}

/// Tells the harness why the node has not recovered, or that it has.
pub(super) fn publish(state: &Path, problem: Option<&String>) -> io::Result<()> {
    write_atomically(&state.join(UNSTABLE), problem.map_or(&[], String::as_bytes))
}

/// What was published for a node.
pub(super) fn problem(node: NodeId) -> Option<String> {
    fs::read_to_string(state_dir(node).join(UNSTABLE))
        .ok()
        .filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;

    #[test]
    fn a_program_error_behind_a_wrapper_is_a_crash() {
        let exit = |code: i32| ExitStatus::from_raw(code << 8);
        assert!(is_crash(exit(139), true) && !is_crash(exit(139), false));
        assert!(is_crash(ExitStatus::from_raw(libc::SIGSEGV), false));
        for code in [0, 1, 134, 137, 143] {
            assert!(!is_crash(exit(code), true), "{code}");
        }
    }
}
