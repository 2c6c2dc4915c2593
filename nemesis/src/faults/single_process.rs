//! Killing or pausing one process of a node, with its descendants. The node's other processes keep running.
//!
//! The node's supervisor does this. The fault is confirmed if it reports the ordered state at the start, before the end and
//! after the healing.

use super::aim::Aim;
use super::{Arena, Evidence, Fault, FaultError, parallel};
use crate::actions::ProcessOrder;
use crate::node::{Node, NodeSet};
use crate::process::NodeState;
use crate::schedule::Name;
use crate::schedule::{FaultKind, ScheduledFault};

pub(super) struct SingleProcess {
    aim: Aim,
    name: Name,
    order: ProcessOrder,
    nodes: Vec<Node>,
    seen: Evidence,
}

impl SingleProcess {
    pub(super) fn new(scheduled: &ScheduledFault, name: Name) -> Self {
        Self {
            aim: Aim::new(scheduled.variant.stops().unwrap_or(NodeSet::One), scheduled),
            name,
            order: match scheduled.variant.kind() {
                FaultKind::Pause => ProcessOrder::Pause,
                _ => ProcessOrder::Kill,
            },
            nodes: Vec::new(),
            seen: Evidence::default(),
        }
    }

    fn give(&self, arena: Arena<'_>, order: ProcessOrder) -> Result<Evidence, FaultError> {
        let control = arena.node_control()?;
        let responses = parallel::for_each(&self.nodes, |node| Ok(control.order(*node, &self.name, order)));
        let mut evidence = Evidence::default();
        for (node, response) in self.nodes.iter().zip(responses) {
            match response? {
                Ok(state) => evidence.add(true, format!("`{}` on {node} {state}", self.name)),
                // Another fault has stopped the whole node. Its supervisor follows the order when it runs again.
                Err(_)
                    if matches!(
                        arena.nodes.state(*node)?,
                        NodeState::Down | NodeState::Paused { .. }
                    ) =>
                {
                    evidence
                        .sentences
                        .push(format!("another fault had stopped {node}"));
                }
                Err(problem) => evidence.add(false, format!("`{}` on {node} {problem}", self.name)),
            }
        }
        Ok(evidence)
    }
}

impl Fault for SingleProcess {
    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let control = arena.node_control()?;
        let runs = |node, state: &NodeState| {
            matches!(state, NodeState::Running { .. }) && control.has_process(node, &self.name)
        };
        self.nodes = self.aim.choose(arena, runs)?;
        self.seen = self.give(arena, self.order)?;
        Ok(self.nodes.clone())
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = std::mem::take(&mut self.seen);
        evidence
            .objections
            .extend(self.give(arena, self.order)?.objections);
        self.aim.report_selection(&self.nodes, "targeted", &mut evidence);
        if self.nodes.is_empty() {
            evidence.add(false, format!("no running node had the process `{}`", self.name));
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        self.seen = self.give(arena, ProcessOrder::Run)?;
        Ok(())
    }

    fn evidence_after(&mut self, _arena: Arena<'_>) -> Result<Evidence, FaultError> {
        Ok(std::mem::take(&mut self.seen))
    }
}
