//! The simulator, which searches a bundled protocol on the side.
//!
//! Some windows are so short that real processes hardly ever hit them, such as a restart between two votes. Under virtual time they
//! are as wide as any other. It takes what time the real clusters leave: its priority is low.

use std::io;
use std::path::Path;
use std::process::{Output, Stdio};
use std::thread::available_parallelism;

use rustix::process::{Pid, setpriority_process};
use serde::Deserialize;
use tokio::process::Command;
use tokio::runtime;
use tokio::task::JoinHandle;

use crate::failure::{Failure, Result};
use crate::program::{parse_json, this_program, wait};
use crate::run::interrupt;
use crate::simulate::{RATE_DEFAULT, simulated_systems};

/// How nice it is to the real clusters.
const NICE: i32 = 19;
/// More seeds than any search has the time for.
const SEEDS: u64 = 1_000_000_000;

/// Ops in a virtual second; one simulation runs at each. A high rate shows stale reads. A low one makes elections cheap to simulate, and
/// leaves logs that differ by one entry.
const RATES: [u32; 2] = [RATE_DEFAULT, 50];

/// A simulation that goes on until a seed fails.
pub(super) struct Simulator {
    child: JoinHandle<io::Result<Output>>,
    pub(super) pid: Option<u32>,
}

/// A seed that failed.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(super) struct Caught {
    /// The invariant or the model that was broken.
    pub(super) anomaly: String,
    /// What was seen, in a sentence.
    pub(super) what: String,
    /// The command that runs the seed again, and prints every event.
    replay: String,
}

impl Caught {
    /// The command that runs the seed again.
    pub(super) fn again(&self) -> &str {
        self.replay.strip_suffix(" --trace").unwrap_or(&self.replay)
    }
}

#[derive(Deserialize)]
struct Finding {
    caught: Option<Caught>,
}

impl Simulator {
    /// Starts one simulation of `subject`, a system or its planted bug, for each rate; none if it cannot be simulated.
    ///
    /// # Errors
    /// [`Failure::Host`] if that cannot be started.
    pub(super) fn start_all(
        subject: &str,
        nodes: Option<u16>,
        seed: u64,
        is_guided: bool,
    ) -> Result<Vec<Self>> {
        let system = subject.split('/').next().unwrap_or(subject);
        if !simulated_systems().any(|name| name == system) {
            return Ok(Vec::new());
        }
        let threads = available_parallelism()
            .map_or(1, usize::from)
            .div_ceil(RATES.len());
        let start = |rate| {
            let mut command = this_program()?;
            command.args(["simulate", "--json", "--system", system]);
            command.args([format!("--rate={rate}"), format!("--threads={threads}")]);
            command.args(is_guided.then_some("--guided"));
            command.arg(format!("--seeds={seed}..{}", seed.saturating_add(SEEDS)));
            command.args(nodes.map(|nodes| format!("--nodes={nodes}")));
            if subject != system {
                command.args(["--mutant", subject]);
            }
            Self::start(Command::from(command))
        };
        RATES.into_iter().map(start).collect()
    }

    fn start(mut command: Command) -> Result<Self> {
        command.process_group(0).kill_on_drop(true);
        let child = command.spawn();
        let child = child.map_err(|error| Failure::host(format!("cannot start the simulator: {error}")))?;
        // At once, since threads that it has already would keep their priority. If this fails, the search is only slower.
        let pid = child
            .id()
            .and_then(|id| i32::try_from(id).ok())
            .and_then(Pid::from_raw);
        let _ = setpriority_process(pid, NICE);
        Ok(Self {
            pid: child.id(),
            child: tokio::spawn(child.wait_with_output()),
        })
    }

    /// Whether it has ended. It does when it has found something, or has failed.
    pub(super) fn has_ended(&self) -> bool {
        self.child.is_finished()
    }

    /// What it has found in the end.
    ///
    /// # Errors
    /// What else ended it.
    pub(super) async fn caught(mut self) -> io::Result<Caught> {
        let output = (&mut self.child).await??;
        let finding = parse_json::<Finding>(&output.stdout);
        finding.and_then(|finding| finding.caught).ok_or_else(|| {
            let said = String::from_utf8_lossy(&output.stderr);
            io::Error::other(format!("{}\n{said}", output.status).trim_end())
        })
    }
}

impl Drop for Simulator {
    fn drop(&mut self) {
        self.child.abort();
    }
}

/// Minimises what was found, and prints it. A signal ends it.
///
/// # Errors
/// [`Failure::Host`] if it cannot be started.
pub(super) fn minimise(again: &str, store: &Path) -> Result<()> {
    let fail = |error: io::Error| Failure::host(format!("cannot start the simulator: {error}"));
    let mut command = this_program()?;
    // `splitbrain simulate …`: none of its words holds a space.
    command
        .args(again.split_whitespace().skip(1))
        .arg("--shrink")
        .arg("--store")
        .arg(store);
    command.stdout(Stdio::inherit()).stderr(Stdio::inherit());
    let runtime = runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(fail)?;
    runtime.block_on(async {
        let interrupts = interrupt::listen().map_err(fail)?;
        let child = Command::from(command).spawn().map_err(fail)?;
        wait(child, interrupts).await.0.map(drop).map_err(fail)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_protocols_are_simulated() {
        assert!(Simulator::start_all("etcd", None, 1, true).unwrap().is_empty());
    }

    #[test]
    fn the_command_repeats_the_seed_without_its_events() {
        let text = r#"{"caught":{"anomaly":"one-leader","what":"n1 and n2 led term 1","seed":4,
            "replay":"splitbrain simulate --system raft --seeds 4 --trace"},"seeds":5}"#;
        let caught = serde_json::from_str::<Finding>(text).unwrap().caught.unwrap();
        assert_eq!(caught.again(), "splitbrain simulate --system raft --seeds 4");
    }
}
