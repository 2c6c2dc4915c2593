//! Held messages: packets wait in the receiver's queue, and arrive in order when the fault ends.
//!
//! This is a long delay, which any network can cause. Nothing is lost, so delivery does not wait for a retransmission. Holds may
//! overlap, which reorders the messages of different connections.
//!
//! A hold is confirmed if a packet of a node, or else a probe, was held, and probes pass afterwards.

use std::thread;
use std::time::{Duration, Instant};

use splitbrain_clock::real;

use super::aim::Aim;
use super::definition::Definition;
use super::definition::Disruption;
use super::definition::unlisted;
use super::partition::probe;
use super::{Arena, Effects, Evidence, Fault, FaultError, parallel};
use crate::events::{Connections, Flow, Packet};
use crate::host_feature::HostFeature;
use crate::network::{Channel, Endpoint};
use crate::node::{Node, NodeSet};
use crate::rng;
use crate::schedule::Target;
use crate::schedule::{HoldVariant, ScheduledFault};

/// How long a probe may take to reach the queue on a starved machine.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
const PROBE_POLL: Duration = Duration::from_millis(1);

pub(super) const HOLD: Definition = Definition {
    name: "hold",
    summary: "messages between nodes are held, and arrive in order when the fault ends",
    stream: 34,
    disruption: Disruption::Network,
    needs: &[HostFeature::Queues],
    targets: || HoldVariant::ALL.map(Target::Hold).into(),
    build: |fault| match fault.variant.target() {
        Target::Hold(variant) => Box::new(Hold::new(variant, fault)),
        _ => unlisted(fault),
    },
};

/// Starts or stops passing the packets between nodes through the harness.
pub(crate) fn watch_messages(arena: Arena<'_>, is_watched: bool) -> Result<(), FaultError> {
    let watch = |node: &Node| Ok(arena.network.impairer(*node).watch(is_watched)?);
    parallel::for_each(arena.network.nodes(), watch)
        .into_iter()
        .collect()
}

pub(super) struct Hold {
    variant: HoldVariant,
    scheduled: ScheduledFault,
    aim: Aim,
    nodes: Vec<Node>,
    links: Vec<(Node, Node)>,
    has_traffic: bool,
}

impl Hold {
    pub(super) fn new(variant: HoldVariant, scheduled: &ScheduledFault) -> Self {
        let set = if scheduled.variant.aims_at_leader() {
            NodeSet::Primaries
        } else {
            NodeSet::One
        };
        Self {
            variant,
            scheduled: scheduled.clone(),
            aim: Aim::new(set, scheduled),
            nodes: Vec::new(),
            links: Vec::new(),
            has_traffic: false,
        }
    }

    /// The sender and the receiver if no message fired a trigger: two named nodes, or else one node and preferably its leader.
    fn choose_link(&self, arena: Arena<'_>) -> Option<(Node, Node)> {
        if let [from, to, ..] = self.scheduled.nodes[..] {
            return Some((from, to));
        }
        let (from, mut peers) = match arena.network.spans_groups() {
            true => (*self.nodes.first()?, arena.network.ends()),
            false => (*self.nodes.first()?, arena.members()),
        };
        rng::shuffle(&mut peers, &mut rng::from_seed(self.scheduled.seed));
        peers.extend(arena.leaders());
        Some((
            from,
            *peers.iter().rfind(|peer| arena.network.covers(from, **peer))?,
        ))
    }
}

impl Fault for Hold {
    fn is_idle(&self, arena: Arena<'_>) -> Result<bool, FaultError> {
        Ok(arena.network.events().held_by(self.scheduled.id).0 == 0)
    }

    fn take_effects(&mut self) -> Effects {
        Effects::of_traffic(self.has_traffic)
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let (events, all) = (arena.network.events(), arena.network.nodes());
        self.nodes = self.aim.choose(arena, |_, _| true)?;
        let mut connections = Connections::All;
        if self.variant.is_of_one_link() {
            let flow = events
                .triggering_flow()
                .filter(|flow| self.scheduled.nodes.len() < 2 && arena.network.covers(flow.from, flow.to));
            self.links.extend(
                flow.map(|flow| (flow.from, flow.to))
                    .or_else(|| self.choose_link(arena)),
            );
            self.nodes = self.links.iter().flat_map(|(from, to)| [*from, *to]).collect();
            if self.variant == HoldVariant::Connection {
                connections = flow.map_or(Connections::Next, |flow| Connections::One(flow.ports));
            }
        } else {
            let (outgoing, incoming) = self.variant.directions();
            for node in &self.nodes {
                for peer in all
                    .iter()
                    .filter(|peer| !self.nodes.contains(peer) && arena.network.covers(*node, **peer))
                {
                    self.links.extend(outgoing.then_some((*node, *peer)));
                    self.links.extend(incoming.then_some((*peer, *node)));
                }
            }
        }
        events.hold(self.scheduled.id, self.links.clone(), connections);
        Ok(self.nodes.clone())
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let held = || arena.network.events().held_by(self.scheduled.id);
        let deadline = Instant::now() + real(PROBE_TIMEOUT);
        if held() == (0, 0) && !self.links.is_empty() {
            arena.network.probe(Channel::Holds).map_err(FaultError::Probe)?;
            while held() == (0, 0) && Instant::now() < deadline {
                thread::sleep(PROBE_POLL);
            }
        }
        let links: Vec<String> = self
            .links
            .iter()
            .map(|(from, to)| format!("from {from} to {to}"))
            .collect();
        let (mut evidence, links) = (Evidence::default(), links.join(", "));
        self.has_traffic = held().0 > 0;
        match held() {
            (0, 0) => evidence.add(false, "no packet was held, not even a probe".to_owned()),
            (0, _) => evidence.add(
                true,
                format!("a probe was held {links}, where no further packet was sent"),
            ),
            (packets, _) => evidence.add(true, format!("{packets} packets were held {links}")),
        }
        self.aim
            .report_selection(&self.nodes, "given held links", &mut evidence);
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        arena.network.events().deliver(self.scheduled.id);
        Ok(())
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        // Another fault may still hold a link.
        let is_released = |from, to| match (from, to) {
            (Endpoint::Node(from), Endpoint::Node(to)) => {
                self.links.contains(&(from, to))
                    && !arena.network.events().holds(
                        Flow {
                            from,
                            to,
                            ports: (0, 0),
                        },
                        Packet::Probe,
                    )
            }
            _ => false,
        };
        let mut evidence = Evidence::default();
        match probe(arena.network, Channel::Holds, is_released)?.1.first() {
            Some((from, to)) => evidence.add(
                false,
                format!("a probe from {from} to {to} did not arrive after the release"),
            ),
            None => evidence.add(true, "the packets were released".to_owned()),
        }
        Ok(evidence)
    }
}
