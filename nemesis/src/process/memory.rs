//! Preventing a node from allocating more memory. The limit applies to each of its processes, and their new children
//! inherit it.
//!
//! Limits are set by process ID. The kernel assigns IDs sequentially, so that of a process that has just exited is not
//! reused yet.

use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};
use std::{fs, io};

use procfs::FromRead as _;
use procfs::process::{LimitValue, Limits, Status};
use rustix::process::{Pid, Resource, Rlimit, prlimit};

use super::{
    BEGINNING_MAX, LogMark, NodeProcess, ProcessError, SIGNAL_PATIENCE, SIGNAL_POLL, State, threads,
};

/// The limit during the fault, in bytes, which is less than any process has mapped.
const NOTHING: u64 = 4096;
/// How long after the fault a process that logged a failed allocation may exit, for example after a heap dump.
pub(crate) const LATE_EXIT: Duration = Duration::from_secs(5);

/// The private writable memory of a node's processes, as the kernel reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Memory {
    /// The first process.
    pub pid: u32,
    /// The number of the node's processes.
    pub processes: usize,
    /// The number of those that cannot allocate more.
    pub denied: usize,
    /// Their total mapped memory, in bytes.
    pub mapped: u64,
}

/// The memory usage and limits of one process, in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limit {
    pid: u32,
    mapped: u64,
    /// The soft limit, or `None` if it is unlimited.
    limit: Option<u64>,
    /// The hard limit, or `None` if it is unlimited.
    limit_max: Option<u64>,
}

impl Limit {
    /// Whether the kernel rejects every request for more than a page. It does so if the mapped memory exceeds the limit
    /// (setrlimit(2), `RLIMIT_DATA`, which has counted all private writable mappings since Linux 4.7). A process that
    /// has just started may have mapped nothing.
    fn is_denied(&self) -> bool {
        self.limit
            .is_some_and(|limit| limit <= NOTHING || limit < self.mapped)
    }

    fn of(pid: u32) -> io::Result<Self> {
        let read = |name| fs::read(format!("/proc/{pid}/{name}"));
        let (status, limits) = (read("status")?, read("limits")?);
        let status =
            Status::from_read(String::from_utf8_lossy(&status).as_bytes()).map_err(io::Error::other)?;
        // A zombie has no memory, and a process that is being reaped has no limits.
        let Some(mapped_kb) = status.vmdata.filter(|_| !limits.is_empty()) else {
            return Err(io::ErrorKind::UnexpectedEof.into());
        };
        let limits = Limits::from_read(&limits[..]).map_err(io::Error::other)?;
        let data = limits.max_data_size;
        let [limit, limit_max] = [data.soft_limit, data.hard_limit].map(|limit| match limit {
            LimitValue::Unlimited => None,
            LimitValue::Value(bytes) => Some(bytes),
        });
        Ok(Self {
            pid,
            mapped: mapped_kb * 1024,
            limit,
            limit_max,
        })
    }

    /// Sets the soft limit to `limit` bytes. The hard limit is unchanged, so reverting this needs no privileges. A
    /// process that has exited is ignored.
    fn set(&self, limit: Option<u64>) -> io::Result<()> {
        let pid = i32::try_from(self.pid).ok().and_then(Pid::from_raw);
        let limit = Rlimit {
            current: limit,
            maximum: self.limit_max,
        };
        let pid = pid.ok_or(io::ErrorKind::InvalidInput)?;
        match prlimit(Some(pid), Resource::Data, limit).map_err(io::Error::from) {
            Err(error) if !threads::is_gone(&error) => Err(error),
            _ => Ok(()),
        }
    }
}

impl NodeProcess {
    /// The memory usage of all its processes.
    ///
    /// # Errors
    /// If it is not running, or has crashed.
    pub fn memory(&mut self) -> Result<Memory, ProcessError> {
        let deadline = Instant::now() + SIGNAL_PATIENCE;
        loop {
            let (pid, limits) = (self.pid()?, self.limits()?);
            if !limits.is_empty() {
                return Ok(Memory {
                    pid,
                    processes: limits.len(),
                    denied: limits.iter().filter(|limit| limit.is_denied()).count(),
                    mapped: limits.iter().map(|limit| limit.mapped).sum(),
                });
            }
            // An exiting process releases its memory some time before it can be reaped.
            if Instant::now() >= deadline {
                return Err(self.io("reading memory usage", io::ErrorKind::UnexpectedEof.into()));
            }
            thread::sleep(SIGNAL_POLL);
        }
    }

