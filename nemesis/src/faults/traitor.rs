//! Byzantine nodes, which send conflicting messages to different peers. The mode is switched through the node's clock
//! control socket.
//!
//! The same nodes are Byzantine throughout a run, because a protocol tolerates f such nodes in total, not f at a time.
//! A node that is down at the injection is switched as soon as it runs.
//!
//! The fault is confirmed if each node reported Byzantine mode, at least one reported forged messages, and all report
//! honest mode after healing.

use std::io::{self, ErrorKind};
use std::thread;
use std::time::{Duration, Instant};

use super::clock::{TIMEOUT, control};
use super::definition::Definition;
use super::definition::Disruption;
use super::definition::unlisted;
use super::{Arena, Evidence, Fault, FaultError};
use crate::node::{Node, names};
use crate::process::{ByzantineStatus, NodeState};
use crate::rng;
use crate::schedule::Target;
use crate::schedule::{ScheduledFault, TraitorVariant};

/// The retry interval for a process that is not listening yet.
const LISTEN_POLL: Duration = Duration::from_millis(5);
/// The time needed to send a command to a paused node, without waiting for its execution.
const SEND_TIMEOUT: Duration = Duration::from_millis(20);

pub(super) const TRAITOR: Definition = Definition {
    name: "traitor",
    summary: "Byzantine nodes send conflicting messages to their peers",
    stream: 33,
    disruption: Disruption::Indirect,
    needs: &[],
    targets: || TraitorVariant::ALL.map(Target::Traitor).into(),
    build: |fault| match fault.variant.target() {
        Target::Traitor(variant) => Box::new(Traitor::new(variant, fault)),
        _ => unlisted(fault),
    },
};

/// A Byzantine fault.
pub(super) struct Traitor {
    variant: TraitorVariant,
    named: Vec<Node>,
    seed: u64,
    targets: Vec<ByzantineNode>,
}

/// One Byzantine node.
#[derive(Clone, Debug)]
struct ByzantineNode {
    node: Node,
    /// Its last report, once it has been switched.
    status: Option<ByzantineStatus>,
    /// Its count of forged messages before the fault.
    before: u64,
    /// The messages that its earlier processes forged during this fault.
    earlier: u64,
}

impl ByzantineNode {
    fn new(node: Node) -> Self {
        Self {
            node,
            status: None,
            before: 0,
            earlier: 0,
        }
    }

    /// Records a report.
    fn note(&mut self, status: ByzantineStatus) {
        if self.status.is_none_or(|before| before.pid != status.pid) {
            self.earlier = self.forged();
            self.before = status.forged;
        }
        self.status = Some(status);
    }

    /// How many messages it has forged during this fault.
    fn forged(&self) -> u64 {
        let now = self
            .status
            .map_or(0, |status| status.forged - self.before.min(status.forged));
        self.earlier + now
    }

    /// Switches a running node to Byzantine mode if its current process is not yet in it, and otherwise reads its
    /// report.
    fn switch_or_poll(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        let NodeState::Running { pid } = arena.nodes.state(self.node)? else {
            return Ok(());
        };
        let is_switched = self
            .status
            .is_some_and(|status| status.pid == pid && status.is_enabled);
        let order = (!is_switched).then_some(true);
        // A node that has just started, or is paused, is retried on the next call.
        if let Ok(status) = request_mode(arena, self.node, order, TIMEOUT)? {
            self.note(status);
        }
        Ok(())
    }
}

impl Traitor {
    pub(super) fn new(variant: TraitorVariant, scheduled: &ScheduledFault) -> Self {
        Self {
            variant,
            named: scheduled.nodes.clone(),
            seed: scheduled.seed,
            targets: Vec::new(),
        }
    }

    /// The seed alone determines the nodes, whether or not they are running.
    fn choose(&self, arena: Arena<'_>) -> Vec<Node> {
        if !self.named.is_empty() {
            return self.named.clone();
        }
        let mut nodes = match arena.membership.voters() {
            Some(voters) => voters,
            None => arena.nodes.nodes(),
        };
        let count = self.variant.liars(nodes.len());
        rng::shuffle(&mut nodes, &mut rng::from_seed(self.seed));
        nodes.truncate(count);
        nodes.sort_unstable();
        nodes
    }
}

