//! Decides whether the failure of a process behind a wrapper is a crash of its node.
//!
//! Without a supervisor, every failure ends the node. Under one, the wrapper keeps control after an expected exit. A failure
//! other than a program error then counts only if the declared process outlives it. Otherwise the supervisor has ended both, or
//! it reports the exit of the declared process, which may be normal for a node that leaves the cluster.

use std::thread;
use std::time::{Duration, Instant};

use splitbrain_clock::real;

use super::exits::Explanation;
use super::group::Group;
use super::inspection::is_alive;
use super::{NodeProcess, ProcessError, State, UnexpectedExit};

/// How long a wrapper may take to exit after its server.
const WRAPPER_EXIT: Duration = Duration::from_secs(1);
/// How long the supervisor of a container may take to copy its last output to the logs.
const RELAY: Duration = Duration::from_millis(20);

/// A failure that its wrapper may still report.
#[derive(Debug)]
pub(super) struct Failure {
    exit: UnexpectedExit,
    explanation: Explanation,
    /// The declared process that must outlive it, unless it is an unexpected program error.
    wrapper: Option<u32>,
    seen: Instant,
}

impl NodeProcess {
    /// Classifies the new failures of its other processes, and returns whether one has ended the node. If it `is_leaving`, it
    /// was asked to stop, so only program errors count.
    pub(super) fn reap_descendants(&mut self, group: Group, is_leaving: bool) -> Result<bool, ProcessError> {
        let failed = self.descendants.as_mut().map(|others| others.failed(group));
        for (exited, wrapper) in failed.unwrap_or_default() {
            let is_error = exited.is_program_error();
            let Some(status) = exited.status.filter(|_| is_error || !is_leaving) else {
                continue;
            };
            if !self.has_supervisor {
                self.kill_rest(group)?;
                self.record_unexpected_exit(exited.pid, Some(exited.name), status);
                return Ok(true);
            }
            if !is_error && !wrapper.is_some_and(is_alive) {
                continue;
            }
            if self.forwards_termination {
                thread::sleep(real(RELAY));
            }
            // The message is read now, because the wrapper may have restarted the server already.
            let last_lines = self.output.last_lines_of_descendant(&self.logs);
            let exit = self.unexpected_exit(exited.pid, Some(exited.name), status, last_lines);
            let explanation = self.explain(&exit);
            let failure = Failure {
                explanation,
                exit,
                wrapper: wrapper.filter(|_| !is_error || explanation.class().is_some()),
                seen: Instant::now(),
            };
            self.failures.push(failure);
        }
        self.settle_failures(group, real(WRAPPER_EXIT))
    }

    /// Decides the open failures of a node that is about to be stopped.
    pub(super) fn settle_before_stop(&mut self) -> Result<(), ProcessError> {
        let group = self.pid().map(|pid| self.group(pid))?;
        self.settle_failures(group, Duration::ZERO).map(drop)
    }

    /// Decides the failures that are at least this old, and returns whether one was a crash.
    fn settle_failures(&mut self, group: Group, age: Duration) -> Result<bool, ProcessError> {
        self.failures.retain(|it| it.wrapper.is_none_or(is_alive));
        let is_due = |it: &mut Failure| it.wrapper.is_none() || it.seen.elapsed() >= age;
        for failure in Vec::from_iter(self.failures.extract_if(.., is_due)) {
            let Some(class) = failure.explanation.class() else {
                self.kill_rest(group)?;
                self.state = State::Died(failure.exit);
                return Ok(true);
            };
            self.exits.record(&failure.exit, class);
            self.forget_logged_lines();
        }
        Ok(false)
    }
}
