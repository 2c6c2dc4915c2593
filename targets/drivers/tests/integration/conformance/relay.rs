//! A TCP relay that injects faults into responses. It parses no protocol: a response is what follows a request.
//!
//! It interferes only once the server has responded, so the request has been executed by then, however busy the host is.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_rustls::TlsAcceptor;

use super::probes::VALUE;
use super::servers::Listener;

pub(super) const ROUND_TRIP: Duration = Duration::from_millis(150);

#[derive(Clone, Debug)]
pub(super) enum Fault {
    /// Flips this bit of the value, in every response.
    Damage(u8),
    /// Sends these bytes instead of one response, and closes the connection.
    Replace(Vec<u8>),
    /// The same with an HTTP redirect to the request's own URL.
    Redirect,
    /// Withholds one response until the fault is healed.
    Hold,
}

#[derive(Default)]
struct State {
    fault: Option<Fault>,
    /// The number of responses to pass first.
    skipped: usize,
    was_injected: bool,
}

impl State {
    /// The fault for these bytes from the server, if it is due. `is_first` if they begin a response.
    fn intercept(&mut self, bytes: &mut [u8], is_first: bool) -> Option<Fault> {
        match self.fault.as_ref()? {
            Fault::Damage(bit) => self.was_injected |= damage(bytes, *bit),
            _ if !is_first || self.was_injected => {}
            _ if self.skipped > 0 => self.skipped -= 1,
            fault => {
                self.was_injected = true;
                return Some(fault.clone());
            }
        }
        None
    }
}

pub(super) struct Relay {
    pub(super) listener: Listener,
    state: watch::Sender<State>,
}

impl Relay {
    pub(super) async fn start(server: SocketAddr) -> Self {
        let state = watch::Sender::new(State::default());
        let shared = state.clone();
        let listener = Listener::start(move |client| forward(client, server, shared.clone())).await;
        Self { listener, state }
    }

    pub(super) fn inject(&self, fault: Fault, skipped: usize) {
        self.state.send_replace(State {
            fault: Some(fault),
            skipped,
            was_injected: false,
        });
    }

    /// Returns whether the fault reached a response.
    pub(super) fn heal(&self) -> bool {
        self.state.send_replace(State::default()).was_injected
    }
}

async fn dial(server: SocketAddr) -> io::Result<TcpStream> {
    let socket = TcpStream::connect(server).await?;
    socket.set_nodelay(true).map(|()| socket)
}

async fn forward(mut client: TcpStream, server: SocketAddr, state: watch::Sender<State>) -> io::Result<()> {
    let (mut server, mut unanswered) = (dial(server).await?, Vec::new());
    loop {
        let (mut request, mut response) = (Vec::with_capacity(1 << 16), Vec::with_capacity(1 << 16));
        let count = tokio::select! {
            count = client.read_buf(&mut request) => count?,
            count = server.read_buf(&mut response) => count?,
        };
        if count == 0 {
            return Ok(());
        }
        if !request.is_empty() {
            server.write_all(&request).await?;
            unanswered.append(&mut request);
            continue;
        }
        let (request, mut fault) = (std::mem::take(&mut unanswered), None);
        state.send_modify(|state| fault = state.intercept(&mut response, !request.is_empty()));
        match fault {
            Some(Fault::Replace(bytes)) => return client.write_all(&bytes).await,
            Some(Fault::Redirect) => {
                let target = str::from_utf8(&request).unwrap().split(' ').nth(1).unwrap();
                let redirect = format!("307 location: //{}{target}\r\n", client.local_addr()?);
                return client.write_all(crate::http(&[&redirect])[0].as_bytes()).await;
            }
            Some(_) => drop(state.subscribe().wait_for(|state| state.fault.is_none()).await),
            None => {}
        }
        client.write_all(&response).await?;
    }
}

/// Flips a bit of the value wherever it occurs: in decimal, in a JSON string of base64, or in BSON. Returns whether it does.
fn damage(bytes: &mut [u8], bit: u8) -> bool {
    /// A BSON element with a name of one letter has its type this far before its value.
    const TYPE_OFFSET: usize = 3;
    const DOUBLE: u8 = 1;
    let (before, digits) = (bytes.to_vec(), VALUE.to_string());
    for at in 0..bytes.len() {
        if bytes[at..].starts_with(digits.as_bytes()) {
            bytes[at] ^= bit;
        } else if bytes[at..].starts_with(&VALUE.to_le_bytes()) {
            // Every bit pattern is an integer, so only another type cannot be decoded.
            bytes[at - TYPE_OFFSET] = DOUBLE;
        }
    }
    for string in bytes.split_mut(|byte| *byte == b'"') {
        if let Ok(mut decoded) = STANDARD.decode(&*string)
            && !decoded.is_empty()
            && damage(&mut decoded, bit)
        {
            string.copy_from_slice(STANDARD.encode(decoded).as_bytes());
        }
    }
    before != bytes
}

/// Accepts TLS in front of a plain server.
pub(super) async fn terminate_tls(server: SocketAddr, acceptor: TlsAcceptor) -> Listener {
    let serve = move |client| {
        let handshake = acceptor.accept(client);
        async move {
            let (mut client, mut server) = (handshake.await?, dial(server).await?);
            tokio::io::copy_bidirectional(&mut client, &mut server)
                .await
                .map(drop)
        }
    };
    Listener::start(serve).await
}

/// Adds a [`ROUND_TRIP`] to every exchange with a server, and one for the TCP handshake.
pub(super) async fn add_latency(server: SocketAddr) -> Listener {
    Listener::start(move |mut client| async move {
        sleep(ROUND_TRIP).await;
        let mut server = dial(server).await?;
        let ((requests, to_client), (responses, to_server)) = (client.split(), server.split());
        tokio::try_join!(delay(requests, to_server), delay(responses, to_client)).map(drop)
    })
    .await
}

async fn delay(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> io::Result<()> {
    let (sender, mut in_flight) = mpsc::unbounded_channel();
    let receive = async move {
        let mut buffer = [0; 4096];
        while let Ok(count @ 1..) = from.read(&mut buffer).await {
            let _ = sender.send((Instant::now() + ROUND_TRIP / 2, buffer[..count].to_vec()));
        }
    };
    let deliver = async {
        while let Some((due, bytes)) = in_flight.recv().await {
            sleep_until(due).await;
            to.write_all(&bytes).await?;
        }
        to.shutdown().await
    };
    tokio::join!(receive, deliver).1
}
