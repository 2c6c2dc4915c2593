//! Partitions with resets: each half of the cluster responds to TCP packets from the other with a reset, and drops all
//! other packets. A connection between them is torn down by its first packet, and no new one can be established. This
//! models a firewall that rejects traffic, or an address that another host has taken over.
//!
//! # Confirmation
//!
//! Probe datagrams confirm it like a partition, on a separate channel. In addition, each node has a connection to a
//! node of the other half, opened before the injection. Both ends must get a reset when they write, and after healing a
//! new connection must deliver data.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use splitbrain_clock::real;

use super::partition::Partition;
use super::{Arena, Effects, Evidence, Fault, FaultError};
use crate::firewall::FirewallAction;
use crate::network::{Channel, Network};
use crate::node::Node;
use crate::schedule::ScheduledFault;

/// The timeout for opening or resetting a connection. It takes microseconds, except on an overloaded machine.
const TIMEOUT: Duration = Duration::from_secs(2);

/// A partition with resets.
pub(super) struct Reset {
    cut: Partition,
    connections: Vec<Connection>,
}

/// A connection between nodes of different halves, both ends of which the harness holds.
struct Connection {
    from: Node,
    to: Node,
    ends: io::Result<[TcpStream; 2]>,
}

impl Reset {
    pub(super) fn new(scheduled: ScheduledFault) -> Self {
        Self {
            cut: Partition::new(scheduled, FirewallAction::Reset),
            connections: Vec::new(),
        }
    }
}

impl Fault for Reset {
    fn is_idle(&self, arena: Arena<'_>) -> Result<bool, FaultError> {
        self.cut.is_idle(arena)
    }

    fn take_effects(&mut self) -> Effects {
        self.cut.take_effects()
    }

    fn set_up(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        self.cut.set_up(arena)
    }

    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        self.cut.choose(arena);
        // One connection per node, because a large cluster has too many links.
        let first = (self.cut.grudge())
            .by_node()
            .filter_map(|(by, sources)| Some((by, *sources.first()?)));
        let pairs: BTreeSet<(Node, Node)> = first.map(|(a, b)| (a.min(b), a.max(b))).collect();
        let open = |(from, to)| Connection::open(arena.network, from, to);
        self.connections = pairs.into_iter().map(open).collect();
        self.cut.block(arena)
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = self.cut.evidence_during(arena)?;
        for connection in std::mem::take(&mut self.connections) {
            connection.confirm_reset(&mut evidence);
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        self.cut.stop(arena)
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = self.cut.evidence_after(arena)?;
        let across = self.cut.grudge().pairs().next();
        if let Some((from, to)) = across {
            Connection::open(arena.network, from, to).confirm_healed(&mut evidence);
        }
        Ok(evidence)
    }
}

impl Connection {
    fn open(network: &Network, from: Node, to: Node) -> Self {
        let at = SocketAddr::from((network.address(to), Channel::Cuts.port()));
        let ends = || {
            let listener = network.namespace(to).run(|| TcpListener::bind(at))?;
            let client = network
                .namespace(from)
                .run(|| TcpStream::connect_timeout(&at, real(TIMEOUT)))?;
            let (server, _) = listener.accept()?;
            for end in [&client, &server] {
                end.set_read_timeout(Some(real(TIMEOUT)))?;
                end.set_nodelay(true)?;
            }
            Ok([client, server])
        };
        Self {
            from,
            to,
            ends: ends(),
        }
    }

    fn confirm_reset(self, evidence: &mut Evidence) {
        let Self { from, to, ends } = self;
        let what = format!("the connection between {from} and {to}");
        match ends {
            Ok(ends) => {
                // Each end is reset by the response to its own write.
                let written = ends.each_ref().map(|mut end| end.write_all(b"?"));
                let was_reset = |(end, written): (&TcpStream, &io::Result<()>)| match written {
                    Err(error) => is_reset(error),
                    Ok(()) => (&*end).read(&mut [0]).is_err_and(|error| is_reset(&error)),
                };
                let reset = ends
                    .iter()
                    .zip(&written)
                    .map(was_reset)
                    .filter(|reset| *reset)
                    .count();
                let sentence = format!("{what} was reset at {reset} of its 2 ends");
                evidence.add(reset == 2, sentence);
            }
            Err(error) => evidence.add(
                false,
                format!("{what} could not be established before the partition: {error}"),
            ),
        }
    }

    fn confirm_healed(self, evidence: &mut Evidence) {
        let Self { from, to, ends } = self;
        let carried = ends.and_then(|[mut client, mut server]| {
            client.write_all(b"?")?;
            server.read_exact(&mut [0])
        });
        match carried {
            Ok(()) => evidence.add(
                true,
                format!("after healing, a connection from {from} to {to} carried data"),
            ),
            Err(error) => {
                let sentence =
                    format!("no connection from {from} to {to} carried data after healing: {error}");
                evidence.add(false, sentence);
            }
        }
    }
}

fn is_reset(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe)
}
