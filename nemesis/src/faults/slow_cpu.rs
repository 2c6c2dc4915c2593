//! CPU throttling: the processes of a node run for a fifth of the time, as on an oversubscribed host. They are stopped
//! and resumed several times per second, each time for less than a protocol's timeouts. Unlike a paused node, such a
//! node still responds, but late.
//!
//! The fault is confirmed if all threads were observed to stop each time, for at least half of the fault in total;
//! their CPU time fits into the remainder; and no thread is stopped after healing. A process that another fault paused
//! throughout got no CPU time, which also counts.

use std::thread;
use std::time::{Duration, Instant};

use splitbrain_clock::real;

use super::aim::Aim;
use super::definition::Definition;
use super::definition::Disruption;
use super::{Arena, Evidence, Fault, FaultError};
use crate::node::Node;
use crate::node::NodeSet;
use crate::process::{NodeState, ProcessError, ThreadStates, Throttle, Throttled, UnexpectedExit};
use crate::schedule::Target;

/// The tolerance of the kernel's CPU time accounting, which is a few ticks.
const TICKS: Duration = Duration::from_millis(50);

/// The timeout for the first stop.
const TIMEOUT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(5);

pub(super) const SLOW_CPU: Definition = Definition {
    name: "slow-cpu",
    summary: "processes get 20 % of the CPU time: they are paused and resumed several times a second",
    stream: 18,
    disruption: Disruption::Degrades,
    needs: &[],
    targets: || [NodeSet::One, NodeSet::Primaries].map(Target::Nodes).into(),
    build: |fault| Box::new(SlowCpu::new(Aim::of(fault))),
};

/// A CPU throttling fault.
pub(super) struct SlowCpu {
    aim: Aim,
    throttles: Vec<(Node, Throttle)>,
    /// The results of the throttles that `stop` ended.
    ended: Vec<(Node, Throttled)>,
    /// The chosen nodes that crashed before the injection.
    crashed: Vec<UnexpectedExit>,
}

impl SlowCpu {
    pub(super) fn new(aim: Aim) -> Self {
        Self {
            aim,
            throttles: Vec::new(),
            ended: Vec::new(),
            crashed: Vec::new(),
        }
    }

    /// Waits until each process has been stopped at least once, which can take a while on an overloaded machine.
    fn wait_for_stops(&self) {
        let deadline = Instant::now() + real(TIMEOUT);
        let waits = |(_, throttle): &(Node, Throttle)| {
            let got = throttle.statistics();
            got.stops == 0 && got.held.is_zero() && !got.ended
        };
        while self.throttles.iter().any(waits) && Instant::now() < deadline {
            thread::sleep(POLL);
        }
    }
}

impl Fault for SlowCpu {
    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let is_running = |_, state: &NodeState| matches!(state, NodeState::Running { .. });
        for node in self.aim.choose(arena, is_running)? {
            match arena.nodes.throttle(node) {
                Ok(throttle) => self.throttles.push((node, throttle)),
                // A disk fault will restart it.
                Err(ProcessError::Died(exit)) if arena.nodes.is_exit_explained(&exit) => {}
                Err(ProcessError::Died(exit)) => self.crashed.push(*exit),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(self.throttles.iter().map(|(node, _)| *node).collect())
    }

    /// Also throttles a process that another fault has restarted.
    fn keep_up(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        for index in 0..self.throttles.len() {
            let (node, throttle) = &self.throttles[index];
            let (node, got) = (*node, throttle.statistics());
            if !got.ended
                || self.throttles[index + 1..]
                    .iter()
                    .any(|(later, _)| *later == node)
            {
                continue;
            }
            if matches!(arena.nodes.state(node)?, NodeState::Running { pid } if pid != got.pid) {
                match arena.nodes.throttle(node) {
                    Ok(throttle) => self.throttles.push((node, throttle)),
                    // It has crashed, which its state will report.
                    Err(ProcessError::Died(_)) => {}
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Ok(())
    }

    fn evidence_during(&mut self, _arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        self.wait_for_stops();
        let processors = thread::available_parallelism().map_or(1, |count| count.get() as u32);
        for (node, throttle) in &self.throttles {
            let got = throttle.statistics();
            if got.ended {
                evidence.add(
                    true,
                    format!("{node} (process {}) was killed while it was slowed down", got.pid),
                );
                continue;
            }
            if got.stops == 0 && !got.held.is_zero() {
                let (held, used) = (got.held.as_millis(), got.used.as_millis());
                let sentence = format!(
                    "{node} (process {}) was paused by another fault for {held} ms and used {used} ms of \
                     CPU time",
                    got.pid
                );
                evidence.add(got.used <= TICKS, sentence);
                continue;
            }
            let running = got.elapsed.saturating_sub(got.stopped);
            evidence.add(
                got.stops > 0 && got.seen_stopped == got.stops && got.stopped >= got.elapsed / 2,
                format!(
                    "{node} (process {}) was stopped {} times (all threads verified stopped {} times), for \
                     {} of {} ms",
                    got.pid,
                    got.stops,
                    got.seen_stopped,
                    got.stopped.as_millis(),
                    got.elapsed.as_millis()
                ),
            );
            evidence.add(
                got.used <= running * processors / splitbrain_clock::speed() + TICKS,
                format!(
                    "{node} used {} ms of CPU time in the {} ms available to it",
                    got.used.as_millis(),
                    running.as_millis()
                ),
            );
        }
        for exit in &self.crashed {
            evidence.add(false, format!("{exit}; it could not be slowed down"));
        }
        let mut targets: Vec<Node> = self.throttles.iter().map(|(node, _)| *node).collect();
        targets.dedup();
        self.aim.report_selection(&targets, "slowed down", &mut evidence);
        if self.throttles.is_empty() {
            evidence.add(false, "no node was slowed down: none was running".to_owned());
        }
        Ok(evidence)
    }

    fn stop(&mut self, _arena: Arena<'_>) -> Result<(), FaultError> {
        let ended = self.throttles.drain(..);
        self.ended
            .extend(ended.map(|(node, throttle)| (node, throttle.end())));
        Ok(())
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for (node, got) in &self.ended {
            // If another fault has paused or killed the process, that fault checks it.
            if arena.nodes.state(*node)? != (NodeState::Running { pid: got.pid }) {
                continue;
            }
            match arena.nodes.thread_states(*node) {
                Ok(ThreadStates { stopped, .. }) => {
                    let sentence = format!("after the slowdown, {node} had {stopped} stopped threads");
                    evidence.add(stopped == 0, sentence);
                }
                Err(ProcessError::Died(exit)) => evidence.add_exit(arena, "after the slowdown", &exit),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(evidence)
    }
}
