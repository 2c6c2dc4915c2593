//! Flapping links: they alternate between down and up, for 100 to 400 ms each, like a loose cable or a port that
//! renegotiates. The seed determines the links and the durations.
//!
//! # Confirmation
//!
//! After each transition, a probe datagram is sent in both directions between all nodes. None may pass a link that is
//! down. Each direction of a flapping link must have been observed down at least once, by a rule that counted a drop,
//! and up at least once, by a delivered probe. Every other direction must have delivered a probe.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use rand_chacha::ChaCha8Rng;

use super::firewall_rules::FirewallRules;
use super::partition::{evidence_of_healing, probe};
use super::{Arena, Effects, Evidence, Fault, FaultError, workloads};
use crate::conductor::StopRequest;
use crate::firewall::{Firewall, FirewallAction};
use crate::grudge::{Grudge, flapping_links};
use crate::network::{Channel, Endpoint, Network, ProbeRound};
use crate::node::Node;
use crate::rng;
use crate::schedule::ScheduledFault;

/// The range of the time that links stay down or up, in milliseconds.
const HOLD_MS: (u64, u64) = (100, 400);

/// Links that flap.
pub(super) struct Flapping {
    seed: u64,
    grudge: Grudge,
    worker: Option<(StopRequest, JoinHandle<Flapped>)>,
    links: Option<Links>,
    /// The thread's error, if any.
    failed: Result<(), FaultError>,
    has_traffic: Arc<AtomicBool>,
}

/// The result of the thread: the links, and its error, if any.
type Flapped = (Links, Result<(), FaultError>);

/// The links and their observations.
#[derive(Clone, Debug)]
struct Links {
    drops: FirewallRules,
    seen: Seen,
}

#[derive(Clone, Debug, Default)]
struct Seen {
    grudge: Grudge,
    /// The number of transitions to down, and to up.
    downs: u32,
    ups: u32,
    /// `(by, from)` if `by` dropped packets from `from`.
    down: BTreeSet<(Node, Node)>,
    /// `(from, to)` if a probe was delivered.
    passed: BTreeSet<(Endpoint, Endpoint)>,
    /// `(from, to)` if a probe was delivered while the link was down.
    leaked: BTreeSet<(Node, Node)>,
    /// Whether more packets than the probes were dropped.
    has_traffic: Arc<AtomicBool>,
}

impl Flapping {
    pub(super) fn new(scheduled: &ScheduledFault) -> Self {
        Self {
            seed: scheduled.seed,
            grudge: Grudge::default(),
            worker: None,
            links: None,
            failed: Ok(()),
            has_traffic: Arc::default(),
        }
    }

    /// Stops the thread, and takes ownership of the links.
    fn join(&mut self) {
        if let Some((stop, worker)) = self.worker.take() {
            stop.request();
            match worker.join() {
                Ok((links, failed)) => (self.links, self.failed) = (Some(links), failed),
                Err(panic) => std::panic::resume_unwind(panic),
            }
        }
    }
}

impl Fault for Flapping {
    fn is_idle(&self, _arena: Arena<'_>) -> Result<bool, FaultError> {
        Ok(!self.has_traffic.load(Ordering::Relaxed))
    }

    fn take_effects(&mut self) -> Effects {
        Effects::of_traffic(self.has_traffic.swap(false, Ordering::Relaxed))
    }

    fn set_up(&mut self, _arena: Arena<'_>) -> Result<(), FaultError> {
        Ok(Firewall::find().map(|_| ())?)
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let mut rng = rng::from_seed(self.seed);
        self.grudge = flapping_links(&arena.links(), &mut rng);
        let (with_workloads, _) = workloads::place(&self.grudge, arena, self.seed);
        let drops = FirewallRules::by_grudge(FirewallAction::Sever, &with_workloads, arena.network)?;
        let seen = Seen {
            grudge: self.grudge.clone(),
            downs: 1,
            has_traffic: Arc::clone(&self.has_traffic),
            ..Seen::default()
        };
        let links = self.links.insert(Links { drops, seen });
        links.drops.apply(arena.network)?;
        let (stop, network) = (StopRequest::new(), arena.network.clone());
        let requested = stop.clone();
        let worker = thread::Builder::new().name("flapping".to_owned());
        let moved = links.clone();
        let worker = worker.spawn(move || moved.flap(&network, rng, &requested));
        self.worker = Some((stop, worker.map_err(FaultError::Thread)?));
        Ok(self.grudge.affected_nodes(arena.network.nodes()))
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        self.join();
        std::mem::replace(&mut self.failed, Ok(()))?;
        let mut evidence = Evidence::default();
        match &self.links {
            Some(links) => links.seen.add_evidence(arena.network.nodes(), &mut evidence),
            None => evidence.add(false, "no link flapped".to_owned()),
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        self.join();
        match &mut self.links {
            Some(links) => links.drops.remove(arena.network),
            None => Ok(()),
        }
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        // Observations from before the healing must not confirm a later injection.
        self.links = None;
        evidence_of_healing(arena, Channel::Cuts, "all nodes")
    }
}

impl Links {
    /// Toggles the links until a stop is requested. They are down initially.
    fn flap(mut self, network: &Network, mut rng: ChaCha8Rng, stop: &StopRequest) -> Flapped {
        let mut hold = || Duration::from_millis(rng::between(HOLD_MS.0, HOLD_MS.1, &mut rng));
        let mut stopped = Ok(false);
        while let Ok(false) = stopped {
            stopped = self.keep_down(network, stop, hold());
            if let Ok(false) = stopped {
                // Until a packet is dropped, the links are up only for the probes, so that rare packets do not slip through.
                let has_traffic = self.seen.has_traffic.load(Ordering::Relaxed);
                stopped = self.keep_up(network, stop, hold() * u32::from(has_traffic));
            }
        }
        (self, stopped.map(|_| ()))
    }

