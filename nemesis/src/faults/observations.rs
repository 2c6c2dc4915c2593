//! The evidence that probes give of impaired links.
//!
//! # Confirmation
//!
//! Numbered datagrams are sent in both directions between all nodes and the harness, on a channel that no other fault
//! affects. Those from the harness reach the same sockets but are never impaired, so they are the control. The link
//! from `a` to `b` is confirmed to be
//! - *delayed* if every datagram arrived, none within the minimum delay, and one from the harness to `b` was faster
//!   than that;
//! - *reordered* if every datagram arrived, at least one after a later one, at least that many packets were held back,
//!   and the control arrived in order in at least one round;
//! - *duplicated* if every datagram arrived, some twice, the duplicates do not exceed the copied packets, and the
//!   control has none;
//! - *corrupted* if some datagrams arrived and some did not, at least as many packets were corrupted, the kernel of `b`
//!   rejected as many for a wrong checksum, the corrupted fraction is within six standard deviations of the requested
//!   one, and the whole control arrived.
//!
//! If a link is undecided, by chance or on a busy machine, more datagrams are sent.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Evidence;
use crate::impair::{Effect, PacketCounts};
use crate::network::{Arrival, Endpoint, ProbeRound};
use crate::node::Node;

/// One direction of a link: the sender and the receiver.
pub(super) type Direction = (Node, Node);

/// The observations of all directions.
#[derive(Debug)]
pub(super) struct Observations {
    effect: Effect,
    directions: BTreeMap<(Endpoint, Endpoint), Seen>,
}

/// The observations of one direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Seen {
    pub(super) arrived: u64,
    pub(super) missing: u64,
    /// The number of probes that arrived after a later one.
    pub(super) overtaken: u64,
    /// The number of rounds that arrived in order.
    pub(super) orderly: u64,
    /// The number of duplicates.
    pub(super) copies: u64,
    /// The minimum and maximum latency.
    pub(super) latency: Option<(Duration, Duration)>,
}

impl Seen {
    fn add(&mut self, sent: u64, arrived: u64, log: &[Arrival]) {
        self.arrived += arrived;
        self.missing += sent.saturating_sub(arrived);
        self.copies += (log.len() as u64).saturating_sub(arrived);
        let (mut latest, mut overtaken) = (0, 0);
        for Arrival { number, latency } in log {
            overtaken += u64::from(*number < latest);
            latest = latest.max(*number);
            let (least, most) = self.latency.unwrap_or((*latency, *latency));
            self.latency = Some((least.min(*latency), most.max(*latency)));
        }
        self.overtaken += overtaken;
        self.orderly += u64::from(overtaken == 0 && !log.is_empty());
    }

    fn came_within(self, time: Duration) -> bool {
        self.latency.is_some_and(|(least, _)| least < time)
    }
}

/// Each method checks one case of the confirmation rule, and returns whether it holds with a description.
impl Seen {
    fn check_delay(self, control: Self, least: Duration) -> (bool, String) {
        let holds = self.arrived > 0 && !self.came_within(least) && control.came_within(least);
        let ms = |time: Duration| time.as_secs_f64() * 1e3;
        let (shortest, longest) = self.latency.unwrap_or_default();
        let usual = control.latency.unwrap_or_default().0;
        let sentence = format!(
            "latency was {:.1} to {:.1} ms, versus {:.1} ms from the harness",
            ms(shortest),
            ms(longest),
            ms(usual)
        );
        (holds, sentence)
    }

    fn check_reordering(
        self,
        control: Self,
        PacketCounts { seen, impaired }: PacketCounts,
    ) -> (bool, String) {
        let holds = self.overtaken > 0 && impaired > 0 && control.orderly > 0;
        let (overtaken, arrived) = (self.overtaken, self.arrived);
        let sentence =
            format!("{overtaken} of {arrived} were reordered, {impaired} of {seen} packets were held back");
        (holds, sentence)
    }

    fn check_duplication(
        self,
        control: Self,
        PacketCounts { seen, impaired }: PacketCounts,
    ) -> (bool, String) {
        let holds = (1..=impaired).contains(&self.copies) && control.copies == 0;
        let (copies, arrived) = (self.copies, self.arrived);
        let sentence =
            format!("{copies} of {arrived} arrived twice, {impaired} of {seen} packets were duplicated");
        (holds, sentence)
    }

    fn check_corruption(self, counts: PacketCounts, refused: u64, percent: u8) -> (bool, String) {
        let (PacketCounts { seen, impaired }, missing, sent) =
            (counts, self.missing, self.arrived + self.missing);
        let was_done = missing <= impaired && missing <= refused && is_share(counts, percent);
        let holds = self.arrived > 0 && missing > 0 && was_done;
        let sentence =
            format!("{missing} of {sent} were rejected, {impaired} of {seen} packets were corrupted");
        (holds, sentence)
    }
}

impl Observations {
    /// Starts with no observations.
    pub(super) fn new(effect: Effect) -> Self {
        Self {
            effect,
            directions: BTreeMap::new(),
        }
    }

