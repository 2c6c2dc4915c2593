//! The classic BPF program that selects the packets to capture, and the parser of their headers.
//!
//! It selects TCP segments between nodes that carry data, or open or close a connection. Bare acknowledgements, which
//! are half of all packets, stay in the kernel.

use std::net::Ipv4Addr;

use nix::libc::{self, sock_filter};

use super::{ConnectionEvent, Segment};
use crate::network::{Channel, HARNESS_ADDRESS, address};
use crate::node::Node;

/// The offsets of fields in an untagged Ethernet frame with IPv4.
const KIND: usize = 12;
const IP: usize = 14;
const IP_LENGTH: usize = IP + 2;
const IP_PROTOCOL: usize = IP + 9;
const IP_FROM: usize = IP + 12;
const IP_TO: usize = IP + 16;
/// The offsets of fields in a TCP header.
const TCP_LENGTH: usize = 12;
const TCP_FLAGS: usize = 13;
const FIN: u8 = 1;
const SYN: u8 = 2;
const RST: u8 = 4;
const ACK: u8 = 16;
/// The capture length: the longest IP header, and the TCP header up to its flags.
const KEPT_BYTES: u32 = 14 + 60 + 14;
const NETWORK: u32 = HARNESS_ADDRESS.to_bits() & !0xff;

/// An instruction whose jump offsets are not yet resolved.
#[derive(Clone, Copy)]
enum Step {
    /// Operates on the accumulator or the index register.
    Do(u32, u32),
    /// Drops the packet unless the comparison holds.
    Require(u32, u32),
    /// Drops the packet if the comparison holds.
    Reject(u32, u32),
    /// Keeps the packet if the comparison holds.
    Accept(u32, u32),
}

/// The program.
pub(super) fn program() -> Vec<sock_filter> {
    use Step::{Accept, Do, Reject, Require};
    use libc::{
        BPF_ABS, BPF_ADD, BPF_ALU, BPF_AND, BPF_B, BPF_H, BPF_IND, BPF_JEQ, BPF_JMP, BPF_JSET, BPF_LD,
        BPF_LDX, BPF_MISC, BPF_MSH, BPF_RSH, BPF_TAX, BPF_W, BPF_X,
    };
    const EQUAL: u32 = BPF_JMP | BPF_JEQ;
    let load = |size: u32, at: usize| Do(BPF_LD | BPF_ABS | size, at as u32);
    // Loads from after the IP header, whose length is in the index register.
    let load_tcp = |size: u32, at: usize| Do(BPF_LD | BPF_IND | size, (IP + at) as u32);
    let probes = Channel::Cuts.port().into();
    let harness = HARNESS_ADDRESS.to_bits();
    let of_node = |at| {
        [
            load(BPF_W, at),
            Reject(EQUAL, harness),
            Do(BPF_ALU | BPF_AND, !0xff),
            Require(EQUAL, NETWORK),
        ]
    };
    let mut steps = vec![
        load(BPF_H, KIND),
        Require(EQUAL, libc::ETH_P_IP as u32),
        load(BPF_B, IP_PROTOCOL),
        Require(EQUAL, libc::IPPROTO_TCP as u32),
    ];
    steps.extend(of_node(IP_FROM));
    steps.extend(of_node(IP_TO));
    steps.extend([
        Do(BPF_LDX | BPF_MSH | BPF_B, IP as u32),
        load_tcp(BPF_H, 0),
        Reject(EQUAL, probes),
        load_tcp(BPF_H, 2),
        Reject(EQUAL, probes),
        load_tcp(BPF_B, TCP_FLAGS),
        Accept(BPF_JMP | BPF_JSET, (FIN | SYN | RST).into()),
        // Drop a segment without payload. The upper half of this byte is the TCP header length, in words.
        load_tcp(BPF_B, TCP_LENGTH),
        Do(BPF_ALU | BPF_RSH, 2),
        Do(BPF_ALU | BPF_AND, 0x3c),
        Do(BPF_ALU | BPF_ADD | BPF_X, 0),
        Do(BPF_MISC | BPF_TAX, 0),
        load(BPF_H, IP_LENGTH),
        Reject(EQUAL | BPF_X, 0),
    ]);
    assemble(&steps)
}

/// Appends the keep and drop exits, and resolves the jumps to them.
fn assemble(steps: &[Step]) -> Vec<sock_filter> {
    let (keep, drop) = (steps.len(), steps.len() + 1);
    let step = |(at, step): (usize, &Step)| {
        let to = |target: usize| (target - at - 1) as u8;
        let (code, k, jt, jf) = match *step {
            Step::Do(code, k) => (code, k, 0, 0),
            Step::Require(code, k) => (code, k, 0, to(drop)),
            Step::Reject(code, k) => (code, k, to(drop), 0),
            Step::Accept(code, k) => (code, k, to(keep), 0),
        };
        let code = code as u16;
        sock_filter { code, jt, jf, k }
    };
    let end = |k| sock_filter {
        code: libc::BPF_RET as u16,
        jt: 0,
        jf: 0,
        k,
    };
    let steps = steps.iter().enumerate().map(step);
    steps.chain([end(KEPT_BYTES), end(0)]).collect()
}

