//! Detecting that a node has exited, and whether that was a crash.

use super::{Cause, Death, Exited, NodeProcess, ProcessError, SIGNAL_PATIENCE, State, descendants};
use nix::sys::signal::Signal;
use splitbrain_clock::real;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

impl NodeProcess {
    /// Records an exit. After a crash, the remaining processes are killed, because they would interfere with a restart.
    /// After SIGTERM, the node is down only when all of its processes have exited.
    pub(super) fn reap_if_dead(&mut self) -> Result<(), ProcessError> {
        let State::Up { child, leaving, .. } = &self.state else {
            return Ok(());
        };
        let (pid, leaving) = (child.id(), *leaving);
        let group = self.group(pid);
        let others = self.descendants.as_mut().filter(|_| !leaving);
        let crashed = others.and_then(|others| others.crashed(group));
        if crashed.is_some() {
            let killed = group.signal(Signal::SIGKILL);
            let killed = killed.and_then(|()| group.end_others(real(SIGNAL_PATIENCE)));
            killed.map_err(|source| self.io("killing the process group", source))?;
        }
        if let (
            Some(Exited {
                name,
                pid,
                status: Some(status),
                ..
            }),
            State::Up { child, .. },
        ) = (crashed, &mut self.state)
        {
            let reaped = child.wait();
            reaped.map_err(|source| self.io("waiting for the exit", source))?;
            self.record_death(pid, Some(name), status);
            return Ok(());
        }
        let is_over = || {
            Ok(group.first_has_ended()?
                && match leaving {
                    true => group.others()?.is_empty(),
                    false => group.end_others(real(SIGNAL_PATIENCE))?,
                })
        };
        if !is_over().map_err(|source| self.io("watching the process group", source))? {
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
                self.record_death(pid, program, status);
                Ok(())
            }
            Err(source) => Err(self.io("waiting for the exit", source)),
        }
    }

    pub(super) fn record_death(
        &mut self,
        pid: u32,
        program: Option<String>,
        status: ExitStatus,
    ) -> ProcessError {
        let mut last_lines = self.logs_before.last_lines(&self.logs);
        let was_denied = matches!(&self.state, State::Up { denied, .. } if !denied.is_empty());
        let since_denial = match was_denied {
            true => self.logs_at_denial.lines(),
            false => Vec::new(),
        };
        // The last lines may precede the injection, and omit the other logs.
        let had_no_memory = Cause::Memory.explains(status, &since_denial, false);
        // A failed allocation may be handled, and does not explain a later segmentation fault.
        let is_deliberate = status.signal().is_none_or(|it| it == Signal::SIGABRT as i32);
        if had_no_memory && is_deliberate && !last_lines.iter().any(|line| Cause::Memory.is_named_in(line)) {
            let mut lines = since_denial.into_iter();
            if let Some(line) = lines.rfind(|line| Cause::Memory.is_named_in(line)) {
                last_lines.insert(0, line);
            }
        }
        let death = Death {
            node: self.node,
            pid,
            program,
            status,
            last_lines,
            had_no_memory,
        };
        self.data.iter().for_each(|data| data.record_exit(&death));
        self.state = State::Died(death.clone());
        ProcessError::Died(Box::new(death))
    }
}

/// Whether this is an expected exit status after SIGTERM.
pub(super) fn is_orderly(status: ExitStatus) -> bool {
    /// Programs that catch the signal, such as the JVM, exit with 128 plus its number.
    const CAUGHT: i32 = 128 + Signal::SIGTERM as i32;
    status.success() || status.code() == Some(CAUGHT) || status.signal() == Some(Signal::SIGTERM as i32)
}
