//! The connections between hosts. They lose no message unless a fault does: many correct Maelstrom programs never retry.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::packet::Packet;
use super::{BATCH_MAX, Event};

/// An attempt to connect is repeated after this time, so that TCP's backoff does not outlast a fault.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// A message, and the change counter of its link when it was sent.
pub(super) type Outgoing = (u8, Packet);

/// Hands the messages of other hosts to this one, forever.
pub(super) async fn accept(listener: TcpListener, events: mpsc::Sender<Event>) {
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(RETRY_INTERVAL).await;
            continue;
        };
        let events = events.clone();
        tokio::spawn(async move {
            let mut lines = BufReader::new(stream).lines();
            // A line is cut short only if its sender was killed.
            while let Ok(Some(line)) = lines.next_line().await
                && let Ok(packet) = serde_json::from_str(&line)
                && events.send(Event::FromPeer(packet)).await.is_ok()
            {}
        });
    }
}

/// Sends messages to the host at `addr`, which creates the file `started` when it first listens. Those that it refuses come back as [`Event::Refused`].
pub(super) async fn send(
    (addr, started): (SocketAddr, PathBuf),
    mut queue: mpsc::UnboundedReceiver<Outgoing>,
    events: mpsc::Sender<Event>,
) {
    let (mut connection, mut batch) = (None::<(u8, TcpStream)>, Vec::new());
    loop {
        tokio::select! {
            biased;
            () = closed(&mut connection) => {
                connection = None;
                continue;
            }
            count = queue.recv_many(&mut batch, BATCH_MAX) => if count == 0 { return },
        }
        let changes = batch[batch.len() - 1].0;
        // After a partition, the old connection may wait for seconds before it retransmits.
        let current = connection.take().filter(|(since, _)| *since == changes);
        let stream = match current {
            Some((_, stream)) => Ok(stream),
            None => connect(addr, &started).await,
        };
        let mut bytes = Vec::new();
        for (_, packet) in &batch {
            serde_json::to_writer(&mut bytes, packet).expect("text and JSON");
            bytes.push(b'\n');
        }
        let Ok(mut stream) = stream else {
            for (_, packet) in batch.drain(..) {
                let _ = events.send(Event::Refused(packet)).await;
            }
            continue;
        };
        batch.clear();
        // If this fails, some of the messages may have arrived. None is sent twice.
        if stream.write_all(&bytes).await.is_ok() {
            connection = Some((changes, stream));
        }
    }
}

/// Waits until the other end closes the connection, on which it never writes.
async fn closed(connection: &mut Option<(u8, TcpStream)>) {
    match connection {
        Some((_, stream)) => drop(stream.read(&mut [0]).await),
        None => std::future::pending().await,
    }
}

async fn connect(addr: SocketAddr, started: &Path) -> io::Result<TcpStream> {
    loop {
        // Messages wait for the first start of a host, but not for a restart.
        let has_started = started.exists();
        match timeout(CONNECT_TIMEOUT, TcpStream::connect(addr)).await {
            Ok(Ok(stream)) => return stream.set_nodelay(true).map(|()| stream),
            Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused && has_started => {
                return Err(error);
            }
            Ok(Err(_)) | Err(_) => sleep(RETRY_INTERVAL).await,
        }
    }
}
