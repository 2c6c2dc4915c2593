//! Creating the namespaces, and the sandbox's first process, which sets them up, reaps children and forwards signals.

use std::convert::Infallible;
use std::fs;
use std::io::{self, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::path::PathBuf;

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::libc;
use nix::mount::{MsFlags, mount};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sched::CloneFlags;
use nix::sys::prctl::{set_name, set_pdeathsig};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{ForkResult, Gid, Pid, Uid, fork, pipe2, setpgid};

use super::diagnosis::{Report, Step};
use super::{SandboxError, SubordinateIds, diagnosis, failure, memory, signals};
use crate::network::loopback;

/// The supervisor's handles to the sandbox.
pub(super) struct Sandbox {
    /// The sandbox's first process.
    pub(super) pid: Pid,
    /// Reports the step that failed, or is closed without data if set-up succeeds.
    pub(super) report: OwnedFd,
    /// Never written to. Its other end hangs up when the supervisor dies.
    pub(super) liveline: OwnedFd,
}

/// The process in which [`create`] has returned.
pub(super) enum Created {
    /// The caller.
    Supervisor(Sandbox),
    /// The sandbox's first process, after set-up.
    Init(Init),
}

/// The sandbox's first process.
pub(super) struct Init {
    report: OwnedFd,
}

/// Creates the sandbox, in which `used` stays visible even under `/dev/shm`. In the first process, this returns only if
/// set-up succeeds.
pub(super) fn create(used: &[PathBuf], ids: Option<&SubordinateIds>) -> Result<Created, SandboxError> {
    let pipe = || pipe2(OFlag::O_CLOEXEC).map_err(|errno| failure("creating a pipe", errno));
    let (report_read, report_write) = pipe()?;
    let (liveline_read, liveline_write) = pipe()?;
    let (mapped_read, mapped_write) = pipe()?;
    let identity = diagnosis::needs_user_namespace().then(|| (Uid::effective(), Gid::effective()));
    let mut flags = CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWNET
        | CloneFlags::CLONE_NEWPID
        | CloneFlags::CLONE_NEWIPC;
    if identity.is_some() {
        flags |= CloneFlags::CLONE_NEWUSER;
    }
    // Both processes would otherwise write the buffered output.
    io::stdout()
        .flush()
        .map_err(|error| failure("flushing stdout", errno_of(&error)))?;
    match clone_process(flags) {
        Err(errno) => Err(Report {
            step: Step::Namespaces,
            errno,
        }
        .diagnose()),
        Ok(Some(pid)) => {
            // The child does the same, so the group exists before any signal, whichever runs first.
            let _ = setpgid(pid, pid);
            drop(report_write);
            if let Some(ids) = ids.filter(|_| identity.is_some()) {
                let _ = ids.map(pid);
            }
            drop(mapped_write);
            Ok(Created::Supervisor(Sandbox {
                pid,
                report: report_read,
                liveline: liveline_write,
            }))
        }
        Ok(None) => {
            drop((report_read, liveline_write, mapped_write));
            // Returns when the parent has mapped the subordinate IDs, or has died.
            let _ = nix::unistd::read(&mapped_read, &mut [0]);
            match set_up(identity, &liveline_read, used) {
                Ok(()) => Ok(Created::Init(Init { report: report_write })),
                Err(report) => {
                    report.send(&report_write);
                    exit_now(1)
                }
            }
        }
    }
}

/// fork(2) into new namespaces: `None` in the child.
fn clone_process(flags: CloneFlags) -> Result<Option<Pid>, Errno> {
    let flags = libc::c_long::from(flags.bits() | libc::SIGCHLD);
    // SAFETY: without CLONE_VM and with a null stack this is fork(2): the child gets a copy of the address space
    // and goes on from here. The process has one thread (checked by the callers), so no lock is held by another.
    // All arguments after the flags are zero, so their order, which differs between architectures, is no matter.
    let pid = unsafe { libc::syscall(libc::SYS_clone, flags, 0_usize, 0_usize, 0_usize, 0_usize) };
    let pid = Errno::result(pid)?;
    Ok((pid != 0).then(|| Pid::from_raw(pid as libc::pid_t)))
}

fn set_up(identity: Option<(Uid, Gid)>, liveline: &OwnedFd, used: &[PathBuf]) -> Result<(), Report> {
    let at = |step: Step| move |errno: Errno| Report { step, errno };
    let io_at = |step: Step| {
        move |error: io::Error| Report {
            step,
            errno: errno_of(&error),
        }
    };
    setpgid(Pid::this(), Pid::this()).map_err(at(Step::ProcessGroup))?;
    die_with_the_supervisor(liveline).map_err(at(Step::DeathSignal))?;
    if let Some((uid, gid)) = identity {
        // An unprivileged process can map only its own IDs, and its group only after setgroups(2) is denied
        // (user_namespaces(7)). It maps them to root, because tools such as iptables would otherwise lose their
        // capabilities.
        let is_unmapped = |map: &str| fs::read(map).unwrap_or_default().is_empty();
        if is_unmapped("/proc/self/uid_map") {
            fs::write("/proc/self/uid_map", format!("0 {uid} 1")).map_err(io_at(Step::IdMaps))?;
        }
        if is_unmapped("/proc/self/gid_map") {
            fs::write("/proc/self/setgroups", "deny").map_err(io_at(Step::IdMaps))?;
            fs::write("/proc/self/gid_map", format!("0 {gid} 1")).map_err(io_at(Step::IdMaps))?;
        }
    }
    // Make the mounts private first, so that none propagates to the host.
    let nothing = None::<&str>;
    mount(
        nothing,
        "/",
        nothing,
        MsFlags::MS_REC | MsFlags::MS_PRIVATE,
        nothing,
    )
    .map_err(at(Step::PrivateMounts))?;
    let safe = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    mount(
        Some("proc"),
        "/proc",
        Some("proc"),
        safe | MsFlags::MS_NOEXEC,
        nothing,
    )
    .map_err(at(Step::Proc))?;
    mount(Some("tmpfs"), "/run", Some("tmpfs"), safe, Some("mode=0755")).map_err(at(Step::Run))?;
    memory::cover(used).map_err(at(Step::SharedMemory))?;
    loopback::bring_up().map_err(at(Step::Loopback))?;
    // Only a name for ps(1).
    let _ = set_name(c"splitbrain-init");
    Ok(())
}

/// The death signal covers only a later death of the parent. An earlier one is detected through the liveline, because
/// getppid(2) always returns 0 for a parent outside the PID namespace.
fn die_with_the_supervisor(liveline: &OwnedFd) -> Result<(), Errno> {
    set_pdeathsig(Signal::SIGKILL)?;
    let mut fds = [PollFd::new(liveline.as_fd(), PollFlags::empty())];
    poll(&mut fds, PollTimeout::ZERO)?;
    if fds[0]
        .revents()
        .is_some_and(|events| events.contains(PollFlags::POLLHUP))
    {
        exit_now(1);
    }
    Ok(())
}

impl Init {
    /// Starts the process inside, and returns in it with the signal mask `mask`. The first process waits for it, and
    /// then exits with its exit code.
    pub(super) fn start_inside(self, mask: &SigSet) {
        let inside = self.fork_inside();
        match inside {
            ForkResult::Child => {
                if mask.thread_set_mask().is_err() {
                    exit_now(1);
                }
            }
            ForkResult::Parent { child } => {
                let Err(errno) = reap_and_forward(child);
                eprintln!("splitbrain: the first process of the sandbox failed: {errno}");
                exit_now(1);
            }
        }
    }

    /// Runs `work` in the first process itself, and exits with its result.
    pub(super) fn run(self, work: impl FnOnce() -> u8) -> ! {
        drop(self.report);
        exit_now(work())
    }

    fn fork_inside(self) -> ForkResult {
        // SAFETY: the process has one thread (checked by `enter`), so the child may do whatever it likes.
        match unsafe { fork() } {
            Ok(result) => result,
            Err(errno) => {
                Report {
                    step: Step::Fork,
                    errno,
                }
                .send(&self.report);
                exit_now(1)
            }
        }
    }
}

/// Forwards signals and reaps children until `inside` exits, and then exits with its exit code.
fn reap_and_forward(inside: Pid) -> Result<Infallible, Errno> {
    loop {
        let signal = match signals::awaited().wait() {
            Ok(signal) => signal,
            Err(Errno::EINTR) => continue,
            Err(errno) => return Err(errno),
        };
        if signal != Signal::SIGCHLD {
            match kill(inside, signal) {
                Ok(()) | Err(Errno::ESRCH) => continue,
                Err(errno) => return Err(errno),
            }
        }
        // One SIGCHLD may stand for many children.
        loop {
            match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::Exited(pid, code)) if pid == inside => exit_now(code as u8),
                Ok(WaitStatus::Signaled(pid, signal, _)) if pid == inside => exit_now(128 + signal as u8),
                Ok(WaitStatus::StillAlive) | Err(Errno::ECHILD) => break,
                Ok(_) | Err(Errno::EINTR) => {}
                Err(errno) => return Err(errno),
            }
        }
    }
}

/// Exits without running the exit handlers of the program that this process was forked from.
fn exit_now(code: u8) -> ! {
    // SAFETY: _exit(2) is always safe to call.
    unsafe { libc::_exit(i32::from(code)) }
}

pub(super) fn errno_of(error: &io::Error) -> Errno {
    error.raw_os_error().map_or(Errno::EIO, Errno::from_raw)
}
