//! Samples the clocks of the nodes for the report's plot, in runs with clock faults. No verdict depends on these readings:
//! each fault takes its own.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::process::{ClockCommand, ClockReading, Nodes as _};
use splitbrain_reports::results::NemesisEvent;

use crate::cluster::nodes::Cluster;
use crate::history::Clock;
use crate::recording::Journal;

/// How often the clocks are read.
const INTERVAL: Duration = Duration::from_millis(200);
/// The timeout of a reading. A paused node does not respond.
const TIMEOUT: Duration = Duration::from_millis(20);

/// Reads clocks until it is dropped.
#[derive(Debug)]
pub(crate) struct ClockReader {
    /// Closed to end the thread.
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl ClockReader {
    /// Starts the thread.
    ///
    /// # Errors
    /// If the thread cannot be created.
    pub(crate) fn start(cluster: Arc<Cluster>, journal: Arc<Journal>, clock: Clock) -> io::Result<Self> {
        let (stop, stopped) = mpsc::channel::<()>();
        let read = move || {
            // The first reading of each node's current clock.
            let mut first: BTreeMap<Node, ClockReading> = BTreeMap::new();
            while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                for node in cluster.processes().nodes() {
                    let Some(control) = cluster.processes().clock(node) else {
                        continue;
                    };
                    let Ok(reading) = control.execute(ClockCommand::Show, TIMEOUT) else {
                        continue;
                    };
                    let before = first.entry(node).or_insert(reading);
                    if before.pid != reading.pid && !control.survives_restart() {
                        *before = reading;
                    }
                    journal.write(&gained(node, before, &reading, clock));
                }
            }
        };
        let thread = thread::Builder::new().name("clocks".to_owned()).spawn(read)?;
        Ok(Self {
            stop: Some(stop),
            thread: Some(thread),
        })
    }
}

impl Drop for ClockReader {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            // A panic has been printed, and only the plot is lost.
            let _ = thread.join();
        }
    }
}

fn gained(node: Node, before: &ClockReading, now: &ClockReading, clock: Clock) -> NemesisEvent {
    // The first reading is the reference.
    let (least_us, most_us) = match before == now {
        true => (0, 0),
        false => {
            let bounds = now.gained_since(before);
            (bounds.min_us.floor() as i64, bounds.max_us.ceil() as i64)
        }
    };
    NemesisEvent::Clock {
        time: clock.now_ns(),
        node: node.to_string(),
        least_us,
        most_us,
    }
}
