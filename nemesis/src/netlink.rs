//! The framing of netlink messages and their attributes, as described in netlink(7). The packet queue needs it, because
//! `netlink-packet-route` covers only rtnetlink.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use nix::libc;
use nix::sys::socket::{
    AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, send, socket,
};

/// The size of `nlmsghdr`.
pub(crate) const HEADER_BYTES: usize = 16;

/// Opens a socket, which stays in the current network namespace of the calling thread.
pub(crate) fn open(protocol: SockProtocol) -> io::Result<OwnedFd> {
    let socket = socket(
        AddressFamily::Netlink,
        SockType::Raw,
        SockFlag::SOCK_CLOEXEC,
        protocol,
    )?;
    bind(socket.as_raw_fd(), &NetlinkAddr::new(0, 0))?;
    Ok(socket)
}

/// Sends a request whose body is the concatenation of `parts`.
pub(crate) fn request(socket: &OwnedFd, kind: u16, flags: u16, parts: &[&[u8]]) -> io::Result<()> {
    let length = HEADER_BYTES + parts.iter().map(|part| part.len()).sum::<usize>();
    let mut message = Vec::with_capacity(length);
    message.extend((length as u32).to_ne_bytes());
    message.extend(kind.to_ne_bytes());
    message.extend((libc::NLM_F_REQUEST as u16 | flags).to_ne_bytes());
    // The sequence number and the port are unused, because at most one request awaits a response.
    message.extend([0; 8]);
    for part in parts {
        message.extend_from_slice(part);
    }
    send(socket.as_raw_fd(), &message, MsgFlags::empty())?;
    Ok(())
}

/// Rounds a length up to the alignment of attributes.
pub(crate) fn aligned(length: usize) -> usize {
    length.next_multiple_of(4)
}

/// Encodes an attribute, with its padding.
pub(crate) fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let length = 4 + value.len();
    let mut attribute = Vec::with_capacity(aligned(length));
    attribute.extend((length as u16).to_ne_bytes());
    attribute.extend(kind.to_ne_bytes());
    attribute.extend(value);
    attribute.resize(aligned(length), 0);
    attribute
}

/// Returns the type and the body of the first message in a datagram.
pub(crate) fn parse_message(message: &[u8]) -> Option<(u16, &[u8])> {
    let length = u32::from_ne_bytes(message.get(..4)?.try_into().ok()?) as usize;
    let kind = u16::from_ne_bytes(message.get(4..6)?.try_into().ok()?);
    Some((kind, message.get(HEADER_BYTES..length)?))
}

/// The error number of an acknowledgement, 0 for success.
pub(crate) fn parse_error(message: &[u8]) -> Option<i32> {
    let (kind, body) = parse_message(message)?;
    let errno = i32::from_ne_bytes(body.get(..4)?.try_into().ok()?);
    (i32::from(kind) == libc::NLMSG_ERROR).then_some(errno.wrapping_neg())
}
