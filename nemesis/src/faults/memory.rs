//! Memory exhaustion: the processes of a node keep their memory, but the kernel rejects every new mapping.
//!
//! A node may continue, or exit with an out-of-memory message. Such an exit is expected, and the node is restarted when
//! the fault ends. A node that has logged such a message may also exit shortly afterwards.
//!
//! The fault is confirmed if the kernel reports that each limited process is above its limit until the end, or if
//! they exited with such a message. After healing, the kernel must report that the limit is lifted, or a new process
//! must run.

use std::thread;
use std::time::{Duration, Instant};

use splitbrain_clock::real;

use super::aim::Aim;
use super::definition::Definition;
use super::definition::Disruption;
use super::{Arena, Effects, Evidence, Fault, FaultError};
use crate::node::Node;
use crate::node::NodeSet;
use crate::process::{Cause, LATE_EXIT, LogMark, Memory, NodeState, ProcessError, UnexpectedExit};
use crate::schedule::Target;

/// How long a process takes to exit, on an idle CPU, if an allocation failed just before the limit was lifted.
const EXIT_WAIT: Duration = Duration::from_millis(50);
/// The limit on that wait on a busy machine, where it continues while any thread of the process is runnable.
const EXIT_WAIT_MAX: Duration = Duration::from_secs(2);

pub(super) const MEMORY: Definition = Definition {
    name: "memory",
    summary: "processes cannot allocate more memory",
    stream: 31,
    disruption: Disruption::Interrupts,
    needs: &[],
    targets: || {
        [NodeSet::One, NodeSet::Minority, NodeSet::Primaries]
            .map(Target::Nodes)
            .into()
    },
    build: |fault| Box::new(NoMemory::new(Aim::of(fault))),
};

/// A memory exhaustion fault.
pub(super) struct NoMemory {
    aim: Aim,
    /// The affected nodes and processes, until they are healed.
    targets: Vec<(Node, u32)>,
    healed: Vec<(Node, u32)>,
    /// The chosen nodes that crashed before the injection.
    crashed: Vec<UnexpectedExit>,
    /// The end of each chosen node's logs at the injection.
    logs: Vec<(Node, LogMark)>,
    /// The healed processes that may still exit, each with its deadline.
    exiting: Vec<(Node, u32, Instant)>,
    /// The evidence of healing. It is collected at once, because the next fault may begin while a process is exiting.
    after: Evidence,
    has_failed_load: bool,
}

impl NoMemory {
    pub(super) fn new(aim: Aim) -> Self {
        Self {
            aim,
            targets: Vec::new(),
            healed: Vec::new(),
            crashed: Vec::new(),
            logs: Vec::new(),
            exiting: Vec::new(),
            after: Evidence::default(),
            has_failed_load: false,
        }
    }

    /// Whether the node has logged a failed allocation since the injection.
    fn has_logged_failure(&self, node: Node) -> bool {
        let marks = self.logs.iter().filter(|(of, _)| *of == node);
        marks
            .flat_map(|(_, mark)| mark.lines(None))
            .any(|line| Cause::Memory.is_named_in(&line))
    }

