//! What the simulated clients invoked and received.

use std::sync::Arc;

use splitbrain_checker::history::{Event, Header, NodeName, ReadModeId};
use splitbrain_consensus::sim::SimConfig;

use crate::check::Place;
use crate::workload::Placement;
use crate::workload::ops::Op;

/// An op that somebody asked for.
#[derive(Clone, Debug)]
pub(super) struct Invocation {
    pub(super) at_us: u64,
    pub(super) thread: usize,
    pub(super) place: Placement,
    pub(super) op: Op,
    /// Whether the workload ends with it.
    pub(super) is_last: bool,
}

/// What the clients of a seed asked for, of which a scene leaves some out.
#[derive(Clone, Debug, Default)]
pub(super) struct GeneratedOps {
    pub(super) seed: u64,
    pub(super) invocations: Arc<[Invocation]>,
}

/// What the clients of a run asked for and heard.
pub(super) struct Recording {
    /// The operations with JSON values. A scene spells out register operations, but refers to these by number.
    pub(super) invocations: Vec<Invocation>,
    pub(super) header: Header,
    /// The events of registers, and the JSON lines of all other operations.
    pub(super) events: (Vec<Event>, Vec<u8>),
    /// Why it may not show everything, if that is so.
    pub(super) inconclusive: Option<String>,
}

/// When a run heals and ends, virtual microseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Times {
    pub(super) heal_us: u64,
    pub(super) deadline_us: u64,
}

impl Times {
    /// Those of a run of this kind that heals then.
    pub(super) fn of(heal_us: u64, config: &SimConfig) -> Self {
        Self {
            heal_us,
            deadline_us: heal_us + config.liveness_us,
        }
    }
}

impl Recording {
    /// Where each op was asked for, in their order.
    pub(super) fn places(&self) -> Vec<Place> {
        let place = |invocation: &Invocation| {
            let read_mode = u8::try_from(invocation.place.read_mode).ok().map(ReadModeId);
            let node = u16::try_from(invocation.place.node).ok().map(NodeName);
            (read_mode, node)
        };
        self.invocations.iter().map(place).collect()
    }
}
