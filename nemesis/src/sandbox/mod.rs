//! The sandbox: a process tree with its own network, mounts and process IDs. Its first process is called *init*.
//!
//! ```text
//! supervisor            the program as it was started; stays outside, forwards signals and the exit code
//! └─ init (PID 1)       new user (where needed), mount, network, IPC and PID namespaces; reaps, forwards signals
//!    └─ inside          returns from `enter` and is the rest of the program
//!       └─ ...          nodes, tools
//! ```
//!
//! **Nothing outlives the supervisor.** Init requests SIGKILL when its parent dies (`PR_SET_PDEATHSIG`, prctl(2)).
//! When the first process of a PID namespace dies, the kernel kills all others in it, even after `setsid`
//! (pid_namespaces(7)). When the last process of a namespace exits, its interfaces, firewall rules and mounts
//! disappear. No cleanup code needs to run.
//!
//! **Signals.** The sandbox has its own process group. A terminal sends Ctrl-C to the foreground group, which contains
//! only the supervisor, and the supervisor forwards it. Each signal therefore arrives exactly once, whether it came
//! from a terminal or from kill(1). As a consequence, programs in the sandbox are background jobs: they can write to
//! the terminal, but not read from it.
//!
//! **Mounts.** `/proc` shows the new PID namespace, and `/run` is an empty tmpfs (for the lock of iptables), so files
//! written there are lost. The other mounts are the host's.
//!
//! **Shared memory.** System V and POSIX shared memory and message queues are private to the sandbox, so that a tested
//! system cannot attach to those of a production one. POSIX shared memory is stored in `/dev/shm`, where users also
//! keep other files. Those that the program was given by path stay visible (see `memory`).

mod diagnosis;
mod ids;
mod init;
mod memory;
mod probe;
mod signals;
mod supervisor;

use std::path::PathBuf;
use std::process::ExitCode;

use nix::errno::Errno;

pub use diagnosis::SandboxError;
pub use ids::SubordinateIds;
pub use probe::{Probe, probe, probe_only};

/// The process in which [`enter`] has returned.
#[derive(Debug)]
pub enum Entered {
    /// The process in the sandbox, which continues the program.
    Inside,
    /// The supervisor, after the sandbox has exited. It should return this code from `main`.
    Finished(ExitCode),
}

/// Creates the sandbox, and continues the program inside it. It returns twice: immediately as [`Entered::Inside`] in a
/// new process, and as [`Entered::Finished`] in the calling process, once all processes of the sandbox have exited.
///
/// `used` lists host paths that the program needs, in addition to its executable, its working directory and the paths
/// in its environment. Those in `/dev/shm` stay visible.
///
/// Must be called before the program starts a thread, buffers output or changes its signal mask.
///
/// # Errors
/// If the program already has threads, or the host forbids a step. [`SandboxError::fix`] suggests a fix.
pub fn enter(used: &[PathBuf]) -> Result<Entered, SandboxError> {
    enter_with_ids(used, None)
}

/// Like [`enter`], but a user namespace also gets these IDs, so that programs inside can change users. If they cannot be mapped, it
/// has only root.
///
/// # Errors
/// As [`enter`].
pub fn enter_with_ids(used: &[PathBuf], ids: Option<&SubordinateIds>) -> Result<Entered, SandboxError> {
    diagnosis::require_single_thread()?;
    let mask = signals::block()?;
    let code = match init::create(used, ids) {
        Ok(init::Created::Init(init)) => {
            // Only the process inside returns from here, with the caller's signal mask restored.
            init.start_inside(&mask);
            return Ok(Entered::Inside);
        }
        Ok(init::Created::Supervisor(sandbox)) => supervisor::supervise(sandbox),
        Err(error) => Err(error),
    };
    mask.thread_set_mask()
        .map_err(|errno| failure("restoring the signal mask", errno))?;
    code.map(|code| Entered::Finished(ExitCode::from(code)))
}

fn failure(step: &'static str, errno: Errno) -> SandboxError {
    SandboxError::System { step, errno }
}
