//! Packet impairments, and the decision for each packet. This module performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng as _;

use super::packet::Kind;
use crate::network::Channel;
use crate::rng;

/// An impairment of packets.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Effect {
    /// Delays each packet by a random time, but preserves the order of each peer's packets.
    Delay(DelayDistribution),
    /// Holds this percentage of the packets for this long, so that later ones overtake them.
    Reorder(u8, Duration),
    /// Duplicates this percentage of the packets.
    Duplicate(u8),
    /// Flips a bit in this percentage of the packets.
    Corrupt(u8),
}

/// How delays are distributed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DelayDistribution {
    /// Uniformly between a minimum and a maximum.
    Uniform(Duration, Duration),
    /// By a Pareto distribution of shape 2, from a minimum and capped at a maximum. Half of the delays are below 1.4
    /// times the minimum, and one in a hundred is above ten times.
    Pareto(Duration, Duration),
}

impl DelayDistribution {
    /// The minimum delay.
    #[must_use]
    pub fn min_delay(self) -> Duration {
        match self {
            Self::Uniform(least, _) | Self::Pareto(least, _) => least,
        }
    }

    /// The maximum delay.
    #[must_use]
    pub fn max_delay(self) -> Duration {
        match self {
            Self::Uniform(_, most) | Self::Pareto(_, most) => most,
        }
    }

    fn sample(self, rng: &mut ChaCha8Rng) -> Duration {
        match self {
            Self::Uniform(least, most) => {
                let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
                Duration::from_micros(rng::between(micros(least), micros(most), rng))
            }
            Self::Pareto(least, most) => {
                // Uniform from 0 up to but excluding 1, with the 53 bits of a float's mantissa.
                let uniform = (rng.next_u64() >> 11) as f64 / (1_u64 << 53) as f64;
                least.mul_f64((1.0 - uniform).sqrt().recip().min(1e6)).min(most)
            }
        }
    }
}

impl Effect {
    /// The probe channel that observes it. Probes of other channels are unaffected.
    #[must_use]
    pub fn channel(self) -> Channel {
        match self {
            Self::Delay(_) => Channel::Delays,
            Self::Reorder(..) => Channel::Orders,
            Self::Duplicate(_) => Channel::Copies,
            Self::Corrupt(_) => Channel::Corruptions,
        }
    }
}

/// The packet counters for one peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PacketCounts {
    /// The packets received.
    pub seen: u64,
    /// The packets that were impaired.
    pub impaired: u64,
}

/// The impairments of one packet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Decision {
    /// When it is released.
    pub(super) release: Instant,
    /// Whether it is duplicated.
    pub(super) copy: bool,
    /// Which bit of it is flipped, if any.
    pub(super) flip: Option<u64>,
}

/// An active effect on the packets from some peers.
#[derive(Debug)]
pub(super) struct Applied {
    pub(super) effect: Effect,
    sources: BTreeSet<Ipv4Addr>,
    rng: ChaCha8Rng,
    pub(super) counts_by_source: BTreeMap<Ipv4Addr, PacketCounts>,
    /// The release time of each peer's last packet, which no later one may overtake.
    last: BTreeMap<Ipv4Addr, Instant>,
}

impl Applied {
    pub(super) fn new(effect: Effect, sources: &[Ipv4Addr], rng: ChaCha8Rng) -> Self {
        Self {
            effect,
            sources: sources.iter().copied().collect(),
            rng,
            counts_by_source: BTreeMap::new(),
            last: BTreeMap::new(),
        }
    }

    fn applies(&self, kind: Kind) -> bool {
        let is_seen = kind
            .channel
            .is_none_or(|channel| channel == self.effect.channel());
        is_seen && self.sources.contains(&kind.source)
    }

    fn add_to(&mut self, decision: &mut Decision, kind: Kind) {
        let counts = self.counts_by_source.entry(kind.source).or_default();
        counts.seen += 1;
        let mut selects = |percent: u8| rng::below(100, &mut self.rng) < u64::from(percent);
        let is_impaired = match self.effect {
            Effect::Delay(distribution) => {
                let last = self.last.entry(kind.source).or_insert(decision.release);
                *last = (*last).max(decision.release + distribution.sample(&mut self.rng));
                decision.release = *last;
                true
            }
            Effect::Reorder(percent, time) => {
                let is_selected = selects(percent);
                if is_selected {
                    decision.release += time;
                }
                is_selected
            }
            Effect::Duplicate(percent) => {
                decision.copy = selects(percent);
                decision.copy
            }
            Effect::Corrupt(percent) => {
                let is_selected = selects(percent);
                decision.flip = is_selected.then(|| self.rng.next_u64());
                is_selected
            }
        };
        counts.impaired += u64::from(is_impaired);
    }
}

