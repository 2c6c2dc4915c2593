//! Slow links: each node's total traffic to other nodes is limited to 1 Mbit/s, as on a narrow or congested link.
//! Traffic to the harness is not limited.
//!
//! # Confirmation
//!
//! All nodes and the harness send a burst of datagrams to each other at the same time, on a channel that no other fault
//! affects. A token bucket of `b` bytes with a rate `r` passes at most `b + r t` bytes in a time `t`. A node is
//! confirmed to be limited if more of its burst arrived than the initial tokens explain, but at most that bound plus a
//! twentieth for link headers; if packets waited at its bucket; and if the unlimited harness delivered more than twice
//! the bound in the same round. After healing, each node must also deliver more than twice the bound.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use splitbrain_clock::real;

use super::aim::{choose_links, instead_of_leader};
use super::definition::Definition;
use super::definition::Disruption;
use super::firewall_rules::FirewallRules;
use super::{Arena, Effects, Evidence, Fault, FaultError, parallel};
use crate::firewall::Firewall;
use crate::host_feature::HostFeature;
use crate::network::{Channel, Endpoint, NODE_LINK, ProbeRound};
use crate::node::Node;
use crate::schedule::LinksVariant;
use crate::schedule::ScheduledFault;
use crate::schedule::Target;
use crate::shaper::{BURST_BYTES, FIREWALL_ACTION, LATENCY_MS, Shaper};

/// The bandwidth of a slow link, in bits per second.
const BITS_PER_S: u64 = 1_000_000;
/// The payload of a burst's datagram, and its size with the UDP, IPv4 and Ethernet headers, in bytes.
const DATAGRAM_BYTES: usize = 1_000;
const FRAME_BYTES: u64 = DATAGRAM_BYTES as u64 + 8 + 20 + 14;
/// The number of datagrams per direction in a burst. That is about three times the bucket size, even if only one peer
/// is affected.
const TIMES: u64 = 12;
/// The wait ends when this many bytes of a node's burst have arrived.
const ENOUGH_BYTES: u64 = 2 * BURST_BYTES;
/// The approximate size of each node's burst after healing, in bytes. A larger burst tolerates more delay on a busy
/// machine.
const BURST_AFTER_BYTES: u64 = 60_000;
/// A burst is over after this time without an arrival.
const SILENCE: Duration = Duration::from_millis(LATENCY_MS + 50);
/// The longest wait for a burst.
const TIMEOUT: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(20);
/// The maximum number of bursts, because a busy machine can make one inconclusive.
const ATTEMPTS: usize = 6;

pub(super) const SLOW: Definition = Definition {
    name: "slow",
    summary: "bandwidth from each node to the others is limited to 1 Mbit/s",
    stream: 25,
    disruption: Disruption::Network,
    needs: &[HostFeature::Rates],
    targets: || LinksVariant::ALL.map(Target::Links).into(),
    build: |fault| Box::new(Slow::new(fault.clone())),
};

/// Slow links.
pub(super) struct Slow {
    scheduled: ScheduledFault,
    leaderless: bool,
    targets: Vec<Node>,
    /// For each node, the peers to which its traffic is limited.
    plan: Vec<(Node, Vec<Node>)>,
    classified: Option<FirewallRules>,
    /// The nodes that have a bucket.
    limited: Vec<Node>,
    has_traffic: bool,
}

/// The part of one endpoint's burst that arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Carried {
    bytes: u64,
    /// An upper bound on the time from the first send to the last arrival.
    time: Duration,
}

impl Carried {
    /// The number of bytes that a limited link can deliver in that time.
    fn bound(self) -> f64 {
        BURST_BYTES as f64 + BITS_PER_S as f64 / 8.0 * self.time.as_secs_f64()
    }

    fn is_slow(self) -> bool {
        let bytes = self.bytes as f64;
        bytes <= 1.05 * self.bound() && bytes >= 1.5 * BURST_BYTES as f64
    }

    fn is_fast(self) -> bool {
        self.bytes as f64 > 2.0 * self.bound()
    }
}

impl Slow {
    pub(super) fn new(scheduled: ScheduledFault) -> Self {
        Self {
            scheduled,
            leaderless: false,
            targets: Vec::new(),
            plan: Vec::new(),
            classified: None,
            limited: Vec::new(),
            has_traffic: false,
        }
    }
}

impl Fault for Slow {
    fn is_idle(&self, arena: Arena<'_>) -> Result<bool, FaultError> {
        self.classified
            .as_ref()
            .map_or(Ok(true), |rules| rules.is_idle(arena.network))
    }

    fn take_effects(&mut self) -> Effects {
        Effects::of_traffic(self.has_traffic)
    }

