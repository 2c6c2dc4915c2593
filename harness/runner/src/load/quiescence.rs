//! Waits until the cluster has done all that it can do at once, however long its threads must wait for a CPU.

use std::time::Duration;

use procfs::process::all_processes;
use tokio::time::{self, Instant};

/// A server that polls never sleeps. Messages may be held meanwhile, so this is below usual election timeouts.
const WAIT_MAX: Duration = Duration::from_millis(80);
const POLL: Duration = Duration::from_micros(200);

/// Returns when no other thread of the sandbox is runnable or waits for a disk.
pub(super) async fn wait() {
    let (deadline, mut idle_scans) = (Instant::now() + WAIT_MAX, 0);
    // A single scan misses a thread that is woken by one which is scanned later.
    while idle_scans < 2 && Instant::now() < deadline {
        time::sleep(POLL).await;
        idle_scans = if is_idle() { idle_scans + 1 } else { 0 };
    }
}

fn is_idle() -> bool {
    let own = nix::unistd::gettid().as_raw();
    // Processes and threads may exit during the scan.
    let processes = all_processes().into_iter().flatten().flatten();
    let threads = processes.flat_map(|process| process.tasks().into_iter().flatten().flatten());
    let mut states = threads.filter(|it| it.tid != own).flat_map(|it| it.stat());
    states.all(|it| !matches!(it.state, 'R' | 'D'))
}
