//! Partitions between clients and nodes. Packets from and to the clients' addresses are dropped in the nodes'
//! namespaces. Traffic between nodes is unaffected.
//!
//! # Confirmation
//!
//! Probe datagrams are sent between the harness, which hosts the clients, and every node. None may pass to or from a
//! disconnected node, whose rules must have counted drops in both directions. All others must arrive. After healing,
//! all must arrive.

use std::collections::BTreeMap;

use super::aim::avoid_nodes;
use super::firewall_rules::FirewallRules;
use super::partition::{evidence_of_healing, probe, report_lost_probes};
use super::{Arena, Evidence, Fault, FaultError};
use crate::firewall::{Count, Firewall, FirewallAction};
use crate::grudge::without_clients;
use crate::network::{Channel, Endpoint, HARNESS_ADDRESS};
use crate::node::Node;
use crate::rng;
use crate::schedule::ScheduledFault;

/// The maximum number of probe rounds while the rules have counted no drops.
const ROUNDS: usize = 3;

/// A partition between clients and nodes.
pub(super) struct Clients {
    scheduled: ScheduledFault,
    nodes: Vec<Node>,
    drops: Option<FirewallRules>,
}

impl Clients {
    pub(super) fn new(scheduled: ScheduledFault) -> Self {
        Self {
            scheduled,
            nodes: Vec::new(),
            drops: None,
        }
    }

    fn cuts(&self, from: Endpoint, to: Endpoint) -> bool {
        match (from, to) {
            (Endpoint::Harness, Endpoint::Node(node)) | (Endpoint::Node(node), Endpoint::Harness) => {
                self.nodes.contains(&node)
            }
            _ => false,
        }
    }
}

impl Fault for Clients {
    fn set_up(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        Ok(arena.network.count_client_packets()?)
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let mut rng = rng::from_seed(self.scheduled.seed);
        // A node that is isolated from its peers keeps its clients, so that they can observe its responses.
        let mut members = arena.members();
        if self.scheduled.nodes.is_empty() {
            avoid_nodes(&arena.network.nodes_without_clients()?, &mut members);
        }
        avoid_nodes(arena.cut_off, &mut members);
        self.nodes = without_clients(&self.scheduled.nodes, &members, &mut rng);
        let plan = self
            .nodes
            .iter()
            .map(|node| (*node, arena.network.client_addresses()));
        let drops = FirewallRules::new(
            Firewall::find()?,
            FirewallAction::SeverBidirectional,
            plan.collect(),
        );
        self.drops.insert(drops).apply(arena.network)?;
        Ok(self.nodes.clone())
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        let mut rounds = Vec::new();
        let mut missing = Vec::new();
        let mut counts = BTreeMap::new();
        for _ in 0..ROUNDS {
            let (probed, lost) = probe(arena.network, Channel::Cuts, |from, to| !self.cuts(from, to))?;
            rounds.extend(probed);
            missing = lost;
            counts = match &self.drops {
                Some(drops) => drops.counts(arena.network)?,
                None => BTreeMap::new(),
            };
            let counted = |node: &Node| {
                let count: Option<&Count> = counts.get(&(*node, HARNESS_ADDRESS));
                count.is_some_and(|count| count.dropped > 0 && count.dropped_to > 0)
            };
            if self.nodes.iter().all(counted) {
                break;
            }
        }
        // Reading the counters took longer than a delivery, so any missing datagram was dropped.
        for round in &mut rounds {
            round.receive().map_err(FaultError::Probe)?;
        }
        for node in &self.nodes {
            let at = Endpoint::Node(*node);
            let count = counts.get(&(*node, HARNESS_ADDRESS)).copied().unwrap_or_default();
            let arrived = |from, to| rounds.iter().any(|round| round.arrived(from, to));
            let passed = arrived(Endpoint::Harness, at) || arrived(at, Endpoint::Harness);
            add_evidence(*node, passed, count, &mut evidence);
        }
        report_lost_probes(missing, &mut evidence);
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        match &mut self.drops {
            Some(drops) => drops.remove(arena.network),
            None => Ok(()),
        }
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        evidence_of_healing(arena, Channel::Cuts, "all nodes and the clients")
    }
}

/// Checks one node against the confirmation rule of this module.
fn add_evidence(node: Node, passed: bool, count: Count, evidence: &mut Evidence) {
    let Count {
        dropped, dropped_to, ..
    } = count;
    if passed {
        let sentence = format!("a probe passed between the clients and {node} despite the partition");
        evidence.add(false, sentence);
    } else if dropped == 0 || dropped_to == 0 {
        let sentence =
            format!("probes between the clients and {node} were lost, but {node} did not drop them");
        evidence.add(false, sentence);
    } else {
        let sentence = format!(
            "{node} dropped {dropped} packets from the clients and {dropped_to} to them, including probes"
        );
        evidence.add(true, sentence);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_partition_is_confirmed_only_by_drops_in_both_directions() {
        let confirmed = |passed, dropped, dropped_to| {
            let count = Count {
                seen: 0,
                dropped,
                dropped_to,
            };
            let mut evidence = Evidence::default();
            add_evidence(Node(1), passed, count, &mut evidence);
            evidence.is_proof()
        };
        assert!(confirmed(false, 3, 1));
        assert!(!confirmed(true, 3, 1));
        assert!(!confirmed(false, 0, 1));
        assert!(!confirmed(false, 3, 0));
    }
}
