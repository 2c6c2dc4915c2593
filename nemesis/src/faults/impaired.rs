//! Impaired links: packets between nodes are delayed, reordered, duplicated or corrupted.
//!
//! [`super::observations`] has the confirmation rules. After healing, all probes must arrive promptly, in order and
//! exactly once.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::time::{Duration, Instant};

use splitbrain_clock::real;

use super::aim::{choose_links, instead_of_leader};
use super::definition::Definition;
use super::definition::Disruption;
use super::observations::{Direction, Observations};
use super::{Arena, Effects, Evidence, Fault, FaultError, parallel};
use crate::firewall::Firewall;
use crate::host_feature::HostFeature;
use crate::impair::{DelayDistribution, Effect};
use crate::network::{Endpoint, Namespace, Network};
use crate::node::Node;
use crate::rng;
use crate::schedule::FaultKind;
use crate::schedule::LinksVariant;
use crate::schedule::Target;
use crate::schedule::{DelayVariant, FaultSpec, ScheduledFault};

/// How long a packet is held so that others overtake it.
const HELD_BACK: Duration = Duration::from_millis(20);
/// The percentages of packets that are reordered, duplicated and corrupted.
const REORDER_PERCENT: u8 = 25;
const DUPLICATE_PERCENT: u8 = 25;
const CORRUPT_PERCENT: u8 = 10;
/// The maximum number of probes per direction. One in ten is corrupted, so the probability that none is, is one in
/// 10^18.
const DATAGRAMS_MAX: u64 = 400;
/// The maximum number of rounds for a control probe to arrive before the delayed ones.
const DELAY_ROUNDS: u64 = 10;
/// The approximate number of probes per round.
const BATCH: u64 = 800;
/// The timeout of a probe, in addition to its delay. Delivery takes microseconds, except on an overloaded machine.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The number of rounds that may have an unexplained loss, because the kernel can drop a datagram under memory
/// pressure.
const SPARE_ROUNDS: u32 = 2;
/// The polling interval while waiting for probes.
const POLL: Duration = Duration::from_millis(10);
/// The maximum number of attempts to confirm the healing. A busy machine also delays datagrams.
const ATTEMPTS: usize = 10;

pub(super) const DELAY: Definition = Definition {
    name: "delay",
    summary: "packets between nodes are delayed, but stay in order",
    stream: 21,
    disruption: Disruption::Network,
    needs: &[HostFeature::Queues],
    targets: || DelayVariant::ALL.map(Target::Delay).into(),
    build: |fault| Box::new(Impaired::new(fault.clone())),
};

pub(super) const REORDER: Definition = Definition {
    name: "reorder",
    summary: "one in four packets between nodes is delayed and arrives out of order",
    stream: 22,
    disruption: Disruption::Network,
    needs: &[HostFeature::Queues],
    targets: || LinksVariant::ALL.map(Target::Links).into(),
    build: |fault| Box::new(Impaired::new(fault.clone())),
};

pub(super) const DUPLICATE: Definition = Definition {
    name: "duplicate",
    summary: "one in four packets between nodes is duplicated",
    stream: 23,
    disruption: Disruption::Network,
    needs: &[HostFeature::Queues],
    targets: || LinksVariant::ALL.map(Target::Links).into(),
    build: |fault| Box::new(Impaired::new(fault.clone())),
};

pub(super) const CORRUPT: Definition = Definition {
    name: "corrupt",
    summary: "a bit is flipped in one in ten packets between nodes, which checksums detect",
    stream: 24,
    disruption: Disruption::Network,
    needs: &[HostFeature::Queues],
    targets: || LinksVariant::ALL.map(Target::Links).into(),
    build: |fault| Box::new(Impaired::new(fault.clone())),
};

/// Impaired links.
pub(super) struct Impaired {
    scheduled: ScheduledFault,
    effect: Effect,
    leaderless: bool,
    /// The targeted nodes.
    targets: Vec<Node>,
    /// The nodes whose incoming packets are impaired, each with the senders.
    plan: Vec<(Node, Vec<Node>)>,
    /// The number of datagrams that each node had rejected before the fault.
    refused: BTreeMap<Node, u64>,
    is_active: bool,
    has_traffic: bool,
}

impl Impaired {
    pub(super) fn new(scheduled: ScheduledFault) -> Self {
        Self {
            effect: effect(scheduled.variant),
            scheduled,
            leaderless: false,
            targets: Vec::new(),
            plan: Vec::new(),
            refused: BTreeMap::new(),
            is_active: false,
            has_traffic: false,
        }
    }

    fn directions(&self) -> Vec<Direction> {
        let directions = self
            .plan
            .iter()
            .flat_map(|(to, sources)| sources.iter().map(|from| (*from, *to)));
        directions.collect()
    }

