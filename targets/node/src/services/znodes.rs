//! `znodes`: ZooKeeper's tree on ZAB, for clients that speak ZooKeeper's binary protocol.

use std::io;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use splitbrain_consensus::{CatchUp, Role, Version};
use splitbrain_service::wire::{Era, ReplyBody};
use splitbrain_zab::Zab;
use splitbrain_znodes::wire::{self, Connect, Frames, Request, What};
use splitbrain_znodes::{Command, Error, Output as StateOutput, Query, Response, Watches, Znodes};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{CoreReply, NodeHandle, Payload, Service, Timer, accept};
use crate::clients::ClientRequest;

/// The maximum session timeout, which is the one that Splitbrain configures for the real server.
const TIMEOUT_MS_MAX: u32 = 60_000;
/// The number of times that an active session is renewed within its timeout.
const RENEWALS: u32 = 3;
/// The four-letter command that requests a server's status.
const STATUS: &[u8] = b"srvr";

impl Service<Zab> for Znodes {
    const HAS_TIMERS: bool = true;

    fn listen(clients: TcpListener, handle: NodeHandle) -> impl Future<Output = ()> + Send + 'static {
        accept(clients, move |stream| serve(stream, handle.clone()))
    }

    /// A session may have been active for up to one renewal interval after its last renewal, so its expiry is delayed
    /// by that interval.
    fn timers(&self) -> Vec<Timer> {
        let expire = |(session, heard, timeout_ms): (_, _, u32)| {
            let timeout_us = u64::from(timeout_ms) * 1000;
            Timer {
                command: Command::Expire { session, heard }.encode(),
                after_us: timeout_us + timeout_us / u64::from(RENEWALS),
            }
        };
        self.sessions().map(expire).collect()
    }
}

async fn serve(mut stream: TcpStream, handle: NodeHandle) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let mut frames = Frames::default();
    let first = loop {
        if frames.buffer_mut().starts_with(STATUS) {
            return stream.write_all(status(&handle).await.as_bytes()).await;
        }
        if let Some(frame) = frames.next_frame().map_err(io::Error::other)? {
            break frame;
        }
        if stream.read_buf(frames.buffer_mut()).await? == 0 {
            return Ok(());
        }
    };
    let connect =
        wire::connect(&first).ok_or_else(|| io::Error::other("the first frame does not start a session"))?;
    let Some(begun) = begin(&handle, connect).await else {
        return Ok(());
    };
    stream
        .write_all(&wire::connected(begun, connect.timeout_ms.min(TIMEOUT_MS_MAX)))
        .await?;
    let Some(id) = begun else { return Ok(()) };
    let session = Session {
        id,
        applied: handle.applied(),
        renew_every: Duration::from_millis(connect.timeout_ms.min(TIMEOUT_MS_MAX).into()) / RENEWALS,
        renewed: Instant::now(),
        renewals: JoinSet::new(),
        watches: Watches::default(),
        handle,
    };
    session.run(stream, frames).await
}

/// Starts or resumes a session. The inner option is `None` if the session has expired. The outer `None` closes the
/// connection, as a server does if it is behind the client or is not serving.
async fn begin(handle: &NodeHandle, connect: Connect) -> Option<Option<u64>> {
    let last_seen = connect.last_seen;
    let admitted = handle.submit(ClientRequest::Connect { last_seen }).await?;
    if !matches!(admitted.payload, Payload::Host(ReplyBody::ConnectOk)) {
        return None;
    }
    let command = match connect.session {
        0 => Command::Begin {
            timeout_ms: connect.timeout_ms.min(TIMEOUT_MS_MAX),
        },
        session => Command::Touch(session),
    };
    match execute(handle, ClientRequest::Write(command.encode()))
        .await?
        .output
    {
        Ok(StateOutput::Session(id)) => Some(Some(id)),
        _ => Some(None),
    }
}

/// Submits a request to the state machine. Returns `None` if there is no result for any reason, in which case the real
/// server closes the connection.
async fn execute(handle: &NodeHandle, request: ClientRequest) -> Option<Response> {
    match handle.submit(request).await?.payload {
        Payload::Result(result) => Response::decode(&result),
        Payload::Host(_) => None,
    }
}

/// A connection with its session. Requests are served sequentially, in arrival order.
struct Session {
    id: u64,
    handle: NodeHandle,
    applied: watch::Receiver<Version>,
    renew_every: Duration,
    renewed: Instant,
    /// The pending renewals. Each returns whether the session still existed.
    renewals: JoinSet<bool>,
    watches: Watches,
}

