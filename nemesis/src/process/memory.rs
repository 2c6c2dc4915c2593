//! Preventing a node from allocating more memory. The limit applies to each of its processes, and their new children
//! inherit it.
//!
//! A program that inherits the limit dies from SIGSEGV while it is loaded, so the supervisor and shells are exempt. Their
//! limit is lowered only nominally, which identifies their new children and makes the supervisor postpone restarts.
//! A program that they start during the fault is limited later, unless it is a short-lived helper.
//!
//! Limits are set by process ID. The kernel assigns IDs sequentially, so that of a process that has just exited is not
//! reused yet.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::{Duration, Instant};
use std::{fs, io};

use procfs::FromRead as _;
use procfs::process::{LimitValue, Limits, Status};
use rustix::process::{Pid, Resource, Rlimit, prlimit};

use super::{LogMark, NodeProcess, ProcessError, SIGNAL_POLL, SIGNAL_TIMEOUT, STARTUP_MAX, State, threads};

/// The limit during the fault, in bytes, which is less than any process has mapped.
const NOTHING: u64 = 4096;
/// A finite limit that no process reaches.
const UNREACHABLE: u64 = 1 << 62;
/// How long a program that starts during the fault stays exempt after it is first seen sleeping. A helper of a script,
/// such as `df`, exits sooner.
const HELPER_MAX: Duration = Duration::from_millis(250);
/// How long after the fault a process that logged a failed allocation may exit, for example after a heap dump.
pub(crate) const LATE_EXIT: Duration = Duration::from_secs(5);

/// The private writable memory of a node's processes, as the kernel reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Memory {
    /// The first process.
    pub pid: u32,
    /// The number of the node's processes. Those that are exempt from a fault count only if it affects no other, and
    /// an exempt supervisor never counts.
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

    /// The limit that replaces this one if the process is exempt.
    fn nominal(&self) -> u64 {
        self.limit.unwrap_or(UNREACHABLE).saturating_sub(1)
    }

    /// Whether the process is exempt, or was started by one that is, given the original limits.
    fn is_exempt(&self, originals: &[Self]) -> bool {
        originals.iter().any(|it| self.limit == Some(it.nominal()))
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
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Err(io::Error::new(
                error.kind(),
                format!(
                    "process {} belongs to another user, and changing its limits requires CAP_SYS_RESOURCE; grant that \
                     capability (docker run --cap-add SYS_RESOURCE), run without root, or omit the fault `memory`",
                    self.pid
                ),
            )),
            Err(error) if !threads::is_gone(&error) => Err(error),
            _ => Ok(()),
        }
    }
}

/// The exempt programs of a node, each with the time at which it was first seen sleeping.
#[derive(Debug, Default)]
pub(super) struct ExemptPrograms(BTreeMap<u32, Instant>);

impl ExemptPrograms {
    /// Whether a program that is sleeping at `now` has outlasted a helper.
    fn is_due(&mut self, pid: u32, now: Instant) -> bool {
        now.duration_since(*self.0.entry(pid).or_insert(now)) >= HELPER_MAX
    }
}

