//! Full and failing disks, which reject requests with ENOSPC or EIO.
//!
//! A node may continue, or log a message and exit with a nonzero status, without a panic. Such an exit is expected, and
//! the node is restarted when the disk is healed. A node that had a request rejected is restarted even if it is still
//! running, because it may be about to exit.
//!
//! The fault is confirmed if a write to a probe file fails with the expected error, and one is synced after healing.

use nix::errno::Errno;

use super::aim::Aim;
use super::{Arena, Evidence, Fault, FaultError, disk, require_disks};
use crate::disk::Refusal;
use crate::node::Node;
use crate::process::{NodeState, ProcessError};

/// A fault that makes disks reject requests.
pub(super) struct Refusing {
    aim: Aim,
    refusal: Refusal,
    /// The nodes whose disks currently reject requests.
    struck: Vec<Node>,
    healed: Vec<Node>,
    /// The nodes that `stop` restarted, each with its previous process.
    restarted: Vec<(Node, u32)>,
    /// The crashes that prevented a restart.
    findings: Vec<String>,
}

impl Refusing {
    pub(super) fn new(aim: Aim, refusal: Refusal) -> Self {
        Self {
            aim,
            refusal,
            struck: Vec::new(),
            healed: Vec::new(),
            restarted: Vec::new(),
            findings: Vec::new(),
        }
    }

    /// The error that a write must get, and an adjective for such a disk.
    fn expected(&self) -> (Errno, &'static str) {
        match self.refusal {
            Refusal::Growth => (Errno::ENOSPC, "full"),
            Refusal::Everything => (Errno::EIO, "failing"),
        }
    }

    fn heal(&mut self, arena: Arena<'_>, node: Node) -> Result<(), FaultError> {
        let disk = disk(arena, node)?;
        if disk.accept_if_nothing_was_refused() {
            return Ok(());
        }
        // Kill it before healing the disk. An exit just after healing would look like a crash.
        let ended = match arena.nodes.kill(node) {
            Ok(killed) => Some(killed.pid),
            Err(ProcessError::Died(death)) if disk.excuses(&death) => Some(death.pid),
            Err(ProcessError::Died(death)) => {
                self.findings.push(death.to_string());
                None
            }
            // Another fault keeps it down, and will restart it.
            Err(ProcessError::NotRunning(_)) => None,
            Err(error) => {
                disk.accept();
                return Err(error.into());
            }
        };
        disk.accept();
        if let Some(pid) = ended {
            arena.nodes.start(node)?;
            self.restarted.push((node, pid));
        }
        Ok(())
    }
}

impl Fault for Refusing {
    fn set_up(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        require_disks(arena)
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let fits = |node, state: &NodeState| {
            let disk = arena.nodes.disk(node);
            let free = disk.is_some_and(|disk| disk.refusal().is_none());
            free && matches!(state, NodeState::Running { .. })
        };
        for node in self.aim.choose(arena, fits)? {
            let disk = disk(arena, node)?;
            disk.mark_logs(super::log_mark(arena, node));
            if disk.refuse(self.refusal) {
                self.struck.push(node);
            }
        }
        Ok(self.struck.clone())
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        let (errno, name) = self.expected();
        for node in &self.struck {
            match disk(arena, *node)?.sync_once() {
                Ok(_) => evidence.add(false, format!("a write to the disk of {node} was synced")),
                Err(error) => evidence.add(
                    error.raw_os_error() == Some(errno as i32),
                    format!("a write to the disk of {node} failed: {error}"),
                ),
            }
            if let NodeState::Died(death) = arena.nodes.state(*node)? {
                evidence.add_death(arena, &format!("on a {name} disk"), &death);
            }
        }
        self.aim
            .tell(&self.struck, &format!("given a {name} disk"), &mut evidence);
        if self.struck.is_empty() {
            evidence.add(false, format!("no node got a {name} disk: none was running"));
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        let mut first_error = Ok(());
        for node in std::mem::take(&mut self.struck) {
            let healed = self.heal(arena, node);
            self.healed.push(node);
            first_error = first_error.and(healed);
        }
        first_error
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for node in &self.healed {
            let disk = disk(arena, *node)?;
            match disk.sync_once() {
                Ok(_) => evidence.add(true, format!("a write to the disk of {node} was synced again")),
                // Another fault still affects the disk.
                Err(_) if disk.refusal().is_some() => {}
                Err(error) => {
                    let sentence = format!("a write to the disk of {node} still failed: {error}");
                    evidence.add(false, sentence);
                }
            }
        }
        for (node, before) in &self.restarted {
            evidence.extend(super::runs_again(arena, *node, *before)?);
        }
        evidence.objections.extend(self.findings.iter().cloned());
        Ok(evidence)
    }
}
