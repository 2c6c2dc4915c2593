//! Giving a node less time: its process group is stopped and continued in turns, by SIGSTOP and SIGCONT.
//!
//! A control group would do it more finely, but only for root, by a hierarchy that differs between hosts, and it would
//! outlive a run that is killed. The signals need no privilege, and leave nothing.
//!
//! A pidfd tells whether the first process was reaped, until when the id of the group is nobody else's. The kernel gives out ids in
//! turn, so it is not yet another's in the moment from that look to the signal. Whoever pauses the node, resumes it or looks at its
//! threads holds the gate meanwhile, and so finds it in its part of the time.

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

use super::group::Group;

/// Held by whoever stops or continues a process; true while it is paused by someone else.
pub(super) type Gate = Arc<Mutex<bool>>;

/// How long the process may run at a time: shorter than any sensible time-out of a protocol.
const RUN: Duration = Duration::from_millis(20);
/// How many times as long it is stopped thereafter.
const STOPPED_PER_RUN: u32 = 4;
/// The longest stop, where a starved machine made the run before it long.
const STOP_MAX: Duration = Duration::from_millis(200);
/// How long its threads may take to stop. One that waits for a disk is late; it is continued then, and told of.
const PATIENCE: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_micros(200);

/// What a throttled node got.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Throttled {
    /// The first process.
    pub pid: u32,
    /// How often it was stopped.
    pub stops: u32,
    /// How often all threads of its processes were seen stopped then.
    pub seen_stopped: u32,
    /// For how long they were, together.
    pub stopped: Duration,
    /// For how long it was throttled.
    pub elapsed: Duration,
    /// For how long it was found paused by somebody else, beside that.
    pub held: Duration,
    /// The processor's time that its processes used meanwhile.
    pub used: Duration,
    /// Whether it ended meanwhile, by somebody else's doing.
    pub ended: bool,
}

/// A node that is being throttled. Dropping it leaves the processes running.
#[derive(Debug)]
pub struct Throttle {
    stop: Arc<AtomicBool>,
    tally: Arc<Mutex<Throttled>>,
    thread: Option<JoinHandle<()>>,
}

impl Throttle {
    pub(super) fn start(group: Group, gate: Gate) -> io::Result<Self> {
        let target = Target::open(group)?;
        let (stop, tally) = (Arc::<AtomicBool>::default(), Arc::<Mutex<Throttled>>::default());
        let (stopped, told) = (Arc::clone(&stop), Arc::clone(&tally));
        let thread = thread::Builder::new()
            .name("throttle".to_owned())
            .spawn(move || alternate(&target, &gate, &stopped, &told))?;
        Ok(Self {
            stop,
            tally,
            thread: Some(thread),
        })
    }

    /// What the process got until now.
    #[must_use]
    pub fn tally(&self) -> Throttled {
        *self.tally.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Ends it. Returns what the process got, which runs again, unless it is paused or dead.
    pub fn end(mut self) -> Throttled {
        self.join();
        self.tally()
    }

    fn join(&mut self) {
        self.stop.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            // A panic of the thread was printed by itself; what it told until then stands.
            let _ = thread.join();
        }
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        self.join();
    }
}

/// The processes of a node, and the first of them, which stays the same however long it is held on to.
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
        // SAFETY: the descriptor was just returned by the kernel, and nobody else has it.
        let pidfd = unsafe { OwnedFd::from_raw_fd(fd as libc::c_int) };
        Ok(Self { group, pidfd })
    }

    /// Signals all of its processes. Returns whether its first process is still there.
    fn signal(&self, signal: Signal) -> bool {
        self.is_there() && self.group.signal(signal).is_ok()
    }

    /// Whether the first process has not been waited for.
    fn is_there(&self) -> bool {
        // SAFETY: pidfd_send_signal(2) with no siginfo reads nothing of ours; 0 is no signal, and only asks.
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
    fn is_seen_stopped(&self) -> bool {
        let deadline = Instant::now() + PATIENCE;
        loop {
            match self.group.threads_without_waiting() {
                Ok(states) if states.threads > 0 && states.stopped == states.threads => return true,
                Ok(_) if Instant::now() < deadline => thread::sleep(POLL),
                _ => return false,
            }
        }
    }
}

/// The processor's time that the processes of a group use. One that has ended counts by what it had used when it was seen last.
struct Account {
    group: Group,
    /// What each had used in the beginning, and in the end.
    seen: BTreeMap<u32, [Duration; 2]>,
}

impl Account {
    fn open(group: Group) -> Self {
        let before = group.cpu_times().unwrap_or_default().into_iter();
        let seen = before.map(|(pid, used)| (pid, [used, used])).collect();
        Self { group, seen }
    }

    /// What they have used since the account was opened.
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
fn alternate(target: &Target, gate: &Gate, stop: &AtomicBool, told: &Mutex<Throttled>) {
    let mut account = Account::open(target.group);
    let mut tally = Throttled {
        pid: target.group.first,
        ..Throttled::default()
    };
    let mut run_since = Instant::now();
    while !stop.load(Ordering::Acquire) && !tally.ended {
        let cycle = run_since;
        {
            let paused = gate.lock().unwrap_or_else(PoisonError::into_inner);
            if !*paused && target.signal(Signal::SIGSTOP) {
                let ran = run_since.elapsed().max(RUN);
                tally.stops += 1;
                if target.is_seen_stopped() {
                    let since = Instant::now();
                    thread::sleep((ran * STOPPED_PER_RUN).min(STOP_MAX));
                    tally.seen_stopped += 1;
                    tally.stopped += since.elapsed();
                }
                tally.ended = !target.signal(Signal::SIGCONT);
                // Cycles in which another had it paused do not count.
                tally.elapsed += cycle.elapsed();
            } else {
                tally.ended = !target.is_there();
                tally.held += cycle.elapsed();
            }
        }
        run_since = Instant::now();
        // The id of a group that is gone may be another's some day: its last times stand.
        if !tally.ended {
            tally.used = account.used();
        }
        *told.lock().unwrap_or_else(PoisonError::into_inner) = tally;
        thread::sleep(RUN);
    }
}
