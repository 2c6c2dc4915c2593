//! Probes: datagrams between all nodes that measure the state of each link.
//!
//! The harness holds a socket in each node's namespace. A probe therefore tests only the network, needs no process
//! in the namespace, and works while nodes are down or paused.
//!
//! Each channel has its own port. A fault does not affect the channels of other faults, so each can be confirmed to
//! be active or healed regardless of the others.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::ops::Range;
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::{HARNESS_ADDRESS, Namespace, address};
use crate::node::Node;

/// The sender or receiver of a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Endpoint {
    /// The harness, outside of all nodes' namespaces.
    Harness,
    /// A node's namespace.
    Node(Node),
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Harness => f.write_str("the harness"),
            Self::Node(node) => node.fmt(f),
        }
    }
}

/// The property that a probe measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Channel {
    /// Reachability, under partitions.
    Partitions,
    /// Packet loss.
    Losses,
    /// Reachability, under cuts.
    Cuts,
    /// Latency.
    Delays,
    /// Reordering.
    Orders,
    /// Duplication.
    Copies,
    /// Corruption.
    Corruptions,
    /// Bandwidth.
    Rates,
    /// Which links hold their packets.
    Holds,
}

impl Channel {
    /// Every channel.
    pub const ALL: [Self; 9] = [
        Self::Partitions,
        Self::Losses,
        Self::Cuts,
        Self::Delays,
        Self::Orders,
        Self::Copies,
        Self::Corruptions,
        Self::Rates,
        Self::Holds,
    ];

    /// The source and destination UDP port of its datagrams, in every namespace.
    #[must_use]
    pub fn port(self) -> u16 {
        7701 + self as u16
    }
}

/// A datagram that arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// Its sequence number. Those of a round are consecutive, in the order of sending.
    pub number: u64,
    /// The time from sending to reading it.
    pub latency: Duration,
}

/// The size of the smallest probe, in bytes. It holds the sequence number and the send time.
pub const DATAGRAM_BYTES_MIN: usize = 16;

#[derive(Debug)]
struct Probe {
    endpoint: Endpoint,
    socket: UdpSocket,
    address: SocketAddr,
}

/// A socket for each endpoint.
#[derive(Debug)]
pub(super) struct Probes {
    probes: Vec<Probe>,
    rounds: AtomicU64,
    /// The origin of the timestamps in datagrams.
    epoch: Instant,
}

impl Probes {
    pub(super) fn open(channel: Channel, nodes: &[Node], namespaces: &[Namespace]) -> io::Result<Self> {
        let port = channel.port();
        let mut probes = vec![Probe::open(Endpoint::Harness, HARNESS_ADDRESS, port)?];
        for (node, namespace) in nodes.iter().zip(namespaces) {
            probes.push(namespace.run(|| Probe::open(Endpoint::Node(*node), address(*node), port))?);
        }
        Ok(Self {
            probes,
            rounds: AtomicU64::new(0),
            epoch: Instant::now(),
        })
    }

    /// Sends `times` datagrams of `bytes` bytes in each direction.
    pub(super) fn send_round(&self, times: u64, bytes: usize) -> io::Result<ProbeRound<'_>> {
        let mut datagram = vec![0; bytes.max(DATAGRAM_BYTES_MIN)];
        let first = self.rounds.fetch_add(times, Ordering::Relaxed) + 1;
        let mut round = ProbeRound {
            probes: &self.probes,
            epoch: self.epoch,
            numbers: first..first + times,
            directions: BTreeMap::new(),
        };
        for number in round.numbers.clone() {
            for from in &self.probes {
                for to in self.probes.iter().filter(|to| to.endpoint != from.endpoint) {
                    let sent = u64::try_from(self.epoch.elapsed().as_nanos()).unwrap_or(u64::MAX);
                    datagram[..8].copy_from_slice(&number.to_le_bytes());
                    datagram[8..16].copy_from_slice(&sent.to_le_bytes());
                    from.send(&datagram, to.address)?;
                }
                // Receive while sending, so that no socket buffer needs to hold more than a few.
                round.receive()?;
            }
        }
        Ok(round)
    }
}

impl Probe {
    fn open(endpoint: Endpoint, address: Ipv4Addr, port: u16) -> io::Result<Self> {
        let socket = UdpSocket::bind((address, port))?;
        socket.set_nonblocking(true)?;
        let address = socket.local_addr()?;
        Ok(Self {
            endpoint,
            socket,
            address,
        })
    }

    fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        match self.socket.send_to(datagram, to) {
            Ok(_) => Ok(()),
            // These errors come from the faults, and show up as a missing datagram.
            Err(error)
                if matches!(
                    raw(&error),
                    Errno::EPERM | Errno::EHOSTUNREACH | Errno::ENETUNREACH
                ) =>
            {
                Ok(())
            }
            Err(error) if matches!(raw(&error), Errno::ECONNREFUSED | Errno::EAGAIN | Errno::ENOBUFS) => {
                Ok(())
            }
            Err(error) => Err(error),
        }
    }
}

fn raw(error: &io::Error) -> Errno {
    error.raw_os_error().map_or(Errno::UnknownErrno, Errno::from_raw)
}

