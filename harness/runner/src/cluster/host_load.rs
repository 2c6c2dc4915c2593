//! Detects an overloaded host. If a cluster fails to converge while the CPUs or the disk are overloaded, that
//! does not show that it would never converge.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use procfs::process::Process;
use splitbrain_nemesis::process::{NodeState, Nodes};

/// The host is overloaded if the harness waits for a CPU for more than this share of the time.
pub(crate) const CPU_WAIT_MAX: f64 = 0.5;

/// The largest share of the time, in percent, for which a node's threads may wait for a CPU.
const WAITING_PERCENT_MAX: u128 = 10;
/// The longest acceptable sync of a small file: half of the shortest election timeout of the bundled systems.
const SYNC_MAX: Duration = Duration::from_millis(100);

/// Measures the load on the host from its creation on.
pub(crate) struct HostLoad {
    began: Instant,
    /// How long the threads of each node's process had waited for a CPU at `began`.
    waited: BTreeMap<u32, Duration>,
    probe: PathBuf,
    slowest_sync: Duration,
}

impl HostLoad {
    /// Starts measuring the processes of `nodes`, and the disk that holds `directory`.
    ///
    /// # Errors
    /// If the kernel does not report how long a process has waited.
    pub(crate) fn begin(nodes: &dyn Nodes, directory: &Path) -> io::Result<Self> {
        let waited = running(nodes).into_iter().map(|(_, pid)| Ok((pid, waited(pid)?)));
        Ok(Self {
            began: Instant::now(),
            waited: waited.collect::<io::Result<_>>()?,
            probe: directory.join("sync-probe"),
            slowest_sync: Duration::ZERO,
        })
    }

    /// Measures the current sync latency of the disk. Call it several times per second.
    ///
    /// # Errors
    /// If the probe file cannot be written.
    pub(crate) fn probe_disk(&mut self) -> io::Result<()> {
        self.slowest_sync = self.slowest_sync.max(time_sync(&self.probe)?);
        Ok(())
    }

    /// A sentence on why the host may have delayed the nodes, or `None` if it did not.
    pub(crate) fn excuse(&self, nodes: &dyn Nodes) -> Option<String> {
        if self.slowest_sync > SYNC_MAX {
            return Some(format!(
                "the disk took {} ms to sync",
                self.slowest_sync.as_millis()
            ));
        }
        let all = self.began.elapsed();
        let now = running(nodes);
        if now.len() < self.waited.len() {
            return Some("a node had exited in the meantime".to_owned());
        }
        now.into_iter().find_map(|(name, pid)| {
            let Some(before) = self.waited.get(&pid) else {
                return Some(format!("{name} had been restarted in the meantime"));
            };
            let Ok(waited) = waited(pid) else {
                return Some(format!(
                    "the kernel does not report how long {name} waited for a CPU"
                ));
            };
            let percent = waited.saturating_sub(*before).as_nanos() * 100 / all.as_nanos().max(1);
            (percent > WAITING_PERCENT_MAX)
                .then(|| format!("{name} waited for a CPU for {percent} % of the time"))
        })
    }
}

/// How long it takes to write and sync a small file at this path.
pub(super) fn time_sync(probe: &Path) -> io::Result<Duration> {
    let began = Instant::now();
    let mut file = File::create(probe)?;
    file.write_all(b"probe")?;
    file.sync_all()?;
    let elapsed = began.elapsed();
    fs::remove_file(probe).map(|()| elapsed)
}

/// Measures how long the threads of the harness wait for a CPU.
pub(crate) struct CpuWait(Instant, Duration);

impl CpuWait {
    /// Returns `None` if the kernel does not report that.
    pub(crate) fn begin() -> Option<Self> {
        Some(Self(Instant::now(), waited(std::process::id()).ok()?))
    }

    /// The time that they have waited since, as a share of the elapsed time. With several threads, it can exceed 1.
    pub(crate) fn share(self) -> Option<f64> {
        let waited = waited(std::process::id()).ok()?.saturating_sub(self.1);
        Some(splitbrain_clock::real(waited).div_duration_f64(self.0.elapsed()))
    }
}

/// The nodes whose processes run.
fn running(nodes: &dyn Nodes) -> Vec<(String, u32)> {
    let all = nodes.nodes().into_iter();
    let running = all.filter_map(|node| match nodes.state(node) {
        Ok(NodeState::Running { pid }) => Some((node.to_string(), pid)),
        _ => None,
    });
    running.collect()
}

/// The total time for which the threads of a process were runnable but not running: the second field of
/// `schedstat`. A kernel without scheduler statistics reports zeros.
fn waited(pid: u32) -> io::Result<Duration> {
    let (mut ran_ns, mut waited_ns) = (0, 0);
    let tasks = Process::new(pid.cast_signed()).and_then(|process| process.tasks());
    // A thread may have exited since the directory was listed.
    for times in tasks
        .map_err(io::Error::other)?
        .flat_map(|task| task?.schedstat())
    {
        ran_ns += times.sum_exec_runtime;
        waited_ns += times.run_delay;
    }
    match ran_ns {
        0 => Err(io::ErrorKind::Unsupported.into()),
        _ => Ok(Duration::from_nanos(waited_ns)),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::thread;

    use super::*;

    /// With more runnable threads than CPUs, some must wait.
    #[test]
    #[ignore = "needs scheduler statistics in /proc; run make test-systems"]
    fn cpu_contention_is_measured_as_wait_time() {
        let me = std::process::id();
        let before = waited(me).unwrap();
        let is_over = AtomicBool::new(false);
        thread::scope(|scope| {
            for _ in 0..=thread::available_parallelism().map_or(1, usize::from) {
                scope.spawn(|| {
                    while !is_over.load(Ordering::Relaxed) {
                        std::hint::spin_loop();
                    }
                });
            }
            while waited(me).unwrap() <= before {
                thread::yield_now();
            }
            is_over.store(true, Ordering::Relaxed);
        });
    }
}
