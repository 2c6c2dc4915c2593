//! Packet loss: nodes drop each packet from other nodes independently, with a fixed probability.
//!
//! # Confirmation
//!
//! Probe datagrams are sent in both directions between all nodes, on a channel that no other fault affects, while
//! rules count received and dropped packets. Loss from `a` to `b` is confirmed if
//! 1. some datagrams from `a` to `b` arrived and some did not,
//! 2. the rule at `b` dropped at least as many packets as datagrams are missing, so that it explains every loss,
//! 3. the fraction that it dropped is within six standard deviations of the requested one.
//!
//! If a direction has no loss by chance, more datagrams are sent. After healing, all must arrive.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splitbrain_clock::real;

use super::aim::{find_leaders, instead_of_leader, leader_timeout};
use super::definition::Definition;
use super::definition::Disruption;
use super::definition::unlisted;
use super::firewall_rules::FirewallRules;
use super::{Arena, Effects, Evidence, Fault, FaultError};
use crate::firewall::{Count, Firewall, FirewallAction};
use crate::host_feature::HostFeature;
use crate::network::{Channel, Endpoint, Network};
use crate::node::Node;
use crate::schedule::Target;
use crate::schedule::{LossVariant, ScheduledFault};

/// The maximum number of probes per direction. At a loss of one in ten, the probability that none is lost is one in
/// 10^18.
const DATAGRAMS_MAX: u64 = 400;
/// The approximate number of probes that are sent before the counters are read.
const BATCH: u64 = 1_000;
/// The timeout of probes that should arrive. Delivery takes microseconds, except on an overloaded machine.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The number of attempts to deliver a whole batch after healing. The kernel can drop a datagram under memory
/// pressure.
const ATTEMPTS: usize = 3;

pub(super) const LOSS: Definition = Definition {
    name: "loss",
    summary: "packet loss between nodes",
    stream: 3,
    disruption: Disruption::Network,
    needs: &[HostFeature::Losses],
    targets: || LossVariant::ALL.map(Target::Loss).into(),
    build: |fault| match fault.variant.target() {
        Target::Loss(variant) => Box::new(Loss::new(variant, fault)),
        _ => unlisted(fault),
    },
};

/// A packet loss fault.
pub(super) struct Loss {
    variant: LossVariant,
    /// The targets, if the schedule names them.
    named: Vec<Node>,
    leader_timeout: Duration,
    /// Whether the fault targets the leader, but none was known.
    leaderless: bool,
    /// The directions that lose packets.
    directions: BTreeSet<Direction>,
    losses: Option<FirewallRules>,
    has_traffic: bool,
}

/// The outcome of the probes in one direction.
#[derive(Clone, Copy, Debug, Default)]
struct Sent {
    arrived: u64,
    missing: u64,
}

/// One direction of a link: the sender and the receiver.
type Direction = (Node, Node);

impl Loss {
    pub(super) fn new(variant: LossVariant, scheduled: &ScheduledFault) -> Self {
        Self {
            variant,
            named: scheduled.nodes.clone(),
            leader_timeout: leader_timeout(scheduled),
            leaderless: false,
            directions: BTreeSet::new(),
            losses: None,
            has_traffic: false,
        }
    }

    /// Chooses the nodes whose packets are dropped.
    fn targets(&mut self, arena: Arena<'_>) -> Vec<Node> {
        let nodes = arena.network.targets();
        match self.variant {
            _ if !self.named.is_empty() => self.named.clone(),
            LossVariant::All10Percent | LossVariant::All30Percent => nodes.to_vec(),
            LossVariant::Leader30Percent => {
                let leaders = find_leaders(arena, nodes, self.leader_timeout);
                self.leaderless = leaders.is_empty();
                if leaders.is_empty() {
                    nodes[..1].to_vec()
                } else {
                    leaders
                }
            }
        }
    }

    /// The counters of the rule for each lossy direction.
    fn counts(&self, network: &Network) -> Result<BTreeMap<Direction, Count>, FaultError> {
        let by_address = match &self.losses {
            Some(losses) => losses.counts(network)?,
            None => BTreeMap::new(),
        };
        let count = |(from, by): &Direction| by_address.get(&(*by, network.address(*from))).copied();
        let counts = self
            .directions
            .iter()
            .map(|direction| (*direction, count(direction).unwrap_or_default()));
        Ok(counts.collect())
    }
}

impl Fault for Loss {
    fn is_idle(&self, arena: Arena<'_>) -> Result<bool, FaultError> {
        self.losses
            .as_ref()
            .map_or(Ok(true), |rules| rules.is_idle(arena.network))
    }

    fn take_effects(&mut self) -> Effects {
        Effects::of_traffic(self.has_traffic)
    }

