//! Administrative actions as faults. They run in the background, so that other faults can interrupt them.
//!
//! An action is confirmed once the system has responded, even with a rejection. If it needs to be reverted, that must
//! succeed.

use std::sync::mpsc::{Receiver, TryRecvError};

use super::aim::{find_leaders, leader_timeout};
use super::definition::Definition;
use super::definition::Disruption;
use super::definition::unlisted;
use super::{Arena, Effects, Evidence, Fault, FaultError};
use crate::actions::{Actions, REJECTED, Response};
use crate::node::Node;
use crate::process::NodeState;
use crate::rng;
use crate::schedule::ANY_ACTION;
use crate::schedule::Name;
use crate::schedule::Target;
use crate::schedule::{ScheduledFault, Selector};

pub(super) const ACTION: Definition = Definition {
    name: "action",
    summary: "an administrative action of the system, such as a compaction; the variant is its name",
    stream: 35,
    disruption: Disruption::Indirect,
    needs: &[],
    targets: || vec![Target::Action(Name::checked(ANY_ACTION))],
    build: |fault| match fault.variant.target() {
        Target::Action(name) => Box::new(Action::new(name, fault)),
        _ => unlisted(fault),
    },
};

pub(super) struct Action {
    name: Name,
    scheduled: ScheduledFault,
    node: Option<Node>,
    is_stopped: bool,
    pending: Option<Receiver<Response>>,
    /// The response to the action, and then that to reverting it.
    responses: Vec<Response>,
}

fn actions(arena: Arena<'_>) -> Result<&dyn Actions, FaultError> {
    arena
        .actions
        .ok_or_else(|| FaultError::Custom("the system has no actions; omit the fault".to_owned()))
}

impl Action {
    pub(super) fn new(name: Name, scheduled: &ScheduledFault) -> Self {
        Self {
            name,
            scheduled: scheduled.clone(),
            node: None,
            is_stopped: false,
            pending: None,
            responses: Vec::new(),
        }
    }

    /// A running node in the role that the action needs. Failing that, the system gets to reject the action at another node.
    pub(super) fn choose(&self, arena: Arena<'_>) -> Result<Option<Node>, FaultError> {
        let (selector, mut all) = actions(arena)?.targets(&self.name);
        let members = arena.members();
        all.retain(|node| members.contains(node));
        rng::shuffle(&mut all, &mut rng::from_seed(self.scheduled.seed));
        let leaders = match selector {
            Selector::Any => Vec::new(),
            _ => find_leaders(arena, &all, leader_timeout(&self.scheduled)),
        };
        let fits = |node: &&Node| {
            let has_role =
                selector == Selector::Any || (selector == Selector::Leader) == (leaders.last() == Some(node));
            has_role && matches!(arena.nodes.state(**node), Ok(NodeState::Running { .. }))
        };
        Ok(self
            .scheduled
            .nodes
            .first()
            .or(all.iter().find(fits))
            .or(all.first())
            .copied())
    }
}

impl Fault for Action {
    fn take_effects(&mut self) -> Effects {
        Effects {
            rejection: self.responses.first().and_then(|response| response.clone().err()),
            ..Effects::default()
        }
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let actions = actions(arena)?;
        self.node = self.choose(arena)?;
        self.pending = self.node.map(|node| actions.start(&self.name, node));
        Ok(self.node.into_iter().collect())
    }

    fn is_settled(&mut self, arena: Arena<'_>) -> Result<bool, FaultError> {
        while let (Some(pending), Some(node), true) = (&self.pending, self.node, self.is_stopped) {
            match pending.try_recv() {
                Ok(response) => self.responses.push(response),
                Err(TryRecvError::Empty) => return Ok(false),
                Err(TryRecvError::Disconnected) => {
                    return Err(FaultError::Custom(
                        "the task that performs the action ended without a result".to_owned(),
                    ));
                }
            }
            // An action that timed out may have taken effect, so it is reverted whatever the response.
            self.pending = match self.responses.len() {
                1 => actions(arena)?.revert(&self.name, node),
                _ => None,
            };
        }
        Ok(true)
    }

    fn evidence_during(&mut self, _arena: Arena<'_>) -> Result<Evidence, FaultError> {
        Ok(Evidence::default())
    }

    fn stop(&mut self, _arena: Arena<'_>) -> Result<(), FaultError> {
        self.is_stopped = true;
        Ok(())
    }

    fn evidence_after(&mut self, _arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        match self.responses.first() {
            Some(Ok(response)) => evidence.add(true, format!("it succeeded: {response}")),
            Some(Err(reason)) => evidence.add(true, format!("{REJECTED}: {reason}")),
            None => {}
        }
        match &self.responses[..] {
            [_, Ok(_)] => evidence.add(true, "it was reverted".to_owned()),
            [_, Err(reason)] => evidence.add(false, format!("reverting it failed: {reason}")),
            _ if self.pending.is_some() => {
                evidence.add(false, "it had not finished when the run ended".to_owned());
            }
            _ => {}
        }
        Ok(evidence)
    }
}
