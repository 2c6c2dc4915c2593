//! Waits until the cluster has done all that it can do at once, however long its threads must wait for a CPU.

use std::time::Duration;

use procfs::process::all_processes;
use tokio::time::{self, Instant};

/// The longest wait while messages are held, which is below usual election timeouts. It also applies to a server that polls.
pub(super) const SHORT_WAIT: Duration = Duration::from_millis(80);
/// A thread that stays runnable for longer is polling, even on a busy host.
pub(super) const LONG_WAIT: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_micros(200);

/// Waits until no other thread of the sandbox is runnable or waits for a disk. Returns whether that happened within `limit`.
pub(super) async fn wait(limit: Duration) -> bool {
    let (deadline, mut idle_scans) = (Instant::now() + limit, 0);
    // A single scan misses a thread that is woken by one which is scanned later.
    while idle_scans < 2 && Instant::now() < deadline {
        time::sleep(POLL).await;
        idle_scans = if is_idle() { idle_scans + 1 } else { 0 };
    }
    idle_scans == 2
}

fn is_idle() -> bool {
    let own = nix::unistd::gettid().as_raw();
    // Processes and threads may exit during the scan.
    let processes = all_processes().into_iter().flatten().flatten();
    let threads = processes.flat_map(|process| process.tasks().into_iter().flatten().flatten());
    let mut states = threads.filter(|it| it.tid != own).flat_map(|it| it.stat());
    states.all(|it| !matches!(it.state, 'R' | 'D'))
}