    fn set_up(&mut self, _arena: Arena<'_>) -> Result<(), FaultError> {
        Ok(Firewall::find().map(|_| ())?)
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let (nodes, targets) = (arena.network.nodes(), self.targets(arena));
        let pairs = nodes.iter().flat_map(|from| nodes.iter().map(|by| (*from, *by)));
        self.directions = pairs
            .filter(|(from, by)| arena.network.affects(&targets, *from, *by))
            .collect();
        let with_sources = |by: Node| (by, arena.network.affected_peers(by, &targets));
        let plan = arena.network.hosts().into_iter().map(with_sources).collect();
        let action = FirewallAction::DropFraction(self.variant.percent());
        let losses = FirewallRules::new(Firewall::find()?, action, plan);
        self.losses.insert(losses).apply(arena.network)?;
        Ok(targets)
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        self.has_traffic = !self.is_idle(arena)?;
        let mut evidence = Evidence::default();
        let mut sent: BTreeMap<Direction, Sent> = BTreeMap::new();
        let mut counts = BTreeMap::new();
        let batch = batch(self.directions.len());
        for _ in 0..DATAGRAMS_MAX.div_ceil(batch) {
            let round = arena.network.probe_often(Channel::Losses, batch);
            let mut round = round.map_err(FaultError::Probe)?;
            counts = self.counts(arena.network)?;
            // Reading the counters took longer than a delivery, so any missing datagram was lost.
            round.receive().map_err(FaultError::Probe)?;
            for (from, to) in &self.directions {
                let arrived = round.arrivals(Endpoint::Node(*from), Endpoint::Node(*to));
                let sent = sent.entry((*from, *to)).or_default();
                sent.arrived += arrived;
                sent.missing += batch.saturating_sub(arrived);
            }
            let is_decided = |direction: &Direction| {
                sent[direction].arrived > 0 && sent[direction].missing > 0 && counts[direction].dropped > 0
            };
            if self.directions.iter().all(is_decided) {
                break;
            }
        }
        for direction in &self.directions {
            add_evidence(
                *direction,
                sent[direction],
                counts[direction],
                self.variant.percent(),
                &mut evidence,
            );
        }
        if self.leaderless {
            let done = "targeted with packet loss";
            evidence
                .sentences
                .push(instead_of_leader(&arena.network.targets()[..1], done));
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        match &mut self.losses {
            Some(losses) => losses.remove(arena.network),
            None => Ok(()),
        }
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let count = arena.network.nodes().len();
        let batch = batch(count * count);
        let mut evidence = Evidence::default();
        let mut lossy = Vec::new();
        for _ in 0..ATTEMPTS {
            let round = arena.network.probe_often(Channel::Losses, batch);
            lossy = round
                .and_then(|mut round| round.wait(|_, _| true, real(TIMEOUT)))
                .map_err(FaultError::Probe)?;
            if lossy.is_empty() {
                evidence.add(
                    true,
                    format!("after healing, {batch} of {batch} datagrams arrived on every link"),
                );
                break;
            }
        }
        for (from, to) in lossy {
            let sentence = format!("datagrams from {from} to {to} were lost after healing");
            evidence.add(false, sentence);
        }
        Ok(evidence)
    }
}

/// The number of probes per direction before the counters are read.
fn batch(directions: usize) -> u64 {
    (BATCH / directions.max(1) as u64).clamp(5, 50)
}

/// Checks one direction against the confirmation rule of this module.
fn add_evidence((from, to): Direction, sent: Sent, count: Count, percent: u8, evidence: &mut Evidence) {
    let Sent { arrived, missing } = sent;
    let Count { seen, dropped, .. } = count;
    let share = f64::from(percent) / 100.0;
    let expected = share * seen as f64;
    let deviation = (expected * (1.0 - share)).sqrt();
    if missing == 0 || arrived == 0 {
        let total = arrived + missing;
        evidence.add(
            false,
            format!("{arrived} of {total} datagrams from {from} reached {to}, expected partial loss"),
        );
    } else if missing > dropped {
        let sentence =
            format!("{missing} datagrams from {from} to {to} were lost, but {to} dropped only {dropped}");
        evidence.add(false, sentence);
    } else if (dropped as f64 - expected).abs() > 6.0 * deviation + 1.0 {
        let sentence = format!("{to} lost {dropped} of {seen} packets from {from}, expected {percent} %");
        evidence.add(false, sentence);
    } else {
        evidence.add(true, format!("{to} lost {dropped} of {seen} packets from {from}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loss_is_confirmed_only_if_the_rule_dropped_the_requested_fraction() {
        let confirmed = |arrived, missing, seen, dropped| {
            let mut evidence = Evidence::default();
            let direction = (Node(2), Node(1));
            add_evidence(
                direction,
                Sent { arrived, missing },
                Count {
                    seen,
                    dropped,
                    dropped_to: 0,
                },
                10,
                &mut evidence,
            );
            evidence.is_proof()
        };
        assert!(confirmed(44, 6, 1_000, 100));
        assert!(confirmed(44, 6, 50, 6));
        assert!(!confirmed(50, 0, 1_000, 100), "no datagram was lost");
        assert!(!confirmed(0, 50, 1_000, 100), "none arrived");
        assert!(!confirmed(44, 6, 1_000, 5), "something else lost them");
        assert!(!confirmed(44, 6, 1_000, 300), "three in ten");
        assert!(!confirmed(44, 6, 10_000, 700), "seven in a hundred");
    }
}
