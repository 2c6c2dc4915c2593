//! The outgoing connections, each maintained by its own task.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use nix::sys::socket::{setsockopt, sockopt};
use serde::Serialize;
use splitbrain_consensus::{Incarnation, NodeId};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::frame::{Hello, encode_frame};

/// The capacity of a peer's queue. New messages are dropped while it is full.
const QUEUE_MESSAGES: usize = 1024;
/// A message that waited longer than this for its connection is dropped: it is outdated.
const STALE_AFTER: Duration = Duration::from_millis(100);
/// The initial and the maximum backoff after a refused connection.
const BACKOFF_MIN: Duration = Duration::from_millis(10);
const BACKOFF_MAX: Duration = Duration::from_millis(200);
/// The timeout of a connection attempt, which bounds the time to reconnect after a partition heals. The kernel
/// retransmits a lost SYN only after a second, so retrying sooner speeds up recovery. Longer round trips are not
/// supported.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(300);
/// A connection is closed if sent data remains unacknowledged for this long (`TCP_USER_TIMEOUT`). Across a partition
/// that drops packets silently, TCP would otherwise double its retransmission timeout up to minutes, and keep waiting
/// long after the partition has healed.
const UNACKNOWLEDGED_MAX: Duration = Duration::from_secs(1);
/// The corresponding timeout for a peer that acknowledges packets but does not read them.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);

/// This node's outgoing connections.
pub(crate) struct Outbound {
    links: BTreeMap<NodeId, Lanes>,
}

/// The connections to one peer, which are used round-robin.
struct Lanes {
    lanes: Vec<LinkHandle>,
    turn: AtomicUsize,
}

struct LinkHandle {
    queue: mpsc::Sender<Queued>,
    dropped: Arc<AtomicU64>,
}

struct Queued {
    since: Instant,
    frame: Vec<u8>,
}

impl Outbound {
    /// Starts one task for each connection to every peer except `me`.
    pub(crate) fn start(
        me: NodeId,
        incarnation: Incarnation,
        peers: &BTreeMap<NodeId, SocketAddr>,
        connections: usize,
    ) -> Self {
        let link = |peer: NodeId, addr: SocketAddr, lane: usize| {
            let (queue, messages) = mpsc::channel(QUEUE_MESSAGES);
            let dropped = Arc::new(AtomicU64::new(0));
            let hello = Hello::new(me, peer, incarnation, lane);
            let link = Link {
                peer,
                addr,
                hello,
                messages,
                dropped: Arc::clone(&dropped),
            };
            tokio::spawn(link.run());
            LinkHandle { queue, dropped }
        };
        let lanes = |(&peer, &addr)| {
            let lanes = (0..connections).map(|lane| link(peer, addr, lane)).collect();
            let turn = AtomicUsize::new(0);
            (peer, Lanes { lanes, turn })
        };
        Self {
            links: peers.iter().filter(|(peer, _)| **peer != me).map(lanes).collect(),
        }
    }

    /// Whether the address of `node` is known.
    pub(crate) fn knows(&self, node: NodeId) -> bool {
        self.links.contains_key(&node)
    }

    /// Sends a message without blocking. It is dropped if the peer is unknown, unreachable or slow.
    pub(crate) fn send(&self, to: NodeId, message: &impl Serialize, now: Instant) {
        match encode_frame(message) {
            Ok(frame) => self.enqueue(to, frame, now),
            Err(len) => tracing::error!(peer = %to, len, "dropped a message that is too long for a frame"),
        }
    }

    fn enqueue(&self, to: NodeId, frame: Vec<u8>, now: Instant) {
        let Some(Lanes { lanes, turn }) = self.links.get(&to) else {
            tracing::debug!(%to, "dropped a message to a node with an unknown address");
            return;
        };
        let link = &lanes[turn.fetch_add(1, Ordering::Relaxed) % lanes.len()];
        if link.queue.try_send(Queued { since: now, frame }).is_err() {
            link.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

struct Link {
    peer: NodeId,
    addr: SocketAddr,
    hello: Hello,
    messages: mpsc::Receiver<Queued>,
    dropped: Arc<AtomicU64>,
}

impl Link {
    /// Connects, sends and reconnects, until the node drops its end of the queue.
    async fn run(mut self) {
        let mut backoff = BACKOFF_MIN;
        while !self.messages.is_closed() {
            match timeout(CONNECT_TIMEOUT, TcpStream::connect(self.addr)).await {
                Ok(Ok(stream)) => {
                    let connected = Instant::now();
                    let dropped = self.dropped.swap(0, Ordering::Relaxed);
                    tracing::info!(peer = %self.peer, dropped, "connected");
                    match self.send_all(stream).await {
                        Ok(()) => return,
                        Err(error) => tracing::info!(peer = %self.peer, "lost the connection: {error}"),
                    }
                    // Keep backing off from a peer that accepts connections and closes them at once.
                    if connected.elapsed() > BACKOFF_MAX {
                        backoff = BACKOFF_MIN;
                    }
                }
                Ok(Err(error)) => tracing::debug!(peer = %self.peer, "cannot connect: {error}"),
                Err(_) => {
                    // No backoff is needed after a timeout, which is typical of a partition that drops
                    // packets.
                    tracing::debug!(peer = %self.peer, "cannot connect: no response");
                    self.discard();
                    continue;
                }
            }
            self.discard();
            sleep(backoff).await;
            backoff = (backoff * 2).min(BACKOFF_MAX);
        }
    }

    /// Sends queued messages until the connection fails. Returns `Ok` when the node has dropped its end of the queue.
    async fn send_all(&mut self, mut stream: TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let millis = u32::try_from(UNACKNOWLEDGED_MAX.as_millis()).expect("about a second");
        setsockopt(&stream, sockopt::TcpUserTimeout, &millis)?;
        let (mut responses, mut out) = stream.split();
        let mut batch = Vec::with_capacity(QUEUE_MESSAGES);
        let mut bytes = encode_frame(&self.hello).expect("a short frame");
        let mut nothing = [0; 1];
        loop {
            match timeout(WRITE_TIMEOUT, out.write_all(&bytes)).await {
                Ok(written) => written?,
                Err(_) => return Err(io::Error::new(io::ErrorKind::TimedOut, "the peer is not reading")),
            }
            tokio::select! {
                count = self.messages.recv_many(&mut batch, QUEUE_MESSAGES) => {
                    if count == 0 {
                        return Ok(());
                    }
                }
                // The peer never sends on this connection, so the read immediately detects a close or a TCP timeout.
                read = responses.read(&mut nothing) => {
                    read?;
                    return Err(io::Error::new(io::ErrorKind::ConnectionReset, "closed by the peer"));
                }
            }
            bytes.clear();
            self.append_fresh(&mut batch, &mut bytes);
        }
    }

    fn append_fresh(&self, batch: &mut Vec<Queued>, bytes: &mut Vec<u8>) {
        let now = Instant::now();
        for Queued { since, frame } in batch.drain(..) {
            if now.saturating_duration_since(since) > STALE_AFTER {
                self.dropped.fetch_add(1, Ordering::Relaxed);
            } else {
                bytes.extend_from_slice(&frame);
            }
        }
    }

    /// Drops what is queued for a peer that cannot be reached.
    fn discard(&mut self) {
        while self.messages.try_recv().is_ok() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}