    /// Keeps the links down for `hold`. Returns whether a stop was requested.
    fn keep_down(
        &mut self,
        network: &Network,
        stop: &StopRequest,
        hold: Duration,
    ) -> Result<bool, FaultError> {
        let mut round = network.probe(Channel::Cuts).map_err(FaultError::Probe)?;
        let stopped = stop.wait(hold);
        let counts = self.drops.counts(network)?;
        // Reading the counters took longer than a delivery, so any missing datagram was dropped.
        round.receive().map_err(FaultError::Probe)?;
        let seen = &mut self.seen;
        let dropped: u64 = counts.values().map(|count| count.dropped).sum();
        seen.has_traffic
            .fetch_or(dropped > seen.grudge.pairs().count() as u64, Ordering::Relaxed);
        for (by, from) in seen.grudge.pairs() {
            let count = counts.get(&(by, network.address(from)));
            if count.is_some_and(|count| count.dropped > 0) {
                seen.down.insert((by, from));
            }
            if round.arrived(Endpoint::Node(from), Endpoint::Node(by)) {
                seen.leaked.insert((from, by));
            }
        }
        self.seen.note_passed(network.nodes(), &round, false);
        Ok(stopped)
    }

    /// Brings the links up for `hold`, and takes them down again unless a stop was requested. Returns whether it was.
    fn keep_up(&mut self, network: &Network, stop: &StopRequest, hold: Duration) -> Result<bool, FaultError> {
        self.drops.remove(network)?;
        self.seen.ups += 1;
        let stopped = stop.wait(hold);
        for round in probe(network, Channel::Cuts, |_, _| true)?.0 {
            self.seen.note_passed(network.nodes(), &round, true);
        }
        if !stopped {
            self.drops.apply(network)?;
            self.seen.downs += 1;
        }
        Ok(stopped)
    }
}

impl Seen {
    /// Records the directions that delivered a probe. Flapping links count only while they are up.
    fn note_passed(&mut self, nodes: &[Node], round: &ProbeRound<'_>, up: bool) {
        for (from, to) in directions(nodes) {
            let ends = (Endpoint::Node(from), Endpoint::Node(to));
            if (up || !self.grudge.drops(to, from)) && round.arrived(ends.0, ends.1) {
                self.passed.insert(ends);
            }
        }
    }

    /// Checks the observations against the confirmation rule of this module.
    fn add_evidence(&self, nodes: &[Node], evidence: &mut Evidence) {
        let Self { downs, ups, .. } = self;
        for (from, to) in &self.leaked {
            let sentence = format!("a probe from {from} reached {to} while their link was down");
            evidence.add(false, sentence);
        }
        for (from, to) in directions(nodes) {
            let flaps = self.grudge.drops(to, from);
            let passed = self.passed.contains(&(Endpoint::Node(from), Endpoint::Node(to)));
            if flaps && !self.down.contains(&(to, from)) {
                let sentence = format!(
                    "{to} dropped no packets from {from}, although their link went down {downs} times"
                );
                evidence.add(false, sentence);
            } else if !passed && flaps {
                let sentence =
                    format!("no probe from {from} to {to} passed, although their link came up {ups} times");
                evidence.add(false, sentence);
            } else if !passed {
                let sentence =
                    format!("no probe from {from} to {to} passed, although that link was always up");
                evidence.add(false, sentence);
            } else if flaps && from < to {
                let sentence = format!(
                    "the link between {from} and {to} went down {downs} times and came up {ups} times"
                );
                evidence.add(true, sentence);
            }
        }
    }
}

fn directions(nodes: &[Node]) -> impl Iterator<Item = (Node, Node)> {
    let from = nodes.iter().copied();
    from.flat_map(move |from| {
        let others = nodes.iter().copied().filter(move |to| *to != from);
        others.map(move |to| (from, to))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flapping_is_confirmed_only_if_each_direction_was_down_and_up() {
        let (a, b, c) = (Node(1), Node(2), Node(3));
        let nodes = [a, b, c];
        let mut grudge = Grudge::default();
        grudge.cut(a, b);
        let confirmed = |change: &dyn Fn(&mut Seen)| {
            let mut seen = Seen {
                grudge: grudge.clone(),
                down: [(a, b), (b, a)].into(),
                passed: directions(&nodes)
                    .map(|(from, to)| (Endpoint::Node(from), Endpoint::Node(to)))
                    .collect(),
                ..Seen::default()
            };
            change(&mut seen);
            let mut evidence = Evidence::default();
            seen.add_evidence(&nodes, &mut evidence);
            evidence.is_proof()
        };
        let direction = |from, to| (Endpoint::Node(from), Endpoint::Node(to));
        assert!(confirmed(&|_| {}));
        assert!(!confirmed(&|seen| _ = seen.down.remove(&(b, a))));
        assert!(!confirmed(&|seen| _ = seen.passed.remove(&direction(a, b))));
        assert!(!confirmed(&|seen| _ = seen.passed.remove(&direction(c, b))));
        assert!(!confirmed(&|seen| _ = seen.leaked.insert((a, b))));
    }
}
