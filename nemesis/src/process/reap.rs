//! Detecting that a node has exited, and whether that was a crash.

use super::group::Group;
use super::message::Message;
use super::output::LastLines;
use super::{
    Cause, ExitClass, LATE_EXIT, LogMark, NodeProcess, ProcessError, SIGNAL_TIMEOUT, State, UnexpectedExit,
    descendants,
};
use crate::disk::Disk;
use nix::sys::signal::Signal;
use splitbrain_clock::real;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

/// How long a node stays down after a declared exit.
const RESTART_DELAY: Duration = Duration::from_millis(500);

impl NodeProcess {
    /// Records an exit. After a crash, the remaining processes are killed, because they would interfere with a restart.
    /// After SIGTERM, the node is down only when all of its processes have exited.
    pub(super) fn reap_if_dead(&mut self) -> Result<(), ProcessError> {
        let State::Up { child, leaving, .. } = &self.state else {
            return Ok(());
        };
        let (pid, leaving) = (child.id(), *leaving);
        let group = self.group(pid);
        self.output.sample(&self.logs);
        if self.reap_descendants(group, leaving)? {
            return Ok(());
        }
        let is_over = || {
            Ok(group.first_has_ended()?
                && match leaving {
                    true => group.others()?.is_empty(),
                    false => group.end_others(real(SIGNAL_TIMEOUT))?,
                })
        };
        let is_over = is_over().map_err(|source| self.io("watching the process group", source))?;
        if let Some(unexpected) = self.supervised_crash()? {
            self.kill_rest(group)?;
            self.state = State::Died(unexpected);
            return Ok(());
        }
        // The last process may have crashed since the check above.
        if !is_over || leaving && self.reap_descendants(group, leaving)? {
            return Ok(());
        }
        let program = self.names_program.then(|| descendants::name_of(pid)).flatten();
        let State::Up { child, .. } = &mut self.state else {
            unreachable!("it was up a moment ago")
        };
        match child.try_wait() {
            Ok(None) => Ok(()),
            Ok(Some(status)) if leaving && is_orderly(status) => {
                self.state = State::Down;
                Ok(())
            }
            Ok(Some(status)) => {
                self.record_unexpected_exit(pid, program, status);
                Ok(())
            }
            Err(source) => Err(self.io("waiting for the exit", source)),
        }
    }

    pub(super) fn kill_rest(&mut self, group: Group) -> Result<(), ProcessError> {
        let killed = group.signal(Signal::SIGKILL);
        let killed = killed.and_then(|()| group.end_others(real(SIGNAL_TIMEOUT)));
        let reaped = killed.and_then(|_| match &mut self.state {
            State::Up { child, .. } => child.wait().map(drop),
            State::Down | State::Died(_) => Ok(()),
        });
        reaped.map_err(|source| self.io("killing the process group", source))
    }

    /// Classifies the new exits of the processes that its supervisor restarts, up to the first crash.
    fn supervised_crash(&mut self) -> Result<Option<UnexpectedExit>, ProcessError> {
        loop {
            let next = self.exits.next_supervised();
            let Some(exit) = next.map_err(|source| self.io("reading the exits", source))? else {
                return Ok(None);
            };
            let last_lines = self.output.last_lines_between(&self.logs, exit.output);
            let unexpected = self.unexpected_exit(exit.pid, Some(exit.name.clone()), exit.status, last_lines);
            let Some(class) = self.explain(&unexpected).class() else {
                return Ok(Some(unexpected));
            };
            self.exits.record(&unexpected, class);
            self.forget_logged_lines();
        }
    }

    /// What a process has logged cannot explain the exit of the next one.
    pub(super) fn forget_logged_lines(&mut self) {
        self.other_logs_at_start = LogMark::new(self.other_logs.clone(), self.disk.as_ref());
        self.logs_at_denial = LogMark::new(self.all_logs(), self.disk.as_ref());
        self.disk
            .iter()
            .for_each(|disk| disk.advance_log_mark(&self.logs_at_denial));
    }

    pub(super) fn record_unexpected_exit(
        &mut self,
        pid: u32,
        program: Option<String>,
        status: ExitStatus,
    ) -> ProcessError {
        let unexpected = self.unexpected_exit(pid, program, status, self.output.last_lines(&self.logs));
        let explanation = self.explain(&unexpected);
        if let Some(class) = explanation.class() {
            self.exits.record(&unexpected, class);
        }
        let is_declared = explanation.class() == Some(ExitClass::Declared);
        if is_declared && matches!(self.state, State::Up { leaving: true, .. }) {
            self.state = State::Down;
            return ProcessError::NotRunning(self.node);
        }
        self.restart_at =
            (is_declared && !explanation.is_under_fault()).then(|| Instant::now() + RESTART_DELAY);
        self.state = State::Died(unexpected.clone());
        ProcessError::Died(Box::new(unexpected))
    }

    pub(super) fn unexpected_exit(
        &self,
        pid: u32,
        program: Option<String>,
        status: ExitStatus,
        output: Vec<String>,
    ) -> UnexpectedExit {
        let (files, disk) = (&self.other_logs_at_start, self.disk.as_ref());
        let lines = LastLines::new(output, &self.logs, files.lines(disk), files.modified(disk));
        let is_silent =
            lines.are_old(splitbrain_clock::host_time()) || disk.is_some_and(Disk::has_silent_node);
        let mut last_lines = lines.merge();
        let was_denied = matches!(&self.state, State::Up { denied, .. } if !denied.is_empty())
            && self.memory_restored.is_none_or(|at| at.elapsed() < 2 * LATE_EXIT);
        // The last lines may precede the injection, and omit the other logs.
        let since_denial = match was_denied {
            true => self.logs_at_denial.lines(self.disk.as_ref()),
            false => Vec::new(),
        };
        let had_no_memory =
            was_denied && Cause::Memory.is_named_by(&Message::of(status, &last_lines, &since_denial));
        let is_named = |line: &String| Cause::Memory.is_named_in(line);
        if had_no_memory && !last_lines.iter().any(is_named) {
            last_lines.splice(0..0, since_denial.into_iter().rfind(is_named));
        }
        UnexpectedExit {
            node: self.node,
            pid,
            program,
            status,
            last_lines,
            had_no_memory,
            is_silent,
        }
    }
}

/// Whether this is an expected exit status after SIGTERM.
pub(super) fn is_orderly(status: ExitStatus) -> bool {
    /// Programs that catch the signal, such as the JVM, exit with 128 plus its number.
    const CAUGHT: i32 = 128 + Signal::SIGTERM as i32;
    status.success() || status.code() == Some(CAUGHT) || status.signal() == Some(Signal::SIGTERM as i32)
}