    fn set_up(&mut self, _arena: Arena<'_>) -> Result<(), FaultError> {
        Firewall::find()?;
        Ok(Shaper::find().map(|_| ())?)
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let (nodes, shaper) = (&arena.network.ends()[..], Shaper::find()?);
        let of_leader = self.scheduled.variant.aims_at_leader();
        (self.targets, self.leaderless) = choose_links(&self.scheduled, of_leader, arena);
        let targets = &self.targets;
        let slow = |from: &Node, to: &Node| arena.network.affects(targets, *from, *to);
        let receivers = |from: &Node| nodes.iter().copied().filter(|to| slow(from, to)).collect();
        let is_slowed = |from: &Node| nodes.iter().any(|to| slow(from, to));
        let nodes = &Vec::from_iter(nodes.iter().copied().filter(is_slowed))[..];
        self.plan = nodes.iter().map(|from| (*from, receivers(from))).collect();
        // A failed addition may be partly in effect, so it is removed like the others.
        self.limited = nodes.to_vec();
        let results = parallel::for_each(nodes, |node| {
            Ok(shaper.add(Some(arena.network.namespace(*node)), NODE_LINK, BITS_PER_S)?)
        });
        results.into_iter().collect::<Result<Vec<()>, _>>()?;
        let plan = nodes
            .iter()
            .map(|from| (*from, arena.network.affected_peers(*from, targets)));
        let classified = FirewallRules::new(Firewall::find()?, FIREWALL_ACTION, plan.collect());
        self.classified.insert(classified).apply(arena.network)?;
        Ok(self.targets.clone())
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        if self.limited.is_empty() {
            evidence.add(false, "no link is slow".to_owned());
            return Ok(evidence);
        }
        self.has_traffic = !self.is_idle(arena)?;
        let mut seen: BTreeMap<Node, (Carried, Carried)> = BTreeMap::new();
        let mut waited = BTreeMap::new();
        for _ in 0..ATTEMPTS {
            let (mut round, sending) = burst(arena, TIMES)?;
            let enough = |round: &ProbeRound<'_>| {
                let mut bytes = self
                    .plan
                    .iter()
                    .map(|(from, receivers)| carried(round, Endpoint::Node(*from), receivers, sending).bytes);
                bytes.all(|bytes| bytes >= ENOUGH_BYTES)
            };
            follow(&mut round, enough)?;
            let control = carried(&round, Endpoint::Harness, arena.network.nodes(), sending);
            for (from, receivers) in &self.plan {
                let carried = carried(&round, Endpoint::Node(*from), receivers, sending);
                let proves = carried.is_slow() && control.is_fast();
                let known = seen.entry(*from).or_insert((carried, control));
                if proves || !(known.0.is_slow() && known.1.is_fast()) {
                    *known = (carried, control);
                }
            }
            // A busy host can send a burst so slowly that it never fills a bucket.
            waited = waits(arena, &self.limited)?;
            if waited.values().all(|count| *count > 0)
                && seen
                    .values()
                    .all(|(node, control)| node.is_slow() && control.is_fast())
            {
                break;
            }
        }
        for (node, (carried, control)) in seen {
            add_evidence(node, carried, control, waited[&node], &mut evidence);
        }
        if self.leaderless {
            let sentence = instead_of_leader(&self.targets, "given slow links");
            evidence.sentences.push(sentence);
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        let removed = match &mut self.classified {
            Some(classified) => classified.remove(arena.network),
            None => Ok(()),
        };
        let (limited, shaper) = (std::mem::take(&mut self.limited), Shaper::find()?);
        let results = parallel::for_each(&limited, |node| {
            let namespace = Some(arena.network.namespace(*node));
            match shaper.is_shaped(namespace, NODE_LINK)? {
                true => Ok(shaper.remove(namespace, NODE_LINK)?),
                // The injection failed before it created the bucket.
                false => Ok(()),
            }
        });
        let mut first_error = removed;
        for (node, result) in limited.into_iter().zip(results) {
            if let Err(error) = result {
                self.limited.push(node);
                first_error = first_error.and(Err(error));
            }
        }
        first_error
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let nodes = arena.network.nodes();
        let times = BURST_AFTER_BYTES.div_ceil(FRAME_BYTES * nodes.len().max(2) as u64 / 2);
        let mut slow: Vec<(Node, Carried)> = Vec::new();
        for _ in 0..ATTEMPTS {
            let (mut round, sending) = burst(arena, times)?;
            follow(&mut round, |_| false)?;
            let others = |from: Node| nodes.iter().copied().filter(move |to| *to != from);
            let each = nodes.iter().map(|from| {
                let others: Vec<Node> = others(*from).collect();
                (*from, carried(&round, Endpoint::Node(*from), &others, sending))
            });
            slow = each.filter(|(_, carried)| !carried.is_fast()).collect();
            if slow.is_empty() {
                break;
            }
        }
        let mut evidence = Evidence::default();
        for (node, Carried { bytes, time }) in &slow {
            let ms = time.as_millis();
            let sentence =
                format!("after healing, only {bytes} bytes of a burst from {node} arrived in {ms} ms");
            evidence.add(false, sentence);
        }
        if slow.is_empty() {
            let sentence = "after healing, bursts from all nodes arrived faster than the rate limit";
            evidence.add(true, sentence.to_owned());
        }
        Ok(evidence)
    }
}

