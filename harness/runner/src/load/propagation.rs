//! The wait before the final reads of an eventually consistent system.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use splitbrain_checker::history::Outcome;
use tokio::time::{Instant, sleep};

use super::Client;
use crate::config::sequence::Omission;
use crate::config::test_file::Test;
use crate::workload::ops::{EVENTUAL, Effect, Op};
use crate::workload::{OpGenerator, Thread};

/// The wait of Maelstrom. One complete read does not show that every later one is complete, so all systems get this time.
const WAIT_MIN: Duration = Duration::from_secs(10);
/// The pause between reads, as a share of the wait so far. Each read of a set adds all elements to the history.
const PAUSE_SHARE: f64 = 0.1;

/// How long the updates may take to reach all nodes.
pub(crate) struct Propagation {
    least: Duration,
    most: Duration,
    /// Whether reads still lacked earlier updates when a fault had waited for the recovery time.
    has_diverged: bool,
    /// The indexes of the eventually consistent read modes.
    read_modes: Vec<usize>,
}

impl Propagation {
    /// The wait of a test, if it needs one. `stated` is the recovery time that the user gave.
    pub(crate) fn of(test: &Test, recovery_time: Duration, stated: Option<Duration>) -> Option<Self> {
        let mut read_modes = Vec::from_iter(0..test.read_modes.len());
        read_modes.retain(|mode| test.read_modes[*mode].claim == EVENTUAL);
        let (least, most) = if test.maelstrom().is_some() || test.has_own_workload() {
            (stated.unwrap_or(WAIT_MIN), stated.unwrap_or(WAIT_MIN))
        } else {
            (WAIT_MIN, recovery_time.max(WAIT_MIN))
        };
        (!read_modes.is_empty()).then_some(Self {
            least,
            most,
            has_diverged: test.omission == Some(Omission::Diverged),
            read_modes,
        })
    }

    pub(crate) fn describe(&self) -> String {
        format!(
            "waiting up to {} s for updates to reach all nodes",
            self.most.as_secs()
        )
    }

    /// Waits until a read at each node returns every acknowledged update.
    pub(crate) async fn wait(&self, clients: &mut [Client]) -> io::Result<()> {
        let began = Instant::now();
        sleep(self.least).await;
        // Those updates have had the recovery time already. If they have arrived since, the later ones get it too.
        if self.has_diverged && !self.has_converged(clients).await? {
            return Ok(());
        }
        if let Some(client) = clients.first() {
            client.load.generator().await_convergence();
        }
        while began.elapsed() < self.most && !self.has_converged(clients).await? {
            let waited = began.elapsed();
            sleep(waited.mul_f64(PAUSE_SHARE).min(self.most.saturating_sub(waited))).await;
        }
        Ok(())
    }

    async fn has_converged(&self, clients: &mut [Client]) -> io::Result<bool> {
        let (mut places, mut counters, mut is_lagging) = (BTreeSet::new(), BTreeSet::new(), false);
        for client in clients {
            let read_mode = client.placement.read_mode;
            if !self.read_modes.contains(&read_mode) || !places.insert((client.node(), read_mode)) {
                continue;
            }
            // A queue has no reads, and its final operations wait for the elements themselves.
            let Some(op) = read(&mut **client.load.generator(), client.thread) else {
                return Ok(true);
            };
            let lagging_reads = client.load.generator().lagging_reads();
            let response = client.invoke(&op, None).await?.response;
            if response.outcome != Outcome::Ok {
                return Ok(false);
            }
            // A counter that also decreases shows its lag only in that the nodes disagree.
            counters.extend(response.value.ok().and_then(|value| value.as_i64()));
            is_lagging |= client.load.generator().lagging_reads() > lagging_reads;
        }
        Ok(!is_lagging && counters.len() <= 1)
    }
}

/// A read of all data, if the workload has one.
fn read(generator: &mut dyn OpGenerator, thread: Thread) -> Option<Op> {
    let op = match generator.large_read() {
        // The load reads a large set only rarely.
        Some(_) => Op {
            mark: None,
            ..generator.last(thread, None)?
        },
        None => generator.next(thread, true),
    };
    (op.effect == Effect::Reads).then_some(op)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::configure;
    use crate::config::options::TestOptions;

    #[test]
    fn a_set_of_any_size_is_read_and_the_read_is_not_final() {
        let options = TestOptions::from_command("splitbrain run --workload set").unwrap();
        let mut generator = configure(options).unwrap().generator().unwrap();
        for _ in 0..5_000 {
            let op = read(&mut *generator, Thread(0)).unwrap();
            assert_eq!((op.f, op.mark), ("read", None));
            generator.next(Thread(0), false);
        }
        assert!(generator.large_read().is_some());
    }
}
