//! Graceful shutdowns: processes receive SIGTERM, as from an operator or a supervisor, and are later restarted. One
//! that does not exit within the grace period is killed, as by `systemctl stop` and Kubernetes.
//!
//! The fault is confirmed if the process exited by the signal or with status 0, or was killed after the grace
//! period; stayed down until its restart; and a new process then ran. Any other exit, such as a panic, is a crash.

use std::thread;
use std::time::{Duration, Instant};

use super::aim::Aim;
use super::definition::Definition;
use super::definition::Disruption;
use super::{Arena, Evidence, Fault, FaultError};
use crate::node::Node;
use crate::node::NodeSet;
use crate::process::{NodeState, ProcessError, UnexpectedExit};
use crate::schedule::ScheduledFault;
use crate::schedule::Target;

/// The longest grace period. Supervisors allow more (90 s, 30 s), for systems with more work to finish.
const GRACE_MAX: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(2);

pub(super) const TERMINATE: Definition = Definition {
    name: "terminate",
    summary: "processes get SIGTERM, are killed if they do not exit, and are restarted",
    stream: 16,
    disruption: Disruption::Stops,
    needs: &[],
    targets: || NodeSet::ALL.map(Target::Nodes).into(),
    build: |fault| Box::new(Terminate::new(Aim::of(fault), fault)),
};

/// A termination.
pub(super) struct Terminate {
    aim: Aim,
    grace: Duration,
    ended: Vec<(Node, Ended)>,
    /// The chosen nodes that crashed, before the signal or because of it.
    died: Vec<UnexpectedExit>,
}

struct Ended {
    pid: u32,
    /// The time from the signal to the exit, or `None` if it was killed.
    after: Option<Duration>,
    /// Its exit, if a disk fault explains it.
    died: Option<UnexpectedExit>,
}

impl Ended {
    fn of(pid: u32, after: Option<Duration>) -> Self {
        let died = None;
        Self { pid, after, died }
    }
}

impl Terminate {
    pub(super) fn new(aim: Aim, scheduled: &ScheduledFault) -> Self {
        Self {
            aim,
            // The node must be down for at least half of the fault.
            grace: GRACE_MAX.min(scheduled.duration() / 2),
            ended: Vec::new(),
            died: Vec::new(),
        }
    }

    /// Waits for a signalled process to exit, and kills it when the grace period expires.
    fn await_exit(
        &mut self,
        arena: Arena<'_>,
        (node, pid): (Node, u32),
        signalled: Instant,
    ) -> Result<(), FaultError> {
        loop {
            match arena.nodes.state(node)? {
                NodeState::Running { .. } | NodeState::Paused { .. } => {}
                NodeState::Down => {
                    let after = Some(signalled.elapsed());
                    self.ended.push((node, Ended::of(pid, after)));
                    return Ok(());
                }
                // A disk fault will restart it.
                NodeState::Died(exit) if arena.nodes.is_exit_explained(&exit) => {
                    let after = Some(signalled.elapsed());
                    let died = Some(exit);
                    self.ended.push((node, Ended { pid, after, died }));
                    return Ok(());
                }
                NodeState::Died(exit) => {
                    self.died.push(exit);
                    return Ok(());
                }
            }
            if signalled.elapsed() >= self.grace {
                break;
            }
            thread::sleep(POLL);
        }
        match arena.nodes.kill(node) {
            Ok(_) => self.ended.push((node, Ended::of(pid, None))),
            // It exited just before the kill.
            Err(ProcessError::NotRunning(_)) => {
                let after = Some(signalled.elapsed());
                self.ended.push((node, Ended::of(pid, after)));
            }
            Err(ProcessError::Died(exit)) => self.died.push(*exit),
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }
}

impl Fault for Terminate {
    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let is_running = |_, state: &NodeState| matches!(state, NodeState::Running { .. });
        let mut signalled = Vec::new();
        let mut first_error = Ok(());
        for node in self.aim.choose(arena, is_running)? {
            match arena.nodes.terminate(node) {
                Ok(pid) => signalled.push((node, pid)),
                Err(ProcessError::Died(exit)) if arena.nodes.is_exit_explained(&exit) => {}
                Err(ProcessError::Died(exit)) => self.died.push(*exit),
                Err(error) => first_error = first_error.and(Err(error.into())),
            }
        }
        let since = Instant::now();
        for target in signalled {
            first_error = first_error.and(self.await_exit(arena, target, since));
        }
        let crashed = self.died.iter().map(|exit| exit.node);
        let mut targets: Vec<Node> = self.ended.iter().map(|(node, _)| *node).chain(crashed).collect();
        targets.sort_unstable();
        first_error.map(|()| targets)
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for (node, Ended { pid, after, died }) in &self.ended {
            let how = match after {
                Some(after) => format!("exited {} ms after SIGTERM", after.as_millis()),
                None => format!(
                    "had not exited {} ms after SIGTERM and was killed",
                    self.grace.as_millis()
                ),
            };
            evidence.add(true, format!("{node} (process {pid}) {how}"));
            if let Some(exit) = died {
                evidence
                    .sentences
                    .push(format!("after SIGTERM, {}", exit.summary()));
            } else if arena.nodes.state(*node)? != NodeState::Down {
                evidence.add(false, format!("{node} did not stay down"));
            }
        }
        for exit in &self.died {
            evidence.add(false, format!("after SIGTERM, {exit}"));
        }
        let ended: Vec<Node> = self.ended.iter().map(|(node, _)| *node).collect();
        self.aim.report_selection(&ended, "terminated", &mut evidence);
        if self.ended.is_empty() && self.died.is_empty() {
            evidence.add(false, "no node was terminated: none was running".to_owned());
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        super::start_again(arena, self.ended.iter().map(|(node, _)| *node))
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for (node, Ended { pid: before, .. }) in &self.ended {
            evidence.extend(super::runs_again(arena, *node, *before)?);
        }
        Ok(evidence)
    }
}
