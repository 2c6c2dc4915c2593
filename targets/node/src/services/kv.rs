//! `kv`: the data model of etcd on Raft, for clients that speak etcd's JSON gateway.

use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use hyper::header::CONTENT_TYPE;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use splitbrain_kv::gateway::{self, Header, MemberStatus, Problem};
use splitbrain_kv::{Command, Kv, Output as StateOutput, Query, Response as StateResponse};
use splitbrain_raft::Raft;
use splitbrain_service::wire::{Era, ErrorCode, ReplyBody, Served};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::{CoreReply, NodeHandle, Payload, Service, Timer, accept};
use crate::clients::ClientRequest;

/// The longest request that is read.
const REQUEST_BYTES_MAX: usize = 16 << 20;
/// How long a request waits for a leader, as etcd's do, and how often it is tried.
const LEADER_WITHIN: Duration = Duration::from_secs(5);
const LEADER_POLL: Duration = Duration::from_millis(20);
/// How many lines of a watch may wait for its client to read them.
const LINES_MAX: usize = 16;

impl Service<Raft> for Kv {
    const HAS_TIMERS: bool = true;

    fn listen(clients: TcpListener, handle: NodeHandle) -> impl Future<Output = ()> + Send + 'static {
        accept(clients, move |stream| serve(stream, handle.clone()))
    }

    /// A lease expires if it is not renewed within its TTL.
    fn timers(&self) -> Vec<Timer> {
        let end = |(id, renewed, ttl_s): (_, _, u64)| Timer {
            command: Command::End { id, renewed }.encode(),
            after_us: ttl_s.saturating_mul(1_000_000),
        };
        self.leases().map(end).collect()
    }
}

async fn serve(stream: TcpStream, handle: NodeHandle) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let service = service_fn(move |request| {
        let handle = handle.clone();
        async move { Ok::<_, Infallible>(respond(handle, request).await) }
    });
    let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
    connection.await.map_err(io::Error::other)
}

/// A response body: complete, or the streamed lines of a watch.
enum Reply {
    Complete(Full<Bytes>),
    Lines(mpsc::Receiver<Bytes>),
}

impl Body for Reply {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        match self.get_mut() {
            Self::Complete(body) => Pin::new(body).poll_frame(context),
            Self::Lines(lines) => lines
                .poll_recv(context)
                .map(|line| line.map(|line| Ok(Frame::data(line)))),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Complete(body) => body.size_hint(),
            Self::Lines(_) => SizeHint::default(),
        }
    }
}

fn reply(status: u16, body: Reply) -> Response<Reply> {
    let response = Response::builder().status(status);
    let response = response.header(CONTENT_TYPE, "application/json").body(body);
    response.expect("a known status and header make an answer")
}

fn json_response(status: u16, body: &Value) -> Response<Reply> {
    reply(status, Reply::Complete(Full::new(Bytes::from(body.to_string()))))
}

fn failed(problem: &Problem) -> Response<Reply> {
    let (status, body) = gateway::failure(problem);
    json_response(status, &body)
}

/// The error response to a valid request that could not be served.
fn unserved(body: &ReplyBody) -> Response<Reply> {
    let text = match body {
        ReplyBody::Error { text, .. } => text.as_str(),
        _ => "the node's response does not match the request",
    };
    // gRPC's `Unavailable`.
    json_response(503, &json!({ "error": text, "message": text, "code": 14 }))
}

fn stopping() -> Response<Reply> {
    unserved(&ReplyBody::error(ErrorCode::CRASH, "the node is stopping"))
}

fn header(handle: &NodeHandle, served: Served) -> Header {
    let term = match served.era {
        Some(Era::Term(term)) => term,
        _ => 0,
    };
    Header {
        member: handle.me.0.into(),
        term,
    }
}

async fn respond(handle: NodeHandle, request: Request<Incoming>) -> Response<Reply> {
    let path = request.uri().path().to_owned();
    if request.method() != Method::POST {
        let text = format!(
            "{} is not allowed for {path}: every request must be a POST",
            request.method()
        );
        return failed(&Problem::Malformed(text));
    }
    let body = Limited::new(request.into_body(), REQUEST_BYTES_MAX);
    let Ok(body) = body.collect().await else {
        let text = format!("the body is truncated or longer than {REQUEST_BYTES_MAX} bytes");
        return failed(&Problem::Malformed(text));
    };
    let body = body.to_bytes();
    let (body, wants_progress) = gateway::split_progress_request(&path, &body);
    match gateway::request(&path, body) {
        Err(problem) => failed(&problem),
        Ok(gateway::Request::Write(command)) => {
            let command = command.encode();
            execute(&handle, || ClientRequest::Write(command.clone())).await
        }
        Ok(gateway::Request::Read { query, serializable }) => {
            let mode = match serializable {
                true => "follower-local",
                false => "follower-read-index",
            };
            let query = query.encode();
            let read = || ClientRequest::Read {
                query: query.clone(),
                mode: Some(mode.to_owned()),
            };
            execute(&handle, read).await
        }
        Ok(gateway::Request::Watch { key, end, from }) => {
            let (lines, receiver) = mpsc::channel(LINES_MAX);
            tokio::spawn(watch(handle, (key, end), from, wants_progress, lines));
            reply(200, Reply::Lines(receiver))
        }
        Ok(gateway::Request::Status) => status(&handle).await,
    }
}

