//! All processes of a node. The harness starts only the first, but faults affect them all: its process group, their
//! descendants, and anything else in the node's network namespace that is not the harness's. PostgreSQL puts each
//! backend into its own group, and a daemon also loses its parent.
//!
//! A group's ID is that of its first process. The ID cannot be reused until that process is reaped, so reaping comes
//! last.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill, killpg};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::{Pid, getpgid, getpgrp};

use splitbrain_clock::real;

use super::{ThreadStates, threads};

const POLL: Duration = Duration::from_millis(1);

/// All processes of one incarnation of a node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Group {
    /// The process that was started.
    pub(super) first: u32,
    /// The number of the node's network namespace.
    pub(super) namespace: u64,
}

/// The fields of proc_pid_stat(5) that relate a process to others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Relations {
    parent: u32,
    group: u32,
    has_ended: bool,
}

impl Group {
    /// Whether the first process has exited. It is not reaped, so its ID stays reserved.
    pub(super) fn first_has_ended(self) -> io::Result<bool> {
        let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
        let status = waitid(Id::Pid(pid_of(self.first)), flags)?;
        Ok(status != WaitStatus::StillAlive)
    }

    /// The live processes other than the first. There are none once the first has been reaped.
    pub(super) fn others(self) -> io::Result<Vec<u32>> {
        let all = all_processes()?;
        // The tools that the harness starts in the namespace of a node stay in its own group.
        let own_group = getpgrp().as_raw().cast_unsigned();
        let is_inside = |pid: u32, of: &Relations| {
            !of.has_ended && of.group != own_group && network_of(pid) == Some(self.namespace)
        };
        let found = belonging(self.first, &all, is_inside);
        // The node may have restarted meanwhile, and its namespace would then hold the next incarnation.
        match kill(pid_of(self.first), None) {
            Err(Errno::ESRCH) => Ok(Vec::new()),
            _ => Ok(found),
        }
    }

    /// Signals all its processes. Those in other groups are found first, because they cannot be traced through a killed
    /// parent.
    pub(super) fn signal(self, signal: Signal) -> io::Result<()> {
        let group = pid_of(self.first);
        // A process that has already exited needs no signal.
        let sent = |sent: nix::Result<()>| match sent {
            Ok(()) | Err(Errno::ESRCH) => Ok(()),
            Err(errno) => Err(io::Error::from(errno)),
        };
        let (mut found, mut signaled) = (self.others()?, BTreeSet::new());
        sent(killpg(group, signal))?;
        loop {
            for pid in found {
                let process = pid_of(pid);
                if getpgid(Some(process)).is_ok_and(|own| own != group) {
                    sent(kill(process, signal))?;
                }
                signaled.insert(pid);
            }
            found = match signal {
                // A child may have started before its parent stopped.
                Signal::SIGSTOP => self.others()?,
                _ => return Ok(()),
            };
            found.retain(|pid| !signaled.contains(pid));
            if found.is_empty() {
                return Ok(());
            }
        }
    }

    /// The threads of all its processes.
    pub(super) fn threads(self) -> io::Result<ThreadStates> {
        self.with_others(threads::read(self.first)?)
    }

    /// The same without waiting threads ([`threads::read_without_waiting`]). A process that forks frequently is often
    /// stopped while it waits for a child to start.
    pub(super) fn threads_without_waiting(self) -> io::Result<ThreadStates> {
        self.with_others(threads::read_without_waiting(self.first)?)
    }