impl NodeProcess {
    /// The memory usage of all its processes.
    ///
    /// # Errors
    /// If it is not running, or has crashed.
    pub fn memory(&mut self) -> Result<Memory, ProcessError> {
        let deadline = Instant::now() + SIGNAL_TIMEOUT;
        loop {
            let (pid, mut limits) = (self.pid()?, self.limits()?);
            if !limits.is_empty() {
                let originals = self.original_limits();
                match limits.iter().all(|it| it.is_exempt(originals)) {
                    true => limits.retain(|it| !self.is_supervisor(pid, it.pid)),
                    false => limits.retain(|it| !it.is_exempt(originals)),
                }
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
        let loaded = self.wait_until_started()?;
        let pid = self.memory()?.pid;
        let mark = LogMark::new(self.all_logs(), self.disk.as_ref());
        let previous = std::mem::replace(&mut self.logs_at_last_denial, mark.clone());
        // The previous fault may still cause an exit.
        let is_recent = self
            .memory_restored
            .take()
            .is_some_and(|at| at.elapsed() < LATE_EXIT);
        self.logs_at_denial = if is_recent { previous } else { mark };
        self.exempt_programs = ExemptPrograms::default();
        if let Some(others) = &mut self.descendants {
            others.is_memory_limited = true;
        }
        let deadline = Instant::now() + SIGNAL_TIMEOUT;
        loop {
            let mut free = self.limits()?;
            free.retain(|limit| !limit.is_denied() && !limit.is_exempt(self.original_limits()));
            if free.is_empty() {
                return Ok(pid);
            }
            if Instant::now() >= deadline {
                return Err(self.late("denied memory"));
            }
            // Each may have started a child before it was limited, so the loop scans again.
            for limit in free {
                if let State::Up { denied, .. } = &mut self.state {
                    // The process may have changed its limit since an earlier fault.
                    match denied.iter().position(|known| known.pid == limit.pid) {
                        Some(index) => denied[index] = limit,
                        None => denied.push(limit),
                    }
                }
                let is_exempt = self.is_launcher(pid, limit.pid) || !loaded.contains(&limit.pid);
                limit
                    .set(Some(if is_exempt { limit.nominal() } else { NOTHING }))
                    .map_err(|source| self.io("setting the memory limit", source))?;
            }
        }
    }

    /// Limits the programs that exempt processes have started during the fault, once they have finished loading.
    pub(super) fn limit_new_programs(&mut self) -> Result<(), ProcessError> {
        let first = self.pid()?;
        for limit in self.limits()? {
            // The order matters: a sleeping shell may begin to load a program between the two checks.
            if limit.is_exempt(self.original_limits())
                && !self.is_launcher(first, limit.pid)
                && threads::is_waiting(limit.pid)
                && self.exempt_programs.is_due(limit.pid, Instant::now())
            {
                limit
                    .set(Some(NOTHING))
                    .map_err(|source| self.io("setting the memory limit", source))?;
            }
        }
        Ok(())
    }

    /// Whether a new process has died from SIGSEGV under the limit since the last call.
    pub(super) fn take_failed_load(&mut self) -> bool {
        let others = self.descendants.as_mut();
        others.is_some_and(|others| std::mem::take(&mut others.has_failed_to_load))
    }

    /// Restores its previous memory limits, if they were lowered.
    ///
    /// # Errors
    /// If it is not running, has crashed, or a system call fails.
    pub fn restore_memory(&mut self) -> Result<(), ProcessError> {
        let deadline = Instant::now() + SIGNAL_TIMEOUT;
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
                .filter(|now| now.is_denied() || now.is_exempt(denied))
                .map(|now| (now, before(&now)))
                .filter(|(now, before)| now.limit != *before)
                .collect();
            if changed.is_empty() {
                self.memory_restored = Some(Instant::now());
                if let Some(others) = &mut self.descendants {
                    others.is_memory_limited = false;
                }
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

    fn original_limits(&self) -> &[Limit] {
        match &self.state {
            State::Up { denied, .. } => denied,
            State::Down | State::Died(_) => &[],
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
    /// Returns the processes that have, which excludes any that a script has started just now.
    fn wait_until_started(&mut self) -> Result<BTreeSet<u32>, ProcessError> {
        let looked = Instant::now();
        let mut oldest: Option<Vec<u32>> = None;
        let mut started = BTreeSet::new();
        loop {
            let first = self.pid()?;
            let others = self.group(first).others();
            let mut all = others.map_err(|source| self.io("listing the processes", source))?;
            // Only the first process has a known start time.
            if matches!(&self.state, State::Up { since, .. } if since.elapsed() < STARTUP_MAX) {
                all.push(first);
            }
            let present_at_first = oldest.get_or_insert_with(|| all.clone());
            started.extend(all.iter().copied().filter(|pid| threads::is_waiting(*pid)));
            if all.iter().all(|pid| started.contains(pid)) || looked.elapsed() >= STARTUP_MAX {
                // A busy process may never sleep.
                started.extend(present_at_first.iter().copied().chain([first]));
                return Ok(started);
            }
            thread::sleep(SIGNAL_POLL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_process_has_memory_below_its_limit() {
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
    fn an_exempt_process_is_identified_by_its_limit_and_can_allocate() {
        let with = |limit: Option<u64>| Limit {
            pid: 7,
            mapped: 1 << 20,
            limit,
            limit_max: None,
        };
        for original in [with(None), with(Some(1 << 30))] {
            let exempt = with(Some(original.nominal()));
            assert!(exempt.is_exempt(&[original]) && !exempt.is_denied());
            assert!(!original.is_exempt(&[original]) && !with(Some(NOTHING)).is_exempt(&[original]));
        }
    }

    #[test]
    fn a_missing_process_has_no_memory_statistics() {
        assert!(Limit::of(u32::MAX).is_err());
    }

    #[test]
    fn a_new_program_is_limited_only_if_it_outlasts_a_helper() {
        let (mut programs, start) = (ExemptPrograms::default(), Instant::now());
        assert!(!programs.is_due(7, start));
        assert!(!programs.is_due(7, start + HELPER_MAX / 2));
        assert!(programs.is_due(7, start + HELPER_MAX));
        assert!(!programs.is_due(8, start + HELPER_MAX));
    }
}
