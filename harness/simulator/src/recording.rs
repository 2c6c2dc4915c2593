//! What the simulated clients invoked and received.

use std::sync::Arc;

use splitbrain_checker::history::{Event, Header, NodeName, ReadModeId};
use splitbrain_consensus::sim::SimConfig;

use crate::check::Place;
use crate::workload::Placement;
use crate::workload::ops::Op;

/// The invocation of an operation.
#[derive(Clone, Debug)]
pub(super) struct Invocation {
    pub(super) at_us: u64,
    pub(super) thread: usize,
    pub(super) place: Placement,
    pub(super) op: Op,
    /// Whether it is one of the workload's final operations.
    pub(super) is_last: bool,
}

/// The operations that a seed generated, of which a scenario retains a subset.
#[derive(Clone, Debug, Default)]
pub(super) struct GeneratedOps {
    pub(super) seed: u64,
    pub(super) invocations: Arc<[Invocation]>,
}

/// The invocations and responses of a run's clients.
#[derive(Clone)]
pub(super) struct Recording {
    /// The operations with JSON values. A scenario stores register operations in full, but refers to these by index.
    pub(super) invocations: Vec<Invocation>,
    pub(super) header: Header,
    /// The events of registers, and the JSON lines of all other operations.
    pub(super) events: (Vec<Event>, Vec<u8>),
    /// Why the history may be incomplete, if it may be.
    pub(super) inconclusive: Option<String>,
}

/// When a run heals and ends, in virtual microseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Times {
    pub(super) heal_us: u64,
    pub(super) deadline_us: u64,
}

impl Times {
    /// The times of a run with this configuration that heals at `heal_us`.
    pub(super) fn of(heal_us: u64, config: &SimConfig) -> Self {
        Self {
            heal_us,
            deadline_us: heal_us + config.liveness_us,
        }
    }
}

impl Recording {
    /// The read mode and node of each operation, in the order of invocation.
    pub(super) fn places(&self) -> Vec<Place> {
        let place = |invocation: &Invocation| {
            let read_mode = u8::try_from(invocation.place.read_mode).ok().map(ReadModeId);
            let node = u16::try_from(invocation.place.node).ok().map(NodeName);
            (read_mode, node)
        };
        self.invocations.iter().map(place).collect()
    }
}
