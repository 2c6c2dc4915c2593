//! The name server of the containers, for programs that do not read `/etc/hosts`. As in Docker, it listens on a loopback address of
//! each container, so no fault affects it. It knows only the nodes, and forwards nothing.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4, UdpSocket};
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::thread;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{AddressFamily, SockFlag, SockType, SockaddrIn, bind, setsockopt, socket, sockopt};
use splitbrain_nemesis::network::Namespace;
use splitbrain_systems::NodePlan;

/// Docker's address, which configuration files name.
pub(super) const ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);
const PORT: u16 = 53;
/// From RFC 1035, sections 2.3.4, 3.2 and 4.1.
const MESSAGE_BYTES_MAX: usize = 512;
const HEADER_BYTES: usize = 12;
const LABEL_BYTES_MAX: usize = 63;
const TYPE_A: [u8; 2] = [0, 1];
const TYPE_PTR: [u8; 2] = [0, 12];
const CLASS_IN: [u8; 2] = [0, 1];
const NAME_ERROR: u8 = 3;
const TTL_S: u32 = 600;

/// The address of a node, and its names with the host name first.
type Host = (Ipv4Addr, Vec<String>);

/// Serves the names of `nodes` in these namespaces, until this process exits.
pub(super) fn serve(nodes: &[NodePlan], namespaces: &[&Namespace]) -> io::Result<()> {
    let host = |node: &NodePlan| match node.ip {
        IpAddr::V4(ip) => Some((ip, node.names(nodes).into_iter().map(str::to_owned).collect())),
        IpAddr::V6(_) => None,
    };
    let hosts: Vec<Host> = nodes.iter().filter_map(host).collect();
    let sockets = namespaces.iter().map(|namespace| namespace.run(listen));
    let sockets: Vec<UdpSocket> = sockets.collect::<io::Result<_>>()?;
    let work = move || {
        let mut fds: Vec<_> = sockets
            .iter()
            .map(|it| PollFd::new(it.as_fd(), PollFlags::POLLIN))
            .collect();
        let mut query = [0; MESSAGE_BYTES_MAX];
        while matches!(poll(&mut fds, PollTimeout::NONE), Ok(_) | Err(Errno::EINTR)) {
            for socket in &sockets {
                if let Ok((length, client)) = socket.recv_from(&mut query)
                    && let Some(response) = respond(&query[..length], &hosts)
                {
                    // The client repeats its query.
                    let _ = socket.send_to(&response, client);
                }
            }
        }
    };
    thread::Builder::new()
        .name("dns".to_owned())
        .spawn(work)
        .map(drop)
}

fn listen() -> io::Result<UdpSocket> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let socket = socket(AddressFamily::Inet, SockType::Datagram, flags, None)?;
    // These let a container's own name server bind the port on all addresses.
    setsockopt(&socket, sockopt::ReuseAddr, &true)?;
    setsockopt(&socket, sockopt::ReusePort, &true)?;
    bind(
        socket.as_raw_fd(),
        &SockaddrIn::from(SocketAddrV4::new(ADDRESS, PORT)),
    )?;
    Ok(socket.into())
}

/// The response to a standard query with one question. Anything else gets none.
fn respond(query: &[u8], hosts: &[Host]) -> Option<Vec<u8>> {
    let header = query
        .get(..HEADER_BYTES)
        .filter(|it| it[2] & 0xf8 == 0 && it[4..6] == [0, 1])?;
    let (mut labels, mut end) = (Vec::new(), HEADER_BYTES);
    while let length @ 1.. = usize::from(*query.get(end)?) {
        labels.push(String::from_utf8_lossy(query.get(end + 1..=end + length)?));
        end += 1 + length;
    }
    let (name, question) = (labels.join("."), query.get(HEADER_BYTES..end + 5)?);
    let kind = &query[end + 1..end + 3];
    let (mut is_known, mut records) = (false, Vec::new());
    for (ip, names) in hosts {
        let [a, b, c, d] = ip.octets();
        if names.iter().any(|known| known.eq_ignore_ascii_case(&name)) {
            is_known = true;
            records.extend((kind == TYPE_A).then(|| vec![a, b, c, d]));
        } else if name.eq_ignore_ascii_case(&format!("{d}.{c}.{b}.{a}.in-addr.arpa")) {
            is_known = true;
            records.extend(encode(&names[0]).filter(|_| kind == TYPE_PTR));
        }
    }
    // An authoritative response that repeats the recursion flag, and offers recursion.
    let flags = [0x84 | header[2] & 1, 0x80 | if is_known { 0 } else { NAME_ERROR }];
    let mut response = [&header[..2], &flags, &[0, 1, 0, 0, 0, 0, 0, 0], question].concat();
    for data in records {
        // The name is a pointer to that of the question.
        let owner = [0xc0, HEADER_BYTES as u8];
        let record = [
            &owner,
            kind,
            &CLASS_IN,
            &TTL_S.to_be_bytes(),
            &[0, data.len() as u8],
            &data,
        ]
        .concat();
        if response.len() + record.len() <= MESSAGE_BYTES_MAX {
            response.extend(record);
            response[7] += 1;
        }
    }
    Some(response)
}

/// A name in the wire format, if it can be one.
fn encode(name: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    for label in name.split('.') {
        bytes.push(
            (1..=LABEL_BYTES_MAX)
                .contains(&label.len())
                .then_some(label.len() as u8)?,
        );
        bytes.extend(label.bytes());
    }
    bytes.push(0);
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_share_a_name_and_damaged_queries_are_ignored() {
        let host = |last: u8| {
            (
                Ipv4Addr::new(10, 77, 0, last),
                vec![format!("db-{last}"), "db".to_owned()],
            )
        };
        let hosts = [host(1), host(2)];
        let query = |name: &str, kind: &[u8]| {
            [
                &[9, 9, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0][..],
                &encode(name).unwrap(),
                kind,
                &CLASS_IN,
            ]
            .concat()
        };
        for (name, kind, code, count, end) in [
            ("DB", TYPE_A, 0, 2, &[10, 77, 0, 2][..]),
            ("db", [0, 28], 0, 0, &CLASS_IN),
            ("1.0.77.10.in-addr.arpa", TYPE_PTR, 0, 1, b"\x04db-1\0"),
            ("other", TYPE_A, NAME_ERROR, 0, &CLASS_IN),
        ] {
            let query = query(name, &kind);
            let response = respond(&query, &hosts).unwrap();
            assert_eq!(
                (response[3] & 15, response[7], response.ends_with(end)),
                (code, count, true),
                "{name}"
            );
            assert!((0..query.len()).all(|length| respond(&query[..length], &hosts).is_none()));
        }
    }
}
