//! The simulator, which searches a bundled protocol on the side.
//!
//! Some windows are so short that real processes hardly ever hit them, such as a restart between two votes. Under virtual time they
//! are as wide as any other. It takes what time the real clusters leave: its priority is low.

use std::path::Path;
use std::process::Stdio;
use std::thread::available_parallelism;
use std::time::Duration;

use rustix::process::Pid;
use serde::Deserialize;

use crate::failure::Result;
use crate::simulate::{RATE_DEFAULT, simulated_systems};
use crate::trials::{Batches, Priority, Trial, Trials};

/// More seeds than any search has the time for.
const SEEDS: u64 = 1_000_000_000;

/// Ops in a virtual second; one simulation runs at each. A high rate shows stale reads. A low one makes elections cheap to simulate, and
/// leaves logs that differ by one entry.
const RATES: [u32; 2] = [RATE_DEFAULT, 50];

/// Simulations that continue until a seed fails.
pub(super) struct Simulators {
    trials: Trials<()>,
    pub(super) pids: Vec<Pid>,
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

impl Simulators {
    /// Starts one simulation of `subject`, a system or its mutant, for each rate; none if it cannot be simulated.
    pub(super) fn start(
        subject: &str,
        nodes: Option<u16>,
        seed: u64,
        is_guided: bool,
    ) -> Result<Option<Self>> {
        let system = subject.split('/').next().unwrap_or(subject);
        if !simulated_systems().any(|name| name == system) {
            return Ok(None);
        }
        let (mut trials, mut pids) = (Trials::new(None)?, Vec::new());
        let threads = available_parallelism()
            .map_or(1, usize::from)
            .div_ceil(RATES.len());
        for rate in RATES {
            let mut trial = Trial::simulation(["--json", "--system", system])?;
            let command = trial.process();
            command.args([format!("--rate={rate}"), format!("--jobs={threads}")]);
            command.args(is_guided.then_some("--guided"));
            command.arg(format!("--seeds={seed}..{}", seed.saturating_add(SEEDS)));
            command.args(nodes.map(|nodes| format!("--nodes={nodes}")));
            if subject != system {
                command.args(["--mutant", subject]);
            }
            pids.push(trials.start((), trial, Priority::Idle)?);
        }
        Ok(Some(Self { trials, pids }))
    }

    pub(super) fn is_running(&self) -> bool {
        self.trials.running() > 0
    }

    /// The finding of a simulation that has exited, if there is one.
    ///
    /// # Errors
    /// The output of one that exited for another reason.
    pub(super) fn poll(&mut self) -> Result<Option<Caught>> {
        let Some(((), child)) = self.trials.next(Duration::ZERO) else {
            return Ok(None);
        };
        let child = child?;
        match child.reply::<Finding>().and_then(|finding| finding.caught) {
            None if !child.was_interrupted => Err(child.failure()),
            caught => Ok(caught),
        }
    }
}

/// Minimises what was found, and prints it. A signal ends it.
///
/// # Errors
/// [`Failure::Host`] if it cannot be started.
pub(super) fn minimise(again: &str, store: &Path) -> Result<()> {
    // `splitbrain simulate …`: none of its words holds a space.
    let mut trial = Trial::simulation(again.split_whitespace().skip(2))?;
    trial
        .process()
        .args(["--shrink", "--store"])
        .arg(store)
        .stdout(Stdio::inherit())
        .stderr(Stdio::inherit());
    let mut trials = Batches::new(None)?;
    trials.shares_terminal = true;
    trials.run(trial).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_protocols_are_simulated() {
        assert!(Simulators::start("etcd", None, 1, true).unwrap().is_none());
    }

    #[test]
    fn the_command_repeats_the_seed_without_its_events() {
        let text = r#"{"caught":{"anomaly":"one-leader","what":"n1 and n2 led term 1","seed":4,
            "replay":"splitbrain simulate --system raft --seeds 4 --trace"},"seeds":5}"#;
        let caught = serde_json::from_str::<Finding>(text).unwrap().caught.unwrap();
        assert_eq!(caught.again(), "splitbrain simulate --system raft --seeds 4");
    }
}
