//! Full and failing disks, which reject requests with ENOSPC or EIO.
//!
//! A node may continue, or report the error and exit, during the fault or in a grace period after it. Such an exit is
//! expected, and the node is restarted. A node may also stay read-only until it is restarted, as RocksDB does, so one
//! that makes no progress in the grace period is killed and restarted.
//!
//! The fault is confirmed if a write to a probe file fails with the expected error, and one is synced after healing.

use std::time::{Duration, Instant};

use nix::errno::Errno;

use super::aim::Aim;
use super::definition::Definition;
use super::definition::Disruption;
use super::{Arena, Effects, Evidence, Fault, FaultError, disk, require_disks};
use crate::disk::{GracePeriod, Refusal};
use crate::host_feature::HostFeature;
use crate::node::Node;
use crate::node::NodeSet;
use crate::process::{NodeState, ProcessError, UnexpectedExit};
use crate::schedule::Target;

/// How long a node has to exit or to make progress after its disk is healed.
const GRACE: Duration = Duration::from_secs(2);
/// Earlier progress does not count, because those requests may have preceded the error.
const IN_FLIGHT: Duration = Duration::from_millis(250);

pub(super) const DISK_FULL: Definition = Definition {
    name: "disk-full",
    summary: "disks are full: writes that extend a file fail with ENOSPC",
    stream: 27,
    disruption: Disruption::Interrupts,
    needs: &[HostFeature::Disks],
    targets: || {
        [NodeSet::One, NodeSet::Minority, NodeSet::Primaries]
            .map(Target::Nodes)
            .into()
    },
    build: |fault| Box::new(DiskErrors::new(Aim::of(fault), Refusal::Growth)),
};

pub(super) const DISK_ERROR: Definition = Definition {
    name: "disk-error",
    summary: "disks fail: reads, writes and syncs fail with EIO",
    stream: 28,
    disruption: Disruption::Interrupts,
    needs: &[HostFeature::Disks],
    targets: || {
        [NodeSet::One, NodeSet::Minority, NodeSet::Primaries]
            .map(Target::Nodes)
            .into()
    },
    build: |fault| Box::new(DiskErrors::new(Aim::of(fault), Refusal::Everything)),
};

/// A fault that makes disks reject requests.
pub(super) struct DiskErrors {
    aim: Aim,
    refusal: Refusal,
    /// The nodes whose disks currently reject requests.
    targets: Vec<Node>,
    recovering: Vec<Recovering>,
    /// The evidence of healing. It is collected at once, because other faults continue during the grace period.
    after: Evidence,
    effects: Effects,
}

/// A process in its grace period.
struct Recovering {
    node: Node,
    pid: u32,
    since: Instant,
    baseline: Option<Progress>,
    _grace_period: GracePeriod,
}

/// The totals of a node: the updates that it acknowledged, and its syncs.
#[derive(Clone, Copy)]
struct Progress {
    updates: u64,
    syncs: u64,
}

impl Progress {
    /// A replica acknowledges no updates, but syncs them. Writes do not count, because a read-only server still logs.
    fn exceeds(self, baseline: Self) -> bool {
        self.updates > baseline.updates || self.syncs > baseline.syncs
    }
}

