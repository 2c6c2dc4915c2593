//! Finding the messages in the packets to one node, without knowing the protocol.
//!
//! A message is a UDP datagram, or the new bytes of a TCP connection up to a segment with the PSH flag, which ends each write.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::packet::{Kind, TCP, UDP, UDP_DATA};
use crate::events::{Flow, Packet};
use crate::network::Channel;
use crate::node::Node;

const FIN: u8 = 1;
const SYN: u8 = 2;
const RST: u8 = 4;
const PSH: u8 = 8;
/// More connections than this are forgotten, since some end without a packet.
const FLOWS_MAX: usize = 10_000;

/// The state of the connections to a node.
#[derive(Debug)]
pub(super) struct Messages {
    /// The next sequence number of each flow, and whether a message begins there.
    flows: BTreeMap<Flow, (u32, bool)>,
    /// When each peer last sent a message. One that never did has been idle since the start.
    last: BTreeMap<Node, Instant>,
    start: Instant,
}

impl Messages {
    pub(super) fn new(start: Instant) -> Self {
        Self {
            flows: BTreeMap::new(),
            last: BTreeMap::new(),
            start,
        }
    }

    /// Classifies a packet. Bare acknowledgements are never held, so that the opposite direction of a connection keeps working.
    pub(super) fn classify(&mut self, kind: Kind, bytes: &[u8], now: Instant) -> Option<(Flow, Packet)> {
        let transport = bytes.get(kind.header..)?;
        let short = |at: usize| Some(u16::from_be_bytes(transport.get(at..at + 2)?.try_into().ok()?));
        let flow = Flow {
            from: Node(kind.source.octets()[3].into()),
            to: Node(kind.destination.octets()[3].into()),
            ports: (short(0)?, short(2)?),
        };
        let (len, begins) = match (kind.channel, kind.protocol) {
            (Some(Channel::Holds), _) => return Some((flow, Packet::Probe)),
            (None, UDP) => (transport.len().checked_sub(UDP_DATA)?, true),
            (None, TCP) => {
                let sequence = u32::from_be_bytes(transport.get(4..8)?.try_into().ok()?);
                let (len, flags) = (
                    transport
                        .len()
                        .checked_sub(usize::from(transport.get(12)? >> 4) * 4)?,
                    *transport.get(13)?,
                );
                if flags & SYN != 0 {
                    self.flows.remove(&flow);
                } else if len == 0 && flags & (FIN | RST) == 0 {
                    return None;
                }
                (
                    len,
                    len > 0 && self.advance(flow, sequence, len as u32, flags & PSH != 0),
                )
            }
            _ => return None,
        };
        if !begins {
            return Some((flow, Packet::Other));
        }
        let idle: Duration = now - self.last.insert(flow.from, now).unwrap_or(self.start);
        Some((
            flow,
            Packet::Message {
                bytes: len as u64,
                idle,
            },
        ))
    }

    /// Takes a TCP segment into account. Returns whether it begins a message, which a retransmission does not.
    fn advance(&mut self, flow: Flow, sequence: u32, len: u32, ends_message: bool) -> bool {
        if self.flows.len() >= FLOWS_MAX {
            self.flows.clear();
        }
        let (next, begins) = self.flows.entry(flow).or_insert((sequence, true));
        let end = sequence.wrapping_add(len);
        if end.wrapping_sub(*next).cast_signed() <= 0 {
            return false;
        }
        *next = end;
        std::mem::replace(begins, ends_message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_counts_once_despite_segmentation_and_retransmission() {
        let start = Instant::now();
        let mut messages = Messages::new(start);
        let mut classify = |sequence: u32, len: usize, flags: u8, ms: u64| {
            let mut bytes = vec![0; 40 + len];
            (bytes[0], bytes[9], bytes[15], bytes[19], bytes[32], bytes[33]) =
                (0x45, TCP, 1, 2, 5 << 4, flags);
            bytes[24..28].copy_from_slice(&sequence.to_be_bytes());
            let now = start + Duration::from_millis(ms);
            messages
                .classify(Kind::of(&bytes).unwrap(), &bytes, now)
                .map(|(_, packet)| packet)
        };
        let message = |bytes, ms| {
            Some(Packet::Message {
                bytes,
                idle: Duration::from_millis(ms),
            })
        };
        assert_eq!(classify(u32::MAX - 9, 10, 0, 5), message(10, 5));
        assert_eq!(classify(0, 4, PSH, 6), Some(Packet::Other));
        assert_eq!(classify(0, 4, PSH, 200), Some(Packet::Other));
        assert_eq!(classify(4, 0, 0, 201), None);
        assert_eq!(classify(4, 7, PSH, 205), message(7, 200));
        assert_eq!(classify(11, 0, FIN, 206), Some(Packet::Other));
    }
}
