//! Power failures: processes are killed simultaneously, and their unsynced data is discarded, as the page cache would
//! be. [`disk`](crate::disk) describes what survives. A busy machine has the most to lose, so the disks stall just
//! before the failure, and nothing that is written then gets synced.
//!
//! A power failure is confirmed if wait(2) reported signal 9, a probe file kept all of its synced part but not all of
//! the rest, the nodes stayed down until their restart, and new processes then ran.

use std::thread;
use std::time::Duration;

use super::aim::Aim;
use super::definition::Definition;
use super::definition::Disruption;
use super::{Arena, Effects, Evidence, Fault, FaultError, disk, parallel, require_disks};
use crate::disk::{DATA_LOSS, Discarded, Model, NO_SYNC, ProbeFile, Tail};
use crate::host_feature::HostFeature;
use crate::node::{Node, NodeSet};
use crate::process::{NodeState, ProcessError};
use crate::schedule::ScheduledFault;
use crate::schedule::Target;

/// How long syncs stall before power fails: much longer than an acknowledgement, and shorter than an election.
const BACKLOG: Duration = Duration::from_millis(150);

pub(super) const POWER: Definition = Definition {
    name: "power",
    summary: "power failure: processes are killed with SIGKILL, and all unsynced data is lost",
    stream: 19,
    disruption: Disruption::Stops,
    needs: &[HostFeature::Disks],
    targets: || [NodeSet::ALL.map(Target::Nodes), NodeSet::ALL.map(Target::Strict)].concat(),
    build: |fault| Box::new(Power::new(Aim::of(fault), Tail::Lost, fault)),
};

pub(super) const TORN_WRITE: Definition = Definition {
    name: "torn-write",
    summary: "power failure in which a random subset of the unsynced sectors survives",
    stream: 26,
    disruption: Disruption::Stops,
    needs: &[HostFeature::Disks],
    targets: || [NodeSet::ALL.map(Target::Nodes), NodeSet::ALL.map(Target::Strict)].concat(),
    build: |fault| Box::new(Power::new(Aim::of(fault), Tail::Torn, fault)),
};

/// A power failure.
pub(super) struct Power {
    aim: Aim,
    /// Whether it affects the whole cluster, rather than nodes that the schedule names.
    of_all: bool,
    /// Whether it uses the strict model, regardless of the disk's default.
    is_strict: bool,
    /// Whether a trigger has chosen the moment. Then there is no backlog, and the probe is written after the kill.
    is_exact: bool,
    tail: Tail,
    seed: u64,
    killed: Vec<(Node, u32)>,
    seen: Evidence,
    effects: Effects,
}

impl Power {
    pub(super) fn new(aim: Aim, tail: Tail, scheduled: &ScheduledFault) -> Self {
        Self {
            of_all: aim.set == NodeSet::All && !aim.has_names(),
            aim,
            is_strict: scheduled.variant.is_strict(),
            is_exact: scheduled.at.is_some(),
            tail,
            seed: scheduled.seed,
            killed: Vec::new(),
            seen: Evidence::default(),
            effects: Effects::default(),
        }
    }

    /// Discards the unsynced data of a node that is down, and records what it lost.
    fn lose_power(&mut self, arena: Arena<'_>, node: Node) -> Result<(), FaultError> {
        let disk = disk(arena, node)?;
        let model = if self.is_strict {
            Model::Strict
        } else {
            disk.model()
        };
        let inventory = disk.inventory();
        // Each node loses a different part.
        let Discarded {
            bytes,
            metadata,
            kept,
            garbled,
        } = disk.lose_power(model, self.tail, self.seed.wrapping_add(node.0.into()))?;
        let by_model = match model {
            Model::Journaled => "ext4/XFS model".to_owned(),
            Model::Strict => format!("strict model; files with a corrupted last byte: {garbled}"),
        };
        self.seen.sentences.push(format!(
            "the disk of {node} lost {bytes} unsynced bytes and {metadata} metadata changes, and kept {kept} unsynced bytes ({by_model})"
        ));
        if let Some(errno) = disk.missed_syncs() {
            let sentence = format!(
                "no data of {node} was discarded, because its sync and syncfs calls cannot be intercepted (seccomp: {}); run on Linux 5.0 \
                 or later, outside any container that intercepts system calls",
                errno.desc()
            );
            self.seen.add(false, sentence);
        } else {
            let mut report = |prefix: &str, sentence: String| {
                self.seen.sentences.push(format!("{prefix}{sentence}"));
                self.effects.data_losses.push((node, sentence));
            };
            if !disk.has_synced() {
                self.effects.unsynced_nodes.push(node);
                report(NO_SYNC, format!("{node} had not synced any file during the load"));
            }
            for sentence in disk.losses(node, &inventory) {
                report(DATA_LOSS, sentence);
            }
        }
        Ok(())
    }