impl DiskErrors {
    pub(super) fn new(aim: Aim, refusal: Refusal) -> Self {
        Self {
            aim,
            refusal,
            targets: Vec::new(),
            recovering: Vec::new(),
            after: Evidence::default(),
            effects: Effects::default(),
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
        let grace_period = (!disk.accept_if_nothing_was_refused()).then(|| disk.accept_with_grace_period());
        let rejected = disk.rejected_requests();
        *self.effects.disk_requests.get_or_insert(0) += rejected;
        self.after
            .sentences
            .push(format!("the disk of {node} rejected {rejected} of its requests"));
        match disk.sync_once() {
            Ok(_) => self
                .after
                .add(true, format!("a write to the disk of {node} was synced again")),
            Err(error) => self.after.add(
                false,
                format!("a write to the disk of {node} still failed: {error}"),
            ),
        }
        let Some(grace_period) = grace_period else {
            return Ok(());
        };
        match arena.nodes.state(node)? {
            NodeState::Running { pid } | NodeState::Paused { pid } => self.recovering.push(Recovering {
                node,
                pid,
                since: Instant::now(),
                baseline: None,
                _grace_period: grace_period,
            }),
            NodeState::Died(exit) if arena.nodes.is_exit_explained(&exit) => {
                self.restart(arena, node, exit.pid)?;
            }
            NodeState::Died(exit) => self.after.add_exit(arena, "when its disk was healed", &exit),
            // Another fault keeps it down, and will restart it.
            NodeState::Down => {}
        }
        Ok(())
    }

    /// Advances the grace period of a process. Returns whether it is over.
    fn watch(&mut self, arena: Arena<'_>, process: &mut Recovering) -> Result<bool, FaultError> {
        let node = process.node;
        // The node can neither make progress nor restart while the next fault rejects its requests.
        if disk(arena, node)?.refusal().is_some() {
            (process.since, process.baseline) = (Instant::now(), None);
            return Ok(false);
        }
        match arena.nodes.state(node)? {
            NodeState::Running { pid } if pid == process.pid => {}
            NodeState::Paused { pid } if pid == process.pid => process.since = Instant::now(),
            NodeState::Died(exit) => return self.handle_exit(arena, &exit).map(|()| true),
            // Another fault has killed it.
            _ => return Ok(true),
        }
        let elapsed = process.since.elapsed();
        if elapsed < IN_FLIGHT {
            return Ok(false);
        }
        let now = Progress {
            updates: arena.network.events().updates(node),
            syncs: disk(arena, node)?.syncs(),
        };
        // If the conductor was late, there is no baseline yet, and the period is extended.
        let Some(baseline) = process.baseline else {
            process.baseline = Some(now);
            process.since += elapsed.saturating_sub(IN_FLIGHT);
            return Ok(false);
        };
        if elapsed < GRACE {
            return Ok(false);
        }
        if now.exceeds(baseline) {
            self.after
                .add(true, format!("{node} continued without a restart"));
            self.effects.surviving_nodes.push(node);
            return Ok(true);
        }
        match arena.nodes.kill(node) {
            Ok(killed) => {
                let sentence = format!(
                    "{node} acknowledged no update within {} s of healing, and was killed",
                    GRACE.as_secs()
                );
                self.after.add(true, sentence);
                self.effects.stalled_nodes.push(node);
                self.restart(arena, node, killed.pid)?;
            }
            Err(ProcessError::Died(exit)) => self.handle_exit(arena, &exit)?,
            Err(ProcessError::NotRunning(_)) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(true)
    }

    /// Handles an exit in the grace period.
    fn handle_exit(&mut self, arena: Arena<'_>, exit: &UnexpectedExit) -> Result<(), FaultError> {
        let disk = disk(arena, exit.node)?;
        // `corrupt-file` restarts the node when it has restored the file.
        if disk.is_corrupted() {
            return Ok(());
        }
        self.after.add_exit(arena, "after its disk was healed", exit);
        match arena.nodes.is_exit_explained(exit) {
            true => self.restart(arena, exit.node, exit.pid),
            false => Ok(()),
        }
    }

    fn restart(&mut self, arena: Arena<'_>, node: Node, before: u32) -> Result<(), FaultError> {
        arena.nodes.start(node)?;
        self.after.extend(super::runs_again(arena, node, before)?);
        Ok(())
    }
}

impl Fault for DiskErrors {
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
                self.targets.push(node);
            }
        }
        Ok(self.targets.clone())
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        let (errno, name) = self.expected();
        for node in &self.targets {
            match disk(arena, *node)?.sync_once() {
                Ok(_) => evidence.add(false, format!("a write to the disk of {node} was synced")),
                Err(error) => evidence.add(
                    error.raw_os_error() == Some(errno as i32),
                    format!("a write to the disk of {node} failed: {error}"),
                ),
            }
            if let NodeState::Died(exit) = arena.nodes.state(*node)? {
                evidence.add_exit(arena, &format!("on a {name} disk"), &exit);
            }
        }
        self.aim
            .report_selection(&self.targets, &format!("given a {name} disk"), &mut evidence);
        if self.targets.is_empty() {
            evidence.add(false, format!("no node got a {name} disk: none was running"));
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        let mut first_error = Ok(());
        for node in std::mem::take(&mut self.targets) {
            first_error = first_error.and(self.heal(arena, node));
        }
        first_error
    }

    fn is_settled(&mut self, arena: Arena<'_>) -> Result<bool, FaultError> {
        for mut process in std::mem::take(&mut self.recovering) {
            if !self.watch(arena, &mut process)? {
                self.recovering.push(process);
            }
        }
        Ok(self.recovering.is_empty())
    }

    fn evidence_after(&mut self, _arena: Arena<'_>) -> Result<Evidence, FaultError> {
        Ok(self.after.clone())
    }

    fn take_effects(&mut self) -> Effects {
        std::mem::take(&mut self.effects)
    }
}
