//! Signals one process of a node with its descendants: for a fault, or before its restart policy starts it again.
//!
//! The node's other processes and commands must survive, so descendants are found by their [tag](tag_in).

use std::fs::{self, File};
use std::os::fd::AsRawFd as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use nix::libc;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use splitbrain_nemesis::process::{TAG_MIN, tag_in};

/// The tag of the process with this index in the plan. It is unique in the sandbox.
fn tag_of(index: usize) -> libc::rlim_t {
    TAG_MIN + libc::rlim_t::from(std::process::id()) * 256 + index as libc::rlim_t
}

/// Tags the process that `command` starts, and its descendants.
pub(super) fn tag(command: &mut Command, index: usize) {
    let tag = tag_of(index);
    let set_limit = move || {
        // Under a lower hard limit, the process must still start.
        let _ = getrlimit(Resource::RLIMIT_LOCKS)
            .and_then(|(_, hard)| setrlimit(Resource::RLIMIT_LOCKS, tag, hard));
        Ok(())
    };
    // SAFETY: the closure makes only two system calls.
    unsafe { command.pre_exec(set_limit) };
}

/// Sends SIGKILL to the tagged processes. Returns whether any was still running.
pub(super) fn kill(index: usize) -> bool {
    !signal(index, libc::SIGKILL).is_empty()
}

/// Sends SIGSTOP to the tagged processes. Returns whether there are any, and all had already stopped.
pub(super) fn stop(index: usize) -> bool {
    let statuses = signal(index, libc::SIGSTOP);
    let is_stopped = |status: &String| status.contains("State:\tT") || status.contains("State:\tt");
    !statuses.is_empty() && statuses.iter().all(is_stopped)
}

/// Sends SIGCONT to the tagged processes.
pub(super) fn resume(index: usize) {
    signal(index, libc::SIGCONT);
}

/// Signals the tagged processes, and returns the earlier `/proc/PID/status` of those that had not exited.
fn signal(index: usize, number: libc::c_int) -> Vec<String> {
    let mut statuses = Vec::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let dir = entry.path();
        if tag_in(&dir) != Some(tag_of(index)) {
            continue;
        }
        let Ok(process) = File::open(&dir) else { continue };
        let status = fs::read_to_string(dir.join("status")).unwrap_or_default();
        // The process IDs in a container's `/proc` are not those of the supervisor, so the directory is signalled.
        let (fd, info) = (process.as_raw_fd(), std::ptr::null::<libc::siginfo_t>());
        // SAFETY: the descriptor is open, and the call accepts a null pointer.
        let result = unsafe { libc::syscall(libc::SYS_pidfd_send_signal, fd, number, info, 0) };
        statuses.extend((result == 0 && !status.contains("State:\tZ")).then_some(status));
    }
    statuses
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;

    #[test]
    fn only_the_descendants_of_the_process_are_killed() {
        let start = |script: &str, index| {
            let mut command = Command::new("sh");
            command.args(["-c", script]).stdout(std::process::Stdio::piped());
            tag(&mut command, index);
            command.spawn().unwrap()
        };
        let (mut parent, mut other) = (start("sleep 60 & exit 1", 0), start("exec sleep 60", 1));
        parent.wait().unwrap();
        assert!(kill(0));
        // The orphan holds the pipe until it exits.
        std::io::read_to_string(parent.stdout.take().unwrap()).unwrap();
        assert!(other.try_wait().unwrap().is_none());
        assert!(kill(1));
        assert_eq!(other.wait().unwrap().signal(), Some(libc::SIGKILL));
    }
}
