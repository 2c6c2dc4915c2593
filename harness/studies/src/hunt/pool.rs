//! Runs side by side, as many as the machine bears.

use std::io;
use std::process::Output;
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use procfs::process::Process;
use procfs::{Current as _, CurrentSI as _, KernelStats, Meminfo};
use rustix::process::{Pid, getpriority_process, setpriority_process};
use tokio::process::Command;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::trial::Trial;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::program::wait;

/// Another run begins only where this share of the processors was idle: busier machines make late elections and late answers.
const IDLE_MIN: f64 = 0.15;
/// An accelerated cluster needs more, and each delay counts several times over.
const IDLE_MIN_ACCELERATED: f64 = 0.4;
/// How much memory must be available for another run, in kilobytes.
const MEMORY_MIN_KB: u64 = 1_000_000;
/// The most runs per processor. A cluster that starts slowly is idle at first, so its load shows too late to rely on it.
const PER_PROCESSOR_MAX: usize = 12;
const PER_PROCESSOR_SLOW: usize = 4;
const SLOW_START: Duration = Duration::from_secs(3);
/// How long the processors are measured after a run has begun: by then its nodes have started.
const LOOK: Duration = Duration::from_millis(700);
/// The same for a cluster that serves its clients within `LOOK`.
const LOOK_QUICK: Duration = Duration::from_millis(250);

/// How much a run yields to those that need a low latency, as `nice` counts.
const YIELD: i32 = 8;

/// A run that has ended.
pub(super) struct Ended {
    /// As it was generated, and as it was fitted to the time scale and the budget.
    pub(super) trial: Trial,
    pub(super) fitted: Trial,
    pub(super) output: io::Result<Output>,
    /// Whether a signal was passed on to it: what it found by then is only a part.
    pub(super) was_cut_short: bool,
}

/// The runs that go on.
pub(super) struct Pool {
    running: JoinSet<Ended>,
    /// How many there are to be; as many as the machine bears, where nobody says.
    jobs: Option<usize>,
    /// A bundled system is known to be small and to start at once.
    is_bundled: bool,
    /// When the processors were looked at last, and what they had done by then.
    looked: Option<(Instant, Processors)>,
}

impl Pool {
    pub(super) fn new(jobs: Option<usize>, is_bundled: bool) -> Self {
        Self {
            running: JoinSet::new(),
            jobs,
            is_bundled,
            looked: None,
        }
    }

    /// How many runs go on.
    pub(super) fn len(&self) -> usize {
        self.running.len()
    }

    /// Whether another run may begin now. Clusters that take long to `start` are looked at for as long: the processors rest while their
    /// nodes are down. What the `simulators` take counts as idle, since they give way.
    pub(super) fn has_room(&mut self, start: Duration, is_accelerated: bool, simulators: &[u32]) -> bool {
        if let Some(jobs) = self.jobs {
            return self.running.len() < jobs;
        }
        let processors = available_parallelism().map_or(1, usize::from);
        let (least, most, look) = match self.is_bundled {
            true => (2 * processors, PER_PROCESSOR_MAX, LOOK_QUICK),
            false if start.is_zero() || start > SLOW_START => (1, PER_PROCESSOR_SLOW, LOOK.max(start)),
            false if start < LOOK && !is_accelerated => (1, PER_PROCESSOR_MAX, LOOK_QUICK),
            false => (1, PER_PROCESSOR_MAX, LOOK.max(start)),
        };
        if !self.running.is_empty() && memory_kb().is_some_and(|kb| kb < MEMORY_MIN_KB) {
            return false;
        }
        if self.running.len() < least {
            return true;
        }
        let now = Processors::now(simulators);
        let Some((at, before)) = self.looked else {
            self.looked = now.map(|now| (Instant::now(), now));
            return false;
        };
        if at.elapsed() < look {
            return false;
        }
        self.looked = None;
        let is_idle = now.is_some_and(|now| {
            now.idle_since(before)
                >= if is_accelerated {
                    IDLE_MIN_ACCELERATED
                } else {
                    IDLE_MIN
                }
        });
        is_idle && self.running.len() < most * processors
    }

