//! Creates the bridge, veth pairs, addresses and neighbor entries with rtnetlink(7).
//!
//! The requests are encoded here, because a netlink library adds over 20 CPU-seconds to a cold build.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, OwnedFd};

use nix::errno::Errno;
use nix::libc;
use nix::net::if_::if_nametoindex;
use nix::sys::socket::{MsgFlags, SockProtocol, recv};

use super::namespace::on_new_thread;
use super::{HARNESS_ADDRESS, Namespace, NetworkError, PREFIX_LENGTH, address};
use crate::netlink::{self, attribute};
use crate::node::Node;

const BRIDGE: &str = "sb0";
/// The name of a node's link in its namespace.
pub(crate) const NODE_LINK: &str = "eth0";

/// From linux/if_link.h and linux/veth.h.
const IFLA_BR_FORWARD_DELAY: u16 = 1;
const IFLA_BR_STP_STATE: u16 = 5;
const IFLA_BR_MCAST_SNOOPING: u16 = 23;
const VETH_INFO_PEER: u16 = 1;

const CREATE: u16 = (libc::NLM_F_CREATE | libc::NLM_F_EXCL) as u16;
const UP: u32 = libc::IFF_UP as u32;
/// An acknowledgement repeats at most the request, and no request is longer than 200 bytes.
const ACKNOWLEDGEMENT_BYTES_MAX: usize = 1024;

/// Connects the namespaces by a bridge in the caller's.
pub(super) fn build(nodes: &[Node], namespaces: &[Namespace]) -> Result<(), NetworkError> {
    on_new_thread(|| Ok(build_all(nodes, namespaces))).map_err(failed("starting a thread"))?
}

fn build_all(nodes: &[Node], namespaces: &[Namespace]) -> Result<(), NetworkError> {
    let addresses: Vec<Ipv4Addr> = nodes
        .iter()
        .map(|node| address(*node))
        .chain([HARNESS_ADDRESS])
        .collect();
    let world = RouteSocket::open()?;
    world.add_bridge()?;
    let bridge = link_index(BRIDGE)?;
    world.add_address(bridge, HARNESS_ADDRESS)?;
    for (node, namespace) in nodes.iter().zip(namespaces) {
        world.add_veth_pair(bridge, *node, namespace)?;
    }
    world.add_neighbors(bridge, HARNESS_ADDRESS, &addresses)?;
    for (node, namespace) in nodes.iter().zip(namespaces) {
        namespace.enter().map_err(failed("entering a namespace"))?;
        let inside = RouteSocket::open()?;
        let link = link_index(NODE_LINK)?;
        inside.add_address(link, address(*node))?;
        // The peer of a veth pair cannot be brought up by the request that creates it.
        inside.request(
            "bringing up a link",
            libc::RTM_SETLINK,
            0,
            &[&link_header(link, UP)],
        )?;
        inside.add_neighbors(link, address(*node), &addresses)?;
    }
    Ok(())
}

/// Routes all other addresses of a namespace through the bridge.
pub(super) fn add_default_route(namespace: &Namespace) -> Result<(), NetworkError> {
    // A router reports that it has no route, whereas a host drops the packet and the sender waits. This only saves time.
    let _ = std::fs::write(format!("/proc/sys/net/ipv4/conf/{BRIDGE}/forwarding"), "1");
    let parts: [&[u8]; _] = [
        // `rtmsg`: the family, prefix lengths and type of service, then the table, protocol, scope, type and flags.
        &[libc::AF_INET as u8, 0, 0, 0],
        &[
            libc::RT_TABLE_MAIN,
            libc::RTPROT_BOOT,
            libc::RT_SCOPE_UNIVERSE,
            libc::RTN_UNICAST,
        ],
        &[0; 4],
        &attribute(libc::RTA_GATEWAY, &HARNESS_ADDRESS.octets()),
    ];
    let socket = namespace.run(|| netlink::open(SockProtocol::NetlinkRoute));
    RouteSocket(socket.map_err(failed("opening netlink"))?).request(
        "adding a route",
        libc::RTM_NEWROUTE,
        CREATE,
        &parts,
    )
}

/// A `NETLINK_ROUTE` socket.
struct RouteSocket(OwnedFd);

impl RouteSocket {
    fn open() -> Result<Self, NetworkError> {
        let socket = netlink::open(SockProtocol::NetlinkRoute);
        socket.map(Self).map_err(failed("opening netlink"))
    }

    fn add_bridge(&self) -> Result<(), NetworkError> {
        let options = [
            attribute(IFLA_BR_STP_STATE, &0_u32.to_ne_bytes()),
            attribute(IFLA_BR_FORWARD_DELAY, &0_u32.to_ne_bytes()),
            attribute(IFLA_BR_MCAST_SNOOPING, &[0]),
        ];
        let parts: [&[u8]; _] = [
            &link_header(0, UP),
            &link_name(BRIDGE),
            &attribute(libc::IFLA_ADDRESS, &hardware_address(HARNESS_ADDRESS)),
            &link_info("bridge", &options.concat()),
        ];
        self.request("creating the bridge", libc::RTM_NEWLINK, CREATE, &parts)
    }