    /// Prevents it from allocating more memory, and returns its process ID.
    ///
    /// # Errors
    /// If it is not running, has crashed, or a system call fails.
    pub fn deny_memory(&mut self) -> Result<u32, ProcessError> {
        self.wait_until_begun()?;
        let pid = self.memory()?.pid;
        // The previous fault may still cause an exit.
        if self.memory_restored.is_none_or(|at| at.elapsed() >= LATE_EXIT) {
            self.logs_at_denial = LogMark::new(self.all_logs(), self.disk.as_ref());
        }
        let deadline = Instant::now() + SIGNAL_PATIENCE;
        loop {
            let mut free = self.limits()?;
            free.retain(|limit| !limit.is_denied());
            if free.is_empty() {
                return Ok(pid);
            }
            if Instant::now() >= deadline {
                return Err(self.late("denied memory"));
            }
            // Each may have started a child before it was limited, so the loop scans again.
            for limit in free {
                if let State::Up { denied, .. } = &mut self.state
                    && denied.iter().all(|known| known.pid != limit.pid)
                {
                    denied.push(limit);
                }
                limit
                    .set(Some(NOTHING))
                    .map_err(|source| self.io("setting the memory limit", source))?;
            }
        }
    }

    /// Restores its previous memory limits, if they were lowered.
    ///
    /// # Errors
    /// If it is not running, has crashed, or a system call fails.
    pub fn give_back_memory(&mut self) -> Result<(), ProcessError> {
        let deadline = Instant::now() + SIGNAL_PATIENCE;
        loop {
            let limits = self.limits()?;
            let State::Up { denied, .. } = &self.state else {
                return Ok(());
            };
            let Some(first) = denied.first() else {
                return Ok(());
            };
            // A process that started during the fault gets the first one's original limit.
            let before = |now: &Limit| {
                denied
                    .iter()
                    .find(|known| known.pid == now.pid)
                    .unwrap_or(first)
                    .limit
            };
            let changed: Vec<(Limit, Option<u64>)> = (limits.into_iter())
                .filter(Limit::is_denied)
                .map(|now| (now, before(&now)))
                .filter(|(now, before)| now.limit != *before)
                .collect();
            if changed.is_empty() {
                self.memory_restored = Some(Instant::now());
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(self.late("released from its memory limit"));
            }
            for (now, before) in changed {
                now.set(before)
                    .map_err(|source| self.io("lifting the memory limit", source))?;
            }
        }
    }

    /// The usage and limits of each of its processes that has memory.
    fn limits(&mut self) -> Result<Vec<Limit>, ProcessError> {
        let first = self.pid()?;
        let group = self.group(first);
        let read = || {
            let mut limits = Vec::new();
            for pid in [first].into_iter().chain(group.others()?) {
                match Limit::of(pid) {
                    Ok(limit) => limits.push(limit),
                    Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
                    Err(error) if threads::is_gone(&error) => {}
                    Err(error) => return Err(error),
                }
            }
            Ok(limits)
        };
        read().map_err(|source| self.io("reading memory usage", source))
    }

    /// Waits until all its processes have finished loading. glibc's dynamic linker crashes silently if it cannot
    /// allocate memory. Unlike a program, it never sleeps, so a sleeping process has finished loading.
    fn wait_until_begun(&mut self) -> Result<(), ProcessError> {
        let looked = Instant::now();
        let mut begun = BTreeSet::new();
        loop {
            let first = self.pid()?;
            let others = self.group(first).others();
            let mut all = others.map_err(|source| self.io("listing the processes", source))?;
            // Only the first process has a known start time.
            if matches!(&self.state, State::Up { since, .. } if since.elapsed() < BEGINNING_MAX) {
                all.push(first);
            }
            begun.extend(all.iter().copied().filter(|pid| threads::is_waiting(*pid)));
            if all.iter().all(|pid| begun.contains(pid)) || looked.elapsed() >= BEGINNING_MAX {
                return Ok(());
            }
            thread::sleep(SIGNAL_POLL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_process_has_memory_and_may_have_more() {
        let limit = Limit::of(std::process::id()).unwrap();
        assert!(limit.mapped > 0);
        assert!(!limit.is_denied());
        let denied = |limit, mapped| {
            Limit {
                limit: Some(limit),
                mapped,
                ..Limit::of(std::process::id()).unwrap()
            }
            .is_denied()
        };
        assert!(denied(NOTHING, 1 << 20) && denied(NOTHING, 0) && denied(1 << 19, 1 << 20));
        assert!(!denied(1 << 21, 1 << 20));
    }

    #[test]
    fn a_process_that_is_not_there_has_none() {
        assert!(Limit::of(u32::MAX).is_err());
    }
}
