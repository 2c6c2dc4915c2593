//! Killing, terminating, pausing, resuming and throttling a node, and waiting until that has taken effect.

use std::os::unix::process::ExitStatusExt as _;
use std::sync::PoisonError;
use std::thread;
use std::time::Instant;

use nix::sys::signal::Signal;
use splitbrain_clock::real;

use super::{
    Killed, NodeProcess, ProcessError, SIGNAL_POLL, SIGNAL_TIMEOUT, State, ThreadStates, Throttle, reap,
};

impl NodeProcess {
    /// Kills all of its processes with SIGKILL, even if they are paused, and waits until they have exited.
    ///
    /// # Errors
    /// If it is not running, had already crashed, or cannot be waited for.
    pub fn kill(&mut self) -> Result<Killed, ProcessError> {
        self.settle_before_stop()?;
        self.signal(Signal::SIGKILL)?;
        self.release_file_operation(false);
        self.wait_for_kill()
    }

    /// Like `kill`, but also cuts the power of its FUSE disk, if it has one. A sync in progress, which even a killed
    /// process waits for, then has no effect.
    ///
    /// # Errors
    /// As [`kill`](Self::kill).
    pub fn cut_power(&mut self) -> Result<Killed, ProcessError> {
        self.settle_before_stop()?;
        self.signal(Signal::SIGKILL)?;
        if let Some(disk) = &self.disk {
            disk.cut_power();
        }
        self.release_file_operation(false);
        self.wait_for_kill()
    }

    /// A thread whose file operation is held for a trigger cannot react to a signal.
    fn release_file_operation(&self, survives: bool) {
        self.disk.iter().for_each(|disk| disk.signalled(survives));
    }

    fn wait_for_kill(&mut self) -> Result<Killed, ProcessError> {
        let State::Up { child, leaving, .. } = &mut self.state else {
            unreachable!("`signal` has checked that it is running")
        };
        let (pid, leaving) = (child.id(), *leaving);
        if !self
            .group(pid)
            .end_others(real(SIGNAL_TIMEOUT))
            .map_err(|source| self.io("killing the process group", source))?
        {
            return Err(self.late("dead"));
        }
        let State::Up { child, .. } = &mut self.state else {
            unreachable!("the state has not changed since the signal")
        };
        let status = child
            .wait()
            .map_err(|source| self.io("waiting for the exit", source))?;
        if status.signal() == Some(Signal::SIGKILL as i32) {
            self.state = State::Down;
            return Ok(Killed { pid, status });
        }
        // It exited before the signal arrived.
        if leaving && reap::is_orderly(status) {
            self.state = State::Down;
            return Err(ProcessError::NotRunning(self.node));
        }
        Err(self.record_unexpected_exit(pid, None, status))
    }

    /// Sends SIGTERM to its processes, and returns its process ID. The node is down once all of them have exited, if
    /// the first did so by that signal or with status 0 or 143. Any other exit is a crash.
    ///
    /// # Errors
    /// If it is not running, or has crashed.
    pub fn terminate(&mut self) -> Result<u32, ProcessError> {
        self.settle_before_stop()?;
        let pid = self.pid()?;
        match self.forwards_termination {
            true => nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid.cast_signed()), Signal::SIGTERM)
                .map_err(|errno| self.io("signalling", errno.into()))?,
            false => self.signal(Signal::SIGTERM)?,
        }
        self.release_file_operation(true);
        if let State::Up { leaving, .. } = &mut self.state {
            *leaving = true;
        }
        Ok(pid)
    }

    /// Starts alternately stopping and resuming all of its processes, so that they run for a fifth of the time.
    ///
    /// # Errors
    /// If it is not running, has crashed, or the throttling thread cannot be started.
    pub fn throttle(&mut self) -> Result<Throttle, ProcessError> {
        let pid = self.pid()?;
        Throttle::start(self.group(pid), self.gate.clone()).map_err(|source| self.io("throttling", source))
    }

    /// Pauses it with SIGSTOP, and waits until all of its threads are stopped. It may already be paused.
    ///
    /// # Errors
    /// If it is not running, has crashed, or does not stop in time. In the last case, it counts as paused.
    pub fn pause(&mut self) -> Result<ThreadStates, ProcessError> {
        self.pid()?;
        // Prevent a throttle from resuming it.
        *self.gate.lock().unwrap_or_else(PoisonError::into_inner) = true;
        self.signal(Signal::SIGSTOP)?;
        self.release_file_operation(true);
        // From here on it must be resumed, however long its threads take to stop.
        self.set_paused(true);
        self.wait_for_threads("paused", true)
    }

    /// Resumes it with SIGCONT, and waits until none of its threads is stopped.
    ///
    /// # Errors
    /// If it is not running, has crashed, or does not resume in time.
    pub fn resume(&mut self) -> Result<ThreadStates, ProcessError> {
        let gate = self.gate.clone();
        // Prevent a throttle from stopping it until it has been observed running.
        let mut held = gate.lock().unwrap_or_else(PoisonError::into_inner);
        self.signal(Signal::SIGCONT)?;
        let states = self.wait_for_threads("resumed", false)?;
        *held = false;
        self.set_paused(false);
        Ok(states)
    }

    /// Its current thread counts. A throttled node is observed while it is allowed to run.
    ///
    /// # Errors
    /// If it is not running, or has crashed.
    pub fn thread_states(&mut self) -> Result<ThreadStates, ProcessError> {
        let gate = self.gate.clone();
        let is_paused = gate.lock().unwrap_or_else(PoisonError::into_inner);
        if splitbrain_clock::is_virtual() || self.tracer.is_some() {
            // A tracer stops and resumes threads briefly, so a single count can be misleading.
            match self.wait_for_threads("counted", *is_paused) {
                Err(ProcessError::Late { .. }) => {}
                counted => return counted,
            }
        }
        self.count_threads(*is_paused)
    }

    /// Unless the node `is_paused`, the threads that a stall or a slow sync holds do not count as stopped.
    fn count_threads(&mut self, is_paused: bool) -> Result<ThreadStates, ProcessError> {
        let pid = self.pid()?;
        let count = || {
            let mut states = self.group(pid).threads()?;
            if let Some(tracer) = self.tracer.as_ref().filter(|_| !is_paused) {
                states.stopped = states.stopped.saturating_sub(tracer.count_held()?);
            }
            Ok(states)
        };
        count().map_err(|source| self.io("reading the threads", source))
    }

    /// Signals all of its processes. The group ID cannot have been reused, because its leader has not been reaped.
    fn signal(&mut self, signal: Signal) -> Result<(), ProcessError> {
        let pid = self.pid()?;
        self.group(pid)
            .signal(signal)
            .map_err(|source| self.io("signalling", source))
    }

    /// Waits until all threads are stopped if it `is_paused`, and none otherwise.
    fn wait_for_threads(
        &mut self,
        state: &'static str,
        is_paused: bool,
    ) -> Result<ThreadStates, ProcessError> {
        let deadline = Instant::now() + real(SIGNAL_TIMEOUT);
        loop {
            let states = self.count_threads(is_paused)?;
            if states.stopped == if is_paused { states.threads } else { 0 } {
                return Ok(states);
            }
            if Instant::now() >= deadline {
                return Err(self.late(state));
            }
            thread::sleep(real(SIGNAL_POLL));
        }
    }

    fn set_paused(&mut self, now: bool) {
        if let State::Up { paused, .. } = &mut self.state {
            *paused = now;
        }
    }
}
