//! Orders for single processes of a node: the harness writes them to the node's state directory, and the supervisor follows
//! and confirms them.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::Child;
use std::thread;
use std::time::{Duration, Instant};

use nix::libc;
use serde::de::DeserializeOwned;
use splitbrain_clock::real;
use splitbrain_nemesis::actions::{ProcessOrder, Response};

use super::{POLL, Supervisor};
use crate::cluster::restarts::Attempt;
use crate::cluster::{descendants, exec};

/// The orders and the confirmations, each by the index of its process, and with the serial number of the order.
const ORDERS: &str = "process-orders";
const CONFIRMATIONS: &str = "process-states";
/// How long the harness waits for a confirmation. It takes at most one polling interval, except on an overloaded host.
const TIMEOUT: Duration = Duration::from_secs(3);

type ByProcess<T> = BTreeMap<usize, (u64, T)>;

fn read<T: DeserializeOwned>(file: &Path) -> ByProcess<T> {
    let text = fs::read_to_string(file).unwrap_or_default();
    serde_json::from_str(&text).unwrap_or_default()
}

/// Gives an order to the processes with these `indexes`, at the supervisor whose state is in `dir`, and waits for it to
/// confirm them all.
pub(crate) fn give(dir: &Path, indexes: &[usize], order: ProcessOrder) -> Response {
    let mut orders: ByProcess<ProcessOrder> = read(&dir.join(ORDERS));
    let serial = orders.values().map(|(serial, _)| serial + 1).max().unwrap_or(0);
    orders.extend(indexes.iter().map(|index| (*index, (serial, order))));
    let json = serde_json::to_vec(&orders).expect("orders are plain data");
    exec::write_atomically(&dir.join(ORDERS), &json)
        .map_err(|error| format!("cannot send the request to its supervisor: {error}"))?;
    super::wake(dir);
    let deadline = Instant::now() + real(TIMEOUT);
    while Instant::now() < deadline {
        let mut states: ByProcess<String> = read(&dir.join(CONFIRMATIONS));
        states.retain(|_, (confirmed, _)| *confirmed == serial);
        if let Some((_, (_, state))) = states.first_key_value().filter(|_| states.len() == indexes.len()) {
            return Ok(state.clone());
        }
        thread::sleep(real(POLL) / 5);
    }
    Err(format!(
        "its supervisor did not confirm the request within {} s; reduce the load on the host",
        TIMEOUT.as_secs()
    ))
}

/// What a supervisor has done to its processes.
#[derive(Default)]
pub(super) struct Followed {
    orders: ByProcess<ProcessOrder>,
    /// The processes that it has killed or paused.
    active: BTreeMap<usize, ProcessOrder>,
    states: ByProcess<String>,
}

impl Followed {
    /// Whether an order for this process is unconfirmed, or must be repeated for descendants that appear later.
    pub(super) fn is_busy(&self, index: usize) -> bool {
        let ordered = self.orders.get(&index).map(|(serial, _)| serial);
        ordered != self.states.get(&index).map(|(serial, _)| serial) || self.active.contains_key(&index)
    }
}

impl Supervisor<'_> {
    pub(super) fn read_orders(&mut self) {
        self.followed.orders = read(&self.dir.join(ORDERS));
    }

    /// Follows the order for one process, if it has one. Returns whether that keeps it down, so that its exit is no crash.
    pub(super) fn follow_order(&mut self, index: usize, child: &mut Child) -> io::Result<bool> {
        let Some((serial, order)) = self.followed.orders.get(&index).copied() else {
            return Ok(false);
        };
        let state = match (order, self.followed.active.get(&index)) {
            (ProcessOrder::Kill, Some(ProcessOrder::Kill)) => {
                (!descendants::kill(index)).then(|| "was killed by signal 9".to_owned())
            }
            (_, Some(ProcessOrder::Kill)) => {
                let task = &self.plan.processes[index];
                *child = self.spawn(task, Some(index))?;
                let attempt = Attempt::new("a fault".to_owned(), self.probe(index, false));
                self.attempts.insert(index, attempt);
                self.followed.active.remove(&index);
                // A pause takes effect at the next poll.
                (order == ProcessOrder::Run).then(|| "was restarted".to_owned())
            }
            // An earlier exit is handled like any other.
            _ if child.try_wait()?.is_some() => None,
            (ProcessOrder::Kill, _) => {
                child.kill()?;
                descendants::kill(index);
                if child.wait()?.signal() == Some(libc::SIGKILL) {
                    self.followed.active.insert(index, order);
                }
                None
            }
            (ProcessOrder::Pause, _) => {
                self.followed.active.insert(index, order);
                descendants::stop(index).then(|| "was stopped with SIGSTOP".to_owned())
            }
            (_, paused) => {
                if paused.is_some() {
                    descendants::resume(index);
                }
                self.followed.active.remove(&index);
                Some("was running again".to_owned())
            }
        };
        let is_new = self
            .followed
            .states
            .get(&index)
            .is_none_or(|(confirmed, _)| *confirmed != serial);
        if let Some(state) = state.filter(|_| is_new) {
            self.followed.states.insert(index, (serial, state));
            exec::write_atomically(
                &self.dir.join(CONFIRMATIONS),
                &serde_json::to_vec(&self.followed.states)?,
            )?;
        }
        Ok(self.followed.active.get(&index) == Some(&ProcessOrder::Kill))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_polled_until_its_order_is_confirmed_and_while_a_fault_lasts() {
        let mut followed = Followed::default();
        followed.orders.insert(0, (1, ProcessOrder::Run));
        followed.states.insert(0, (0, String::new()));
        assert!(followed.is_busy(0) && !followed.is_busy(1));
        followed.states.insert(0, (1, String::new()));
        assert!(!followed.is_busy(0));
        followed.active.insert(0, ProcessOrder::Pause);
        assert!(followed.is_busy(0));
    }
}
