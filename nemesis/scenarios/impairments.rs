//! Scenarios for impaired links. They measure round trips between the nodes, and send datagrams to a port of
//! their own, which the faults treat like any other traffic.

use std::collections::BTreeSet;
use std::error::Error;
use std::io::ErrorKind;
use std::net::UdpSocket;
use std::time::{Duration, Instant};

use splitbrain_nemesis::grudge::PartitionShape;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::{DelayVariant, FaultKind, FaultSpec, LinksVariant};

use crate::cluster::Cluster;
use crate::node::send_request;
use crate::single_faults::{build, ensure_confirmed, milliseconds};
use crate::{Outcome, ensure};
use splitbrain_nemesis::schedule::Target;

const LEADER: Node = Node(2);
const PORT: u16 = 9_000;
const COUNT: u64 = 200;
const ATTEMPTS: usize = 5;
/// A stream is over after this time without an arrival.
const SILENCE: Duration = Duration::from_millis(700);

fn leader() -> Vec<Node> {
    vec![LEADER]
}

/// The observations of a stream of numbered datagrams.
#[derive(Debug)]
struct Stream {
    /// The number of distinct datagrams that arrived.
    arrived: usize,
    copies: usize,
    /// The number of datagrams that arrived after a later one.
    overtaken: usize,
    /// The time from the first send to the last arrival.
    time: Duration,
}

/// Sends `COUNT` datagrams of `bytes` bytes each from `a` to `b`.
fn stream(cluster: &Cluster, a: Node, b: Node, bytes: usize) -> Result<Stream, Box<dyn Error>> {
    let network = &cluster.network;
    let bind = |node| {
        network
            .namespace(node)
            .run(|| UdpSocket::bind((network.address(node), PORT)))
    };
    let (sender, receiver) = (bind(a)?, bind(b)?);
    let start = Instant::now();
    let (mut numbers, mut latest) = (BTreeSet::new(), 0);
    let (mut received, mut overtaken, mut time) = (0, 0, Duration::ZERO);
    let mut receive = || -> Result<(), std::io::Error> {
        let mut buffer = [0; 8];
        loop {
            match receiver.recv_from(&mut buffer) {
                Ok(_) => {}
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                    break Ok(());
                }
                Err(error) => break Err(error),
            }
            let number = u64::from_le_bytes(buffer);
            numbers.insert(number);
            received += 1;
            overtaken += usize::from(number < latest);
            latest = latest.max(number);
            time = start.elapsed();
        }
    };
    // Receive while sending, so that the socket buffer does not overflow.
    receiver.set_nonblocking(true)?;
    let mut datagram = vec![0; bytes.max(8)];
    for number in 0..COUNT {
        datagram[..8].copy_from_slice(&number.to_le_bytes());
        sender.send_to(&datagram, (network.address(b), PORT))?;
        receive()?;
    }
    receiver.set_nonblocking(false)?;
    receiver.set_read_timeout(Some(SILENCE))?;
    receive()?;
    Ok(Stream {
        arrived: numbers.len(),
        copies: received - numbers.len(),
        overtaken,
        time,
    })
}

/// The latency of a request from `a` to `b` over a new connection, which takes two round trips.
fn request_ms(cluster: &Cluster, a: Node, b: Node) -> Option<f64> {
    let start = Instant::now();
    let request = format!("reach {}", cluster.network.address(b));
    (send_request(cluster.network.address(a), &request)? == "yes").then(|| milliseconds(start))
}

/// Whether a stream shows the effect of a variant.
fn is_impaired(variant: FaultSpec, seen: &Stream) -> bool {
    let is_complete = seen.arrived == COUNT as usize;
    match (variant.kind(), variant.target()) {
        (_, Target::Delay(variant)) => {
            let least_ms = match variant {
                DelayVariant::AllLinks => 40,
                DelayVariant::LeaderLinks => 80,
                DelayVariant::HeavyTail => 5,
            };
            is_complete
                && seen.overtaken == 0
                && seen.copies == 0
                && seen.time >= Duration::from_millis(least_ms)
        }
        (FaultKind::Reorder, _) => is_complete && seen.overtaken > 0 && seen.copies == 0,
        (FaultKind::Duplicate, _) => is_complete && (20..90).contains(&seen.copies),
        (FaultKind::Corrupt, _) => (150..COUNT as usize).contains(&seen.arrived) && seen.copies == 0,
        // Of 200 datagrams of 1,000 bytes, those that would be queued for more than 200 ms are dropped.
        (FaultKind::Slow, _) => seen.arrived < 100 && seen.time >= Duration::from_millis(100),
        _ => false,
    }
}

fn is_intact(seen: &Stream) -> bool {
    seen.arrived == COUNT as usize && seen.overtaken == 0 && seen.copies == 0
}

