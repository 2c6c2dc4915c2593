//! Creates the bridge, veth pairs, addresses and neighbor entries with rtnetlink(7).

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, OwnedFd};

use netlink_packet_core::{
    Emitable as _, NLM_F_ACK, NLM_F_CREATE, NLM_F_EXCL, NLM_F_REQUEST, NetlinkMessage, NetlinkPayload,
};
use netlink_packet_route::address::{AddressAttribute, AddressMessage};
use netlink_packet_route::link::{
    BridgeStpState, InfoBridge, InfoData, InfoKind, InfoVeth, LinkAttribute, LinkFlags, LinkInfo, LinkMessage,
};
use netlink_packet_route::neighbour::{
    NeighbourAddress, NeighbourAttribute, NeighbourMessage, NeighbourState,
};
use netlink_packet_route::route::{
    RouteAddress, RouteAttribute, RouteHeader, RouteMessage, RouteProtocol, RouteType,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage as Request};
use nix::errno::Errno;
use nix::net::if_::if_nametoindex;
use nix::sys::socket::{MsgFlags, SockProtocol, recv, send};

use super::namespace::on_new_thread;
use super::{HARNESS_ADDRESS, Namespace, NetworkError, PREFIX_LENGTH, address};
use crate::netlink;
use crate::node::Node;

const BRIDGE: &str = "sb0";
/// The name of a node's link in its namespace.
pub(crate) const NODE_LINK: &str = "eth0";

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
    let host = RouteSocket::open()?;
    host.add_bridge()?;
    let bridge = link_index(BRIDGE)?;
    host.add_address(bridge, HARNESS_ADDRESS)?;
    for (node, namespace) in nodes.iter().zip(namespaces) {
        host.add_veth_pair(bridge, *node, namespace)?;
    }
    host.add_neighbors(bridge, HARNESS_ADDRESS, &addresses)?;
    for (node, namespace) in nodes.iter().zip(namespaces) {
        namespace.enter().map_err(failed("entering a namespace"))?;
        // Faults filter only IPv4, so a link-local address would bypass them. The kernel may have no IPv6.
        let _ = std::fs::write(format!("/proc/sys/net/ipv6/conf/{NODE_LINK}/disable_ipv6"), "1");
        let inside = RouteSocket::open()?;
        let link = link_index(NODE_LINK)?;
        inside.add_address(link, address(*node))?;
        // The peer of a veth pair cannot be brought up by the request that creates it.
        let mut up = enabled_link(Vec::new());
        up.header.index = link;
        inside.request("bringing up a link", Request::SetLink(up))?;
        inside.add_neighbors(link, address(*node), &addresses)?;
    }
    Ok(())
}

/// Routes all other addresses of a namespace through the bridge.
pub(super) fn add_default_route(namespace: &Namespace) -> Result<(), NetworkError> {
    // A router reports that it has no route, whereas a host drops the packet and the sender waits. This only saves time.
    let _ = std::fs::write(format!("/proc/sys/net/ipv4/conf/{BRIDGE}/forwarding"), "1");
    let mut route = RouteMessage::default();
    route.header.address_family = AddressFamily::Inet;
    route.header.table = RouteHeader::RT_TABLE_MAIN;
    route.header.protocol = RouteProtocol::Boot;
    route.header.kind = RouteType::Unicast;
    route.attributes = vec![RouteAttribute::Gateway(RouteAddress::Inet(HARNESS_ADDRESS))];
    let socket = namespace.run(|| netlink::open(SockProtocol::NetlinkRoute));
    RouteSocket(socket.map_err(failed("opening netlink"))?)
        .request("adding a route", Request::NewRoute(route))
}

/// A `NETLINK_ROUTE` socket.
struct RouteSocket(OwnedFd);

impl RouteSocket {
    fn open() -> Result<Self, NetworkError> {
        let socket = netlink::open(SockProtocol::NetlinkRoute);
        socket.map(Self).map_err(failed("opening netlink"))
    }

    fn add_bridge(&self) -> Result<(), NetworkError> {
        let options = vec![
            InfoBridge::StpState(BridgeStpState::Disabled),
            InfoBridge::ForwardDelay(0),
            InfoBridge::MulticastSnooping(false),
        ];
        let bridge = enabled_link(vec![
            LinkAttribute::IfName(BRIDGE.to_owned()),
            LinkAttribute::Address(hardware_address(HARNESS_ADDRESS)),
            LinkAttribute::LinkInfo(vec![
                LinkInfo::Kind(InfoKind::Bridge),
                LinkInfo::Data(InfoData::Bridge(options)),
            ]),
        ]);
        self.request("creating the bridge", Request::NewLink(bridge))
    }

