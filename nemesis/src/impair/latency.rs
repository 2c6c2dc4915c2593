//! A constant delay between the nodes. Unlike a fault, it lasts for the whole run.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use super::packet::Kind;

/// The delay of the packets to one node.
#[derive(Debug, Default)]
pub(super) struct Latency {
    /// The nodes whose packets are delayed and counted. It is empty until a latency is set.
    pub(super) sources: Vec<Ipv4Addr>,
    pub(super) delay: Duration,
    /// The size of their messages so far, with the IP headers. Bare acknowledgements depend on timers, and do not count.
    pub(super) bytes: u64,
    /// The arrival of the last packet, which none may overtake after the delay was lowered.
    last: Option<Instant>,
    /// While messages are delivered in rounds, when the last round began. Later messages wait for the next.
    pub(super) round: Option<Instant>,
    /// When the last message began to wait.
    waiting_since: Option<Instant>,
}

impl Latency {
    fn applies_to(&self, kind: Kind) -> bool {
        kind.channel.is_none() && self.sources.contains(&kind.source)
    }

    /// Counts a packet with data. Returns the current time if it must wait for the next round.
    pub(super) fn add_message(&mut self, kind: Kind, length: usize) -> Option<Instant> {
        if !self.applies_to(kind) {
            return None;
        }
        self.bytes += length as u64;
        self.round.map(|_| *self.waiting_since.insert(Instant::now()))
    }

    /// Begins a round at this time, or ends the rounds. Returns whether a message was waiting.
    pub(super) fn set_round(&mut self, round: Option<Instant>) -> bool {
        let last = std::mem::replace(&mut self.round, round);
        last.is_some() && self.waiting_since >= last
    }

    /// When a packet that was sent `now` arrives. The probes of faults are exempt, because they measure only their fault.
    pub(super) fn arrival(&mut self, kind: Kind, now: Instant) -> Instant {
        if !self.applies_to(kind) {
            return now;
        }

        let arrival = self.last.unwrap_or(now).max(now + self.delay);
        *self.last.insert(arrival)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::Channel;

    #[test]
    fn packets_of_nodes_are_delayed_in_order_and_counted() {
        let (node, now, delay) = (
            Ipv4Addr::new(10, 0, 0, 1),
            Instant::now(),
            Duration::from_millis(20),
        );
        let kind = |source, channel| Kind {
            source,
            destination: node,
            channel,
            header: 20,
            protocol: 6,
        };
        let mut latency = Latency {
            sources: vec![node],
            delay,
            ..Latency::default()
        };
        assert_eq!(latency.arrival(kind(node, None), now), now + delay);
        assert_eq!(latency.arrival(kind(node, Some(Channel::Delays)), now), now);
        assert_eq!(latency.arrival(kind(Ipv4Addr::LOCALHOST, None), now), now);
        latency.delay = Duration::ZERO;
        assert_eq!(latency.arrival(kind(node, None), now), now + delay);
        latency.add_message(kind(node, None), 60);
        latency.add_message(kind(node, Some(Channel::Delays)), 40);
        assert_eq!(latency.bytes, 60);

        assert!(!latency.set_round(Some(Instant::now())));
        assert!(latency.add_message(kind(node, None), 1).is_some());
        let later = Instant::now() + delay;
        assert_eq!(
            [later, later].map(|it| latency.set_round(Some(it))),
            [true, false]
        );
    }
}