    fn add_veth_pair(&self, bridge: u32, node: Node, namespace: &Namespace) -> Result<(), NetworkError> {
        let peer = [
            link_header(0, 0),
            link_name(NODE_LINK),
            attribute(libc::IFLA_ADDRESS, &hardware_address(address(node))),
            attribute(libc::IFLA_NET_NS_FD, &namespace.as_fd().as_raw_fd().to_ne_bytes()),
        ];
        let parts: [&[u8]; _] = [
            &link_header(0, UP),
            &link_name(&format!("sb{node}")),
            &attribute(libc::IFLA_MASTER, &bridge.to_ne_bytes()),
            &link_info("veth", &attribute(VETH_INFO_PEER, &peer.concat())),
        ];
        self.request("creating a veth pair", libc::RTM_NEWLINK, CREATE, &parts)
    }

    fn add_address(&self, link: u32, address: Ipv4Addr) -> Result<(), NetworkError> {
        let broadcast = address.to_bits() | u32::MAX >> PREFIX_LENGTH;
        let parts: [&[u8]; _] = [
            // `ifaddrmsg`: the family, prefix length, flags, scope and link.
            &[libc::AF_INET as u8, PREFIX_LENGTH, 0, libc::RT_SCOPE_UNIVERSE],
            &link.to_ne_bytes(),
            &attribute(libc::IFA_ADDRESS, &address.octets()),
            &attribute(libc::IFA_LOCAL, &address.octets()),
            &attribute(libc::IFA_BROADCAST, &broadcast.to_be_bytes()),
        ];
        self.request("adding an address", libc::RTM_NEWADDR, CREATE, &parts)
    }

    /// Adds permanent entries for all other addresses. First packets then do not wait for ARP, and runs do not compete
    /// for the kernel's table of learned neighbors, whose limit (`gc_thresh3`, 1024 by default) all network namespaces
    /// share. Permanent entries do not count toward it.
    fn add_neighbors(&self, link: u32, own: Ipv4Addr, addresses: &[Ipv4Addr]) -> Result<(), NetworkError> {
        for address in addresses.iter().filter(|address| **address != own) {
            let parts: [&[u8]; _] = [
                // `ndmsg`: the family with padding, then the link, state, flags and type.
                &[libc::AF_INET as u8, 0, 0, 0],
                &link.to_ne_bytes(),
                &libc::NUD_PERMANENT.to_ne_bytes(),
                &[0, 0],
                &attribute(libc::NDA_DST, &address.octets()),
                &attribute(libc::NDA_LLADDR, &hardware_address(*address)),
            ];
            self.request("adding a neighbor", libc::RTM_NEWNEIGH, CREATE, &parts)?;
        }
        Ok(())
    }

    /// Sends a request and reads its acknowledgement, which the kernel has queued by the time `send` returns.
    fn request(
        &self,
        step: &'static str,
        kind: u16,
        flags: u16,
        parts: &[&[u8]],
    ) -> Result<(), NetworkError> {
        let exchange = || {
            netlink::request(&self.0, kind, flags | libc::NLM_F_ACK as u16, parts)?;
            let mut buffer = [0; ACKNOWLEDGEMENT_BYTES_MAX];
            let length = recv(self.0.as_raw_fd(), &mut buffer, MsgFlags::MSG_DONTWAIT)?;
            match netlink::parse_error(&buffer[..length]) {
                Some(0) => Ok(()),
                Some(errno) => Err(io::Error::from_raw_os_error(errno)),
                None => Err(Errno::EBADMSG.into()),
            }
        };
        exchange().map_err(|source| NetworkError::Netlink { step, source })
    }
}

/// An `ifinfomsg` that sets `flags` and leaves the others unchanged. A new link has the index 0.
fn link_header(index: u32, flags: u32) -> Vec<u8> {
    [0, index, flags, flags].map(u32::to_ne_bytes).concat()
}

fn link_name(name: &str) -> Vec<u8> {
    attribute(libc::IFLA_IFNAME, &[name.as_bytes(), &[0]].concat())
}

/// The type of a link, and the attributes that are specific to that type.
fn link_info(kind: &str, data: &[u8]) -> Vec<u8> {
    let info = [
        attribute(libc::IFLA_INFO_KIND, kind.as_bytes()),
        attribute(libc::IFLA_INFO_DATA, data),
    ];
    attribute(libc::IFLA_LINKINFO, &info.concat())
}

fn link_index(name: &str) -> Result<u32, NetworkError> {
    if_nametoindex(name).map_err(|errno| failed("looking up a link")(errno.into()))
}

/// A locally administered address (IEEE 802: second bit of the first byte) that holds the IPv4 address.
fn hardware_address(address: Ipv4Addr) -> Vec<u8> {
    [&[0x02, 0x53], address.octets().as_slice()].concat()
}

fn failed(step: &'static str) -> impl FnOnce(io::Error) -> NetworkError {
    move |source| NetworkError::Io { step, source }
}
