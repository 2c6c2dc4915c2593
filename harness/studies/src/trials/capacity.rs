//! How many runs the host can sustain at once. On a busier host, elections and responses would be late.

use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;
use procfs::process::Process;
use procfs::{Current as _, CurrentSI as _, KernelStats, Meminfo};
use rustix::process::Pid;

/// The share of the CPUs that must be idle for another run to start.
const IDLE_MIN: f64 = 0.15;
/// An accelerated cluster needs more, because each delay is multiplied by its speed.
const IDLE_MIN_ACCELERATED: f64 = 0.4;
/// The memory that must be available for another run.
const MEMORY_MIN_KB: u64 = 1_000_000;
/// The most runs per CPU. A cluster that starts slowly is idle at first, so its load shows too late to rely on it.
const PER_CPU_MAX: usize = 12;
const PER_CPU_SLOW: usize = 4;
const SLOW_START: Duration = Duration::from_secs(3);
/// How long the CPUs are measured after a run has started, and the same for a cluster that serves within that time.
const WINDOW: Duration = Duration::from_millis(700);
const WINDOW_QUICK: Duration = Duration::from_millis(250);
/// The most equal runs in a batch, and the share of the CPUs that they may use without changing their timing.
const BATCH_MAX: usize = 3;
const BATCH_CPU_SHARE: f64 = 0.6;

fn cpus() -> usize {
    available_parallelism().map_or(1, usize::from)
}

/// Admits runs one at a time, while CPUs are idle.
pub(crate) struct Admission {
    /// The value of `--jobs`, which replaces the measurement.
    pub(crate) jobs: Option<usize>,
    /// Whether clusters are known to be small and to start at once.
    is_light: bool,
    /// The start of the current measurement.
    window: Option<(Instant, CpuTime)>,
}

impl Admission {
    pub(crate) fn new(jobs: Option<usize>, is_light: bool) -> Self {
        Self {
            jobs,
            is_light,
            window: None,
        }
    }

    /// Whether another run may start. The measurement lasts as long as a cluster takes to `start`, because the CPUs are
    /// idle while nodes are down. The time of the `background` processes counts as idle.
    pub(crate) fn admits(
        &mut self,
        running: usize,
        start: Duration,
        is_accelerated: bool,
        background: &[Pid],
    ) -> bool {
        if let Some(jobs) = self.jobs {
            return running < jobs;
        }
        let (least, per_cpu, window) = match self.is_light {
            true => (2 * cpus(), PER_CPU_MAX, WINDOW_QUICK),
            false if start.is_zero() || start > SLOW_START => (1, PER_CPU_SLOW, WINDOW.max(start)),
            false if start < WINDOW && !is_accelerated => (1, PER_CPU_MAX, WINDOW_QUICK),
            false => (1, PER_CPU_MAX, WINDOW.max(start)),
        };
        if running > 0 && memory_kb().is_some_and(|kb| kb < MEMORY_MIN_KB) {
            return false;
        }
        if running < least {
            self.window = None;
            return true;
        }
        let Some(now) = CpuTime::now(background) else {
            return false;
        };
        let (begun, before) = *self.window.get_or_insert((Instant::now(), now));
        if begun.elapsed() < window {
            return false;
        }
        self.window = None;
        let idle_min = if is_accelerated {
            IDLE_MIN_ACCELERATED
        } else {
            IDLE_MIN
        };
        now.idle_since(before) >= idle_min && running < per_cpu * cpus()
    }
}

/// The time of all CPUs since boot, in ticks.
#[derive(Clone, Copy)]
struct CpuTime {
    idle: u64,
    all: u64,
}

impl CpuTime {
    /// Other work of low priority is not idle: if the kernel schedules by session, it does not yield to nodes.
    fn now(background: &[Pid]) -> Option<Self> {
        let cpu = KernelStats::current().ok()?.total;
        let idle = cpu.idle + cpu.iowait.unwrap_or(0);
        // Guest time is part of user time.
        let busy = cpu.user
            + cpu.nice
            + cpu.system
            + [cpu.irq, cpu.softirq, cpu.steal].iter().flatten().sum::<u64>();
        let stats = background
            .iter()
            .flat_map(|pid| Process::new(pid.as_raw_pid())?.stat());
        Some(Self {
            idle: idle + stats.map(|stat| stat.utime + stat.stime).sum::<u64>(),
            all: idle + busy,
        })
    }

    /// The idle share of the interval.
    fn idle_since(self, before: Self) -> f64 {
        let all = self.all.saturating_sub(before.all).max(1);
        self.idle.saturating_sub(before.idle) as f64 / all as f64
    }
}

fn memory_kb() -> Option<u64> {
    Some(Meminfo::current().ok()?.mem_available? / 1024)
}

/// The CPU time of the children that have exited.
pub(crate) fn children_cpu_seconds() -> f64 {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN).expect("the arguments are valid");
    (usage.user_time() + usage.system_time()).num_microseconds() as f64 / 1e6
}

/// How many runs fit into a batch, if runs of this total `duration` used `cpu_seconds`.
pub(crate) fn batch_size(duration: Duration, cpu_seconds: f64) -> usize {
    let fitting = BATCH_CPU_SHARE * cpus() as f64 * duration.as_secs_f64() / cpu_seconds;
    (fitting as usize).clamp(1, BATCH_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_idle_share_is_that_of_the_interval() {
        let before = CpuTime { idle: 840, all: 1000 };
        assert_eq!(CpuTime { idle: 855, all: 1100 }.idle_since(before), 0.15);
        assert!(CpuTime::now(&[rustix::process::getpid()]).is_some() && memory_kb().is_some());
    }

    #[test]
    fn the_number_of_jobs_is_a_limit() {
        let admits = |running| Admission::new(Some(1), true).admits(running, Duration::ZERO, false, &[]);
        assert!(admits(0) && !admits(1));
    }
}