    /// Adds the observations of a finished round.
    pub(super) fn take(&mut self, round: &ProbeRound<'_>, nodes: &[Node]) {
        for to in nodes {
            let others = nodes.iter().filter(|from| *from != to);
            for from in others
                .map(|from| Endpoint::Node(*from))
                .chain([Endpoint::Harness])
            {
                let to = Endpoint::Node(*to);
                let seen = self.directions.entry((from, to)).or_default();
                seen.add(round.sent(), round.arrivals(from, to), round.log(from, to));
            }
        }
    }

    fn of(&self, from: Endpoint, to: Node) -> Seen {
        let direction = (from, Endpoint::Node(to));
        self.directions.get(&direction).copied().unwrap_or_default()
    }

    /// Whether more probes could not change the result for this direction.
    pub(super) fn is_decided(&self, (from, to): Direction) -> bool {
        let (seen, control) = (self.of(Endpoint::Node(from), to), self.of(Endpoint::Harness, to));
        match self.effect {
            Effect::Delay(spread) => control.came_within(spread.min_delay()),
            Effect::Reorder(..) => seen.overtaken > 0 && control.orderly > 0,
            Effect::Duplicate(_) => seen.copies > 0,
            Effect::Corrupt(_) => seen.missing > 0 && seen.arrived > 0,
        }
    }

    /// Checks one direction against the confirmation rule of this module. `counts` counts all packets in this direction,
    /// and `refused` all datagrams that the receiver rejected.
    pub(super) fn add_evidence(
        &self,
        (from, to): Direction,
        counts: PacketCounts,
        refused: u64,
        evidence: &mut Evidence,
    ) {
        let (seen, control) = (self.of(Endpoint::Node(from), to), self.of(Endpoint::Harness, to));
        let sent = seen.arrived + seen.missing;
        let what = format!("datagrams from {from} to {to}");
        if control.missing > 0 {
            let lost = control.missing;
            evidence.add(
                false,
                format!("{lost} datagrams from the harness to {to} were lost on an unimpaired link"),
            );
            return;
        }
        if seen.missing > 0 && !matches!(self.effect, Effect::Corrupt(_)) {
            evidence.add(false, format!("{} of {sent} {what} were lost", seen.missing));
            return;
        }
        let (holds, sentence) = match self.effect {
            Effect::Delay(spread) => seen.check_delay(control, spread.min_delay()),
            Effect::Reorder(..) => seen.check_reordering(control, counts),
            Effect::Duplicate(_) => seen.check_duplication(control, counts),
            Effect::Corrupt(percent) => seen.check_corruption(counts, refused, percent),
        };
        evidence.add(holds, format!("{what}: {sentence}"));
    }

    /// Describes a link that is, or may be, still impaired.
    pub(super) fn impairment(&self, nodes: &[Node]) -> Option<String> {
        for (from, to) in self.directions.keys() {
            let &Endpoint::Node(node) = to else { continue };
            let seen = self.of(*from, node);
            let impaired = match self.effect {
                _ if seen.missing > 0 => true,
                Effect::Delay(spread) => !seen.came_within(spread.min_delay()),
                Effect::Reorder(..) => seen.overtaken > 0,
                Effect::Duplicate(_) => seen.copies > 0,
                Effect::Corrupt(_) => false,
            };
            if impaired {
                let what = match self.effect {
                    _ if seen.missing > 0 => "did not all arrive",
                    Effect::Delay(_) => "were still delayed",
                    Effect::Reorder(..) => "arrived out of order",
                    Effect::Duplicate(_) => "arrived twice",
                    Effect::Corrupt(_) => "were corrupted",
                };
                return Some(format!("datagrams from {from} to {to} {what}"));
            }
        }
        (self.directions.is_empty() && !nodes.is_empty()).then(|| "no datagrams were observed".to_owned())
    }
}

