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
    /// The size of their packets so far, with the IP headers.
    pub(super) bytes: u64,
    /// The arrival of the last packet, which none may overtake after the delay was lowered.
    last: Option<Instant>,
}

impl Latency {
    /// When a packet that was sent `now` arrives. The probes of faults are exempt, because they measure only their fault.
    pub(super) fn arrival(&mut self, kind: Kind, length: usize, now: Instant) -> Instant {
        if kind.channel.is_some() || !self.sources.contains(&kind.source) {
            return now;
        }
        self.bytes += length as u64;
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
        assert_eq!(latency.arrival(kind(node, None), 60, now), now + delay);
        assert_eq!(latency.arrival(kind(node, Some(Channel::Delays)), 60, now), now);
        assert_eq!(latency.arrival(kind(Ipv4Addr::LOCALHOST, None), 60, now), now);
        latency.delay = Duration::ZERO;
        assert_eq!(latency.arrival(kind(node, None), 40, now), now + delay);
        assert_eq!(latency.bytes, 100);
    }
}
