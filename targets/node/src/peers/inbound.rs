//! The connections on which other nodes send to this one.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use splitbrain_consensus::{Incarnation, NodeId};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::frame::{FrameReader, Hello};
use crate::host::Input;

/// The time within which a peer must identify itself.
const HELLO_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay after a failed accept, for example when no file descriptor is left.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// The newest connection of each peer and lane. An older one, possibly from an earlier incarnation, is closed when a
/// newer one opens.
#[derive(Default)]
struct Newest(Mutex<BTreeMap<(NodeId, usize), (Incarnation, CancellationToken)>>);

impl Newest {
    /// Closes the peer's previous connection, unless that is from a later incarnation. The token cancels the new one.
    fn replace(&self, hello: &Hello) -> Option<CancellationToken> {
        let mut newest = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let lane = (hello.from, hello.lane);
        if let Some((incarnation, earlier)) = newest.get(&lane) {
            if *incarnation > hello.incarnation {
                return None;
            }
            earlier.cancel();
        }
        let token = CancellationToken::new();
        newest.insert(lane, (hello.incarnation, token.clone()));
        Some(token)
    }
}

/// Accepts connections from `peers` forever, and forwards their messages to `inputs`, with the sender.
pub(crate) async fn accept_peers(
    listener: TcpListener,
    me: NodeId,
    peers: BTreeSet<NodeId>,
    inputs: mpsc::Sender<Input>,
) {
    let (peers, newest) = (Arc::new(peers), Arc::new(Newest::default()));
    loop {
        let Ok((stream, addr)) = listener.accept().await else {
            sleep(ACCEPT_RETRY).await;
            continue;
        };
        let (peers, newest, inputs) = (Arc::clone(&peers), Arc::clone(&newest), inputs.clone());
        tokio::spawn(async move {
            if let Err(error) = receive(stream, me, &peers, &newest, &inputs).await {
                tracing::debug!(%addr, "closed a peer connection: {error}");
            }
        });
    }
}

async fn receive(
    stream: TcpStream,
    me: NodeId,
    peers: &BTreeSet<NodeId>,
    newest: &Newest,
    inputs: &mpsc::Sender<Input>,
) -> io::Result<()> {
    let refused = |why: &str| Err(io::Error::new(io::ErrorKind::InvalidData, why));
    let mut frames = FrameReader::new(stream);
    let Some(hello) = timeout(HELLO_TIMEOUT, frames.next()).await?? else {
        return Ok(());
    };
    let hello: Hello = hello.decode()?;
    if !hello.is_of_this_version() || hello.to != me || !peers.contains(&hello.from) {
        tracing::warn!(?hello, "refused a connection from outside this cluster");
        return refused("not a member of this cluster");
    }
    let Some(replaced) = newest.replace(&hello) else {
        return refused("from an earlier incarnation of the peer");
    };
    loop {
        let frame = tokio::select! {
            frame = frames.next() => frame?,
            () = replaced.cancelled() => return Ok(()),
        };
        let Some(frame) = frame else { return Ok(()) };
        let from = hello.from;
        if inputs.send(Input::Peer { from, frame }).await.is_err() {
            return Ok(());
        }
    }
}