impl Session {
    async fn run(mut self, mut stream: TcpStream, mut frames: Frames) -> io::Result<()> {
        loop {
            while let Some(frame) = frames.next_frame().map_err(io::Error::other)? {
                self.renew();
                let request =
                    wire::request(&frame).ok_or_else(|| io::Error::other("a request was truncated"))?;
                let Some(response) = self.respond(&request).await else {
                    return Ok(());
                };
                stream.write_all(&response).await?;
                if request.what == What::Close {
                    return Ok(());
                }
            }
            tokio::select! {
                read = stream.read_buf(frames.buffer_mut()) => {
                    if read? == 0 {
                        return Ok(());
                    }
                }
                changed = self.applied.changed(), if !self.watches.is_empty() => {
                    changed.map_err(io::Error::other)?;
                    let Some(events) = self.events(None).await else { return Ok(()) };
                    stream.write_all(&events).await?;
                }
                Some(renewed) = self.renewals.join_next() => {
                    if !matches!(renewed, Ok(true)) {
                        return Ok(());
                    }
                }
            }
        }
    }

    /// Replicates that the session is active, unless that was done recently. Does not wait for the result.
    fn renew(&mut self) {
        if self.renewed.elapsed() < self.renew_every {
            return;
        }
        self.renewed = Instant::now();
        let (handle, touch) = (self.handle.clone(), Command::Touch(self.id).encode());
        self.renewals.spawn(async move {
            let response = execute(&handle, ClientRequest::Write(touch)).await;
            response.is_none_or(|response| response.output != Err(Error::SessionExpired))
        });
    }

    /// The encoded response to a request, preceded by the events that it must not overtake. Returns `None` if the
    /// connection must be closed.
    async fn respond(&mut self, request: &Request) -> Option<Vec<u8>> {
        let read = |query: &Query, mode: &str| ClientRequest::Read {
            query: query.encode(),
            mode: Some(mode.to_owned()),
        };
        let response = match &request.what {
            What::Write(steps) => {
                let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                let command = Command::Do {
                    session: self.id,
                    at_ms: now.as_millis() as u64,
                    steps: steps.clone(),
                };
                execute(&self.handle, ClientRequest::Write(command.encode())).await?
            }
            What::Close => {
                execute(
                    &self.handle,
                    ClientRequest::Write(Command::Close(self.id).encode()),
                )
                .await?
            }
            What::Read { query, .. } => execute(&self.handle, read(query, "local")).await?,
            What::Sync(_) => execute(&self.handle, read(&Query::Nothing, "sync-local")).await?,
            What::Ping => self.query_local(&Query::Nothing).await?,
            What::Refused(error) => Response {
                output: Err(*error),
                ..self.query_local(&Query::Nothing).await?
            },
        };
        let mut bytes = self.events(Some(response.zxid)).await?;
        if let What::Read { query, watches: true } = &request.what {
            self.watch(query, response.output.is_ok());
        }
        bytes.extend(wire::reply(request, &response));
        Some(bytes)
    }

    async fn query_local(&self, query: &Query) -> Option<Response> {
        execute(&self.handle, ClientRequest::LocalQuery(query.encode())).await
    }

    /// Sets a watch on the node that was read. An `exists` request can also watch a missing node.
    fn watch(&mut self, query: &Query, is_there: bool) {
        match query {
            Query::Exists(path) => self.watches.watch_data(path),
            Query::Data(path) if is_there => self.watches.watch_data(path),
            Query::Children(path) if is_there => self.watches.watch_children(path),
            _ => {}
        }
    }

    /// The watch events up to a version, or for everything applied. Returns `None` if the client has fallen too far
    /// behind.
    async fn events(&mut self, until: Option<Version>) -> Option<Vec<u8>> {
        let mut changes = Vec::new();
        let mut seen = until;
        if !self.watches.is_empty() {
            let response = self.query_local(&Query::Changes(self.watches.seen())).await?;
            let Ok(StateOutput::Changes(since)) = response.output else {
                return None;
            };
            changes = since;
            seen = until.or(Some(response.zxid));
        }
        let events = self.watches.advance(&changes, seen?);
        Some(
            events
                .iter()
                .flat_map(|(event, path)| wire::event(*event, path))
                .collect(),
        )
    }
}

/// The response to a status request, in the real server's format.
async fn status(handle: &NodeHandle) -> String {
    const SILENT: &str = "This ZooKeeper instance is not currently serving requests\n";
    let Some(CoreReply { served, payload }) = handle.submit(ClientRequest::Status).await else {
        return SILENT.to_owned();
    };
    let Payload::Host(ReplyBody::StatusOk {
        applied, catch_up, ..
    }) = payload
    else {
        return SILENT.to_owned();
    };
    let epoch = match served.era {
        Some(Era::Epoch(epoch)) => epoch,
        _ => 0,
    };
    let (mode, zxid) = match served.role {
        // A leader begins its epoch with a zxid that no write has.
        Some(Role::Leader) => ("leader", applied.0.max(epoch << 32)),
        Some(Role::Follower) if catch_up == CatchUp::None => ("follower", applied.0),
        Some(Role::Observer) if catch_up == CatchUp::None => ("observer", applied.0),
        _ => return SILENT.to_owned(),
    };
    let version = env!("CARGO_PKG_VERSION");
    format!("Zookeeper version: splitbrain-{version}\nZxid: {zxid:#x}\nMode: {mode}\n")
}
