//! A client of `nfnetlink_queue`, through which the kernel passes packets and waits for a verdict on each.
//!
//! The few messages that are needed are encoded here (linux/netfilter/nfnetlink_queue.h). No crate for this protocol
//! can read with a timeout, which holding packets requires.
//!
//! Unread packets pass: by the rule's bypass option while no socket is bound, and by the fail-open flag while the
//! queue is full.

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{MsgFlags, SockProtocol, recv, setsockopt, sockopt};

use crate::netlink::{self, aligned, attribute, parse_error, parse_message};

/// linux/netfilter/nfnetlink.h
const SUBSYSTEM_QUEUE: u16 = 3;
/// linux/netfilter/nfnetlink_queue.h: message types.
const MSG_PACKET: u16 = 0;
const MSG_VERDICT: u16 = 1;
const MSG_CONFIG: u16 = 2;
/// Attributes of a configuration.
const CFG_CMD: u16 = 1;
const CFG_PARAMS: u16 = 2;
const CFG_QUEUE_MAXLEN: u16 = 3;
const CFG_MASK: u16 = 4;
const CFG_FLAGS: u16 = 5;
/// Their values.
const CMD_BIND: u8 = 1;
const COPY_PACKET: u8 = 2;
const FLAG_FAIL_OPEN: u32 = 1;
/// Attributes of a packet and of a verdict.
const ATTR_PACKET_HDR: u16 = 1;
const ATTR_VERDICT_HDR: u16 = 2;
const ATTR_PAYLOAD: u16 = 10;
/// linux/netfilter.h
const NF_DROP: u32 = 0;
const NF_ACCEPT: u32 = 1;
/// The size of `nfgenmsg`, which starts the body of every netfilter message.
const FAMILY_BYTES: usize = 4;
/// The capacity of the queue, which is a few seconds of a busy cluster's traffic. Further packets pass immediately.
const PACKETS_MAX: u32 = 16_384;
/// Enough for the largest IP packet and its attributes.
const BUFFER_BYTES: usize = 0x1_0000 + 4_096;
/// The size of the socket's receive buffer. The kernel may allow less.
const SOCKET_BYTES: usize = 4 << 20;

/// A packet of the queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Queued {
    /// The kernel's ID for it.
    pub(super) id: u32,
    /// From its IP header on.
    pub(super) payload: Vec<u8>,
}

/// A bound queue. Packets that are still held are lost once it is dropped.
#[derive(Debug)]
pub(super) struct Queue {
    socket: OwnedFd,
    number: u16,
    buffer: Vec<u8>,
}

impl Queue {
    /// Binds the queue `number` in the network namespace of the calling thread.
    ///
    /// # Errors
    /// If the kernel has no such queues, or another socket has bound this one.
    pub(super) fn bind(number: u16) -> io::Result<Self> {
        let socket = netlink::open(SockProtocol::NetlinkNetFilter)?;
        // The kernel may cap the size. If the buffer is full, packets pass.
        let _ = setsockopt(&socket, sockopt::RcvBuf, &SOCKET_BYTES);
        let mut queue = Self {
            socket,
            number,
            buffer: vec![0; BUFFER_BYTES],
        };
        queue.configure(CFG_CMD, &[CMD_BIND, 0, 0, 0])?;
        let range = 0xffff_u32.to_be_bytes();
        queue.configure(CFG_PARAMS, &[&range[..], &[COPY_PACKET]].concat())?;
        queue.configure(CFG_QUEUE_MAXLEN, &PACKETS_MAX.to_be_bytes())?;
        let fail_open = attribute(CFG_FLAGS, &FLAG_FAIL_OPEN.to_be_bytes());
        let mask = attribute(CFG_MASK, &FLAG_FAIL_OPEN.to_be_bytes());
        queue.send_config(&[fail_open, mask].concat())?;
        Ok(queue)
    }

