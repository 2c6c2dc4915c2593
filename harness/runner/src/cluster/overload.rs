//! Measures for how much of an interval the host was overloaded. Failed requests in such a time are not the system's fault.
//!
//! `host_load::HostLoad` is stricter, because a single slow sync can restart an election and so prevent convergence. Short delays
//! cannot explain why every request fails for the whole recovery time.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::cpu_demand;
use super::host_load::time_sync;

/// A sample is overloaded if a thread waited for a CPU for more than this share of it.
const WAITING_SHARE_MAX: f64 = 0.5;
/// The same if a sync takes longer than this.
const SYNC_MAX: Duration = Duration::from_millis(500);

/// Samples every thread in the sandbox, and the disk.
pub(crate) struct Overload {
    probe: PathBuf,
    began: Instant,
    sampled: Instant,
    /// By thread, how long it had waited for a CPU at the last sample, in nanoseconds.
    waited_ns: BTreeMap<i32, u64>,
    overloaded: Duration,
}

impl Overload {
    /// Begins to measure, with the disk that holds `directory`.
    pub(crate) fn begin(directory: &Path) -> io::Result<Self> {
        Ok(Self {
            probe: directory.join("sync-probe"),
            waited_ns: waited_ns()?,
            began: Instant::now(),
            sampled: Instant::now(),
            overloaded: Duration::ZERO,
        })
    }

    /// Classifies the time since the last sample. This blocks during the sync.
    pub(crate) fn sample(mut self) -> io::Result<Self> {
        let (sync, now) = (time_sync(&self.probe)?, waited_ns()?);
        let increase =
            |(thread, ns): (&i32, &u64)| ns.saturating_sub(*self.waited_ns.get(thread).unwrap_or(&0));
        let longest = Duration::from_nanos(now.iter().map(increase).max().unwrap_or(0));
        let interval = self.sampled.elapsed();
        if sync > SYNC_MAX || splitbrain_clock::real(longest) > interval.mul_f64(WAITING_SHARE_MAX) {
            self.overloaded += interval;
        }
        (self.sampled, self.waited_ns) = (Instant::now(), now);
        Ok(self)
    }

    /// The share of the sampled time for which the host was overloaded.
    pub(crate) fn share(&self) -> f64 {
        self.overloaded
            .div_duration_f64((self.sampled - self.began).max(Duration::from_nanos(1)))
    }
}

fn waited_ns() -> io::Result<BTreeMap<i32, u64>> {
    let threads = cpu_demand::sample();
    match threads.values().any(|[ran_ns, ..]| *ran_ns > 0) {
        true => Ok(threads
            .into_iter()
            .map(|(thread, [_, waited_ns, _])| (thread, waited_ns))
            .collect()),
        false => Err(io::Error::other(
            "the kernel does not report how long threads wait for a CPU",
        )),
    }
}
