//! A scenario for packet capture, which must record the traffic between nodes and nothing else.

use std::time::Instant;

use splitbrain_nemesis::firewall::{Firewall, FirewallAction};
use splitbrain_nemesis::network::capture::{ConnectionEvent, PacketCapture, Segment};
use splitbrain_nemesis::node::Node;

use crate::cluster::Cluster;
use crate::node::{PORT, send_request};
use crate::{Outcome, ensure};

pub(crate) fn capture() -> Outcome {
    let cluster = Cluster::start(3)?;
    let (client, server, cut_off) = (Node(1), Node(2), Node(3));
    let network = &cluster.network;
    let start = Instant::now();
    let packet_capture = PacketCapture::open(move || start.elapsed().as_nanos() as u64)?;
    let reach = |node: Node| {
        send_request(
            network.address(client),
            &format!("reach {}", network.address(node)),
        )
    };
    // This request comes from the harness, so it must not be captured.
    ensure!(cluster.ping(server).is_some(), "{server} does not answer");
    ensure!(
        reach(server).as_deref() == Some("yes"),
        "{server} was not reached"
    );
    let (firewall, namespace) = (Firewall::find()?, network.namespace(cut_off));
    firewall.add(Some(namespace), FirewallAction::Drop, &[network.address(client)])?;
    let cut_ns = start.elapsed().as_nanos() as u64;
    ensure!(reach(cut_off).as_deref() == Some("no"), "{cut_off} was reached");
    let captured = packet_capture.close()?;
    ensure!(captured.missed == 0, "{} packets were missed", captured.missed);

    let (before, after): (Vec<Segment>, Vec<Segment>) = captured
        .segments
        .iter()
        .partition(|segment| segment.at_ns < cut_ns);
    let summary = |segment: &Segment| (segment.from, segment.to, segment.event, segment.bytes);
    let first: Vec<_> = before.iter().take(3).map(summary).collect();
    ensure!(
        first
            == [
                (client, server, ConnectionEvent::Connect, 0),
                (server, client, ConnectionEvent::Accept, 0),
                (client, server, ConnectionEvent::None, "ping\n".len() as u16),
            ],
        "heard {before:?}"
    );
    let port = before[0].ports.0;
    let is_one = |segment: &Segment| match segment.from == client {
        true => (segment.to, segment.ports) == (server, (port, PORT)),
        false => (segment.from, segment.ports) == (server, (PORT, port)),
    };
    ensure!(
        before.iter().all(is_one),
        "heard more than one connection: {before:?}"
    );
    ensure!(
        before
            .iter()
            .any(|segment| segment.from == server && segment.bytes > 0),
        "the answer was not heard: {before:?}"
    );
    // A packet is captured even if the receiver drops it.
    ensure!(
        after
            .iter()
            .any(|segment| summary(segment) == (client, cut_off, ConnectionEvent::Connect, 0))
            && after.iter().all(|segment| segment.from != cut_off),
        "heard {after:?}"
    );
    println!("heard {} segments", captured.segments.len());
    Ok(())
}
