//! Whether a process with a restart policy has recovered. Its supervisor hides its exits, so a crash loop looks like a running node.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::sys::stat::fstat;
use splitbrain_consensus::NodeId;
use splitbrain_systems::state_dir;

use super::exec::write_atomically;
use super::readiness::Probe;

/// How long a restarted process must run. Docker considers a start successful after the same time.
pub(crate) const STABLE_AFTER: Duration = Duration::from_secs(10);
/// The file in a node's state directory that says why it has not recovered. It is empty or absent if it has.
const UNSTABLE: &str = "unstable";

/// The file to which the supervisor with this state directory appends the exits of its processes.
pub(super) fn exits_file(state: &Path) -> PathBuf {
    state.join("exits")
}

/// The sizes of this process's stdout and stderr.
pub(super) fn output_position() -> [u64; 2] {
    [fstat(io::stdout()), fstat(io::stderr())].map(|stat| stat.map_or(0, |stat| stat.st_size.cast_unsigned()))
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

    /// When it will have succeeded, unless it is not ready yet.
    pub(super) fn stable_at(&self) -> Option<Instant> {
        self.probe.is_none().then(|| self.began + STABLE_AFTER)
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
