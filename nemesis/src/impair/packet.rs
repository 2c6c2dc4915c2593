//! Parsing the headers of an IPv4 packet (RFC 791), and corrupting a packet.

use std::net::Ipv4Addr;
use std::ops::Range;

use crate::network::Channel;

pub(super) const TCP: u8 = 6;
pub(super) const UDP: u8 = 17;
/// The offsets of the length field and of the data in a UDP datagram (RFC 768).
const UDP_LENGTH: Range<usize> = 4..6;
pub(super) const UDP_DATA: usize = 8;

/// The addresses and protocol of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Kind {
    pub(super) source: Ipv4Addr,
    pub(super) destination: Ipv4Addr,
    /// The channel that it probes for, if it is a probe.
    pub(super) channel: Option<Channel>,
    /// Where its transport header begins.
    pub(super) header: usize,
    pub(super) protocol: u8,
}

impl Kind {
    /// Returns `None` unless the packet has a complete IPv4 header.
    pub(super) fn of(packet: &[u8]) -> Option<Self> {
        let first = *packet.first()?;
        let header = usize::from(first & 0xf) * 4;
        if first >> 4 != 4 || header < 20 || packet.len() < header {
            return None;
        }
        let address = |at: usize| Ipv4Addr::new(packet[at], packet[at + 1], packet[at + 2], packet[at + 3]);
        let protocol = packet[9];
        let port = |at: usize| {
            let bytes = packet.get(header + at..header + at + 2)?;
            Some(u16::from_be_bytes(bytes.try_into().ok()?))
        };
        let channel = match protocol {
            UDP => Channel::ALL
                .into_iter()
                .find(|channel| port(2) == Some(channel.port())),
            TCP => {
                let cuts = Some(Channel::Cuts.port());
                (port(0) == cuts || port(2) == cuts).then_some(Channel::Cuts)
            }
            _ => None,
        };
        Some(Self {
            source: address(12),
            destination: address(16),
            channel,
            header,
            protocol,
        })
    }

    /// Flips the bit that `random` selects among those covered by the TCP or UDP checksum, which always detects it. UDP's
    /// checksum field is excluded, because zero means that there is no checksum. So are its ports, because the kernel
    /// verifies the checksum on read, and a wrong port may have no reader. Returns whether a bit was flipped.
    pub(super) fn flip_bit(self, packet: &mut [u8], random: u64) -> bool {
        if !matches!(self.protocol, TCP | UDP) {
            return false;
        }
        let may_flip = |at: &usize| {
            let place = at - self.header;
            self.protocol != UDP || UDP_LENGTH.contains(&place) || place >= UDP_DATA
        };
        let places: Vec<usize> = (self.header..packet.len()).filter(may_flip).collect();
        if places.is_empty() {
            return false;
        }
        let bit = random % (8 * places.len() as u64);
        packet[places[(bit / 8) as usize]] ^= 1 << (bit % 8);
        true
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn packet(protocol: u8, ports: [u16; 2], data: &[u8]) -> Vec<u8> {
        let mut packet = vec![0; 20];
        packet[0] = 0x45;
        packet[9] = protocol;
        packet[12..20].copy_from_slice(&[10, 77, 0, 1, 10, 77, 0, 2]);
        for port in ports {
            packet.extend(port.to_be_bytes());
        }
        packet.extend([0; 4]);
        packet.extend(data);
        packet
    }

    #[test]
    fn probes_are_distinguished_from_other_packets() {
        let channel = |protocol, ports| Kind::of(&packet(protocol, ports, b"?")).unwrap().channel;
        let (partitions, cuts) = (Channel::Partitions.port(), Channel::Cuts.port());
        assert_eq!(channel(UDP, [partitions, partitions]), Some(Channel::Partitions));
        assert_eq!(channel(UDP, [partitions, 9]), None);
        assert_eq!(channel(TCP, [partitions, partitions]), None);
        assert_eq!(channel(TCP, [9, cuts]), Some(Channel::Cuts));
        assert_eq!(channel(TCP, [cuts, 9]), Some(Channel::Cuts));
        assert_eq!(channel(1, [cuts, cuts]), None);
        let kind = Kind::of(&packet(TCP, [9, 9], b"")).unwrap();
        assert_eq!(kind.source, Ipv4Addr::new(10, 77, 0, 1));
        assert_eq!(kind.destination, Ipv4Addr::new(10, 77, 0, 2));
    }

    proptest! {
        #[test]
        fn one_bit_is_flipped_outside_the_protected_headers(random: u64, data: Vec<u8>, udp: bool) {
            let original = packet(if udp { UDP } else { TCP }, [1, 2], &data);
            let mut flipped = original.clone();
            prop_assert!(Kind::of(&original).unwrap().flip_bit(&mut flipped, random));
            let bits: u32 = original.iter().zip(&flipped).map(|(a, b)| (a ^ b).count_ones()).sum();
            prop_assert_eq!(bits, 1);
            prop_assert_eq!(&original[..20], &flipped[..20]);
            prop_assert!(!udp || original[20..24] == flipped[20..24] && original[26..28] == flipped[26..28]);
        }

        #[test]
        fn arbitrary_packets_cause_no_panic(bytes: Vec<u8>, random: u64) {
            if let Some(kind) = Kind::of(&bytes) {
                let mut bytes = bytes.clone();
                let _ = kind.flip_bit(&mut bytes, random);
            }
        }
    }
}
