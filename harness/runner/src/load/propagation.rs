//! The wait before the final reads of an eventually consistent set, counter or queue.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use serde_json::Value;
use splitbrain_checker::history::Outcome;
use tokio::time::{Instant, sleep};

use super::Client;
use crate::config::plan::Plan;
use crate::config::sequence::Omission;
use crate::workload::ops::{EVENTUAL, Op};

/// The wait of Maelstrom. One complete read does not show that every later one is complete, so all systems get this time.
const WAIT_MIN: Duration = Duration::from_secs(10);
/// The pause between reads, as a share of the wait so far. Each read of a set adds all elements to the history.
const PAUSE_SHARE: f64 = 0.1;

/// What a read at each node shows.
#[derive(PartialEq, Eq)]
enum Progress {
    /// A read failed, or lacked an awaited update.
    Lagging,
    /// The nodes differ only in other updates.
    Disagreeing,
    Converged,
}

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
    pub(crate) fn of(plan: &Plan, recovery_time: Duration, stated: Option<Duration>) -> Option<Self> {
        let mut read_modes = Vec::from_iter(0..plan.read_modes.len());
        read_modes.retain(|mode| plan.read_modes[*mode].claim == EVENTUAL);
        // Maelstrom fails a program that has not converged after its fixed wait.
        let (least, most) = if plan.maelstrom().is_some() {
            (stated.unwrap_or(WAIT_MIN), stated.unwrap_or(WAIT_MIN))
        } else {
            (WAIT_MIN, recovery_time.max(WAIT_MIN))
        };
        (!read_modes.is_empty() && plan.ops().is_some()).then_some(Self {
            least,
            most,
            has_diverged: plan.faults.omission == Some(Omission::Diverged),
            read_modes,
        })
    }

    pub(crate) fn describe(&self) -> String {
        format!(
            "waiting up to {} s for updates to reach all nodes",
            self.most.as_secs()
        )
    }

    /// Waits until the final operations of the workload show every acknowledged update at each node, and all nodes agree.
    pub(crate) async fn wait(&self, clients: &mut [Client]) -> io::Result<()> {
        let began = Instant::now();
        let deadline = began + self.most;
        sleep(self.least).await;
        // Those updates have had the recovery time already. If they have arrived since, the later ones get it too.
        if self.has_diverged && self.probe_nodes(clients, deadline).await? == Progress::Lagging {
            return Ok(());
        }
        if let Some(client) = clients.first() {
            client.load.generator().await_convergence();
        }
        while Instant::now() < deadline && self.probe_nodes(clients, deadline).await? != Progress::Converged {
            let waited = began.elapsed();
            sleep(waited.mul_f64(PAUSE_SHARE).min(self.most.saturating_sub(waited))).await;
        }
        Ok(())
    }

    async fn probe_nodes(&self, clients: &mut [Client], deadline: Instant) -> io::Result<Progress> {
        let (mut places, mut states, mut is_lagging) = (BTreeSet::new(), BTreeSet::new(), false);
        for client in clients {
            let read_mode = client.placement.read_mode;
            if !self.read_modes.contains(&read_mode) || !places.insert((client.node(), read_mode)) {
                continue;
            }
            let (lagging_reads, mut previous) = (client.load.generator().lagging_reads(), None);
            while let Some(op) = probe(client, previous.as_ref()) {
                let response = client.invoke(&op, None).await?.response;
                if response.outcome != Outcome::Ok && client.is_at_standby(&op) {
                    break;
                }
                // A queue may never become empty.
                if response.outcome != Outcome::Ok || previous.is_some() && Instant::now() >= deadline {
                    return Ok(Progress::Lagging);
                }
                previous = Some(response.value.unwrap_or_default());
            }
            // The nodes must also agree about the indeterminate updates.
            states.extend(previous.as_ref().and_then(state));
            is_lagging |= client.load.generator().lagging_reads() > lagging_reads;
        }
        Ok(match (is_lagging, states.len()) {
            (true, _) => Progress::Lagging,
            (false, 2..) => Progress::Disagreeing,
            (false, _) => Progress::Converged,
        })
    }
}

/// The value of a counter or the elements of a set, in a form that is equal on nodes that agree.
fn state(read: &Value) -> Option<BTreeSet<i64>> {
    match read {
        Value::Array(elements) => elements.iter().map(Value::as_i64).collect(),
        value => value.as_i64().map(|count| [count].into()),
    }
}

/// The next of the workload's final operations, but not marked as final, because it may still lack updates.
fn probe(client: &Client, previous: Option<&Value>) -> Option<Op> {
    client
        .load
        .generator()
        .last(client.thread, previous)
        .map(Op::unmarked)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn nodes_agree_whatever_the_order_of_their_elements() {
        assert_eq!(state(&json!([2, 1])), state(&json!([1, 2])));
        assert_ne!(state(&json!([1, 2])), state(&json!([1])));
        assert_ne!(state(&json!(1)), state(&json!(2)));
    }
}
