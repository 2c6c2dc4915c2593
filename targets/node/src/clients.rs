//! Client connections, which carry one request or reply per line and may have many requests pending.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use serde_json::Value;
use splitbrain_consensus::{NodeId, Version};
use splitbrain_service::forms::{self, Form, TranslatedRequest, Unservable};
use splitbrain_service::objects::Step;
use splitbrain_service::wire::{
    ErrorCode, LineBuffer, LineTooLong, Rejected, Reply, ReplyBody, Request, RequestBody, Served,
    decode_request, encode_reply, node_named,
};
use splitbrain_service::{Command, Query, Response};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, mpsc};

use crate::host::Input;
use crate::protocols::Hosted;
use crate::services::{NodeHandle, Requester, accept};

/// A client's request to the core or its host, in the shell's own types.
#[derive(Debug)]
pub(crate) enum ClientRequest {
    Connect {
        last_seen: Version,
    },
    /// A query in the service's own encoding.
    Read {
        query: Vec<u8>,
        /// The name of one of the protocol's read modes, or `None` for its default.
        mode: Option<String>,
    },
    /// A command in the service's own encoding.
    Write(Vec<u8>),
    /// A query of this node's applied state, regardless of the leader. The result may be stale.
    LocalQuery(Vec<u8>),
    Status,
    Members,
    ChangeMembers(Vec<NodeId>),
    TransferLeadership(NodeId),
}

/// Replies that are queued for one client. The connection's task sends them all in one write.
#[derive(Debug)]
pub(crate) struct Outbox {
    /// Identifies the connection within this incarnation.
    id: u64,
    lines: Mutex<Vec<u8>>,
    filled: Notify,
    /// The number of requests that the core and its host have responded to, excluding those rejected earlier.
    served: AtomicU64,
}

impl Outbox {
    fn new() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let id = NEXT.fetch_add(1, Ordering::Relaxed);
        Self {
            id,
            lines: Mutex::new(Vec::new()),
            filled: Notify::new(),
            served: AtomicU64::new(0),
        }
    }

    /// Whether both belong to the same connection.
    pub(crate) fn is(&self, other: &Self) -> bool {
        self.id == other.id
    }

    fn reply(&self, me: NodeId, dest: &str, reply: &Reply) {
        encode_reply(
            &mut self.lines.lock().unwrap_or_else(PoisonError::into_inner),
            me,
            dest,
            reply,
        );
        self.filled.notify_one();
    }

    async fn take(&self, into: &mut Vec<u8>) {
        into.clear();
        while into.is_empty() {
            self.filled.notified().await;
            std::mem::swap(
                &mut *self.lines.lock().unwrap_or_else(PoisonError::into_inner),
                into,
            );
        }
    }
}

/// The destination of the reply to one request.
#[derive(Clone, Debug)]
pub(crate) struct ReplyTo {
    pub(crate) outbox: Arc<Outbox>,
    client: Arc<str>,
    msg_id: u64,
    /// The response format, if the request belongs to a workload other than registers.
    form: Option<Arc<Form>>,
}

impl ReplyTo {
    /// A request on a new connection that has no client.
    #[cfg(test)]
    pub(crate) fn detached() -> Self {
        Self {
            outbox: Arc::new(Outbox::new()),
            client: Arc::from(""),
            msg_id: 1,
            form: None,
        }
    }

    /// Converts the state machine's result to the format of the request.
    pub(crate) fn body(&self, result: &[u8]) -> ReplyBody {
        match (Response::decode(result), &self.form) {
            (Ok(Response::Steps(results)), Some(form)) => ReplyBody::Other(form.answer(results)),
            (Ok(answer), _) => answer.into(),
            (Err(error), _) => ReplyBody::error(ErrorCode::CRASH, error.to_string()),
        }
    }

    /// Sends the reply.
    pub(crate) fn reply(&self, me: NodeId, served: Served, body: ReplyBody) {
        self.outbox.served.fetch_add(1, Ordering::Relaxed);
        self.outbox.reply(
            me,
            &self.client,
            &Reply {
                in_reply_to: Some(self.msg_id),
                served,
                body,
            },
        );
    }
}

/// The properties of a protocol that client connections depend on.
#[derive(Clone, Copy)]
pub(crate) struct Capabilities {
    has_sessions: bool,
    has_read_mode: fn(&str) -> bool,
}

impl Capabilities {
    pub(crate) fn of<P: Hosted>() -> Self {
        Self {
            has_sessions: P::HAS_SESSIONS,
            has_read_mode: |name| P::read_mode(name).is_some(),
        }
    }
}

/// Accepts clients forever, and forwards their requests to the core.
pub(crate) async fn accept_clients(listener: TcpListener, handle: NodeHandle, capabilities: Capabilities) {
    accept(listener, |stream| {
        let connection = Connection {
            me: handle.me,
            capabilities,
            outbox: Arc::new(Outbox::new()),
            client: Arc::from(""),
            handed: 0,
        };
        let inputs = handle.inputs.clone();
        async move { connection.serve(stream, &inputs).await }
    })
    .await;
}

struct Connection {
    me: NodeId,
    capabilities: Capabilities,
    outbox: Arc<Outbox>,
    /// The client name in the last request.
    client: Arc<str>,
    /// The number of requests that were passed to the core.
    handed: u64,
}