impl Fault for Traitor {
    fn set_up(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        let mut nodes = arena.nodes.nodes().into_iter();
        nodes.try_for_each(|node| control(arena, node).map(|_| ()))
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        self.targets = self.choose(arena).into_iter().map(ByzantineNode::new).collect();
        self.keep_up(arena)?;
        Ok(self.targets.iter().map(|target| target.node).collect())
    }

    fn keep_up(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        self.targets
            .iter_mut()
            .try_for_each(|target| target.switch_or_poll(arena))
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        self.keep_up(arena)?;
        let mut evidence = Evidence::default();
        for target in &self.targets {
            let (node, forged) = (target.node, target.forged());
            match target.status {
                Some(_) => evidence
                    .sentences
                    .push(format!("{node} forged {forged} messages")),
                None => evidence
                    .sentences
                    .push(format!("{node} was not running and sent no messages")),
            }
        }
        let nodes: Vec<Node> = self.targets.iter().map(|target| target.node).collect();
        if self.targets.iter().all(|target| target.forged() == 0) {
            evidence.add(false, format!("no message was forged by {}", names(&nodes)));
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        for target in &self.targets {
            let timeout = match arena.nodes.state(target.node)? {
                NodeState::Running { .. } => TIMEOUT,
                // It executes the command when it resumes, and other faults must not wait for that.
                NodeState::Paused { .. } => SEND_TIMEOUT,
                NodeState::Down | NodeState::Died(_) => continue,
            };
            // A later report shows whether it was executed.
            let _ = request_mode(arena, target.node, Some(false), timeout)?;
        }
        Ok(())
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for ByzantineNode { node, .. } in &self.targets {
            match arena.nodes.state(*node)? {
                NodeState::Running { .. } => match request_mode(arena, *node, None, TIMEOUT)? {
                    Ok(status) => evidence.add(
                        !status.is_enabled,
                        format!("after healing, {node} reports that it is honest"),
                    ),
                    Err(error) => evidence.sentences.push(format!(
                        "{node} is not responding ({error}); its Byzantine mode is checked at the end of \
                         the run"
                    )),
                },
                NodeState::Paused { .. } => evidence.sentences.push(format!(
                    "{node} is paused: it leaves Byzantine mode when it resumes, which is verified at the \
                     end of the run"
                )),
                NodeState::Down | NodeState::Died(_) => evidence.sentences.push(format!(
                    "{node} is not running and will be honest when it restarts"
                )),
            }
        }
        Ok(evidence)
    }
}

/// Sets or queries a node's mode. Waits briefly for a process that has just started.
fn request_mode(
    arena: Arena<'_>,
    node: Node,
    enable: Option<bool>,
    timeout: Duration,
) -> Result<io::Result<ByzantineStatus>, FaultError> {
    let (control, deadline) = (control(arena, node)?, Instant::now() + timeout);
    loop {
        match control
            .byzantine_mode(enable, timeout)
            .ok_or(FaultError::Candid(node))?
        {
            Err(error)
                if matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::NotFound)
                    && Instant::now() < deadline =>
            {
                thread::sleep(LISTEN_POLL);
            }
            status => return Ok(status),
        }
    }
}

/// Checks that all running nodes are honest. Returns the problems found.
pub(crate) fn check_nobody_lies(arena: Arena<'_>) -> Result<Vec<String>, FaultError> {
    let mut objections = Vec::new();
    for node in arena.nodes.nodes() {
        if !matches!(arena.nodes.state(node)?, NodeState::Running { .. }) {
            continue;
        }
        match request_mode(arena, node, None, TIMEOUT)? {
            Ok(status) if status.is_enabled => objections.push(format!("{node} is still in Byzantine mode")),
            Ok(_) => {}
            Err(error) => objections.push(format!("cannot determine whether {node} is honest: {error}")),
        }
    }
    Ok(objections)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forged_messages_are_counted_across_restarts_from_the_injection() {
        let mut target = ByzantineNode::new(Node(1));
        let status = |pid, forged| ByzantineStatus {
            pid,
            is_enabled: true,
            forged,
        };
        assert_eq!(target.forged(), 0);
        target.note(status(1, 100));
        assert_eq!(target.forged(), 0, "that was before");
        target.note(status(1, 130));
        target.note(status(2, 0));
        target.note(status(2, 5));
        assert_eq!(target.forged(), 35);
    }
}
