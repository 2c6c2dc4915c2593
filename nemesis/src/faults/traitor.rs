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

use super::clock::{PATIENCE, control};
use super::{Arena, Evidence, Fault, FaultError};
use crate::node::{Node, names};
use crate::process::{ByzantineStatus, NodeState};
use crate::rng;
use crate::schedule::{ScheduledFault, TraitorVariant};

/// The retry interval for a process that is not listening yet.
const LISTEN_POLL: Duration = Duration::from_millis(5);
/// The time needed to send a command to a paused node, without waiting for its execution.
const NO_PATIENCE: Duration = Duration::from_millis(20);

/// A Byzantine fault.
pub(super) struct Betrayal {
    variant: TraitorVariant,
    named: Vec<Node>,
    seed: u64,
    liars: Vec<Liar>,
}

/// One Byzantine node.
#[derive(Clone, Debug)]
struct Liar {
    node: Node,
    /// Its last report, once it has been switched.
    said: Option<ByzantineStatus>,
    /// Its count of forged messages before the fault.
    before: u64,
    /// The messages that its earlier processes forged during this fault.
    earlier: u64,
}

impl Liar {
    fn new(node: Node) -> Self {
        Self {
            node,
            said: None,
            before: 0,
            earlier: 0,
        }
    }

    /// Records a report.
    fn note(&mut self, said: ByzantineStatus) {
        if self.said.is_none_or(|before| before.pid != said.pid) {
            self.earlier = self.forged();
            self.before = said.forged;
        }
        self.said = Some(said);
    }

    /// How many messages it has forged during this fault.
    fn forged(&self) -> u64 {
        let now = self
            .said
            .map_or(0, |said| said.forged - self.before.min(said.forged));
        self.earlier + now
    }

    /// Switches a running node to Byzantine mode if its current process is not yet in it, and otherwise reads its
    /// report.
    fn look_after(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        let NodeState::Running { pid } = arena.nodes.state(self.node)? else {
            return Ok(());
        };
        let is_told = self.said.is_some_and(|said| said.pid == pid && said.is_enabled);
        let order = (!is_told).then_some(true);
        // A node that has just started, or is paused, is retried on the next call.
        if let Ok(said) = ask(arena, self.node, order, PATIENCE)? {
            self.note(said);
        }
        Ok(())
    }
}

impl Betrayal {
    pub(super) fn new(variant: TraitorVariant, scheduled: &ScheduledFault) -> Self {
        Self {
            variant,
            named: scheduled.nodes.clone(),
            seed: scheduled.seed,
            liars: Vec::new(),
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
        let liars = self.variant.liars(nodes.len());
        rng::shuffle(&mut nodes, &mut rng::from_seed(self.seed));
        nodes.truncate(liars);
        nodes.sort_unstable();
        nodes
    }
}

impl Fault for Betrayal {
    fn set_up(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        let mut nodes = arena.nodes.nodes().into_iter();
        nodes.try_for_each(|node| control(arena, node).map(|_| ()))
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        self.liars = self.choose(arena).into_iter().map(Liar::new).collect();
        self.keep_up(arena)?;
        Ok(self.liars.iter().map(|liar| liar.node).collect())
    }

    fn keep_up(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        self.liars.iter_mut().try_for_each(|liar| liar.look_after(arena))
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        self.keep_up(arena)?;
        let mut evidence = Evidence::default();
        for liar in &self.liars {
            let (node, forged) = (liar.node, liar.forged());
            match liar.said {
                Some(_) => evidence
                    .sentences
                    .push(format!("{node} forged {forged} messages")),
                None => evidence
                    .sentences
                    .push(format!("{node} was not running and sent no messages")),
            }
        }
        let nodes: Vec<Node> = self.liars.iter().map(|liar| liar.node).collect();
        if self.liars.iter().all(|liar| liar.forged() == 0) {
            evidence.add(false, format!("no message was forged by {}", names(&nodes)));
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        for liar in &self.liars {
            let patience = match arena.nodes.state(liar.node)? {
                NodeState::Running { .. } => PATIENCE,
                // It executes the command when it resumes, and other faults must not wait for that.
                NodeState::Paused { .. } => NO_PATIENCE,
                NodeState::Down | NodeState::Died(_) => continue,
            };
            // A later report shows whether it was executed.
            let _ = ask(arena, liar.node, Some(false), patience)?;
        }
        Ok(())
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for Liar { node, .. } in &self.liars {
            match arena.nodes.state(*node)? {
                NodeState::Running { .. } => match ask(arena, *node, None, PATIENCE)? {
                    Ok(said) => evidence.add(
                        !said.is_enabled,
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
fn ask(
    arena: Arena<'_>,
    node: Node,
    lies: Option<bool>,
    patience: Duration,
) -> Result<io::Result<ByzantineStatus>, FaultError> {
    let (control, deadline) = (control(arena, node)?, Instant::now() + patience);
    loop {
        match control
            .byzantine_mode(lies, patience)
            .ok_or(FaultError::Candid(node))?
        {
            Err(error)
                if matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::NotFound)
                    && Instant::now() < deadline =>
            {
                thread::sleep(LISTEN_POLL);
            }
            said => return Ok(said),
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
        match ask(arena, node, None, PATIENCE)? {
            Ok(said) if said.is_enabled => objections.push(format!("{node} is still in Byzantine mode")),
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
    fn what_was_forged_is_counted_over_all_processes_and_from_the_order_on() {
        let mut liar = Liar::new(Node(1));
        let said = |pid, forged| ByzantineStatus {
            pid,
            is_enabled: true,
            forged,
        };
        assert_eq!(liar.forged(), 0);
        liar.note(said(1, 100));
        assert_eq!(liar.forged(), 0, "that was before");
        liar.note(said(1, 130));
        liar.note(said(2, 0));
        liar.note(said(2, 5));
        assert_eq!(liar.forged(), 35);
    }
}