impl Connection {
    /// Reads requests and writes replies until the client disconnects. Reading stops while a write is
    /// blocked, or while a session has a pending request, so that a client cannot exhaust the node's memory.
    async fn serve(mut self, mut stream: TcpStream, inputs: &mpsc::Sender<Input>) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let (mut reader, mut writer) = stream.split();
        let (mut lines, mut replies) = (LineBuffer::default(), Vec::new());
        let outbox = Arc::clone(&self.outbox);
        let ended = loop {
            tokio::select! {
                () = outbox.take(&mut replies) => {
                    if let Err(error) = writer.write_all(&replies).await {
                        break Err(error);
                    }
                    // This reply may unblock the next request of a session.
                    self.take_lines(&mut lines, inputs).await;
                }
                read = reader.read_buf(lines.buffer_mut()), if !self.is_serving() => match read {
                    Ok(0) => break Ok(()),
                    Ok(_) => self.take_lines(&mut lines, inputs).await,
                    Err(error) => break Err(error),
                },
            }
        };
        // The client has disconnected. The send fails only if the node is stopping.
        let _ = inputs.send(Input::ClientGone(outbox)).await;
        ended
    }

    /// Whether the core has a pending request of this session, which blocks the later ones. Every request
    /// gets exactly one reply.
    fn is_serving(&self) -> bool {
        self.capabilities.has_sessions && self.outbox.served.load(Ordering::Relaxed) < self.handed
    }

    async fn take_lines(&mut self, lines: &mut LineBuffer, inputs: &mpsc::Sender<Input>) {
        while !self.is_serving()
            && let Some(line) = lines.next_line()
        {
            match self.take_line(line) {
                Ok((reply_to, request)) => {
                    self.handed += 1;
                    // The send fails only if the node is stopping, which closes the client's connection.
                    let requester = Requester::Line(reply_to);
                    let _ = inputs.send(Input::Client { requester, request }).await;
                }
                Err(Rejected {
                    msg_id,
                    src,
                    code,
                    text,
                }) => {
                    let reply = Reply {
                        in_reply_to: msg_id,
                        served: Served {
                            node: Some(self.me),
                            ..Served::default()
                        },
                        body: ReplyBody::error(code, text),
                    };
                    self.outbox
                        .reply(self.me, src.as_deref().unwrap_or(&self.client), &reply);
                }
            }
        }
    }

    fn take_line(&mut self, line: Result<&[u8], LineTooLong>) -> Result<(ReplyTo, ClientRequest), Rejected> {
        let line = line.map_err(|error| Rejected {
            msg_id: None,
            src: None,
            code: ErrorCode::MALFORMED_REQUEST,
            text: error.to_string(),
        })?;
        let Request {
            src,
            dest,
            msg_id,
            body,
        } = decode_request(line)?;
        if *src != *self.client {
            self.client = Arc::from(src.as_ref());
        }
        let rejected = |code, text| Rejected {
            msg_id: Some(msg_id),
            src: None,
            code,
            text,
        };
        if node_named(&dest) != Some(self.me) {
            let text = format!("this node is {}, not {dest:?}", self.me);
            return Err(rejected(ErrorCode::NODE_NOT_FOUND, text));
        }
        let (request, form) =
            shell_request(body, self.capabilities).map_err(|(code, text)| rejected(code, text))?;
        let reply_to = ReplyTo {
            outbox: Arc::clone(&self.outbox),
            client: Arc::clone(&self.client),
            msg_id,
            form: form.map(Arc::new),
        };
        Ok((reply_to, request))
    }
}

fn shell_request(
    body: RequestBody<'_>,
    capabilities: Capabilities,
) -> Result<(ClientRequest, Option<Form>), Unservable> {
    let mode = |name: Option<&str>| match name {
        Some(name) if !(capabilities.has_read_mode)(name) => Err((
            ErrorCode::NOT_SUPPORTED,
            format!("this node has no read mode {name:?}"),
        )),
        _ => Ok(name.map(str::to_owned)),
    };
    let request = match body {
        RequestBody::Connect { last_seen } => ClientRequest::Connect { last_seen },
        RequestBody::Read { key, read_mode } => ClientRequest::Read {
            query: Query::Read { key }.encode(),
            mode: mode(read_mode.as_deref())?,
        },
        RequestBody::Write { key, value } => ClientRequest::Write(Command::Write { key, value }.encode()),
        RequestBody::Cas { key, from, to } => ClientRequest::Write(Command::Cas { key, from, to }.encode()),
        RequestBody::Status => ClientRequest::Status,
        RequestBody::Members => ClientRequest::Members,
        RequestBody::ChangeMembers { members } => ClientRequest::ChangeMembers(members),
        RequestBody::TransferLeadership { target } => ClientRequest::TransferLeadership(target),
        RequestBody::Other { body, .. } => {
            let TranslatedRequest { steps, form } = forms::asked(&body)?;
            let mode = mode(body.get("read_mode").and_then(Value::as_str))?;
            // Read-only steps are served in the read mode.
            let request = match steps.iter().all(Step::is_read) {
                true => ClientRequest::Read {
                    query: Query::Steps(steps).encode(),
                    mode,
                },
                false => ClientRequest::Write(Command::Steps(steps).encode()),
            };
            return Ok((request, Some(form)));
        }
    };
    Ok((request, None))
}
