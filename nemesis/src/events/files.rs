//! File operations as events: holding the one that fires a trigger, and recording which ones a system performs.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{self, TryRecvError};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use splitbrain_clock::real;

use super::{Events, pattern};
use crate::node::Node;
use crate::schedule::{EventKind, FileOp};

/// The longest hold. It ends a deadlock with a fault that needs the held node to respond.
const HOLD_MAX: Duration = Duration::from_secs(2);
/// The limit on the records of a run, for systems whose file names are random.
const RECORDS_MAX: usize = 10_000;

/// The operations of one type that a node performed on similar paths, from one change of the faults to the next.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileEvent {
    /// The fault that was injected or healed last; none before the first.
    pub fault: Option<u32>,
    /// Whether it was healed.
    pub healed: bool,
    /// The node.
    pub node: Node,
    /// The operation.
    pub op: FileOp,
    /// The pattern of the paths.
    pub path: String,
    /// The number of operations.
    pub count: u64,
}

#[derive(Debug, Default)]
pub(super) struct Files {
    /// The node whose operation is held. It is sent whether the operation is to take effect.
    held: Option<(Node, mpsc::Sender<bool>)>,
    has_expired: bool,
    /// The last sync or rename of each node since the trigger was armed.
    last: BTreeMap<Node, (FileOp, String)>,
    records: Option<Vec<FileEvent>>,
    /// The current `fault` and `healed`, and the positions of their records.
    window: (Option<u32>, bool),
    positions: BTreeMap<(Node, FileOp, String), usize>,
}

impl Files {
    pub(super) fn is_recording(&self) -> bool {
        self.records.is_some()
    }

    pub(super) fn forget_last(&mut self) {
        self.last.clear();
    }

    pub(super) fn release(&mut self) -> bool {
        self.held = None;
        !std::mem::take(&mut self.has_expired)
    }

    fn record(&mut self, node: Node, op: FileOp, path: &str) {
        let Some(records) = &mut self.records else { return };
        let key = (node, op, pattern::generalize(path));
        if let Some(position) = self.positions.get(&key) {
            records[*position].count += 1;
        } else if records.len() < RECORDS_MAX {
            let ((fault, healed), path) = (self.window, key.2.clone());
            self.positions.insert(key, records.len());
            records.push(FileEvent {
                fault,
                healed,
                node,
                op,
                path,
                count: 1,
            });
        }
    }
}

impl Events {
    /// Records the file operations of all nodes from now on.
    pub fn record_files(&self) {
        self.state().files.records.get_or_insert_default();
        self.0.watches_files.store(true, Ordering::Relaxed);
    }

    /// What has been recorded, in the order of first occurrence.
    #[must_use]
    pub fn recorded_files(&self) -> Vec<FileEvent> {
        self.state().files.records.clone().unwrap_or_default()
    }

    /// Attributes the following operations to the injection or the healing of a fault.
    pub(crate) fn begin_window(&self, fault: u32, healed: bool) {
        let files = &mut self.state().files;
        files.window = (Some(fault), healed);
        files.positions.clear();
    }

    /// Whether disks need to report their operations.
    pub(crate) fn watches_files(&self) -> bool {
        self.0.watches_files.load(Ordering::Relaxed)
    }

    /// Reports a file event, and blocks while it is held. Returns `false` if the node was killed meanwhile.
    pub(crate) fn file(&self, node: Node, event: EventKind, path: &str) -> bool {
        let (EventKind::Before(op) | EventKind::After(op)) = event else {
            return true;
        };
        let (mut state, is_after) = (self.state(), event == EventKind::After(op));
        if is_after {
            state.files.record(node, op, path);
            if matches!(op, FileOp::Fsync | FileOp::Rename) {
                state.files.last.insert(node, (op, path.to_owned()));
            }
        }
        let matches = |pattern: &String| pattern::matches_path(pattern, path);
        if !state.counts(event, node, |armed| {
            armed.trigger.path.as_ref().is_none_or(matches)
        }) {
            return true;
        }
        let this = describe(op, path);
        let (conjunction, predicate) = match state.files.last.get(&node) {
            _ if is_after => ("after", this),
            Some((op, path)) if describe(*op, path) == this => ("before", format!("{this} again")),
            Some((op, path)) => ("after", format!("{} and before it {this}", describe(*op, path))),
            None => ("before", this),
        };
        let (release, released) = mpsc::channel();
        state.files.held = Some((node, release));
        self.fire(&mut state, node, conjunction, predicate);
        drop(state);
        let outcome = released.recv_timeout(real(HOLD_MAX)).or_else(|_| {
            // A release may have come between the timeout and this lock.
            let mut state = self.state();
            let outcome = released.try_recv();
            state.files.has_expired |= outcome == Err(TryRecvError::Empty);
            outcome
        });
        outcome.unwrap_or(true)
    }

    /// Releases the held operation of a node that was sent a signal, if there is one: its thread receives no signal before the
    /// operation returns. Unless the node `survives`, an operation that has not taken effect never does.
    pub(crate) fn signalled(&self, node: Node, survives: bool) {
        if let Some((_, release)) = self.state().files.held.take_if(|(held, _)| *held == node) {
            // The hold may have expired, which `release` reports.
            let _ = release.send(survives);
        }
    }
}

fn describe(op: FileOp, path: &str) -> String {
    match path {
        "." => format!("{} its data directory", op.past_tense()),
        _ => format!("{} `{}`", op.past_tense(), path.escape_debug()),
    }
}
