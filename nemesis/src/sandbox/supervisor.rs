//! The supervisor, which stays outside the sandbox, forwards signals and waits for it to exit.

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill, raise};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::Pid;

use super::diagnosis::Report;
use super::init::Sandbox;
use super::{SandboxError, failure, signals};

/// Waits until the sandbox has exited, and returns the exit code of the process inside. No process remains then,
/// because the kernel releases the first process of a PID namespace only after all others.
pub(super) fn supervise(sandbox: Sandbox) -> Result<u8, SandboxError> {
    let Sandbox {
        pid,
        report,
        liveline,
    } = sandbox;
    if let Some(report) = Report::receive(report) {
        waitpid(pid, None).map_err(|errno| failure("waiting for the sandbox process", errno))?;
        return Err(report.diagnose());
    }
    let code = wait_and_forward(pid);
    drop(liveline);
    code
}

fn wait_and_forward(pid: Pid) -> Result<u8, SandboxError> {
    loop {
        let signal = match signals::awaited().wait() {
            Ok(signal) => signal,
            Err(Errno::EINTR) => continue,
            Err(errno) => return Err(failure("waiting for a signal", errno)),
        };
        if signal != Signal::SIGCHLD {
            forward(signal, pid)?;
            continue;
        }
        let flags = nix::sys::wait::WaitPidFlag::WNOHANG;
        match waitpid(pid, Some(flags)).map_err(|errno| failure("waiting for the sandbox process", errno))? {
            WaitStatus::Exited(_, code) => return Ok(code as u8),
            WaitStatus::Signaled(_, signal, _) => return Ok(128 + signal as u8),
            _ => {}
        }
    }
}

fn forward(signal: Signal, pid: Pid) -> Result<(), SandboxError> {
    match kill(pid, signal) {
        // The sandbox has just exited, and its SIGCHLD is pending.
        Ok(()) | Err(Errno::ESRCH) => {}
        Err(errno) => return Err(failure("forwarding a signal", errno)),
    }
    if signal == Signal::SIGTSTP {
        // Ctrl-Z has been forwarded. Stop too, so that the shell sees a stopped job.
        raise(Signal::SIGSTOP).map_err(|errno| failure("stopping", errno))?;
    }
    Ok(())
}
