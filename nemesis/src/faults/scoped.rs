//! Restricting a fault to its scope. The fault gets an arena that offers only the nodes, links and leaders of that scope.

use super::client_partition::ClientPartition;
use super::single_process::SingleProcess;
use super::{Arena, Effects, Evidence, Fault, FaultError, build};
use crate::network::Network;
use crate::node::Node;
use crate::schedule::{ScheduledFault, Scope};

pub(super) struct Scoped {
    fault: Box<dyn Fault>,
    scheduled: ScheduledFault,
    scope: Scope,
    /// The network of the scope, and whether its targets have a leader.
    part: Option<(Network, bool)>,
}

impl Scoped {
    pub(super) fn new(scheduled: &ScheduledFault, scope: Scope) -> Self {
        let scheduled = ScheduledFault {
            variant: scheduled.variant.unscoped(),
            ..scheduled.clone()
        };
        Self {
            fault: match scope {
                Scope::Clients(_) => Box::new(ClientPartition::new(&scheduled)),
                Scope::Process(_, process) => Box::new(SingleProcess::new(&scheduled, process)),
                Scope::Group(_) | Scope::Links(..) => build(&scheduled),
            },
            scheduled,
            scope,
            part: None,
        }
    }

    fn call<T>(
        &mut self,
        arena: Arena<'_>,
        step: fn(&mut dyn Fault, Arena<'_>) -> Result<T, FaultError>,
    ) -> Result<T, FaultError> {
        let (network, has_leader) = match &mut self.part {
            Some(part) => part,
            unknown => {
                let groups = self.scope.resolve(self.scheduled.variant, arena.network.groups());
                let (targets, peers) = groups.map_err(FaultError::Custom)?;
                let network = arena
                    .network
                    .within(&targets.nodes, &peers.unwrap_or(targets).nodes);
                unknown.insert((network, targets.has_leader))
            }
        };
        let arena = Arena {
            network,
            has_leader: *has_leader,
            ..arena
        };
        step(&mut *self.fault, arena)
    }
}

impl Fault for Scoped {
    fn set_up(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        self.call(arena, |fault, arena| fault.set_up(arena))
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        self.call(arena, |fault, arena| fault.start(arena))
    }

    fn is_settled(&mut self, arena: Arena<'_>) -> Result<bool, FaultError> {
        self.call(arena, |fault, arena| fault.is_settled(arena))
    }

    fn keep_up(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        self.call(arena, |fault, arena| fault.keep_up(arena))
    }

    fn keeps_down(&self) -> Vec<Node> {
        self.fault.keeps_down()
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        self.call(arena, |fault, arena| fault.evidence_during(arena))
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        self.call(arena, |fault, arena| fault.stop(arena))
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        self.call(arena, |fault, arena| fault.evidence_after(arena))
    }

    fn is_idle(&self, arena: Arena<'_>) -> Result<bool, FaultError> {
        let Some((network, _)) = &self.part else {
            return Ok(false);
        };
        self.fault.is_idle(Arena { network, ..arena })
    }

    fn take_effects(&mut self) -> Effects {
        self.fault.take_effects()
    }
}