/// Sends a burst in all directions. Also returns how long sending took.
fn burst<'a>(arena: Arena<'a>, times: u64) -> Result<(ProbeRound<'a>, Duration), FaultError> {
    let start = Instant::now();
    let round = arena.network.probe_with(Channel::Rates, times, DATAGRAM_BYTES);
    Ok((round.map_err(FaultError::Probe)?, start.elapsed()))
}

/// Receives until enough or all datagrams have arrived, or the arrivals stop.
fn follow(round: &mut ProbeRound<'_>, enough: impl Fn(&ProbeRound<'_>) -> bool) -> Result<(), FaultError> {
    let start = Instant::now();
    let (mut count, mut last) = (round.total(), Instant::now());
    while !round.is_complete()
        && !enough(round)
        && last.elapsed() < real(SILENCE)
        && start.elapsed() < real(TIMEOUT)
    {
        round.listen(real(POLL)).map_err(FaultError::Probe)?;
        if round.total() > count {
            (count, last) = (round.total(), Instant::now());
        }
    }
    Ok(())
}

fn carried(round: &ProbeRound<'_>, from: Endpoint, receivers: &[Node], sending: Duration) -> Carried {
    let arrivals = || {
        let logs = receivers.iter().map(|to| round.log(from, Endpoint::Node(*to)));
        logs.flatten()
    };
    let longest = arrivals()
        .map(|arrival| arrival.latency)
        .max()
        .unwrap_or_default();
    Carried {
        bytes: arrivals().count() as u64 * FRAME_BYTES,
        // The kernel limits the rate in real time.
        time: (longest + sending) / splitbrain_clock::speed(),
    }
}

fn waits(arena: Arena<'_>, nodes: &[Node]) -> Result<BTreeMap<Node, u64>, FaultError> {
    let shaper = Shaper::find()?;
    let results = parallel::for_each(nodes, |node| {
        Ok(shaper.waits(Some(arena.network.namespace(*node)), NODE_LINK)?)
    });
    let mut waits = BTreeMap::new();
    for (node, result) in nodes.iter().zip(results) {
        waits.insert(*node, result?.unwrap_or(0));
    }
    Ok(waits)
}

/// Checks one node against the confirmation rule of this module.
fn add_evidence(node: Node, carried: Carried, control: Carried, waits: u64, evidence: &mut Evidence) {
    let Carried { bytes, time } = carried;
    let sentence = format!(
        "a burst of {bytes} bytes from {node} took {} ms, versus {} bytes in {} ms from the harness; the \
         rate limiter of {node} delayed packets {waits} times",
        time.as_millis(),
        control.bytes,
        control.time.as_millis()
    );
    evidence.add(carried.is_slow() && control.is_fast() && waits > 0, sentence);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn carried(bytes: u64, ms: u64) -> Carried {
        Carried {
            bytes,
            time: Duration::from_millis(ms),
        }
    }

    #[test]
    fn a_burst_is_slow_fast_or_inconclusive() {
        // 4,096 bytes at once, and 125 in each millisecond.
        let is = |bytes, ms| (carried(bytes, ms).is_slow(), carried(bytes, ms).is_fast());
        assert_eq!(is(29_000, 200), (true, false));
        assert_eq!(is(29_000, 5), (false, true));
        assert_eq!(
            is(29_000, 150),
            (false, false),
            "faster than the limit, but not by much"
        );
        assert_eq!(is(4_000, 200), (false, false), "too little to tell");
        assert_eq!(is(48_000, 400), (true, false));
    }

    #[test]
    fn a_rate_limit_is_confirmed_only_by_the_control_and_the_bucket() {
        let confirmed = |node, control, waits| {
            let mut evidence = Evidence::default();
            add_evidence(Node(1), node, control, waits, &mut evidence);
            evidence.is_proof()
        };
        assert!(confirmed(carried(29_000, 200), carried(60_000, 3), 9));
        assert!(!confirmed(carried(29_000, 200), carried(60_000, 3), 0));
        assert!(
            !confirmed(carried(29_000, 200), carried(60_000, 400), 9),
            "all is slow"
        );
        assert!(!confirmed(carried(48_000, 3), carried(60_000, 3), 9));
    }
}
