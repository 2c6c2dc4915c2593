//! The clients of a hosted program. Each has a connection, and a name that the program sees.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;

use serde_json::value::RawValue;
use serde_json::{Map, Value};
use splitbrain_consensus::NodeId;
use splitbrain_service::wire::{LineBuffer, big_integers};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

use super::Event;
use super::settings::SHARED_DIR;
use super::translate::{Encoding, Translated, translate_request, translate_response};

/// The destination and format of a client's responses.
pub(super) struct Client {
    node: NodeId,
    encoding: Encoding,
    lines: mpsc::UnboundedSender<Vec<u8>>,
}

impl Client {
    pub(super) fn respond(&self, body: &RawValue) {
        // A body that is nested too deeply or has a number out of range becomes an empty one, which fits no request.
        let body: Map<String, Value> =
            serde_json::from_slice(&big_integers::wrap(body.get().as_bytes())).unwrap_or_default();
        // The client may have disconnected.
        let _ = self
            .lines
            .send(translate_response(self.node, &body, self.encoding));
    }
}

/// A client number that is unique across all nodes and incarnations, so that a late response is never matched to
/// another request. The length of a file counts this node's clients.
fn new_number(me: NodeId, nodes: usize) -> io::Result<u64> {
    let path = Path::new(SHARED_DIR).join(format!("clients-{}", me.0));
    let mut file = File::options().create(true).append(true).open(path)?;
    file.write_all(b".")?;
    Ok(file.metadata()?.len() * nodes as u64 + u64::from(me.0) - 1)
}

/// Accepts clients forever.
pub(super) async fn accept(listener: TcpListener, me: NodeId, nodes: usize, events: mpsc::Sender<Event>) {
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            // No file descriptor is left, so wait for other connections to close.
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
            continue;
        };
        let events = events.clone();
        // A client reconnects after any error.
        tokio::spawn(async move { serve(stream, me, nodes, &events).await });
    }
}

async fn serve(
    mut stream: TcpStream,
    me: NodeId,
    nodes: usize,
    events: &mpsc::Sender<Event>,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let (lines, mut responses) = mpsc::unbounded_channel::<Vec<u8>>();
    let (mut reader, mut writer) = stream.split();
    // Connections for status requests need no number.
    let (mut received, mut number) = (LineBuffer::default(), None);
    loop {
        tokio::select! {
            Some(response) = responses.recv() => writer.write_all(&response).await?,
            read = reader.read_buf(received.buffer_mut()) => {
                if read? == 0 {
                    return Ok(());
                }
                while let Some(line) = received.next_line() {
                    let line = line.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
                    match translate_request(line, me) {
                        Translated::Program(body, encoding) => {
                            let number = *number.insert(number.map_or_else(|| new_number(me, nodes), Ok)?);
                            let client = Client { node: me, encoding, lines: lines.clone() };
                            let sent = events.send(Event::FromClient(number, body.into(), client)).await;
                            sent.map_err(|_| io::ErrorKind::BrokenPipe)?;
                        }
                        Translated::Host(response) => writer.write_all(&response).await?,
                    }
                }
            }
        }
    }
}