/// Retries, because a busy machine can occasionally delay a connection or reorder datagrams.
fn ensure_healed(cluster: &Cluster, bytes: usize) -> Outcome {
    let mut seen = stream(cluster, LEADER, Node(1), bytes)?;
    for _ in 1..ATTEMPTS {
        if is_intact(&seen) {
            break;
        }
        seen = stream(cluster, LEADER, Node(1), bytes)?;
    }
    ensure!(is_intact(&seen), "not healed: {seen:?}");
    let all_reachable = (0..ATTEMPTS).any(|_| cluster.reachable().len() == 6);
    ensure!(all_reachable, "not healed: not all nodes reach each other");
    Ok(())
}

/// Every variant of a fault type affects only its targeted links, is confirmed during a partition, and has no
/// effect after healing.
pub(crate) fn impair(kind: &str) -> Outcome {
    let kind: FaultKind = kind.parse()?;
    let cluster = Cluster::start(3)?;
    let arena = cluster.arena(&leader);
    for variant in kind.variants(3) {
        let mut fault = build(variant, 1);
        fault.set_up(arena)?;
        let start = Instant::now();
        let targets = fault.start(arena)?;
        let injected_ms = milliseconds(start);
        let of_leader = variant.aims_at_leader();
        ensure!(
            targets == if of_leader { leader() } else { cluster.nodes() },
            "{targets:?}"
        );
        let bytes = if kind == FaultKind::Slow { 1_000 } else { 8 };
        let seen = stream(&cluster, LEADER, Node(1), bytes)?;
        ensure!(is_impaired(variant, &seen), "{variant}: {seen:?}");
        if of_leader {
            let seen = stream(&cluster, Node(1), Node(3), bytes)?;
            // A busy machine can delay or reorder datagrams, but does not lose or duplicate them.
            ensure!(
                seen.arrived == COUNT as usize && seen.copies == 0,
                "{variant} elsewhere: {seen:?}"
            );
        }
        if variant == FaultSpec::delay(DelayVariant::AllLinks) {
            // On a busy machine, the request may time out.
            let is_short = request_ms(&cluster, LEADER, Node(1)).is_some_and(|request_ms| request_ms < 160.0);
            ensure!(!is_short, "{variant}: two round trips took less than 160 ms");
        }
        ensure!(
            cluster.ping(LEADER).is_some(),
            "{variant}: clients are affected too"
        );

        let mut cut = build(FaultSpec::partition(PartitionShape::IsolatedLeader), 1);
        cut.start(arena)?;
        let start = Instant::now();
        let evidence = fault.evidence_during(arena)?;
        let observed_ms = milliseconds(start);
        ensure_confirmed(&evidence)?;
        ensure_confirmed(&cut.evidence_during(arena)?)?;
        fault.stop(arena)?;
        ensure_confirmed(&fault.evidence_after(arena)?)?;
        cut.stop(arena)?;
        ensure_confirmed(&cut.evidence_after(arena)?)?;
        let is_complete =
            (0..3).any(|_| stream(&cluster, LEADER, Node(1), bytes).is_ok_and(|seen| is_intact(&seen)));
        ensure!(is_complete, "{variant}: not healed");
        ensure!(cluster.reachable().len() == 6, "{variant}: not healed");
        fault.stop(arena)?;
        ensure!(
            !fault.evidence_during(arena)?.is_proof(),
            "{variant} has evidence although it is not active"
        );
        println!(
            "{variant}: injected in {injected_ms:.1} ms, observed {observed_ms:.1} ms; {}",
            evidence.sentences[0]
        );
    }
    Ok(())
}

/// All impairments are active at once, are confirmed independently, and are healed in a different order.
pub(crate) fn impair_together() -> Outcome {
    let cluster = Cluster::start(3)?;
    let arena = cluster.arena(&leader);
    let mut parts = Vec::new();
    for variant in [
        FaultSpec::delay(DelayVariant::AllLinks),
        FaultSpec::new(FaultKind::Duplicate, Target::Links(LinksVariant::AllLinks)),
        FaultSpec::new(FaultKind::Slow, Target::Links(LinksVariant::AllLinks)),
        FaultSpec::new(FaultKind::Corrupt, Target::Links(LinksVariant::LeaderLinks)),
        FaultSpec::new(FaultKind::Reorder, Target::Links(LinksVariant::AllLinks)),
    ] {
        let mut fault = build(variant, 1);
        fault.start(arena)?;
        parts.push(fault);
    }
    let seen = stream(&cluster, Node(1), Node(3), 8)?;
    ensure!(
        seen.copies > 0 && seen.overtaken > 0 && seen.time >= Duration::from_millis(40),
        "{seen:?}"
    );
    for index in [1, 0, 4, 2, 3] {
        ensure_confirmed(&parts[index].evidence_during(arena)?)?;
        parts[index].stop(arena)?;
        ensure_confirmed(&parts[index].evidence_after(arena)?)?;
    }
    ensure_healed(&cluster, 8)
}