/// Decides on a packet that arrived at `now`. All active effects apply.
pub(super) fn decide(effects: &mut [Applied], kind: Kind, now: Instant) -> Decision {
    let mut decision = Decision {
        release: now,
        copy: false,
        flip: None,
    };
    for applied in effects.iter_mut().filter(|applied| applied.applies(kind)) {
        applied.add_to(&mut decision, kind);
    }
    decision
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: [u8; 4] = [10, 77, 0, 1];

    fn kind(from: [u8; 4], port: u16) -> Kind {
        let mut packet = vec![0; 28];
        (packet[0], packet[9]) = (0x45, 17);
        packet[12..16].copy_from_slice(&from);
        packet[22..24].copy_from_slice(&port.to_be_bytes());
        Kind::of(&packet).unwrap()
    }

    fn applied(effect: Effect) -> Applied {
        Applied::new(effect, &[PEER.into()], rng::from_seed(1))
    }

    /// The delays of `count` packets that arrive one millisecond apart.
    fn releases(effect: Effect, count: u64) -> Vec<(Duration, Decision)> {
        let (start, mut effects) = (Instant::now(), [applied(effect)]);
        (0..count)
            .map(|number| {
                let now = start + Duration::from_millis(number);
                let decision = decide(&mut effects, kind(PEER, 9), now);
                (decision.release - now, decision)
            })
            .collect()
    }

    #[test]
    fn delays_are_bounded_and_preserve_the_order() {
        let ms = Duration::from_millis;
        for distribution in [
            DelayDistribution::Uniform(ms(40), ms(60)),
            DelayDistribution::Pareto(ms(5), ms(500)),
        ] {
            let releases = releases(Effect::Delay(distribution), 2_000);
            assert!(
                releases
                    .iter()
                    .all(|(delay, _)| (distribution.min_delay()..=distribution.max_delay()).contains(delay))
            );
            assert!(releases.is_sorted_by_key(|(_, decision)| decision.release));
            let shortest = releases.iter().map(|(delay, _)| *delay).min();
            let longest = releases.iter().map(|(delay, _)| *delay).max();
            assert!(longest > shortest);
        }
    }

    #[test]
    fn half_of_a_heavy_tail_is_short_and_some_is_long() {
        let ms = Duration::from_millis;
        let distribution = DelayDistribution::Pareto(ms(5), ms(500));
        let mut rng = rng::from_seed(3);
        let mut delays: Vec<Duration> = (0..10_000).map(|_| distribution.sample(&mut rng)).collect();
        delays.sort();
        assert!((ms(6)..ms(8)).contains(&delays[5_000]), "{:?}", delays[5_000]);
        assert!((ms(40)..ms(60)).contains(&delays[9_900]), "{:?}", delays[9_900]);
    }

    #[test]
    fn the_impaired_fraction_is_the_requested_one() {
        let percents = [
            Effect::Reorder(25, Duration::from_millis(20)),
            Effect::Duplicate(25),
            Effect::Corrupt(25),
        ];
        for effect in percents {
            let is_impaired = |(delay, decision): &(Duration, Decision)| {
                !delay.is_zero() || decision.copy || decision.flip.is_some()
            };
            let impaired = releases(effect, 4_000)
                .iter()
                .filter(|seen| is_impaired(seen))
                .count();
            assert!((850..1_150).contains(&impaired), "{effect:?}: {impaired}");
        }
    }

    #[test]
    fn effects_ignore_other_peers_and_other_probe_channels() {
        let now = Instant::now();
        let mut effects = [applied(Effect::Duplicate(100))];
        let mut copies = |kind| decide(&mut effects, kind, now).copy;
        assert!(copies(kind(PEER, 9)));
        assert!(copies(kind(PEER, Channel::Copies.port())));
        assert!(!copies(kind(PEER, Channel::Partitions.port())));
        assert!(!copies(kind(PEER, Channel::Delays.port())));
        assert!(!copies(kind([10, 77, 0, 254], 9)));
        let counts = effects[0].counts_by_source[&Ipv4Addr::from(PEER)];
        assert_eq!(counts, PacketCounts { seen: 2, impaired: 2 });
    }

    #[test]
    fn concurrent_effects_are_all_applied() {
        let (now, ms) = (Instant::now(), Duration::from_millis);
        let mut effects = [
            applied(Effect::Delay(DelayDistribution::Uniform(ms(10), ms(10)))),
            applied(Effect::Reorder(100, ms(20))),
            applied(Effect::Duplicate(100)),
            applied(Effect::Corrupt(100)),
        ];
        let decision = decide(&mut effects, kind(PEER, 9), now);
        assert_eq!(decision.release, now + ms(30));
        assert!(decision.copy && decision.flip.is_some());
    }
}