    /// Sends probes in all directions, and receives until no more can arrive. If `may_corrupt`, some may be corrupted, and
    /// the nodes' kernels count those. A round with other losses decrements `spare`, and is added to `observations` only
    /// if that is already 0.
    fn observe(
        &self,
        arena: Arena<'_>,
        batch: u64,
        may_corrupt: bool,
        spare: &mut u32,
        observations: &mut Observations,
    ) -> Result<(), FaultError> {
        let network = arena.network;
        let before = refused(network)?;
        let round = network.probe_often(self.effect.channel(), batch);
        let mut round = round.map_err(FaultError::Probe)?;
        let deadline = Instant::now() + self.longest() + real(TIMEOUT);
        loop {
            round.listen(POLL).map_err(FaultError::Probe)?;
            let lacking = |to: &Node| -> u64 {
                let others = network.nodes().iter().filter(|from| *from != to);
                let from = others
                    .map(|from| Endpoint::Node(*from))
                    .chain([Endpoint::Harness]);
                from.map(|from| batch - round.arrivals(from, Endpoint::Node(*to)))
                    .sum()
            };
            let now = if may_corrupt {
                refused(network)?
            } else {
                before.clone()
            };
            let refused = |node: &Node| now[node] - before[node];
            if network.nodes().iter().all(|node| lacking(node) <= refused(node)) {
                break;
            }
            if Instant::now() >= deadline {
                if *spare > 0 {
                    *spare -= 1;
                    return Ok(());
                }
                break;
            }
        }
        // Wait for duplicates, which arrive just after their originals.
        round.listen(POLL).map_err(FaultError::Probe)?;
        observations.take(&round, network.nodes());
        Ok(())
    }

    fn longest(&self) -> Duration {
        match self.effect {
            Effect::Delay(spread) => spread.max_delay(),
            Effect::Reorder(_, time) => time,
            Effect::Duplicate(_) | Effect::Corrupt(_) => Duration::ZERO,
        }
    }

    fn batch(&self, directions: usize) -> u64 {
        match self.effect {
            // One would be enough, and each is delayed.
            Effect::Delay(_) => 5,
            _ => (BATCH / directions.max(1) as u64).clamp(5, 50),
        }
    }
}

impl Fault for Impaired {
    fn is_idle(&self, arena: Arena<'_>) -> Result<bool, FaultError> {
        let has_traffic = |host| arena.network.impairer(host).has_traffic(self.effect.channel());
        Ok(!arena.network.hosts().into_iter().any(has_traffic))
    }

    fn take_effects(&mut self) -> Effects {
        Effects::of_traffic(self.has_traffic)
    }

