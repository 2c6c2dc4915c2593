//! A fault that kills a node and starts it again at once, as a process supervisor would.

use splitbrain::nemesis::faults::{Aim, Arena, Evidence, Fault, FaultError};
use splitbrain::nemesis::node::{Node, NodeSet};
use splitbrain::nemesis::process::NodeState;
use splitbrain::nemesis::schedule::CustomFault;

pub const RESTART: CustomFault = CustomFault {
    name: "restart",
    summary: "a process is killed and restarted immediately",
    targets: &[NodeSet::One],
    stops_nodes: false,
    skews_clocks: false,
    needs: &[],
    build: |aim| {
        Box::new(Restart {
            aim,
            restarted: Vec::new(),
        })
    },
};

struct Restart {
    aim: Aim,
    /// Each node with its process ID before and after.
    restarted: Vec<(Node, u32, u32)>,
}

impl Fault for Restart {
    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let nodes = self
            .aim
            .choose(arena, |_, state| matches!(state, NodeState::Running { .. }))?;
        for node in &nodes {
            let before = arena.nodes.kill(*node)?.pid;
            self.restarted.push((*node, before, arena.nodes.start(*node)?));
        }
        Ok(nodes)
    }

    fn evidence_during(&mut self, _arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for (node, before, after) in &self.restarted {
            evidence.add(
                before != after,
                format!("process {before} of {node} was replaced by {after}"),
            );
        }
        Ok(evidence)
    }

    fn stop(&mut self, _arena: Arena<'_>) -> Result<(), FaultError> {
        Ok(())
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for (node, ..) in &self.restarted {
            let has_crashed = matches!(arena.nodes.state(*node)?, NodeState::Died(_));
            evidence.add(!has_crashed, format!("{node} did not crash after its restart"));
        }
        Ok(evidence)
    }
}
