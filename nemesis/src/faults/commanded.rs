//! The faults of a cluster outside the sandbox. They choose their targets like the built-in ones, and run the user's
//! commands for each.
//!
//! A fault is confirmed if its `confirm` command finds it in effect at every target just before the healing, and no longer
//! afterwards.

use super::action::Action;
use super::aim::Aim;
use super::partition::Partition;
use super::{Arena, Effects, Evidence, Fault, FaultError, parallel};
use crate::commands::{FaultCommands, Target};
use crate::firewall::FirewallAction;
use crate::node::{Node, names};
use crate::schedule;
use crate::schedule::FaultKind;
use crate::schedule::ScheduledFault;

pub(crate) struct Commanded {
    scheduled: ScheduledFault,
    targets: Vec<Target>,
    /// How the targets were chosen.
    choice: Evidence,
    has_traffic: bool,
}

fn commands(arena: Arena<'_>) -> Result<&dyn FaultCommands, FaultError> {
    arena
        .commands()
        .ok_or_else(|| FaultError::Custom("the cluster has no fault commands".to_owned()))
}

fn describe(target: &Target) -> String {
    match &target.others[..] {
        [] => format!("the {} of {}", target.name, target.node),
        others => format!("the {} of {} from {}", target.name, target.node, names(others)),
    }
}

impl Commanded {
    pub(crate) fn new(scheduled: &ScheduledFault) -> Self {
        Self {
            scheduled: scheduled.clone(),
            targets: Vec::new(),
            choice: Evidence::default(),
            has_traffic: false,
        }
    }

    /// Chooses the targets, and returns the nodes that the fault is reported for.
    fn choose(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let (scheduled, commands) = (&self.scheduled, commands(arena)?);
        let target = |node, others| Target {
            fault: scheduled.id,
            name: scheduled.variant.command_name().to_string(),
            node,
            others,
            duration: scheduled.duration(),
        };
        let nodes = match scheduled.variant.target() {
            schedule::Target::Partition(_) => {
                let mut partition = Partition::new(scheduled.clone(), FirewallAction::Drop);
                partition.choose(arena);
                let drops = partition.grudge().by_node().filter(|(_, from)| !from.is_empty());
                self.targets = drops
                    .map(|(by, from)| target(by, from.iter().copied().collect()))
                    .collect();
                return Ok(partition.grudge().affected_nodes(arena.network.nodes()));
            }
            schedule::Target::Nodes(set)
                if matches!(scheduled.variant.kind(), FaultKind::Kill | FaultKind::Pause) =>
            {
                let mut aim = Aim::new(set, scheduled);
                let nodes = aim.choose(arena, |node, _| !commands.is_stopped(node))?;
                aim.report_selection(&nodes, "stopped", &mut self.choice);
                nodes
            }
            schedule::Target::Action(name) => Vec::from_iter(Action::new(name, scheduled).choose(arena)?),
            _ => {
                return Err(FaultError::Custom(format!(
                    "{} needs the sandbox",
                    scheduled.variant
                )));
            }
        };
        self.targets = nodes.iter().map(|node| target(*node, Vec::new())).collect();
        Ok(nodes)
    }

    /// Runs a command for all targets at once. Returns the first failure after all have ended.
    fn for_each<T: Send>(
        &self,
        run: impl Fn(&Target) -> Result<T, String> + Sync,
    ) -> Result<Vec<T>, FaultError> {
        let results = parallel::for_each(&self.targets, |target| run(target).map_err(FaultError::Custom));
        results.into_iter().collect()
    }
}

impl Fault for Commanded {
    fn take_effects(&mut self) -> Effects {
        Effects::of_traffic(self.has_traffic)
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let (nodes, commands) = (self.choose(arena)?, commands(arena)?);
        self.for_each(|target| commands.inject(target)).map(|_| nodes)
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let (mut evidence, commands) = (self.choice.clone(), commands(arena)?);
        let confirmed = self.for_each(|target| commands.is_in_effect(target))?;
        self.has_traffic = !self.targets.iter().all(|it| commands.found_no_traffic(it));
        for (target, is_in_effect) in self.targets.iter().zip(confirmed) {
            let not = if is_in_effect { "" } else { " not" };
            evidence.add(
                is_in_effect,
                format!("`confirm` found that {} was{not} in effect", describe(target)),
            );
        }
        if self.targets.is_empty() {
            evidence.add(
                false,
                "it had no target, because other faults had stopped the nodes".to_owned(),
            );
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        let commands = commands(arena)?;
        self.for_each(|target| commands.heal(target)).map(drop)
    }

    fn evidence_after(&mut self, _arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        evidence.add(true, "after `heal`, `confirm` found that it had ended".to_owned());
        Ok(evidence)
    }
}