/// A round of probes in both directions between all endpoints, with their arrivals so far.
#[derive(Debug)]
pub struct ProbeRound<'a> {
    probes: &'a [Probe],
    epoch: Instant,
    numbers: Range<u64>,
    directions: BTreeMap<(Endpoint, Endpoint), Arrived>,
}

/// The arrivals in one direction.
#[derive(Debug, Default)]
struct Arrived {
    /// The distinct sequence numbers.
    numbers: BTreeSet<u64>,
    /// Every datagram, in the order of arrival.
    log: Vec<Arrival>,
}

impl ProbeRound<'_> {
    /// Waits until every datagram from `a` to `b` with `expected(a, b)` has arrived, for at most `max_wait`.
    /// Returns the directions in which some are missing.
    ///
    /// # Errors
    /// If a socket fails.
    pub fn wait(
        &mut self,
        expected: impl Fn(Endpoint, Endpoint) -> bool,
        max_wait: Duration,
    ) -> io::Result<Vec<(Endpoint, Endpoint)>> {
        let deadline = Instant::now() + max_wait;
        loop {
            self.receive()?;
            let missing: Vec<_> = self
                .all_directions()
                .filter(|direction| {
                    self.arrivals(direction.0, direction.1) < self.sent()
                        && expected(direction.0, direction.1)
                })
                .collect();
            let left = deadline.saturating_duration_since(Instant::now());
            if missing.is_empty() || left.is_zero() {
                return Ok(missing);
            }
            self.wait_for_any(left)?;
        }
    }

    /// Receives the pending datagrams, without waiting.
    ///
    /// # Errors
    /// If a socket fails.
    pub fn receive(&mut self) -> io::Result<()> {
        let mut buffer = [0; DATAGRAM_BYTES_MIN];
        for to in self.probes {
            loop {
                match to.socket.recv_from(&mut buffer) {
                    Ok((_, source)) => self.note(&buffer, source, to.endpoint),
                    Err(error) if raw(&error) == Errno::EAGAIN => break,
                    Err(error) if matches!(raw(&error), Errno::ECONNREFUSED | Errno::EINTR) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    /// Whether a datagram from `from` to `to` has arrived.
    #[must_use]
    pub fn arrived(&self, from: Endpoint, to: Endpoint) -> bool {
        self.arrivals(from, to) > 0
    }

    /// The number of datagrams from `from` to `to` that have arrived, excluding duplicates.
    #[must_use]
    pub fn arrivals(&self, from: Endpoint, to: Endpoint) -> u64 {
        self.directions
            .get(&(from, to))
            .map_or(0, |direction| direction.numbers.len() as u64)
    }

    /// The arrivals from `from` at `to` in order, including duplicates.
    #[must_use]
    pub fn log(&self, from: Endpoint, to: Endpoint) -> &[Arrival] {
        self.directions
            .get(&(from, to))
            .map_or(&[], |direction| &direction.log)
    }

    /// The number of datagrams that were sent in each direction.
    #[must_use]
    pub fn sent(&self) -> u64 {
        self.numbers.end - self.numbers.start
    }

    /// The total number of arrivals, including duplicates.
    #[must_use]
    pub fn total(&self) -> usize {
        self.directions
            .values()
            .map(|direction| direction.log.len())
            .sum()
    }

    /// Whether every datagram has arrived.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.all_directions()
            .all(|(from, to)| self.arrivals(from, to) == self.sent())
    }

    /// Receives datagrams for this long.
    ///
    /// # Errors
    /// If a socket fails.
    pub fn listen(&mut self, time: Duration) -> io::Result<()> {
        let deadline = Instant::now() + time;
        loop {
            self.receive()?;
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(());
            }
            self.wait_for_any(left)?;
        }
    }

    fn note(&mut self, datagram: &[u8; DATAGRAM_BYTES_MIN], source: SocketAddr, to: Endpoint) {
        let [number, sent] = [0, 8].map(|at| {
            let bytes = datagram[at..at + 8].try_into();
            u64::from_le_bytes(bytes.expect("a range of eight is eight bytes"))
        });
        // A datagram of an earlier round says nothing about this one.
        if self.numbers.contains(&number)
            && let Some(from) = self.probes.iter().find(|probe| probe.address == source)
        {
            let latency = self.epoch.elapsed().saturating_sub(Duration::from_nanos(sent));
            let direction = self.directions.entry((from.endpoint, to)).or_default();
            direction.numbers.insert(number);
            direction.log.push(Arrival { number, latency });
        }
    }

    fn all_directions(&self) -> impl Iterator<Item = (Endpoint, Endpoint)> {
        let endpoints = || self.probes.iter().map(|probe| probe.endpoint);
        endpoints().flat_map(move |from| {
            endpoints()
                .filter(move |to| *to != from)
                .map(move |to| (from, to))
        })
    }

    fn wait_for_any(&self, max_wait: Duration) -> io::Result<()> {
        let mut fds: Vec<PollFd<'_>> = self
            .probes
            .iter()
            .map(|probe| PollFd::new(probe.socket.as_fd(), PollFlags::POLLIN))
            .collect();
        // Rounded up: a wait of less than a millisecond must not become a spin.
        let timeout = PollTimeout::try_from(max_wait.as_millis() + 1).unwrap_or(PollTimeout::MAX);
        match poll(&mut fds, timeout) {
            Ok(_) | Err(Errno::EINTR) => Ok(()),
            Err(errno) => Err(errno.into()),
        }
    }
}