    fn set_up(&mut self, _arena: Arena<'_>) -> Result<(), FaultError> {
        Ok(Firewall::find().map(|_| ())?)
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let nodes = arena.network.nodes();
        let of_leader = self.scheduled.variant.aims_at_leader();
        (self.targets, self.leaderless) = choose_links(&self.scheduled, of_leader, arena);
        let targets = &self.targets;
        let impaired = |from: &Node, to: &Node| arena.network.affects(targets, *from, *to);
        let sources = |to: &Node| nodes.iter().copied().filter(|from| impaired(from, to)).collect();
        self.plan = nodes.iter().map(|to| (*to, sources(to))).collect();
        self.refused = refused(arena.network)?;
        self.is_active = true;
        let results = parallel::for_each(&arena.network.hosts(), |to| {
            let sources = arena.network.affected_peers(*to, &self.targets);
            // Each node has its own random stream.
            let rng = rng::from_seed_and_stream(self.scheduled.seed, u64::from(to.0));
            Ok(arena.network.impairer(*to).add(self.effect, &sources, rng)?)
        });
        results.into_iter().collect::<Result<Vec<()>, _>>()?;
        Ok(self.targets.clone())
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        let directions = self.directions();
        if directions.is_empty() || !self.is_active {
            evidence.add(false, "no link is impaired".to_owned());
            return Ok(evidence);
        }
        // No probe has been sent yet.
        self.has_traffic = !self.is_idle(arena)?;
        let mut observations = Observations::new(self.effect);
        let batch = self.batch(directions.len());
        let may_corrupt = matches!(self.effect, Effect::Corrupt(_));
        let mut spare = SPARE_ROUNDS;
        let rounds = match self.effect {
            Effect::Delay(_) => DELAY_ROUNDS,
            _ => DATAGRAMS_MAX.div_ceil(batch),
        };
        for _ in 0..rounds {
            self.observe(arena, batch, may_corrupt, &mut spare, &mut observations)?;
            if directions
                .iter()
                .all(|direction| observations.is_decided(*direction))
            {
                break;
            }
        }
        let refused = refused(arena.network)?;
        for (from, to) in directions {
            let source = arena.network.address(from);
            let counts = arena.network.impairer(to).counts(self.effect.channel(), source);
            let refused = refused[&to] - self.refused[&to];
            observations.add_evidence((from, to), counts, refused, &mut evidence);
        }
        if self.leaderless {
            let sentence = instead_of_leader(&self.targets, "given impaired links");
            evidence.sentences.push(sentence);
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        let results = parallel::for_each(&arena.network.hosts(), |to| {
            Ok(arena.network.impairer(*to).remove(self.effect.channel())?)
        });
        // The next call retries any removal that failed.
        let first_error = results.into_iter().collect::<Result<Vec<()>, _>>();
        self.is_active = first_error.is_err();
        first_error.map(|_| ())
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let nodes = arena.network.nodes();
        let batch = self.batch(nodes.len() * nodes.len());
        let mut evidence = Evidence::default();
        let mut objection = None;
        for _ in 0..ATTEMPTS {
            let mut observations = Observations::new(self.effect);
            self.observe(arena, batch, false, &mut 0, &mut observations)?;
            objection = observations.impairment(nodes);
            if objection.is_none() {
                break;
            }
        }
        match objection {
            Some(objection) => evidence.add(false, format!("after healing, {objection}")),
            None => {
                let what = match self.effect {
                    Effect::Delay(_) => "arrived without delay",
                    Effect::Reorder(..) => "arrived in order",
                    Effect::Duplicate(_) => "arrived exactly once",
                    Effect::Corrupt(_) => "arrived intact",
                };
                let sentence = format!("after healing, {batch} of {batch} datagrams {what} on every link");
                evidence.add(true, sentence);
            }
        }
        Ok(evidence)
    }
}

/// What a variant does to packets.
fn effect(variant: FaultSpec) -> Effect {
    let ms = Duration::from_millis;
    match (variant.kind(), variant.target()) {
        (_, Target::Delay(DelayVariant::AllLinks)) => {
            Effect::Delay(DelayDistribution::Uniform(ms(40), ms(60)))
        }
        (_, Target::Delay(DelayVariant::LeaderLinks)) => {
            Effect::Delay(DelayDistribution::Uniform(ms(80), ms(120)))
        }
        (_, Target::Delay(DelayVariant::HeavyTail)) => {
            Effect::Delay(DelayDistribution::Pareto(ms(5), ms(500)))
        }
        (FaultKind::Reorder, _) => Effect::Reorder(REORDER_PERCENT, HELD_BACK),
        (FaultKind::Duplicate, _) => Effect::Duplicate(DUPLICATE_PERCENT),
        (FaultKind::Corrupt, _) => Effect::Corrupt(CORRUPT_PERCENT),
        _ => unreachable!("{variant} impairs no links"),
    }
}

/// The number of datagrams that each node's kernel has rejected, including those with a wrong checksum.
fn refused(network: &Network) -> Result<BTreeMap<Node, u64>, FaultError> {
    let results = parallel::for_each(network.nodes(), |node| {
        udp_errors(network.namespace(*node)).map_err(FaultError::Probe)
    });
    let mut refused = BTreeMap::new();
    for (node, errors) in network.nodes().iter().zip(results) {
        refused.insert(*node, errors?);
    }
    Ok(refused)
}

/// `InErrors` of UDP (proc_net_snmp(5), RFC 4113).
fn udp_errors(namespace: &Namespace) -> io::Result<u64> {
    let text = namespace.run(|| fs::read_to_string("/proc/thread-self/net/snmp"))?;
    parse_udp_errors(&text).ok_or_else(|| io::Error::other("/proc/net/snmp has no UDP error counter"))
}

/// Each protocol has one line of field names, followed by one line of values.
fn parse_udp_errors(text: &str) -> Option<u64> {
    let mut lines = text.lines().filter_map(|line| line.strip_prefix("Udp: "));
    let (names, values) = (lines.next()?, lines.next()?);
    let mut fields = names.split_whitespace().zip(values.split_whitespace());
    fields.find(|(name, _)| *name == "InErrors")?.1.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_udp_are_read_by_their_name() {
        let text = "Tcp: InErrs\nTcp: 9\nUdp: InDatagrams NoPorts InErrors OutDatagrams\nUdp: 5 4 3 2\n";
        assert_eq!(parse_udp_errors(text), Some(3));
        assert_eq!(parse_udp_errors("Udp: InDatagrams\n"), None);
        assert_eq!(parse_udp_errors(""), None);
    }
}