    fn check_probe_file(&mut self, node: Node, probe_file: std::io::Result<ProbeFile>) {
        match probe_file.and_then(|probe_file| probe_file.check()) {
            Ok((holds, sentence)) => self.seen.add(holds, format!("on the disk of {node}, {sentence}")),
            // Another fault holds the disk, which has already reported what it lost.
            Err(error) => {
                let sentence = format!("the probe file on the disk of {node} could not be checked: {error}");
                self.seen.sentences.push(sentence);
            }
        }
    }

    /// In a cluster-wide power failure, the nodes that are already down also lose power.
    fn lose_power_at_stopped_nodes(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        for node in arena.network.targets().iter().copied() {
            let is_killed = self.killed.iter().any(|(killed, _)| *killed == node);
            if self.of_all && !is_killed && arena.nodes.state(node)? == NodeState::Down {
                self.seen
                    .sentences
                    .push(format!("{node} was already down, and also lost power"));
                self.lose_power(arena, node)?;
            }
        }
        Ok(())
    }
}

impl Fault for Power {
    fn take_effects(&mut self) -> Effects {
        std::mem::take(&mut self.effects)
    }

    fn set_up(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        require_disks(arena)
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let is_alive =
            |_, state: &NodeState| matches!(state, NodeState::Running { .. } | NodeState::Paused { .. });
        let chosen = self.aim.choose(arena, is_alive)?;
        // In parallel, because a disk may be slow.
        let write_probe_files = || {
            let probe_files = parallel::for_each(&chosen, |node| {
                let disk = disk(arena, *node)?;
                // Otherwise no unsynced page of a shared mapping could survive a torn write.
                Ok(disk
                    .write_probe_file()
                    .and_then(|probe_file| disk.write_back().map(|()| probe_file)))
            });
            probe_files.into_iter().collect::<Result<Vec<_>, _>>()
        };
        let cut_power = || parallel::for_each(&chosen, |node| Ok(arena.nodes.cut_power(*node)?));
        let (results, probe_files) = if self.is_exact {
            (cut_power(), write_probe_files()?)
        } else {
            let probe_files = write_probe_files()?;
            let disks = chosen.iter().map(|node| disk(arena, *node));
            let disks = disks.collect::<Result<Vec<_>, _>>()?;
            disks.iter().for_each(|disk| disk.stall(true));
            thread::sleep(BACKLOG);
            let results = cut_power();
            disks.iter().for_each(|disk| disk.stall(false));
            (results, probe_files)
        };
        let mut first_error = Ok(());
        for ((node, result), probe_file) in chosen.iter().zip(results).zip(probe_files) {
            match result {
                Ok(killed) => {
                    self.killed.push((*node, killed.pid));
                    match self.lose_power(arena, *node) {
                        Ok(()) => self.check_probe_file(*node, probe_file),
                        Err(error) => first_error = first_error.and(Err(error)),
                    }
                }
                Err(FaultError::Process(ProcessError::Died(exit))) => {
                    self.seen.add_exit(arena, "before power failed", &exit);
                }
                Err(error) => first_error = first_error.and(Err(error)),
            }
        }
        first_error.and_then(|()| self.lose_power_at_stopped_nodes(arena))?;
        Ok(self.killed.iter().map(|(node, _)| *node).collect())
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for (node, pid) in &self.killed {
            evidence.add(true, format!("{node} (process {pid}) was killed by signal 9"));
            if arena.nodes.state(*node)? != NodeState::Down {
                evidence.add(false, format!("{node} did not stay down"));
            }
        }
        evidence.extend(self.seen.clone());
        let killed: Vec<Node> = self.killed.iter().map(|(node, _)| *node).collect();
        self.aim
            .report_selection(&killed, "left without power", &mut evidence);
        if self.killed.is_empty() {
            evidence.add(false, "no node lost power: none was running".to_owned());
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        super::start_again(arena, self.killed.iter().map(|(node, _)| *node))
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        for (node, pid) in &self.killed {
            evidence.extend(super::runs_again(arena, *node, *pid)?);
        }
        Ok(evidence)
    }
}