/// Retries until a leader serves the request. Only attempts that definitely had no effect are retried.
async fn execute(handle: &NodeHandle, request: impl Fn() -> ClientRequest) -> Response<Reply> {
    let deadline = Instant::now() + LEADER_WITHIN;
    loop {
        let Some(CoreReply { served, payload }) = handle.submit(request()).await else {
            return stopping();
        };
        match payload {
            Payload::Result(result) => {
                let Some(StateResponse { revision, output }) = StateResponse::decode(&result) else {
                    let text = "the node's response cannot be decoded";
                    return unserved(&ReplyBody::error(ErrorCode::CRASH, text));
                };
                return match output {
                    Ok(output) => {
                        json_response(200, &gateway::response(header(handle, served), revision, &output))
                    }
                    Err(refused) => failed(&refused.into()),
                };
            }
            Payload::Host(ReplyBody::Error { code, .. })
                if code == ErrorCode::TEMPORARILY_UNAVAILABLE && Instant::now() < deadline =>
            {
                sleep(LEADER_POLL).await;
            }
            Payload::Host(body) => return unserved(&body),
        }
    }
}

/// Queries this node's applied state, which may be stale.
async fn query_local(handle: &NodeHandle, query: &Query) -> Option<(Header, StateResponse)> {
    let core_reply = handle.submit(ClientRequest::LocalQuery(query.encode())).await?;
    match core_reply.payload {
        Payload::Result(result) => Some((header(handle, core_reply.served), StateResponse::decode(&result)?)),
        Payload::Host(_) => None,
    }
}

/// Streams changes as this node applies them, until the client disconnects.
async fn watch(
    handle: NodeHandle,
    (key, end): (Vec<u8>, Vec<u8>),
    from: u64,
    mut wants_progress: bool,
    lines: mpsc::Sender<Bytes>,
) -> Option<()> {
    let send_line = async |line: Value| lines.send(Bytes::from(format!("{line}\n"))).await.ok();
    let mut applied = handle.applied();
    let (mut next, mut is_new) = (from, true);
    loop {
        let query = Query::Changes {
            key: key.clone(),
            end: end.clone(),
            from: next,
        };
        let (header, StateResponse { revision, output }) = query_local(&handle, &query).await?;
        if std::mem::take(&mut is_new) {
            send_line(gateway::created(header, revision)).await?;
        }
        match output {
            Ok(StateOutput::Changes { changes, next: after }) => {
                next = after;
                if !changes.is_empty() {
                    send_line(gateway::changes(header, revision, &changes)).await?;
                }
            }
            Ok(_) => return None,
            Err(refused) => return send_line(gateway::watch_ended(header, revision, &refused)).await,
        }
        if next > revision {
            if std::mem::take(&mut wants_progress) {
                send_line(gateway::progress(header, revision)).await?;
            }
            tokio::select! {
                changed = applied.changed() => changed.ok()?,
                () = lines.closed() => return None,
            }
        }
    }
}

async fn status(handle: &NodeHandle) -> Response<Reply> {
    let nothing = Query::Changes {
        key: Vec::new(),
        end: Vec::new(),
        from: 0,
    };
    let Some((_, StateResponse { revision, .. })) = query_local(handle, &nothing).await else {
        return stopping();
    };
    let Some(CoreReply { served, payload }) = handle.submit(ClientRequest::Status).await else {
        return stopping();
    };
    match payload {
        Payload::Host(ReplyBody::StatusOk {
            leader,
            committed,
            applied,
            ..
        }) => {
            let member_status = MemberStatus {
                leader: leader.map_or(0, |leader| leader.0.into()),
                committed: committed.0,
                applied: applied.0,
            };
            json_response(
                200,
                &gateway::status(header(handle, served), revision, member_status),
            )
        }
        Payload::Host(body) => unserved(&body),
        Payload::Result(_) => stopping(),
    }
}
