//! What faults need besides whole nodes: single processes, and the erasure of a node's data.

use std::io;

use splitbrain_consensus::NodeId;
use splitbrain_nemesis::actions::{NodeControl, ProcessOrder, Response};
use splitbrain_nemesis::node::Node;
use splitbrain_systems::state_dir;

use super::membership::orders;
use super::nodes::Cluster;
use super::supervisor;

impl Cluster {
    /// The indexes of the lasting processes of a node that have this name.
    fn processes_named(&self, node: Node, name: &str) -> Vec<usize> {
        let tasks = self
            .plans()
            .get(node.index())
            .map_or(&[][..], |plan| &plan.processes);
        let is_named = |index: &usize| tasks[*index].name == name && !tasks[*index].oneshot;
        (0..tasks.len()).filter(is_named).collect()
    }
}

impl NodeControl for Cluster {
    fn has_process(&self, node: Node, name: &str) -> bool {
        !self.processes_named(node, name).is_empty()
    }

    fn order(&self, node: Node, name: &str, order: ProcessOrder) -> Response {
        supervisor::give(
            &state_dir(NodeId(node.0)),
            &self.processes_named(node, name),
            order,
        )
    }

    fn erase(&self, node: Node) -> io::Result<usize> {
        if self.set_up().is_some() {
            supervisor::replace_disk(&state_dir(NodeId(node.0)))?;
        }
        orders::erase(&self.data_directories()[node.index()])
    }
}