/// Whether the affected fraction of the packets is within six standard deviations of `percent`.
fn is_share(PacketCounts { seen, impaired }: PacketCounts, percent: u8) -> bool {
    let share = f64::from(percent) / 100.0;
    let expected = share * seen as f64;
    let deviation = (expected * (1.0 - share)).sqrt();
    (impaired as f64 - expected).abs() <= 6.0 * deviation + 1.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::impair::DelayDistribution;

    const DIRECTION: Direction = (Node(1), Node(2));

    fn ms(time: u64) -> Duration {
        Duration::from_millis(time)
    }

    /// The observations for `sent` datagrams. `arrivals` has their numbers and delays in milliseconds, in arrival
    /// order.
    fn seen(sent: u64, arrivals: &[(u64, u64)]) -> Seen {
        let log: Vec<Arrival> = arrivals
            .iter()
            .map(|(number, latency)| Arrival {
                number: *number,
                latency: ms(*latency),
            })
            .collect();
        let mut numbers: Vec<u64> = arrivals.iter().map(|(number, _)| *number).collect();
        numbers.sort_unstable();
        numbers.dedup();
        let mut seen = Seen::default();
        seen.add(sent, numbers.len() as u64, &log);
        seen
    }

    fn confirmed(effect: Effect, direction: Seen, control: Seen, counts: (u64, u64), refused: u64) -> bool {
        let mut observations = Observations::new(effect);
        let to = Endpoint::Node(DIRECTION.1);
        observations
            .directions
            .insert((Endpoint::Node(DIRECTION.0), to), direction);
        observations.directions.insert((Endpoint::Harness, to), control);
        let (seen, impaired) = counts;
        let mut evidence = Evidence::default();
        observations.add_evidence(DIRECTION, PacketCounts { seen, impaired }, refused, &mut evidence);
        evidence.is_proof()
    }

    #[test]
    fn delay_is_confirmed_only_against_the_control() {
        let effect = Effect::Delay(DelayDistribution::Uniform(ms(40), ms(60)));
        let confirmed = |direction, control| confirmed(effect, direction, control, (2, 2), 0);
        let control = seen(2, &[(1, 0), (2, 90)]);
        assert!(confirmed(seen(2, &[(1, 41), (2, 300)]), control));
        assert!(!confirmed(seen(2, &[(1, 39), (2, 50)]), control), "too early");
        assert!(!confirmed(seen(2, &[(1, 50)]), control), "lost");
        assert!(
            !confirmed(seen(2, &[(1, 50), (2, 50)]), seen(2, &[(1, 50), (2, 60)])),
            "all are slow"
        );
        assert!(!confirmed(seen(2, &[(1, 50), (2, 50)]), seen(2, &[(1, 0)])));
    }

    #[test]
    fn reordering_is_confirmed_only_by_an_overtaken_probe() {
        let confirmed = |direction, control, impaired| {
            confirmed(Effect::Reorder(25, ms(20)), direction, control, (3, impaired), 0)
        };
        let control = seen(3, &[(1, 0), (2, 0), (3, 0)]);
        let mixed = seen(3, &[(1, 0), (3, 0), (2, 20)]);
        assert_eq!(mixed.overtaken, 1);
        assert!(confirmed(mixed, control, 1));
        assert!(!confirmed(mixed, control, 0), "nothing was held back");
        assert!(!confirmed(control, control, 1));
        assert!(!confirmed(mixed, mixed, 1), "all come out of order");
    }

    #[test]
    fn duplication_is_confirmed_only_if_packets_were_copied() {
        let confirmed = |direction, control, impaired| {
            confirmed(Effect::Duplicate(25), direction, control, (9, impaired), 0)
        };
        let control = seen(2, &[(1, 0), (2, 0)]);
        let doubled = seen(2, &[(1, 0), (1, 0), (2, 0)]);
        assert!(confirmed(doubled, control, 1));
        assert!(!confirmed(doubled, control, 0));
        assert!(!confirmed(control, control, 1));
        assert!(!confirmed(doubled, doubled, 1));
    }

    #[test]
    fn corruption_is_confirmed_only_if_packets_were_corrupted_and_rejected() {
        let confirmed = |direction, control, counts, refused| {
            confirmed(Effect::Corrupt(10), direction, control, counts, refused)
        };
        let control = seen(2, &[(1, 0), (2, 0)]);
        let damaged = seen(2, &[(1, 0)]);
        assert!(confirmed(damaged, control, (100, 10), 1));
        assert!(!confirmed(damaged, control, (100, 10), 0), "lost elsewhere");
        assert!(!confirmed(damaged, control, (100, 0), 1), "not done here");
        assert!(!confirmed(damaged, control, (1_000, 500), 1), "not the share");
        assert!(!confirmed(control, control, (100, 10), 1));
        assert!(!confirmed(damaged, damaged, (100, 10), 1));
    }

    #[test]
    fn a_remaining_impairment_is_detected() {
        let left = |effect, direction: Seen| {
            let mut observations = Observations::new(effect);
            let to = Endpoint::Node(DIRECTION.1);
            observations
                .directions
                .insert((Endpoint::Node(DIRECTION.0), to), direction);
            observations.impairment(&[DIRECTION.0, DIRECTION.1]).is_some()
        };
        let intact = seen(2, &[(1, 0), (2, 0)]);
        let delay = Effect::Delay(DelayDistribution::Uniform(ms(40), ms(60)));
        let effects = [
            delay,
            Effect::Reorder(25, ms(20)),
            Effect::Duplicate(25),
            Effect::Corrupt(10),
        ];
        for effect in effects {
            assert!(!left(effect, intact));
            assert!(left(effect, seen(2, &[(1, 0)])));
            assert!(Observations::new(effect).impairment(&[DIRECTION.0]).is_some());
        }
        assert!(left(delay, seen(2, &[(1, 45), (2, 45)])));
        assert!(left(Effect::Reorder(25, ms(20)), seen(2, &[(2, 0), (1, 0)])));
        assert!(left(Effect::Duplicate(25), seen(2, &[(1, 0), (1, 0), (2, 0)])));
    }
}
