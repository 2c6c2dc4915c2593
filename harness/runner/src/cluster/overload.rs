//! Measures for how much of an interval the host was overloaded. Failed requests in such a time are not the system's fault.
//!
//! `host_load::HostLoad` is stricter, because a single slow sync can restart an election and so prevent convergence. Short delays
//! cannot explain why every request fails for the whole recovery time.

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::cpu_demand;
use super::host_load::time_sync;

/// A sample is overloaded if a thread waited for a CPU for more than this share of it.
const WAITING_SHARE_MAX: f64 = 0.5;
/// The same if a sync takes longer than this.
const SYNC_MAX: Duration = Duration::from_millis(500);

/// The threads are starved if they wait this many times as long as they run.
const STARVED_FACTOR: u32 = 4;

/// Samples every thread in the sandbox, and the disk.
pub(crate) struct Overload {
    probe: PathBuf,
    began: Instant,
    sampled: Instant,
    /// By thread, how long it had run and waited for a CPU at the last sample, in nanoseconds.
    threads: HashMap<i32, [u64; 3]>,
    overloaded: Duration,
    /// How long all threads have run and waited since the start.
    total: [Duration; 2],
}

impl Overload {
    /// Begins to measure, with the disk that holds `directory`.
    pub(crate) fn begin(directory: &Path) -> io::Result<Self> {
        Ok(Self {
            probe: directory.join("sync-probe"),
            threads: threads()?,
            total: [Duration::ZERO; 2],
            began: Instant::now(),
            sampled: Instant::now(),
            overloaded: Duration::ZERO,
        })
    }

    /// Classifies the time since the last sample. This blocks during the sync.
    pub(crate) fn sample(mut self) -> io::Result<Self> {
        let (sync, now) = (time_sync(&self.probe)?, threads()?);
        let mut longest = Duration::ZERO;
        for (thread, counters) in &now {
            let before = self.threads.get(thread).unwrap_or(&[0; 3]);
            let [ran, waited] =
                [0, 1].map(|at| Duration::from_nanos(counters[at].saturating_sub(before[at])));
            (longest, self.total) = (longest.max(waited), [self.total[0] + ran, self.total[1] + waited]);
        }
        let interval = self.sampled.elapsed();
        if sync > SYNC_MAX || splitbrain_clock::real(longest) > interval.mul_f64(WAITING_SHARE_MAX) {
            self.overloaded += interval;
        }
        (self.sampled, self.threads) = (Instant::now(), now);
        Ok(self)
    }

    /// Whether the threads have mostly waited instead of running. Unlike [`Self::share`], this sees threads that take turns, as those
    /// of Python do.
    pub(crate) fn is_starved(&self) -> bool {
        let [ran, waited] = self.total;
        waited > STARVED_FACTOR * ran && waited > (self.sampled - self.began).mul_f64(WAITING_SHARE_MAX)
    }

    /// The share of the sampled time for which the host was overloaded.
    pub(crate) fn share(&self) -> f64 {
        self.overloaded
            .div_duration_f64((self.sampled - self.began).max(Duration::from_nanos(1)))
    }
}

fn threads() -> io::Result<HashMap<i32, [u64; 3]>> {
    let threads = cpu_demand::sample();
    match threads.values().any(|[ran_ns, ..]| *ran_ns > 0) {
        true => Ok(threads),
        false => Err(io::Error::other(
            "the kernel does not report how long threads wait for a CPU",
        )),
    }
}