    /// Begins a run. If the pool fills the machine, one that `yields` has a lower priority.
    ///
    /// # Errors
    /// [`Failure::Host`] if it cannot be started.
    pub(super) fn begin(
        &mut self,
        [trial, fitted]: [Trial; 2],
        mut command: Command,
        yields: bool,
        interrupts: &watch::Receiver<Option<Exit>>,
    ) -> Result<()> {
        // A group of its own: Ctrl-C would else reach the run twice, which is to stop hard.
        command.process_group(0).kill_on_drop(true);
        let child = command.spawn();
        let child = child.map_err(|error| Failure::host(format!("cannot start a run: {error}")))?;
        if yields
            && self.jobs.is_none()
            && let Some(pid) = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?))
        {
            // Its nodes inherit this. If it fails, the other runs are only slower.
            let _ = getpriority_process(None).and_then(|own| setpriority_process(Some(pid), own + YIELD));
        }
        let interrupts = interrupts.clone();
        self.looked = None;
        self.running.spawn(async move {
            let (output, was_cut_short) = wait(child, interrupts).await;
            Ended {
                trial,
                fitted,
                output,
                was_cut_short,
            }
        });
        Ok(())
    }

    /// The next run that ends; none if `patience` ends first, or nothing runs.
    ///
    /// # Errors
    /// [`Failure::Host`] if nobody can tell.
    pub(super) async fn next(&mut self, patience: Duration) -> Result<Option<Ended>> {
        if self.running.is_empty() {
            return Ok(None);
        }
        match tokio::time::timeout(patience, self.running.join_next()).await {
            Ok(Some(Ok(ended))) => Ok(Some(ended)),
            Ok(Some(Err(error))) => Err(Failure::host(format!("watching a run: {error}"))),
            Ok(None) | Err(_) => Ok(None),
        }
    }

    /// Ends all that still run, at once: nobody will look at them. The kernel takes their clusters down with them.
    pub(super) async fn dismiss(&mut self) {
        self.running.shutdown().await;
    }
}

/// What all processors have done since the machine started, in ticks.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Processors {
    /// Nothing, or the search's own simulations.
    idle: u64,
    all: u64,
}

impl Processors {
    /// Other work of low priority is not idle: where the kernel schedules by sessions, it gives way to no node.
    fn now(simulators: &[u32]) -> Option<Self> {
        let cpu = KernelStats::current().ok()?.total;
        let idle = cpu.idle + cpu.iowait.unwrap_or(0);
        // Guest time is part of user time.
        let busy = cpu.user
            + cpu.nice
            + cpu.system
            + [cpu.irq, cpu.softirq, cpu.steal].iter().flatten().sum::<u64>();
        let stats = simulators
            .iter()
            .flat_map(|pid| Process::new(pid.cast_signed())?.stat());
        Some(Self {
            idle: idle + stats.map(|stat| stat.utime + stat.stime).sum::<u64>(),
            all: idle + busy,
        })
    }

    /// The share of their time in which they had nothing to do.
    fn idle_since(self, before: Self) -> f64 {
        let all = self.all.saturating_sub(before.all).max(1);
        self.idle.saturating_sub(before.idle) as f64 / all as f64
    }
}

fn memory_kb() -> Option<u64> {
    Some(Meminfo::current().ok()?.mem_available? / 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_is_what_processors_did_not_use() {
        let (before, after) = (
            Processors { idle: 840, all: 1000 },
            Processors { idle: 855, all: 1100 },
        );
        assert_eq!(after.idle_since(before), 0.15);
        assert!(Processors::now(&[std::process::id()]).is_some() && memory_kb().is_some());
    }

    #[tokio::test]
    async fn no_more_run_than_were_asked_for() {
        let mut pool = Pool::new(Some(1), true);
        assert!(pool.has_room(Duration::ZERO, false, &[]));
        let (_signal, interrupts) = watch::channel(None);
        let mut sleeping = Command::new("sleep");
        sleeping.arg("60");
        pool.begin(Default::default(), sleeping, false, &interrupts)
            .unwrap();
        assert!(!pool.has_room(Duration::ZERO, false, &[]));
        assert!(pool.next(Duration::from_millis(10)).await.unwrap().is_none());
        pool.dismiss().await;
        assert_eq!(pool.len(), 0);
    }
}
