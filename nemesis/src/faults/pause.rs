//! Pauses: processes are stopped with SIGSTOP and later resumed, as in a long garbage collection or on an
//! overloaded machine.
//!
//! A pause is confirmed if all threads of the process were stopped after the signal, were still stopped before
//! SIGCONT (unless the process was killed meanwhile), and none was stopped afterwards.

use super::aim::Aim;
use super::{Arena, Evidence, Fault, FaultError};
use crate::node::Node;
use crate::process::{NodeState, ProcessError, ThreadStates, UnexpectedExit};

/// A pause.
pub(super) struct Pause {
    aim: Aim,
    paused: Vec<(Node, ThreadStates)>,
    /// The chosen nodes that crashed before the signal.
    crashed: Vec<UnexpectedExit>,
    /// The nodes that `stop` resumed.
    resumed: Vec<Node>,
}

impl Pause {
    pub(super) fn new(aim: Aim) -> Self {
        Self {
            aim,
            paused: Vec::new(),
            crashed: Vec::new(),
            resumed: Vec::new(),
        }
    }
}

impl Fault for Pause {
    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let is_running = |_, state: &NodeState| matches!(state, NodeState::Running { .. });
        for node in self.aim.choose(arena, is_running)? {
            match arena.nodes.pause(node) {
                Ok(states) => self.paused.push((node, states)),
                // It received the signal, so it must be resumed. The evidence records how many threads stopped.
                Err(ProcessError::Late { .. }) => self.paused.push((node, arena.nodes.thread_states(node)?)),
                // A disk fault will restart it.
                Err(ProcessError::Died(exit)) if arena.nodes.is_exit_explained(&exit) => {}
                Err(ProcessError::Died(exit)) => self.crashed.push(*exit),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(self.paused.iter().map(|(node, _)| *node).collect())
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
        ) in &self.paused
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
        for exit in &self.crashed {
            evidence.add(false, format!("{exit}; it could not be paused"));
        }
        let paused: Vec<Node> = self.paused.iter().map(|(node, _)| *node).collect();
        self.aim.report_selection(&paused, "paused", &mut evidence);
        if self.paused.is_empty() {
            evidence.add(false, "no node was paused: none was running".to_owned());
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        let mut first_error = Ok(());
        for (node, states) in &self.paused {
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