    fn observe_limit(
        &self,
        arena: Arena<'_>,
        node: Node,
        pid: u32,
        evidence: &mut Evidence,
    ) -> Result<(), FaultError> {
        match arena.nodes.memory(node) {
            // A script may have restarted the server, which is not limited yet.
            Ok(memory) if memory.pid == pid && memory.denied == 0 && self.has_logged_failure(node) => {
                evidence.add(true, format!("{node} logged a failed allocation"));
            }
            Ok(memory) if memory.pid == pid && memory.processes == 0 => {
                evidence.add(
                    true,
                    format!("{node} ran only its supervisor at the end of the fault"),
                );
            }
            Ok(memory) if memory.pid == pid => {
                let Memory {
                    processes,
                    denied,
                    mapped,
                    ..
                } = memory;
                let who = match processes {
                    1 => format!("{node} (process {pid})"),
                    _ => format!("{node} ({processes} processes, first pid {pid})"),
                };
                let got = match denied {
                    0 => "could still allocate more".to_owned(),
                    all if all == processes => "could not allocate more".to_owned(),
                    some => format!("{some} of them could not allocate more"),
                };
                evidence.add(denied == processes, format!("{who} had {mapped} bytes and {got}"));
            }
            Err(ProcessError::Died(exit)) if exit.pid == pid => {
                evidence.add_exit(arena, "under the memory limit", &exit);
            }
            // Another fault ended it.
            Ok(_) | Err(ProcessError::NotRunning(_) | ProcessError::Died(_)) => {
                evidence.add(
                    true,
                    format!("{node} (process {pid}) was killed while under the memory limit"),
                );
            }
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Waits until the processes whose allocations failed have exited or become idle.
    fn await_exits(&self, arena: Arena<'_>) {
        thread::sleep(real(EXIT_WAIT));
        let deadline = Instant::now() + real(EXIT_WAIT_MAX);
        for (node, pid) in &self.healed {
            let is_busy = || {
                let states = arena.nodes.thread_states(*node);
                states.is_ok_and(|states| states.pid == *pid && states.busy > 0)
            };
            while Instant::now() < deadline && is_busy() {
                thread::sleep(Duration::from_millis(2));
            }
        }
    }

    fn start_again(&self, arena: Arena<'_>) -> Result<(), FaultError> {
        for (node, pid) in &self.healed {
            match arena.nodes.state(*node)? {
                NodeState::Died(exit) if must_restart(arena, &exit, *pid) => {
                    arena.nodes.start(*node)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn observe_healing(&self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for (node, pid) in &self.healed {
            match arena.nodes.memory(*node) {
                Ok(memory) if memory.pid == *pid => {
                    let sentence = format!("{node} survived and can allocate memory again");
                    evidence.add(memory.denied == 0, sentence);
                }
                Ok(memory) => evidence.add(true, format!("{node} restarted as process {}", memory.pid)),
                // Another fault keeps it down.
                Err(ProcessError::NotRunning(_)) => {}
                Err(ProcessError::Died(exit)) => {
                    evidence.add_exit(arena, "after the memory limit was lifted", &exit);
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(evidence)
    }
}

impl Fault for NoMemory {
    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let is_running = |_, state: &NodeState| matches!(state, NodeState::Running { .. });
        for node in self.aim.choose(arena, is_running)? {
            self.logs.push((node, super::log_mark(arena, node)));
            match arena.nodes.deny_memory(node) {
                Ok(pid) => self.targets.push((node, pid)),
                // Another fault will restart it.
                Err(ProcessError::Died(exit)) if arena.nodes.is_exit_explained(&exit) => {}
                Err(ProcessError::Died(exit)) => self.crashed.push(*exit),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(self.targets.iter().map(|(node, _)| *node).collect())
    }

    fn keep_up(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        for (node, _) in &self.targets {
            match arena.nodes.limit_new_programs(*node) {
                Ok(()) | Err(ProcessError::NotRunning(_) | ProcessError::Died(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for (node, pid) in &self.targets {
            self.observe_limit(arena, *node, *pid, &mut evidence)?;
        }
        for exit in &self.crashed {
            evidence.add(false, format!("{exit}; it could not be denied memory"));
        }
        let targets: Vec<Node> = self.targets.iter().map(|(node, _)| *node).collect();
        self.aim
            .report_selection(&targets, "denied memory", &mut evidence);
        if self.targets.is_empty() {
            evidence.add(false, "no node was denied memory: none was running".to_owned());
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        let mut first_error = Ok(());
        for (node, pid) in std::mem::take(&mut self.targets) {
            match arena.nodes.restore_memory(node) {
                // The process has exited. A restarted one has no limit.
                Ok(()) | Err(ProcessError::NotRunning(_) | ProcessError::Died(_)) => {
                    self.healed.push((node, pid));
                }
                Err(error) => {
                    self.targets.push((node, pid));
                    first_error = first_error.and(Err(error.into()));
                }
            }
        }
        self.await_exits(arena);
        first_error.and(self.start_again(arena))?;
        self.after = self.observe_healing(arena)?;
        let deadline = Instant::now() + LATE_EXIT;
        for (node, pid) in &self.healed {
            if self.has_logged_failure(*node) {
                self.exiting.push((*node, *pid, deadline));
            }
        }
        Ok(())
    }

    fn is_settled(&mut self, arena: Arena<'_>) -> Result<bool, FaultError> {
        for (node, pid, deadline) in std::mem::take(&mut self.exiting) {
            match arena.nodes.state(node)? {
                NodeState::Running { pid: now } | NodeState::Paused { pid: now }
                    if now == pid && Instant::now() < deadline =>
                {
                    self.exiting.push((node, pid, deadline));
                }
                NodeState::Died(exit) if exit.is_out_of_memory() => {
                    self.after
                        .add_exit(arena, "after the memory limit was lifted", &exit);
                    arena.nodes.start(node)?;
                    self.after.extend(super::runs_again(arena, node, pid)?);
                }
                _ => {}
            }
        }
        Ok(self.exiting.is_empty())
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        for (node, _) in &self.healed {
            self.has_failed_load |= arena.nodes.take_failed_load(*node);
        }
        Ok(self.after.clone())
    }

    fn take_effects(&mut self) -> Effects {
        Effects {
            has_failed_allocation: Some(self.logs.iter().any(|(node, _)| self.has_logged_failure(*node))),
            has_failed_load: self.has_failed_load,
            ..Effects::default()
        }
    }
}

/// Whether the fault that limited the process `pid` restarts the node. Behind a wrapper, another process has died.
fn must_restart(arena: Arena<'_>, exit: &UnexpectedExit, pid: u32) -> bool {
    exit.is_out_of_memory() || exit.pid == pid && arena.nodes.is_exit_explained(exit)
}
