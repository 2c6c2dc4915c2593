//! A scenario about the ear: it hears what one node's process says to another's, and nothing else.

use std::time::Instant;

use splitbrain_nemesis::firewall::{Firewall, FirewallAction};
use splitbrain_nemesis::network::capture::{ConnectionEvent, PacketCapture, Segment};
use splitbrain_nemesis::node::Node;

use crate::cluster::Cluster;
use crate::node::{PORT, ask};
use crate::{Outcome, ensure};

pub(crate) fn hear() -> Outcome {
    let cluster = Cluster::start(3)?;
    let (asker, asked, cut_off) = (Node(1), Node(2), Node(3));
    let network = &cluster.network;
    let start = Instant::now();
    let ear = PacketCapture::open(move || start.elapsed().as_nanos() as u64)?;
    let reach = |node: Node| {
        ask(
            network.address(asker),
            &format!("reach {}", network.address(node)),
        )
    };
    // This is the harness's own question, which is not to be heard.
    ensure!(cluster.ping(asked).is_some(), "{asked} does not answer");
    ensure!(reach(asked).as_deref() == Some("yes"), "{asked} was not reached");
    let (firewall, namespace) = (Firewall::find()?, network.namespace(cut_off));
    firewall.add(Some(namespace), FirewallAction::Drop, &[network.address(asker)])?;
    let cut_ns = start.elapsed().as_nanos() as u64;
    ensure!(reach(cut_off).as_deref() == Some("no"), "{cut_off} was reached");
    let heard = ear.close()?;
    ensure!(heard.missed == 0, "{} packets were missed", heard.missed);

    let (before, after): (Vec<Segment>, Vec<Segment>) =
        heard.segments.iter().partition(|segment| segment.at_ns < cut_ns);
    let told = |segment: &Segment| (segment.from, segment.to, segment.event, segment.bytes);
    let said: Vec<_> = before.iter().take(3).map(told).collect();
    ensure!(
        said == [
            (asker, asked, ConnectionEvent::Connect, 0),
            (asked, asker, ConnectionEvent::Accept, 0),
            (asker, asked, ConnectionEvent::None, "ping\n".len() as u16),
        ],
        "heard {before:?}"
    );
    let port = before[0].ports.0;
    let is_one = |segment: &Segment| match segment.from == asker {
        true => (segment.to, segment.ports) == (asked, (port, PORT)),
        false => (segment.from, segment.ports) == (asked, (PORT, port)),
    };
    ensure!(
        before.iter().all(is_one),
        "heard more than one connection: {before:?}"
    );
    ensure!(
        before
            .iter()
            .any(|segment| segment.from == asked && segment.bytes > 0),
        "the answer was not heard: {before:?}"
    );
    // What the node said is heard though it did not arrive.
    ensure!(
        after
            .iter()
            .any(|segment| told(segment) == (asker, cut_off, ConnectionEvent::Connect, 0))
            && after.iter().all(|segment| segment.from != cut_off),
        "heard {after:?}"
    );
    println!("heard {} segments", heard.segments.len());
    Ok(())
}
