//! A host's connection to the services.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use nix::sys::socket::{setsockopt, sockopt};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::super::Event;

/// How long an attempt to connect may take.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(300);
/// Either end closes a connection that makes no progress for this long. TCP's exponential backoff would
/// otherwise outlast a partition.
const IDLE_MAX: Duration = Duration::from_secs(1);

/// Sends `requests`, one per line, to the services at this address, and delivers their responses as incoming messages.
/// Undeliverable messages are lost, like those between nodes.
pub(in super::super) async fn forward(
    at: SocketAddr,
    mut requests: mpsc::UnboundedReceiver<String>,
    events: mpsc::Sender<Event>,
) {
    while let Some(first) = requests.recv().await {
        match timeout(CONNECT_TIMEOUT, TcpStream::connect(at)).await {
            // The next request opens a new connection.
            Ok(Ok(stream)) => drop(serve_connection(stream, first, &mut requests, &events).await),
            // The requests that were queued meanwhile are as outdated as the first.
            Ok(Err(_)) | Err(_) => while requests.try_recv().is_ok() {},
        }
    }
}

async fn serve_connection(
    mut stream: TcpStream,
    first: String,
    requests: &mut mpsc::UnboundedReceiver<String>,
    events: &mpsc::Sender<Event>,
) -> io::Result<()> {
    watch(&stream)?;
    let (reader, mut writer) = stream.split();
    // Sending and receiving are concurrent, because only writing while responses are pending could deadlock.
    let send = async {
        let mut next = Some(first);
        while let Some(request) = next {
            writer.write_all(format!("{request}\n").as_bytes()).await?;
            next = requests.recv().await;
        }
        Ok(())
    };
    let receive = async {
        let mut responses = BufReader::new(reader).lines();
        while let Some(response) = responses.next_line().await? {
            // The receiver is dropped only when the host exits.
            let _ = events.send(Event::FromService(response)).await;
        }
        Err(io::ErrorKind::UnexpectedEof.into())
    };
    tokio::select! {
        ended = send => ended,
        ended = receive => ended,
    }
}

/// Configures a connection to fail soon after its link is blocked.
pub(super) fn watch(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let seconds = IDLE_MAX.as_secs() as u32;
    setsockopt(stream, sockopt::KeepAlive, &true)?;
    setsockopt(stream, sockopt::TcpKeepIdle, &seconds)?;
    setsockopt(stream, sockopt::TcpKeepInterval, &seconds)?;
    setsockopt(stream, sockopt::TcpUserTimeout, &(IDLE_MAX.as_millis() as u32))?;
    Ok(())
}
