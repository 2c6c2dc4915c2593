//! The wait before the final reads of an eventually consistent system.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use splitbrain_checker::history::Outcome;
use tokio::time::{Instant, sleep};

use super::Client;
use crate::config::sequence::Omission;
use crate::config::test_file::Test;
use crate::workload::ops::{EVENTUAL, Effect};

/// The wait of Maelstrom. One complete read does not show that every later one is complete, so all systems get this time.
const WAIT_MIN: Duration = Duration::from_secs(10);
const READ_INTERVAL: Duration = Duration::from_secs(1);

/// How long the updates may take to reach all nodes.
pub(crate) struct Propagation {
    least: Duration,
    most: Duration,
    /// The indexes of the eventually consistent read modes.
    read_modes: Vec<usize>,
}

impl Propagation {
    /// The wait of a test, if it needs one. `stated` is the recovery time that the user gave.
    pub(crate) fn of(test: &Test, recovery_time: Duration, stated: Option<Duration>) -> Option<Self> {
        let mut read_modes = Vec::from_iter(0..test.read_modes.len());
        read_modes.retain(|mode| test.read_modes[*mode].claim == EVENTUAL);
        let (least, most) = if test.omission == Some(Omission::Diverged) {
            // The faults have waited for the recovery time already.
            (WAIT_MIN, WAIT_MIN)
        } else if test.maelstrom().is_some() || test.has_own_workload() {
            (stated.unwrap_or(WAIT_MIN), stated.unwrap_or(WAIT_MIN))
        } else {
            (WAIT_MIN, recovery_time.max(WAIT_MIN))
        };
        (!read_modes.is_empty()).then_some(Self {
            least,
            most,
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
        if let Some(client) = clients.first() {
            client.load.generator().await_convergence();
        }
        sleep(self.least).await;
        while began.elapsed() < self.most && !self.has_converged(clients).await? {
            sleep(READ_INTERVAL).await;
        }
        Ok(())
    }

    async fn has_converged(&self, clients: &mut [Client]) -> io::Result<bool> {
        let (mut places, mut counters, mut lagging) = (BTreeSet::new(), BTreeSet::new(), 0);
        for client in clients {
            let read_mode = client.placement.read_mode;
            if !self.read_modes.contains(&read_mode) || !places.insert((client.node(), read_mode)) {
                continue;
            }
            let op = client.load.generator().next(client.thread, true);
            // A queue has no reads, and its final operations wait for the elements themselves.
            if op.effect != Effect::Reads {
                return Ok(true);
            }
            let response = client.invoke(&op, None).await?.response;
            if response.outcome != Outcome::Ok {
                return Ok(false);
            }
            // A counter that also decreases shows its lag only in that the nodes disagree.
            counters.extend(response.value.ok().and_then(|value| value.as_i64()));
            lagging = client.load.generator().lagging_reads();
        }
        Ok(lagging == 0 && counters.len() <= 1)
    }
}
