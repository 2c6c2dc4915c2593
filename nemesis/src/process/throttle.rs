//! Throttling a node by alternately sending SIGSTOP and SIGCONT to its process group.
//!
//! A cgroup would be more precise, but it needs root, its hierarchy differs between hosts, and it would outlive a
//! killed run. Signals need no privileges and leave nothing behind.
//!
//! A pidfd shows whether the first process has been reaped, before which the group's ID cannot be reused. The kernel
//! assigns IDs sequentially, so it is not reused between that check and the signal either. Code that pauses, resumes or
//! inspects the node holds the gate, and so always finds it in the running phase.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::Signal;

use splitbrain_clock::real;

use super::group::Group;

/// Locked while a process is being stopped or resumed. The value is true while another fault has it paused.
pub(super) type Gate = Arc<Mutex<bool>>;

/// The length of the running phase, which is shorter than any reasonable protocol timeout.
const RUN: Duration = Duration::from_millis(20);
/// The length of the stopped phase, as a multiple of the running phase.
const STOPPED_PER_RUN: u32 = 4;
/// The limit on the stopped phase, in case an overloaded machine prolonged the running phase.
const STOP_MAX: Duration = Duration::from_millis(200);
/// The timeout for the threads to stop. One that waits for a disk may miss it; the process is then resumed, and the
/// stop is not confirmed.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_micros(200);

/// The statistics of a throttled node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Throttled {
    /// The first process.
    pub pid: u32,
    /// The number of stops.
    pub stops: u32,
    /// The number of stops in which all its threads were observed to be stopped.
    pub seen_stopped: u32,
    /// The total time for which they were stopped.
    pub stopped: Duration,
    /// The time for which it was throttled.
    pub elapsed: Duration,
    /// The additional time for which another fault had it paused.
    pub held: Duration,
    /// The CPU time that its processes used meanwhile.
    pub used: Duration,
    /// Whether the process has exited.
    pub ended: bool,
}

/// An active throttle. Dropping it ends the throttling and leaves the processes running.
#[derive(Debug)]
pub struct Throttle {
    stop: Arc<AtomicBool>,
    statistics: Arc<Mutex<Throttled>>,
    thread: Option<JoinHandle<()>>,
}

impl Throttle {
    pub(super) fn start(group: Group, gate: Gate) -> io::Result<Self> {
        let target = Target::open(group)?;
        let (stop, statistics) = (Arc::<AtomicBool>::default(), Arc::<Mutex<Throttled>>::default());
        let (stopped, shared) = (Arc::clone(&stop), Arc::clone(&statistics));
        let thread = thread::Builder::new()
            .name("throttle".to_owned())
            .spawn(move || alternate(&target, &gate, &stopped, &shared))?;
        Ok(Self {
            stop,
            statistics,
            thread: Some(thread),
        })
    }

    /// The statistics so far.
    #[must_use]
    pub fn statistics(&self) -> Throttled {
        *self.statistics.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Ends the throttling, and returns the statistics. The process runs normally again, unless it is paused or has
    /// exited.
    pub fn end(mut self) -> Throttled {
        self.join();
        self.statistics()
    }

    fn join(&mut self) {
        self.stop.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            // A panic of the thread has already been printed, and its statistics remain valid.
            let _ = thread.join();
        }
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        self.join();
    }
}

/// The processes of a node, with a pidfd that keeps identifying the first.
struct Target {
    group: Group,
    pidfd: OwnedFd,
}

impl Target {
    fn open(group: Group) -> io::Result<Self> {
        let pid = group.first;
        // SAFETY: pidfd_open(2) takes two integers and returns a file descriptor or an error.
        let fd = unsafe { libc::syscall(libc::SYS_pidfd_open, libc::c_long::from(pid), 0_usize) };
        let fd = Errno::result(fd)?;
        // SAFETY: the kernel has just returned the descriptor, so it has no other owner.
        let pidfd = unsafe { OwnedFd::from_raw_fd(fd as libc::c_int) };
        Ok(Self { group, pidfd })
    }

    /// Signals all of its processes. Returns whether its first process is still there.
    fn signal(&self, signal: Signal) -> bool {
        self.is_unreaped() && self.group.signal(signal).is_ok()
    }

    /// Whether the first process has not been reaped.
    fn is_unreaped(&self) -> bool {
        // SAFETY: pidfd_send_signal(2) without a siginfo reads no memory. Signal 0 only checks that the process exists.
        let sent = unsafe {
            libc::syscall(
                libc::SYS_pidfd_send_signal,
                self.pidfd.as_raw_fd(),
                0_usize,
                0_usize,
                0_usize,
            )
        };
        Errno::result(sent).is_ok()
    }

    /// Waits until all threads are stopped; false if they are not in time, or the process is gone.
    fn wait_until_stopped(&self) -> bool {
        let deadline = Instant::now() + real(STOP_TIMEOUT);
        loop {
            match self.group.threads_without_waiting() {
                Ok(states) if states.threads > 0 && states.stopped == states.threads => return true,
                Ok(_) if Instant::now() < deadline => thread::sleep(real(POLL)),
                _ => return false,
            }
        }
    }
}

/// The CPU time of a group's processes. One that has exited counts with its last observed time.
struct CpuUsage {
    group: Group,
    /// The initial and the latest CPU time of each process.
    seen: BTreeMap<u32, [Duration; 2]>,
}

impl CpuUsage {
    fn open(group: Group) -> Self {
        let before = group.cpu_times().unwrap_or_default().into_iter();
        let seen = before.map(|(pid, used)| (pid, [used, used])).collect();
        Self { group, seen }
    }

    /// The CPU time that they have used since this value was created.
    fn used(&mut self) -> Duration {
        for (pid, used) in self.group.cpu_times().unwrap_or_default() {
            self.seen.entry(pid).or_default()[1] = used;
        }
        let used = self
            .seen
            .values()
            .map(|[before, now]| now.saturating_sub(*before));
        used.sum()
    }
}

/// Runs until `stop`, or until the process has ended.
fn alternate(target: &Target, gate: &Gate, stop: &AtomicBool, shared: &Mutex<Throttled>) {
    let mut usage = CpuUsage::open(target.group);
    let mut statistics = Throttled {
        pid: target.group.first,
        ..Throttled::default()
    };
    let mut run_since = Instant::now();
    while !stop.load(Ordering::Acquire) && !statistics.ended {
        let cycle = run_since;
        {
            let paused = gate.lock().unwrap_or_else(PoisonError::into_inner);
            if !*paused && target.signal(Signal::SIGSTOP) {
                let ran = run_since.elapsed().max(real(RUN));
                statistics.stops += 1;
                if target.wait_until_stopped() {
                    let since = Instant::now();
                    thread::sleep((ran * STOPPED_PER_RUN).min(real(STOP_MAX)));
                    statistics.seen_stopped += 1;
                    statistics.stopped += since.elapsed();
                }
                statistics.ended = !target.signal(Signal::SIGCONT);
                // Cycles in which another fault had it paused do not count.
                statistics.elapsed += cycle.elapsed();
            } else {
                statistics.ended = !target.is_unreaped();
                statistics.held += cycle.elapsed();
            }
        }
        run_since = Instant::now();
        // The ID of a group that has exited can be reused, so keep its last times.
        if !statistics.ended {
            statistics.used = usage.used();
        }
        *shared.lock().unwrap_or_else(PoisonError::into_inner) = statistics;
        thread::sleep(real(RUN));
    }
}