/// Parses the headers of a frame that was sent at `at_ns`. Returns `None` unless it is a TCP segment between nodes.
pub(super) fn parse(frame: &[u8], at_ns: u64) -> Option<Segment> {
    let short = |bytes: &[u8], at: usize| Some(u16::from_be_bytes(bytes.get(at..at + 2)?.try_into().ok()?));
    let is_tcp = *frame.get(IP_PROTOCOL)? == libc::IPPROTO_TCP as u8;
    if short(frame, KIND)? != libc::ETH_P_IP as u16 || !is_tcp {
        return None;
    }
    let ip_bytes = usize::from(frame[IP] & 0xf) * 4;
    let tcp = frame.get(IP + ip_bytes..)?;
    let tcp_bytes = usize::from(*tcp.get(TCP_LENGTH)? >> 4) * 4;
    let flags = *tcp.get(TCP_FLAGS)?;
    let event = match flags & (RST | SYN | FIN) {
        0 => ConnectionEvent::None,
        FIN => ConnectionEvent::Close,
        SYN if flags & ACK == 0 => ConnectionEvent::Connect,
        SYN => ConnectionEvent::Accept,
        _ => ConnectionEvent::Reset,
    };
    Some(Segment {
        at_ns,
        from: node(frame, IP_FROM)?,
        to: node(frame, IP_TO)?,
        ports: (short(tcp, 0)?, short(tcp, 2)?),
        bytes: short(frame, IP_LENGTH)?.saturating_sub((ip_bytes + tcp_bytes) as u16),
        event,
    })
}

/// The node whose address is at offset `at`.
fn node(frame: &[u8], at: usize) -> Option<Node> {
    let octets: [u8; 4] = frame.get(at..at + 4)?.try_into().ok()?;
    let node = Node(octets[3].into());
    let is_node = node.0 > 0 && Ipv4Addr::from(octets) != HARNESS_ADDRESS;
    (is_node && Ipv4Addr::from(octets) == address(node)).then_some(node)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The headers of a frame from n1 to n2 with `payload` bytes of payload.
    fn frame(flags: u8, payload: u16) -> Vec<u8> {
        let mut frame = vec![0; 14 + 20 + 20];
        frame[KIND..IP].copy_from_slice(&0x0800_u16.to_be_bytes());
        frame[IP] = 0x45;
        frame[IP_LENGTH..IP_LENGTH + 2].copy_from_slice(&(40 + payload).to_be_bytes());
        frame[IP_PROTOCOL] = 6;
        frame[IP_FROM..IP_FROM + 4].copy_from_slice(&address(Node(1)).octets());
        frame[IP_TO..IP_TO + 4].copy_from_slice(&address(Node(2)).octets());
        let tcp = IP + 20;
        frame[tcp..tcp + 4].copy_from_slice(&[0x90, 0x01, 0x1b, 0x58]);
        frame[tcp + TCP_LENGTH] = 5 << 4;
        frame[tcp + TCP_FLAGS] = flags;
        frame
    }

    #[test]
    fn a_segment_is_parsed_from_its_headers() {
        let segment = |flags, payload| parse(&frame(flags, payload), 5).unwrap();
        let parsed = segment(ACK, 300);
        assert_eq!(
            (parsed.from, parsed.to, parsed.ports),
            (Node(1), Node(2), (0x9001, 7000))
        );
        assert_eq!(
            (parsed.at_ns, parsed.bytes, parsed.event),
            (5, 300, ConnectionEvent::None)
        );
        for (flags, event) in [
            (SYN, ConnectionEvent::Connect),
            (SYN | ACK, ConnectionEvent::Accept),
            (FIN | ACK, ConnectionEvent::Close),
            (RST | ACK, ConnectionEvent::Reset),
        ] {
            assert_eq!(segment(flags, 0).event, event);
        }
    }

    #[test]
    fn traffic_that_is_not_between_nodes_is_ignored() {
        let mut client_frame = frame(ACK, 9);
        client_frame[IP_FROM + 3] = 254;
        assert_eq!(parse(&client_frame, 0), None);
        let mut datagram = frame(ACK, 9);
        datagram[IP_PROTOCOL] = 17;
        assert_eq!(parse(&datagram, 0), None);
    }

    proptest! {
        #[test]
        fn arbitrary_frames_cause_no_panic(bytes: Vec<u8>, length in 0..54_usize) {
            let _ = (parse(&bytes, 0), parse(&frame(ACK, 9)[..length], 0));
        }
    }
}
