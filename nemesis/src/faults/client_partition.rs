//! Partitions between the clients and the nodes of a group. Under `one-way`, requests arrive and their responses are lost.
//!
//! The fault is confirmed if no probe passes in a blocked direction, the receiver's rule has counted a drop, and all other
//! probes arrive.

use std::net::Ipv4Addr;

use super::aim::{Aim, avoid_nodes};
use super::firewall_rules::FirewallRules;
use super::partition::{evidence_of_healing, probe, report_lost_probes};
use super::{Arena, Evidence, Fault, FaultError};
use crate::firewall::{Firewall, FirewallAction};
use crate::grudge::PartitionShape;
use crate::network::{Channel, Endpoint, HARNESS_ADDRESS, address};
use crate::node::{Node, NodeSet};
use crate::schedule::Target;
use crate::schedule::{FaultSpec, ScheduledFault};

/// The maximum number of probe rounds while a rule has counted no drop.
const ROUNDS: usize = 3;

pub(super) struct ClientPartition {
    aim: Aim,
    blocks_requests: bool,
    nodes: Vec<Node>,
    /// The rules at the nodes and at the workloads.
    drops: Option<FirewallRules>,
    /// Whether the namespace of the harness has its rules.
    is_active: bool,
}

impl ClientPartition {
    pub(super) fn new(scheduled: &ScheduledFault) -> Self {
        let set = match scheduled.variant.target() {
            Target::Partition(PartitionShape::Halves) => NodeSet::All,
            Target::Partition(PartitionShape::IsolatedLeader) => NodeSet::Primaries,
            _ => NodeSet::One,
        };
        Self {
            aim: Aim::new(set, scheduled),
            blocks_requests: scheduled.variant != FaultSpec::partition(PartitionShape::OneWay),
            nodes: Vec::new(),
            drops: None,
            is_active: false,
        }
    }

    fn blocks(&self, from: Endpoint, to: Endpoint) -> bool {
        match (from, to) {
            (Endpoint::Node(node), Endpoint::Harness) => self.nodes.contains(&node),
            (Endpoint::Harness, Endpoint::Node(node)) => self.blocks_requests && self.nodes.contains(&node),
            _ => false,
        }
    }

    /// Each blocked direction, as sender and receiver, with the number of packets that the receiver has dropped.
    fn count_drops(&self, arena: Arena<'_>) -> Result<Vec<(Endpoint, Endpoint, u64)>, FaultError> {
        let responses = Firewall::find()?.counts(None, FirewallAction::Drop)?;
        let requests = self.drops.as_ref().map(|it| it.counts(arena.network));
        let (requests, mut drops) = (requests.transpose()?.unwrap_or_default(), Vec::new());
        for node in &self.nodes {
            let (at, count) = (Endpoint::Node(*node), responses.get(&address(*node)));
            drops.push((at, Endpoint::Harness, count.map_or(0, |it| it.dropped)));
            if self.blocks_requests {
                let count = requests.get(&(*node, HARNESS_ADDRESS));
                drops.push((Endpoint::Harness, at, count.map_or(0, |it| it.dropped)));
            }
        }
        Ok(drops)
    }
}

impl Fault for ClientPartition {
    fn set_up(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        Ok(arena.network.count_client_packets()?)
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let (network, firewall) = (arena.network, Firewall::find()?);
        let mut used = network.targets().to_vec();
        if !self.aim.has_names() && !self.aim.variant.aims_at_leader() {
            avoid_nodes(&network.nodes_without_clients()?, &mut used);
        }
        self.nodes = self.aim.choose(arena, |node, _| used.contains(&node))?;
        let servers: Vec<Ipv4Addr> = self.nodes.iter().map(|node| address(*node)).collect();
        firewall.add(None, FirewallAction::Drop, &servers)?;
        self.is_active = true;
        let responses = network.workloads().iter().map(|node| (*node, servers.clone()));
        let receivers = self.nodes.iter().filter(|_| self.blocks_requests);
        let plan = responses.chain(receivers.map(|node| (*node, network.client_addresses())));
        let drops = FirewallRules::new(firewall, FirewallAction::Drop, plan.collect());
        self.drops.insert(drops).apply(network)?;
        Ok(self.nodes.clone())
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let (mut rounds, mut missing, mut drops) = (Vec::new(), Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            let (probed, lost) = probe(arena.network, Channel::Partitions, |from, to| {
                !self.blocks(from, to)
            })?;
            rounds.extend(probed);
            (missing, drops) = (lost, self.count_drops(arena)?);
            if drops.iter().all(|(.., count)| *count > 0) {
                break;
            }
        }
        // Reading the counters took longer than a delivery, so any missing datagram was dropped.
        for round in &mut rounds {
            round.receive().map_err(FaultError::Probe)?;
        }
        let mut evidence = Evidence::default();
        let name = |end| match end {
            Endpoint::Harness => "the clients".to_owned(),
            node @ Endpoint::Node(_) => node.to_string(),
        };
        for (from, to, count) in drops {
            let direction = format!("from {} to {}", name(from), name(to));
            match rounds.iter().any(|round| round.arrived(from, to)) {
                true => evidence.add(false, format!("a probe passed {direction} despite the partition")),
                false => evidence.add(
                    count > 0,
                    format!("{count} packets {direction} were dropped, including probes"),
                ),
            }
        }
        self.aim
            .report_selection(&self.nodes, "cut off from the clients", &mut evidence);
        report_lost_probes(missing, &mut evidence);
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        let removed = self.drops.as_mut().map_or(Ok(()), |it| it.remove(arena.network));
        if self.is_active {
            Firewall::find()?.remove(None, FirewallAction::Drop)?;
            self.is_active = false;
        }
        removed
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        evidence_of_healing(arena, Channel::Partitions, "all nodes and the clients")
    }
}
