//! What happened to the state machine of each node. It is the truth with which explanations of a history are compared.

use std::collections::BTreeMap;

use crate::{Inspect, NodeId, Version};

/// A step of a node's state machine.
#[derive(Clone, Debug)]
pub enum MachineStep {
    /// The node crashed.
    Stopped,
    /// The node started with the initial state.
    Started,
    /// It applied a command.
    Applied {
        /// The encoded command.
        command: Vec<u8>,
        /// The encoded result.
        result: Vec<u8>,
    },
    /// It took this snapshot.
    Saved(Vec<u8>),
    /// It replaced its state with this snapshot.
    Restored(Vec<u8>),
    /// Its core, which has no separate state machine, stored a key, a value and a version.
    Stored((u64, i64, Version)),
}

/// The steps of all state machines, each with its virtual time in microseconds and its node.
#[derive(Clone, Debug, Default)]
pub struct Audit {
    /// There are none unless [`SimConfig::audit`](super::SimConfig::audit) is set.
    pub steps: Vec<(u64, NodeId, MachineStep)>,
    is_enabled: bool,
    /// The registers of each core when it was last inspected.
    registers: BTreeMap<NodeId, Vec<(u64, i64, Version)>>,
}

impl Audit {
    pub(super) fn new(is_enabled: bool) -> Self {
        Self {
            is_enabled,
            ..Self::default()
        }
    }

    pub(super) fn record(&mut self, at_us: u64, node: NodeId, step: impl FnOnce() -> MachineStep) {
        if self.is_enabled {
            let step = step();
            if matches!(step, MachineStep::Started) {
                self.registers.remove(&node);
            }
            self.steps.push((at_us, node, step));
        }
    }

    /// Records the changes to the registers of a core that stores them itself.
    pub(super) fn inspect(&mut self, at_us: u64, node: NodeId, core: &impl Inspect) {
        if self.is_enabled {
            let (now, before) = (core.registers(), self.registers.entry(node).or_default());
            let changed = now.iter().filter(|it| before.binary_search(it).is_err());
            self.steps
                .extend(changed.map(|it| (at_us, node, MachineStep::Stored(*it))));
            *before = now;
        }
    }
}