    /// The next packet, if there is one.
    ///
    /// # Errors
    /// If the socket fails.
    pub(super) fn next(&mut self) -> io::Result<Option<Queued>> {
        loop {
            match recv(self.socket.as_raw_fd(), &mut self.buffer, MsgFlags::MSG_DONTWAIT) {
                Ok(length) => {
                    if let Some(queued) = parse_packet(&self.buffer[..length]) {
                        return Ok(Some(queued));
                    }
                }
                Err(Errno::EAGAIN) => return Ok(None),
                // The buffer overflowed, and some packets passed.
                Err(Errno::EINTR | Errno::ENOBUFS) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
    }

    /// Releases a packet unchanged.
    ///
    /// # Errors
    /// If the kernel rejects the verdict.
    pub(super) fn accept(&self, id: u32) -> io::Result<()> {
        self.decide(id, NF_ACCEPT)
    }

    /// Drops a packet.
    ///
    /// # Errors
    /// If the kernel rejects the verdict.
    pub(super) fn discard(&self, id: u32) -> io::Result<()> {
        self.decide(id, NF_DROP)
    }

    fn decide(&self, id: u32, verdict: u32) -> io::Result<()> {
        let header = [verdict.to_be_bytes(), id.to_be_bytes()].concat();
        self.send(MSG_VERDICT, 0, &attribute(ATTR_VERDICT_HDR, &header))
    }

    fn configure(&mut self, kind: u16, value: &[u8]) -> io::Result<()> {
        self.send_config(&attribute(kind, value))
    }

    /// Sends a configuration message, and waits for its acknowledgement.
    fn send_config(&mut self, attributes: &[u8]) -> io::Result<()> {
        self.send(MSG_CONFIG, libc::NLM_F_ACK as u16, attributes)?;
        loop {
            let length = match recv(self.socket.as_raw_fd(), &mut self.buffer, MsgFlags::empty()) {
                Err(Errno::EINTR) => continue,
                length => length?,
            };
            // A packet may arrive first. No caller has seen it, so release it.
            if let Some(queued) = parse_packet(&self.buffer[..length]) {
                self.accept(queued.id)?;
            } else if let Some(errno) = parse_error(&self.buffer[..length]) {
                return match errno {
                    0 => Ok(()),
                    errno => Err(io::Error::from_raw_os_error(errno)),
                };
            }
        }
    }

    fn send(&self, kind: u16, flags: u16, attributes: &[u8]) -> io::Result<()> {
        let parts = [
            &[libc::AF_UNSPEC as u8, 0],
            &self.number.to_be_bytes(),
            attributes,
        ];
        netlink::request(&self.socket, SUBSYSTEM_QUEUE << 8 | kind, flags, &parts)
    }
}

impl AsFd for Queue {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

fn parse_packet(message: &[u8]) -> Option<Queued> {
    let (kind, body) = parse_message(message)?;
    if kind != SUBSYSTEM_QUEUE << 8 | MSG_PACKET {
        return None;
    }
    let (mut id, mut payload) = (None, Vec::new());
    let mut rest = body.get(FAMILY_BYTES..)?;
    while let Some(length) = rest.get(..2) {
        let length = usize::from(u16::from_ne_bytes(length.try_into().ok()?));
        let kind = u16::from_ne_bytes(rest.get(2..4)?.try_into().ok()?);
        let value = rest.get(4..length)?;
        match kind & libc::NLA_TYPE_MASK as u16 {
            ATTR_PACKET_HDR => id = Some(u32::from_be_bytes(value.get(..4)?.try_into().ok()?)),
            ATTR_PAYLOAD => payload = value.to_vec(),
            _ => {}
        }
        rest = rest.get(aligned(length)..).unwrap_or_default();
    }
    Some(Queued { id: id?, payload })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::netlink::HEADER_BYTES;

    fn message(kind: u16, body: &[u8]) -> Vec<u8> {
        let mut message = ((HEADER_BYTES + body.len()) as u32).to_ne_bytes().to_vec();
        message.extend(kind.to_ne_bytes());
        message.resize(HEADER_BYTES, 0);
        message.extend(body);
        message
    }

    #[test]
    fn packets_and_acknowledgements_are_distinguished() {
        let header = attribute(ATTR_PACKET_HDR, &[0, 0, 1, 2, 8, 0, 1]);
        let body = [vec![0; 4], header, attribute(ATTR_PAYLOAD, b"hello")].concat();
        let packet = message(SUBSYSTEM_QUEUE << 8 | MSG_PACKET, &body);
        let queued = Queued {
            id: 258,
            payload: b"hello".to_vec(),
        };
        assert_eq!(parse_packet(&packet), Some(queued));
        assert_eq!(parse_error(&packet), None);
        let refused = message(libc::NLMSG_ERROR as u16, &(-libc::EBUSY).to_ne_bytes());
        assert_eq!(parse_error(&refused), Some(libc::EBUSY));
        assert_eq!(parse_packet(&refused), None);
    }

    proptest! {
        #[test]
        fn arbitrary_messages_cause_no_panic(bytes: Vec<u8>) {
            let mut framed = message(SUBSYSTEM_QUEUE << 8 | MSG_PACKET, &bytes);
            let _ = (parse_packet(&bytes), parse_error(&bytes), parse_packet(&framed));
            framed.truncate(framed.len() / 2);
            prop_assert_eq!(parse_packet(&framed), None);
        }
    }
}
