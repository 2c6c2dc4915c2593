//! Pauses: processes are stopped with SIGSTOP and later resumed, as in a long garbage collection or on an
//! overloaded machine.
//!
//! A pause is confirmed if all threads of the process were stopped after the signal, were still stopped before
//! SIGCONT (unless the process was killed meanwhile), and none was stopped afterwards.

use super::aim::Aim;
use super::definition::Definition;
use super::definition::Disruption;
use super::signaled::Signaled;
use super::{Arena, Evidence, Fault, FaultError};
use crate::node::Node;
use crate::node::NodeSet;
use crate::process::{NodeState, ProcessError, ThreadStates};
use crate::schedule::Target;

pub(super) const PAUSE: Definition = Definition {
    name: "pause",
    summary: "processes are paused with SIGSTOP, then resumed",
    stream: 2,
    disruption: Disruption::Stops,
    needs: &[],
    targets: || NodeSet::ALL.map(Target::Nodes).into(),
    build: |fault| Box::new(Pause::new(Aim::of(fault))),
};

/// A pause.
pub(super) struct Pause {
    paused: Signaled<ThreadStates>,
    /// The nodes that `stop` resumed.
    resumed: Vec<Node>,
}

impl Pause {
    pub(super) fn new(aim: Aim) -> Self {
        Self {
            paused: Signaled::new(aim),
            resumed: Vec::new(),
        }
    }
}

impl Fault for Pause {
    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let is_running = |state: &NodeState| matches!(state, NodeState::Running { .. });
        self.paused
            .send(arena, is_running, |node| match arena.nodes.pause(node) {
                // It received the signal, so it must be resumed. The evidence records how many threads stopped.
                Err(ProcessError::Late { .. }) => arena.nodes.thread_states(node),
                result => result,
            })
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for (
            node,
            ThreadStates {
                pid,
                threads,
                stopped,
                ..
            },
        ) in &self.paused.nodes
        {
            evidence.add(
                stopped == threads,
                format!("{stopped} of {threads} threads of {node} (process {pid}) were stopped"),
            );
            match arena.nodes.state(*node)? {
                NodeState::Paused { pid: now } if now == *pid => {
                    let ThreadStates { threads, stopped, .. } = arena.nodes.thread_states(*node)?;
                    let sentence =
                        format!("before it was resumed, {stopped} of {threads} threads were still stopped");
                    evidence.add(stopped == threads, sentence);
                }
                NodeState::Running { pid: now } if now == *pid => {
                    evidence.add(false, format!("{node} did not stay paused"));
                }
                NodeState::Died(exit) => evidence.add_exit(arena, "while it was paused", &exit),
                _ => evidence.add(true, format!("{node} was killed while it was paused")),
            }
        }
        self.paused.report("paused", "none was running", &mut evidence);
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        let mut first_error = Ok(());
        for (node, states) in &self.paused.nodes {
            // Resume only the same process, and only if it is still paused.
            let resumed = match arena.nodes.state(*node) {
                Ok(NodeState::Paused { pid }) if pid == states.pid => arena.nodes.resume(*node),
                Ok(_) => continue,
                Err(error) => Err(error),
            };
            match resumed {
                Ok(_) => self.resumed.push(*node),
                // It was killed while paused, which its state will report as a crash.
                Err(ProcessError::Died(_)) => {}
                Err(error) => first_error = first_error.and(Err(error.into())),
            }
        }
        first_error
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for node in &self.resumed {
            match arena.nodes.thread_states(*node) {
                Ok(ThreadStates { stopped, .. }) => {
                    let sentence = format!("after resuming, {node} had {stopped} stopped threads");
                    evidence.add(stopped == 0, sentence);
                }
                Err(ProcessError::Died(exit)) => evidence.add_exit(arena, "resumed", &exit),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(evidence)
    }
}
