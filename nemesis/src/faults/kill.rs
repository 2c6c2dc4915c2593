//! Kills: processes are terminated with SIGKILL, which they cannot catch, and later restarted.
//!
//! A kill is confirmed if wait(2) reported signal 9, the node stayed down until its restart, and a new process
//! then ran. The variants `wipe` and `wipe-leader` erase the node's data before its restart, as a new disk would.

use super::aim::Aim;
use super::definition::Definition;
use super::definition::Disruption;
use super::signaled::Signaled;
use super::{Arena, Effects, Evidence, Fault, FaultError};
use crate::node::Node;
use crate::node::NodeSet;
use crate::process::{Killed, NodeState};
use crate::schedule::Target;

pub(super) const KILL: Definition = Definition {
    name: "kill",
    summary: "processes are killed with SIGKILL, then restarted",
    stream: 1,
    disruption: Disruption::Stops,
    needs: &[],
    targets: || NodeSet::ALL.map(Target::Nodes).into(),
    build: |fault| Box::new(Kill::new(Aim::of(fault))),
};

/// A kill.
pub(super) struct Kill {
    killed: Signaled<Killed>,
    /// The number of files that were erased.
    erased: Option<usize>,
}

impl Kill {
    pub(super) fn new(aim: Aim) -> Self {
        Self {
            killed: Signaled::new(aim),
            erased: None,
        }
    }
}

impl Fault for Kill {
    fn take_effects(&mut self) -> Effects {
        Effects {
            found_no_data: self.erased == Some(0),
            ..Effects::default()
        }
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let is_alive =
            |state: &NodeState| matches!(state, NodeState::Running { .. } | NodeState::Paused { .. });
        let killed = self.killed.send(arena, is_alive, |node| arena.nodes.kill(node))?;
        if let Some(node) = killed.first().filter(|_| self.killed.aim.variant.erases_data()) {
            let erased = arena.node_control()?.erase(*node);
            self.erased =
                Some(erased.map_err(|error| {
                    FaultError::Custom(format!("cannot erase the data of {node}: {error}"))
                })?);
        }
        Ok(killed)
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for (node, killed) in &self.killed.nodes {
            // `NodeProcess::kill` has verified the signal, and reports any other exit as a crash.
            evidence.add(
                true,
                format!("{node} (process {}) was killed by signal 9", killed.pid),
            );
            if arena.nodes.state(*node)? != NodeState::Down {
                evidence.add(false, format!("{node} did not stay down"));
            }
        }
        if let (Some(files), Some((node, _))) = (self.erased, self.killed.nodes.first()) {
            evidence.add(
                true,
                format!("the data directory of {node} was erased; files that it had written: {files}"),
            );
        }
        self.killed
            .report("killed", "no cluster member was alive", &mut evidence);
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        super::start_again(arena, self.killed.targets().into_iter())
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for (node, killed) in &self.killed.nodes {
            evidence.extend(super::runs_again(arena, *node, killed.pid)?);
        }
        Ok(evidence)
    }
}
