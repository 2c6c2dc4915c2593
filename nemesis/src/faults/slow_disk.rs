//! Slow disks: each sync takes longer, as with a controller without a cache or with write-heavy neighbors. Data is not
//! durable until its sync returns, so a power failure during this fault loses more.
//!
//! The fault is confirmed if the sync of a probe file takes at least the delay, and less after healing.

use std::time::Duration;

use super::aim::Aim;
use super::definition::Definition;
use super::definition::Disruption;
use super::{Arena, Effects, Evidence, Fault, FaultError, disk, require_disks};
use crate::host_feature::HostFeature;
use crate::node::Node;
use crate::node::NodeSet;
use crate::process::NodeState;
use crate::schedule::Target;

/// The delay of each sync: about that of an overloaded hard disk, and shorter than an election.
const DELAY: Duration = Duration::from_millis(100);
/// The number of attempts to observe a fast sync after healing, because the machine may be busy.
const ATTEMPTS: usize = 20;

pub(super) const SLOW_DISK: Definition = Definition {
    name: "slow-disk",
    summary: "each sync takes 100 ms longer",
    stream: 29,
    disruption: Disruption::Indirect,
    needs: &[HostFeature::Disks],
    targets: || NodeSet::ALL.map(Target::Nodes).into(),
    build: |fault| Box::new(SlowDisk::new(Aim::of(fault))),
};

/// Slow disks.
pub(super) struct SlowDisk {
    aim: Aim,
    targets: Vec<Node>,
    healed: Vec<Node>,
    /// How often those nodes had synced at the injection, and how often during the fault.
    syncs_before: u64,
    delayed: Option<u64>,
}

impl SlowDisk {
    pub(super) fn new(aim: Aim) -> Self {
        Self {
            aim,
            targets: Vec::new(),
            healed: Vec::new(),
            syncs_before: 0,
            delayed: None,
        }
    }

    fn syncs(&self, arena: Arena<'_>) -> u64 {
        let disks = self.targets.iter().filter_map(|node| arena.nodes.disk(*node));
        disks.map(|disk| disk.syncs()).sum()
    }
}

impl Fault for SlowDisk {
    fn take_effects(&mut self) -> Effects {
        Effects {
            disk_requests: self.delayed,
            ..Effects::default()
        }
    }

    fn set_up(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        require_disks(arena)
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let is_there = |_, state: &NodeState| !matches!(state, NodeState::Died(_));
        self.targets = self.aim.choose(arena, is_there)?;
        for node in &self.targets {
            disk(arena, *node)?.delay_syncs(Some(DELAY));
        }
        self.syncs_before = self.syncs(arena);
        Ok(self.targets.clone())
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for node in &self.targets {
            let disk = disk(arena, *node)?;
            match disk.sync_once() {
                Ok(took) => evidence.add(
                    took >= DELAY,
                    format!("a sync on the disk of {node} took {} ms", took.as_millis()),
                ),
                // Another fault may make the disk reject it.
                Err(error) => evidence.add(
                    disk.refusal().is_some(),
                    format!("a sync on the disk of {node} failed: {error}"),
                ),
            }
        }
        let delayed = self.syncs(arena).saturating_sub(self.syncs_before);
        self.delayed = Some(delayed);
        evidence
            .sentences
            .push(format!("{delayed} syncs of the nodes were delayed"));
        self.aim
            .report_selection(&self.targets, "given a slow disk", &mut evidence);
        if self.targets.is_empty() {
            evidence.add(
                false,
                "no node got a slow disk: all nodes have crashed".to_owned(),
            );
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        for node in std::mem::take(&mut self.targets) {
            disk(arena, node)?.delay_syncs(None);
            self.healed.push(node);
        }
        Ok(())
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for node in &self.healed {
            let disk = disk(arena, *node)?;
            let mut syncs = (0..ATTEMPTS).map(|_| disk.sync_once());
            if let Some(Ok(took)) = syncs.find(|took| !matches!(took, Ok(took) if *took >= DELAY)) {
                let sentence = format!("after healing, a sync took {:.1} ms", took.as_secs_f64() * 1e3);
                evidence.add(true, sentence);
            } else if disk.refusal().is_none() {
                evidence.add(false, format!("the disk of {node} is still slow"));
            }
        }
        Ok(evidence)
    }
}