    fn add_veth_pair(&self, bridge: u32, node: Node, namespace: &Namespace) -> Result<(), NetworkError> {
        let mut peer = LinkMessage::default();
        peer.attributes = vec![
            LinkAttribute::IfName(NODE_LINK.to_owned()),
            LinkAttribute::Address(hardware_address(address(node))),
            LinkAttribute::NetNsFd(namespace.as_fd().as_raw_fd()),
        ];
        let peer = InfoData::Veth(vec![InfoVeth::Peer(peer)]);
        let pair = enabled_link(vec![
            LinkAttribute::IfName(format!("sb{node}")),
            LinkAttribute::Controller(bridge),
            LinkAttribute::LinkInfo(vec![LinkInfo::Kind(InfoKind::Veth), LinkInfo::Data(peer)]),
        ]);
        self.request("creating a veth pair", Request::NewLink(pair))
    }

    fn add_address(&self, link: u32, address: Ipv4Addr) -> Result<(), NetworkError> {
        let mut message = AddressMessage::default();
        message.header.family = AddressFamily::Inet;
        message.header.prefix_len = PREFIX_LENGTH;
        message.header.index = link;
        message.attributes = vec![
            AddressAttribute::Address(address.into()),
            AddressAttribute::Local(address.into()),
            AddressAttribute::Broadcast(Ipv4Addr::from_bits(address.to_bits() | u32::MAX >> PREFIX_LENGTH)),
        ];
        self.request("adding an address", Request::NewAddress(message))
    }

    /// Adds permanent entries for all other addresses. First packets then do not wait for ARP, and runs do not compete
    /// for the kernel's table of learned neighbors, whose limit (`gc_thresh3`, 1024 by default) all network namespaces
    /// share. Permanent entries do not count toward it.
    fn add_neighbors(&self, link: u32, own: Ipv4Addr, addresses: &[Ipv4Addr]) -> Result<(), NetworkError> {
        for address in addresses.iter().filter(|address| **address != own) {
            let mut neighbor = NeighbourMessage::default();
            neighbor.header.family = AddressFamily::Inet;
            neighbor.header.ifindex = link;
            neighbor.header.state = NeighbourState::Permanent;
            neighbor.attributes = vec![
                NeighbourAttribute::Destination(NeighbourAddress::Inet(*address)),
                NeighbourAttribute::LinkLayerAddress(hardware_address(*address)),
            ];
            self.request("adding a neighbor", Request::NewNeighbour(neighbor))?;
        }
        Ok(())
    }

    /// Sends a request and reads its acknowledgement, which the kernel has queued by the time `send` returns.
    fn request(&self, step: &'static str, request: Request) -> Result<(), NetworkError> {
        let create = if request.is_set_link() {
            0
        } else {
            NLM_F_CREATE | NLM_F_EXCL
        };
        let mut message = NetlinkMessage::from(request);
        message.header.flags = NLM_F_REQUEST | NLM_F_ACK | create;
        let exchange = || {
            let mut bytes = Vec::new();
            message.emit(&mut bytes).map_err(io::Error::other)?;
            send(self.0.as_raw_fd(), &bytes, MsgFlags::empty())?;
            let mut buffer = [0; ACKNOWLEDGEMENT_BYTES_MAX];
            let length = recv(self.0.as_raw_fd(), &mut buffer, MsgFlags::MSG_DONTWAIT)?;
            match NetlinkMessage::<Request>::deserialize(&buffer[..length]).map(|response| response.payload) {
                Ok(NetlinkPayload::Error(response)) if response.is_ack() => Ok(()),
                Ok(NetlinkPayload::Error(error)) => Err(error.to_io()),
                _ => Err(Errno::EBADMSG.into()),
            }
        };
        exchange().map_err(|source| NetworkError::Netlink { step, source })
    }
}

/// A request that brings a link up, and leaves its other flags unchanged.
fn enabled_link(attributes: Vec<LinkAttribute>) -> LinkMessage {
    let mut link = LinkMessage::default();
    (link.header.flags, link.header.change_mask) = (LinkFlags::Up, LinkFlags::Up);
    link.attributes = attributes;
    link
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
