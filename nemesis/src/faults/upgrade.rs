//! Rolling upgrades and downgrades: each fault terminates one node, and restarts it with the other version.

use super::aim::Aim;
use super::definition::Definition;
use super::definition::Disruption;
use super::definition::unlisted;
use super::kill::Kill;
use super::terminate::Terminate;
use super::{Arena, Effects, Evidence, Fault, FaultError};
use crate::node::{Node, NodeSet};
use crate::process::NodeState;
use crate::schedule::Target;
use crate::schedule::{ScheduledFault, UpgradeVariant};

pub(super) const UPGRADE: Definition = Definition {
    name: "upgrade",
    summary: "nodes are restarted in turn with the version that --upgrade-to selects",
    stream: 36,
    disruption: Disruption::Interrupts,
    needs: &[],
    targets: || UpgradeVariant::ALL.map(Target::Upgrade).into(),
    build: |fault| match fault.variant.target() {
        Target::Upgrade(variant) => Box::new(Upgrade::new(variant, fault)),
        _ => unlisted(fault),
    },
};

pub(super) struct Upgrade {
    variant: UpgradeVariant,
    scheduled: ScheduledFault,
    restart: Option<Box<dyn Fault>>,
    changes: Evidence,
    effects: Effects,
}

impl Upgrade {
    pub(super) fn new(variant: UpgradeVariant, scheduled: &ScheduledFault) -> Self {
        Self {
            variant,
            scheduled: scheduled.clone(),
            restart: None,
            changes: Evidence::default(),
            effects: Effects::default(),
        }
    }
}

/// The position of the node whose turn it is, given which nodes are upgraded.
fn next(variant: UpgradeVariant, upgraded: &[bool]) -> Option<usize> {
    // The last node is the last to be upgraded, and the last to be downgraded.
    let is_downgrading = variant == UpgradeVariant::RoundTrip && upgraded.last() == Some(&true);
    upgraded
        .iter()
        .position(|is_upgraded| *is_upgraded == is_downgrading)
}

impl Fault for Upgrade {
    fn take_effects(&mut self) -> Effects {
        std::mem::take(&mut self.effects)
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let all = arena.nodes.nodes();
        let upgraded: Option<Vec<bool>> = all.iter().map(|node| arena.nodes.is_upgraded(*node)).collect();
        let upgraded = upgraded
            .ok_or_else(|| FaultError::Custom("there is no second version; give --upgrade-to".to_owned()))?;
        let turn = next(self.variant, &upgraded).unwrap_or((self.scheduled.seed % all.len() as u64) as usize);
        let node = self.scheduled.nodes.first().copied().unwrap_or(all[turn]);
        let was = upgraded[node.index()];
        let now = !was || self.variant == UpgradeVariant::Forward;
        arena.nodes.set_upgraded(node, now)?;
        self.effects.version_change = (was != now).then_some((node, now));
        let change = match (was, now) {
            (false, _) => "was upgraded",
            (true, false) => "was downgraded",
            (true, true) => "had already been upgraded",
        };
        self.changes.add(true, format!("{node} {change}"));
        self.scheduled.nodes = vec![node];
        let aim = Aim::new(NodeSet::Named, &self.scheduled);
        let restart: Box<dyn Fault> = match arena.nodes.state(node)? {
            // The fault that keeps it down will start the other version.
            NodeState::Down => return Ok(vec![node]),
            NodeState::Paused { .. } => Box::new(Kill::new(aim)),
            NodeState::Running { .. } | NodeState::Died(_) => Box::new(Terminate::new(aim, &self.scheduled)),
        };
        self.restart.insert(restart).start(arena)
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        self.restart
            .as_mut()
            .map_or(Ok(Evidence::default()), |restart| restart.evidence_during(arena))
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        self.restart
            .as_mut()
            .map_or(Ok(()), |restart| restart.stop(arena))
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = std::mem::take(&mut self.changes);
        if let Some(restart) = &mut self.restart {
            evidence.extend(restart.evidence_after(arena)?);
        }
        Ok(evidence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_trip_upgrades_every_node_before_it_downgrades_one() {
        let mut upgraded = [false; 3];
        let mut turn = || {
            let position = next(UpgradeVariant::RoundTrip, &upgraded).unwrap();
            upgraded[position] ^= true;
            (position, upgraded[position])
        };
        let turns: Vec<_> = (0..7).map(|_| turn()).collect();
        assert_eq!(
            turns,
            [
                (0, true),
                (1, true),
                (2, true),
                (0, false),
                (1, false),
                (2, false),
                (0, true)
            ]
        );
        assert_eq!(next(UpgradeVariant::Forward, &[true; 3]), None);
    }
}