    fn with_others(self, mut all: ThreadStates) -> io::Result<ThreadStates> {
        for other in self.others()? {
            match threads::read_without_waiting(other) {
                Ok(states) => {
                    all.threads += states.threads;
                    all.stopped += states.stopped;
                    all.busy += states.busy;
                }
                Err(error) if threads::is_gone(&error) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(all)
    }

    /// The CPU time of each of its processes.
    pub(super) fn cpu_times(self) -> io::Result<Vec<(u32, Duration)>> {
        let all = [self.first].into_iter().chain(self.others()?);
        // One that cannot be read has ended meanwhile.
        Ok(all
            .filter_map(|pid| Some((pid, threads::cpu_time(pid).ok()?)))
            .collect())
    }

    /// Kills all but the first process, and waits until they have ended. Returns whether they have, within `timeout`.
    pub(super) fn end_others(self, timeout: Duration) -> io::Result<bool> {
        let deadline = Instant::now() + timeout;
        while !self.others()?.is_empty() {
            if Instant::now() >= deadline {
                return Ok(false);
            }
            self.signal(Signal::SIGKILL)?;
            thread::sleep(real(POLL));
        }
        Ok(true)
    }
}

fn pid_of(pid: u32) -> Pid {
    Pid::from_raw(pid.cast_signed())
}

/// The number of the network namespace that a process is in; `None` if it has ended.
pub(super) fn network_of(pid: u32) -> Option<u64> {
    let namespace = fs::metadata(format!("/proc/{pid}/ns/net")).ok()?;
    Some(namespace.ino())
}

fn all_processes() -> io::Result<BTreeMap<u32, Relations>> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir("/proc")? {
        let Some(pid) = entry?.file_name().to_str().and_then(|name| name.parse().ok()) else {
            continue;
        };
        // It may have exited since the directory was listed.
        let Ok(stat) = threads::stat(pid) else { continue };
        let relations = Relations {
            parent: stat.ppid.cast_unsigned(),
            group: stat.pgrp.cast_unsigned(),
            has_ended: threads::is_zombie(&stat),
        };
        all.insert(pid, relations);
    }
    Ok(all)
}

/// The live processes of `all` that are in the node's namespace or the first process's group, and their descendants.
fn belonging(
    first: u32,
    all: &BTreeMap<u32, Relations>,
    is_inside: impl Fn(u32, &Relations) -> bool,
) -> Vec<u32> {
    let inside = all.iter().filter(|(pid, of)| is_inside(**pid, of));
    let mut found: BTreeSet<u32> = inside.map(|(pid, _)| *pid).chain([first]).collect();
    loop {
        let belongs = |(pid, of): &(&u32, &Relations)| {
            !found.contains(pid) && (of.group == first || found.contains(&of.parent))
        };
        let more: Vec<u32> = all.iter().filter(belongs).map(|(pid, _)| *pid).collect();
        if more.is_empty() {
            break;
        }
        found.extend(more);
    }
    let is_alive = |pid: &u32| *pid != first && all.get(pid).is_some_and(|of| !of.has_ended);
    found.into_iter().filter(is_alive).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parent_and_the_group_of_a_process_are_known() {
        let own = &all_processes().unwrap()[&std::process::id()];
        let group = getpgrp().as_raw().cast_unsigned();
        assert_eq!(
            (own.parent, own.group, own.has_ended),
            (std::os::unix::process::parent_id(), group, false)
        );
    }

    #[test]
    fn the_network_namespace_of_a_process_is_known() {
        let own = fs::metadata("/proc/self/ns/net").unwrap().ino();
        assert_eq!(network_of(std::process::id()), Some(own));
        assert_eq!(network_of(u32::MAX), None);
    }

    #[test]
    fn descendants_belong_to_a_node_in_any_process_group() {
        let of = |parent, group, has_ended| Relations {
            parent,
            group,
            has_ended,
        };
        let all = BTreeMap::from([
            (1, of(0, 1, false)),
            (5, of(9, 5, false)),
            (7, of(1, 7, false)),
            (8, of(7, 7, true)),
            (9, of(8, 9, false)),
            (20, of(1, 7, false)),
            (21, of(1, 21, false)),
        ]);
        assert_eq!(belonging(7, &all, |_, _| false), [5, 9, 20]);
        // An orphan that has left the group is still in the node's namespace.
        assert_eq!(belonging(7, &all, |pid, _| pid == 21), [5, 9, 20, 21]);
    }
}
