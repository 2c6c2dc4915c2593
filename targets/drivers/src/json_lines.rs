//! The driver for the client protocol itself: one JSON message per line, over TCP.

pub(crate) mod late;
mod membership;

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use serde_json::{Value, json};
use splitbrain_consensus::{Members, NodeId, Role, Version};
use splitbrain_service::wire::{
    ErrorCode, LineBuffer, Outcome, Reply, ReplyBody, Request, RequestBody, decode_other_reply, decode_reply,
    encode_request,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, timeout, timeout_at};

use self::late::{LateLines, request_type};
use crate::call::{Call, Completion};
use crate::client::{RESPONSE_BYTES_MAX, is_malformed, is_too_long, too_large};
use crate::connector::{Connector, rejected};
use crate::driver::{Action, Connection, Driver, Endpoint, LateResponse};
use crate::late::linger;
use crate::membership::Membership;
use crate::settings::{SettingError, Settings};
use crate::status::{NodeStatus, StatusError};
use crate::stream::Stream;
use crate::transcript;
use std::borrow::Cow;

/// The action of a system that implements the request `transfer_leadership`.
pub const TRANSFER_LEADERSHIP: Action = Action {
    name: Cow::Borrowed("transfer-leadership"),
    on: Some(Role::Follower),
};

/// The driver of the bundled systems, and the default for system files.
#[derive(Clone, Copy, Debug)]
pub struct JsonLines;

#[async_trait]
impl Driver for JsonLines {
    fn reports_election_terms(&self) -> bool {
        true
    }

    fn name(&self) -> &'static str {
        "json-lines"
    }

    fn configure(&self, settings: &Settings<'_>) -> Result<Option<Box<dyn Driver>>, SettingError> {
        settings.table.only(&["tls"])?;
        Ok(Some(Box::new(Over {
            connector: Connector::new(settings)?.without_probes(),
            key_prefix: settings.hosts.key_prefix(),
        })))
    }

    async fn connect(&self, to: Endpoint, client: &str) -> io::Result<Box<dyn Connection>> {
        Over::PLAIN.connect(to, client).await
    }

    async fn status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        Over::PLAIN.status(of).await
    }

    async fn act(&self, name: &str, at: Endpoint, leader: Endpoint) -> Result<String, StatusError> {
        Over::PLAIN.act(name, at, leader).await
    }

    async fn leaderless_status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        Over::PLAIN.leaderless_status(of).await
    }
}

/// The driver with its connector.
struct Over {
    connector: Connector,
    key_prefix: String,
}

impl Over {
    const PLAIN: Self = Self {
        connector: Connector::PLAIN,
        key_prefix: String::new(),
    };

    /// Sends the run's prefix to a server that outlives the run. One that ignored it would serve the data of earlier runs.
    async fn select_keys(&self, connection: &mut ClientConn, to: Endpoint) -> io::Result<()> {
        let fields = [("type", "init"), ("prefix", &self.key_prefix)];
        let body = fields
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value.into()))
            .collect();
        let call = Call {
            body: RequestBody::Other { body, is_read: true },
            timeout: to.timeout,
        };
        let completion = connection.call(&call).await;
        match completion.reply.map(|reply| reply.body) {
            Some(response) if repeats_prefix(&response, &self.key_prefix) => Ok(()),
            Some(_) => Err(rejected(format!(
                "{} does not keep the keys of runs apart; make it repeat `prefix` in `init_ok` (docs/reference/protocol.md)",
                to.addr
            ))),
            None => Err(io::Error::other(completion.text)),
        }
    }
}

/// Whether a response to `init` confirms the run's prefix.
pub(crate) fn repeats_prefix(response: &ReplyBody, prefix: &str) -> bool {
    matches!(response, ReplyBody::Other(fields) if fields.get("prefix").is_some_and(|it| it == prefix))
}

#[async_trait]
impl Driver for Over {
    fn membership(&self) -> Option<&dyn Membership> {
        Some(self)
    }

    fn name(&self) -> &'static str {
        JsonLines.name()
    }

    async fn connect(&self, to: Endpoint, client: &str) -> io::Result<Box<dyn Connection>> {
        let mut connection = ClientConn::open(&self.connector, to, client.to_owned()).await?;
        if !self.key_prefix.is_empty() {
            self.select_keys(&mut connection, to).await?;
        }
        Ok(Box::new(connection))
    }

    async fn status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        status(&mut *self.connect(of, "status").await?, of.timeout).await
    }

    async fn act(&self, _name: &str, at: Endpoint, leader: Endpoint) -> Result<String, StatusError> {
        let transfer = RequestBody::TransferLeadership { target: at.node };
        succeed(
            &mut *self.connect(leader, "admin").await?,
            transfer,
            leader.timeout,
        )
        .await?;
        Ok(format!(
            "{} began to transfer its leadership to {}",
            leader.node, at.node
        ))
    }

    async fn leaderless_status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        leaderless_status(&mut *self.connect(of, "status").await?, of.timeout).await
    }
}

/// Whether `reply` has a type that is valid for `request`. A response of another type leaves the outcome unknown.
fn is_response_to(request: &RequestBody<'_>, reply: &ReplyBody) -> bool {
    matches!(
        (request, reply),
        (_, ReplyBody::Error { .. })
            | (RequestBody::Connect { .. }, ReplyBody::ConnectOk)
            | (RequestBody::Read { .. }, ReplyBody::ReadOk { .. })
            | (RequestBody::Write { .. }, ReplyBody::WriteOk { .. })
            | (RequestBody::Cas { .. }, ReplyBody::CasOk { .. })
            | (RequestBody::Status, ReplyBody::StatusOk { .. })
            | (RequestBody::Members, ReplyBody::MembersOk(_))
            | (RequestBody::ChangeMembers { .. }, ReplyBody::ChangeMembersOk)
            | (
                RequestBody::TransferLeadership { .. },
                ReplyBody::TransferLeadershipOk
            )
            | (RequestBody::Other { .. }, ReplyBody::Other(_))
    )
}

/// Decodes the response to the request `msg_id`. Returns `None` for a late response to an earlier request.
pub(crate) fn decode_response(line: &[u8], body: &RequestBody<'_>, msg_id: u64) -> io::Result<Option<Reply>> {
    let reply = match body {
        RequestBody::Other { .. } => decode_other_reply(line),
        _ => decode_reply(line),
    };
    // A late response need not have the form that the current request expects.
    if reply.is_err() && in_reply_to(line).is_some_and(|id| id < msg_id) {
        return Ok(None);
    }
    let mut reply = reply.map_err(|error| invalid(format!("{error} in `{}`", transcript::excerpt(line))))?;
    // This is how Maelstrom reports an empty register. It is an observation, and may be incorrect.
    if let (RequestBody::Read { .. }, ReplyBody::Error { code, .. }) = (body, &reply.body)
        && *code == ErrorCode::KEY_DOES_NOT_EXIST
    {
        reply.body = ReplyBody::ReadOk {
            value: None,
            version: Version(0),
        };
    }
    match reply.in_reply_to {
        Some(id) if id < msg_id => Ok(None),
        Some(id) if id == msg_id && is_response_to(body, &reply.body) => Ok(Some(reply)),
        Some(id) if id == msg_id => Err(invalid(format!(
            "a response that does not match the request: {:?}",
            reply.body
        ))),
        Some(id) => Err(invalid(format!(
            "a response to request {id}, which was never sent"
        ))),
        None => Err(invalid("a response without `in_reply_to`")),
    }
}

/// The request that a line responds to, whatever else it contains.
pub(crate) fn in_reply_to(line: &[u8]) -> Option<u64> {
    serde_json::from_slice::<Value>(line).ok()?["body"]["in_reply_to"].as_u64()
}

/// A connection to one node, with one call in progress at a time. The late response to a call that timed out is
/// recognized by its ID.
#[derive(Debug)]
pub struct ClientConn {
    stream: Stream,
    src: String,
    dest: String,
    last_msg_id: u64,
    line: Vec<u8>,
    received: LineBuffer,
    usable: bool,
    late: LateLines,
    /// The type of the last request, if it timed out after it was sent.
    timed_out: Option<RequestBody<'static>>,
}

impl ClientConn {
    /// Connects to the node `dest` at its client address `addr`, as the client `src`.
    ///
    /// # Errors
    /// If there is no connection before the timeout. Nothing was sent, so the waiting operation is `fail`; see
    /// [`Completion::unreachable`].
    pub async fn connect(
        addr: SocketAddr,
        dest: NodeId,
        src: impl Into<String>,
        within: Duration,
    ) -> io::Result<Self> {
        let to = Endpoint {
            node: dest,
            addr,
            timeout: within,
        };
        Self::open(&Connector::PLAIN, to, src.into()).await
    }

    async fn open(connector: &Connector, to: Endpoint, src: String) -> io::Result<Self> {
        Ok(Self {
            stream: timeout(to.timeout, connector.connect(to.addr)).await??,
            src,
            dest: to.node.to_string(),
            last_msg_id: 0,
            line: Vec::with_capacity(256),
            received: LineBuffer::new(RESPONSE_BYTES_MAX),
            late: LateLines::new(),
            timed_out: None,
            usable: true,
        })
    }

    /// Whether the node is known to have closed the connection, for example because it was killed between two calls.
    /// Detecting that before the request is sent keeps the operation from being `info`.
    fn is_closed(&mut self) -> bool {
        let mut bytes = [0; 256];
        match self.stream.read_ready(&mut bytes) {
            Some(Ok(count @ 1..)) => {
                self.received.buffer_mut().extend_from_slice(&bytes[..count]);
                false
            }
            end => end.is_some(),
        }
    }

    /// Closes the sending half, so that the server can release the connection, and reads the late responses.
    async fn read_late(mut self: Box<Self>) -> io::Result<()> {
        self.stream.shutdown().await?;
        while self.late.oldest().is_some() && self.stream.read_buf(self.received.buffer_mut()).await? > 0 {
            while let Some(line) = self.received.next_line() {
                self.late.deliver_line(line.map_err(invalid)?, self.late.oldest());
            }
        }
        Ok(())
    }

    async fn send(&mut self, body: &RequestBody<'_>) -> io::Result<()> {
        (self.last_msg_id, self.timed_out) = (self.last_msg_id + 1, None);
        let request = Request {
            src: self.src.as_str().into(),
            dest: self.dest.as_str().into(),
            msg_id: self.last_msg_id,
            body: body.clone(),
        };
        self.line.clear();
        encode_request(&mut self.line, &request);
        transcript::sent(|| transcript::excerpt(&self.line));
        self.stream.send(&self.line).await
    }

    /// The response to the last request. It is cancel safe: received bytes stay in the buffer.
    async fn receive(&mut self, body: &RequestBody<'_>) -> io::Result<Reply> {
        loop {
            while let Some(line) = self.received.next_line() {
                let line = line.map_err(invalid)?;
                transcript::received(|| transcript::excerpt(line));
                self.late.deliver_line(line, None);
                if let Some(reply) = decode_response(line, body, self.last_msg_id)? {
                    return Ok(reply);
                }
            }
            if self.stream.read_buf(self.received.buffer_mut()).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }
}

#[async_trait]
impl Connection for ClientConn {
    async fn call(&mut self, call: &Call<'_>) -> Completion {
        let is_read = call.body.is_read();
        if !self.usable || self.is_closed() {
            self.usable = false;
            let text = "the connection was lost before the request was sent".to_owned();
            return Completion::without_reply(ErrorCode::NODE_NOT_FOUND, is_read, text);
        }
        let deadline = Instant::now() + call.timeout;
        self.usable = false;
        let mut is_unreadable = false;
        let completion = match timeout_at(deadline, self.send(&call.body)).await {
            Err(_) => Err((
                ErrorCode::TIMEOUT,
                "the request could not be sent in time".to_owned(),
            )),
            Ok(Err(error)) => Err((ErrorCode::CRASH, format!("the connection was lost: {error}"))),
            Ok(Ok(())) => match timeout_at(deadline, self.receive(&call.body)).await {
                // The request was sent completely, so a late response is recognized by its ID.
                Err(_) => {
                    (self.usable, self.timed_out) = (true, Some(request_type(&call.body)));
                    Err((ErrorCode::TIMEOUT, "no response before the timeout".to_owned()))
                }
                Ok(Err(error)) if is_too_long(&error) => Err(too_large()),
                Ok(Err(error)) => {
                    is_unreadable = is_malformed(&error);
                    let text = match is_unreadable {
                        true => error.to_string(),
                        false => format!("the connection was lost: {error}"),
                    };
                    Err((ErrorCode::CRASH, text))
                }
                Ok(Ok(reply)) => {
                    self.usable = true;
                    Ok(reply)
                }
            },
        };
        match completion {
            Ok(reply) => Completion::of(reply, is_read),
            Err((code, text)) => Completion {
                is_unreadable,
                ..Completion::without_reply(code, is_read, text)
            },
        }
    }

    fn is_usable(&self) -> bool {
        self.usable
    }

    fn late_response(&mut self) -> Option<LateResponse> {
        Some(self.late.expect(self.last_msg_id, self.timed_out.take()?))
    }

    fn close(self: Box<Self>) {
        if self.late.oldest().is_some() {
            linger(self.read_late());
        }
    }
}

fn invalid(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

/// The error for a completion that holds no status.
pub(crate) fn no_status(completion: Completion) -> StatusError {
    match completion.is_unreadable {
        true => StatusError::Rejected(completion.text),
        false => StatusError::NoAnswer(completion.text),
    }
}

/// Asks a node for its role and progress.
pub(crate) async fn status(conn: &mut dyn Connection, within: Duration) -> Result<NodeStatus, StatusError> {
    let completion = conn
        .call(&Call {
            body: RequestBody::Status,
            timeout: within,
        })
        .await;
    let Some(Reply { served, body, .. }) = completion.reply else {
        return Err(no_status(completion));
    };
    match (body, served.role, served.era) {
        (
            ReplyBody::StatusOk {
                leader,
                committed,
                applied,
                last,
                catch_up,
                digest,
                in_doubt_ms,
            },
            Some(role),
            Some(era),
        ) => {
            let incarnation = served.incarnation;
            Ok(NodeStatus {
                role,
                term: era.number(),
                leader,
                committed,
                applied,
                last,
                catch_up,
                incarnation,
                digest,
                in_doubt_ms,
            })
        }
        _ => Err(StatusError::NoAnswer(completion.text)),
    }
}

/// A node of a system without a leader may respond with error 10: it has no status.
pub(crate) async fn leaderless_status(
    conn: &mut dyn Connection,
    within: Duration,
) -> Result<NodeStatus, StatusError> {
    let body = json!({"type": "status"});
    let call = Call {
        body: RequestBody::Other {
            body: body.as_object().expect("it is one").clone(),
            is_read: true,
        },
        timeout: within,
    };
    let completion = conn.call(&call).await;
    if completion.is_client_failure() {
        return Err(no_status(completion));
    }
    let fields = match completion.reply.map(|reply| reply.body) {
        Some(ReplyBody::Other(fields)) => fields,
        Some(ReplyBody::Error { code, .. }) if code == ErrorCode::NOT_SUPPORTED => serde_json::Map::new(),
        _ => return Err(StatusError::NoAnswer(completion.text)),
    };
    let version = |name: &str| fields.get(name).and_then(Value::as_u64).map(Version);
    let applied = version("applied");
    // A digest is meaningful only with a version.
    let digest = fields.get("digest").filter(|_| applied.is_some());
    Ok(NodeStatus {
        committed: version("committed").unwrap_or_default(),
        applied: applied.unwrap_or_default(),
        last: version("last").unwrap_or_default(),
        digest: digest.and_then(|digest| serde_json::from_value(digest.clone()).ok()),
        in_doubt_ms: fields.get("in_doubt_ms").and_then(Value::as_u64),
        ..NodeStatus::new(Role::Follower, 1)
    })
}

/// Requests the members of a node's cluster.
///
/// # Errors
/// If there is no response within twice the given time.
pub async fn members(addr: SocketAddr, node: NodeId, within: Duration) -> Result<Members, StatusError> {
    match request_once(addr, node, RequestBody::Members, within).await? {
        ReplyBody::MembersOk(members) => Ok(members),
        other => Err(StatusError::NoAnswer(format!(
            "an unexpected response: {other:?}"
        ))),
    }
}

/// Asks the leader to change its cluster to these voters and, if the system has them, observers.
///
/// # Errors
/// If it does not accept the change within twice the given time. The change may still happen later.
pub async fn change_members(
    addr: SocketAddr,
    node: NodeId,
    members: Vec<NodeId>,
    within: Duration,
) -> Result<(), StatusError> {
    request_once(addr, node, RequestBody::ChangeMembers { members }, within)
        .await
        .map(|_| ())
}

/// Sends one request on a new connection, and returns the response unless it is an error.
async fn request_once(
    addr: SocketAddr,
    node: NodeId,
    body: RequestBody<'_>,
    within: Duration,
) -> Result<ReplyBody, StatusError> {
    succeed(
        &mut ClientConn::connect(addr, node, "admin", within).await?,
        body,
        within,
    )
    .await
}

async fn succeed(
    conn: &mut dyn Connection,
    body: RequestBody<'_>,
    timeout: Duration,
) -> Result<ReplyBody, StatusError> {
    let completion = conn.call(&Call { body, timeout }).await;
    match (completion.outcome, completion.reply) {
        (Outcome::Ok, Some(reply)) => Ok(reply.body),
        _ => Err(StatusError::NoAnswer(completion.text)),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt as _, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    /// The status of a node that responds with this body.
    async fn status_of(body: &str) -> Result<NodeStatus, StatusError> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let line = format!("{{\"src\":\"n1\",\"dest\":\"status\",\"body\":{body}}}\n");
        let served = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = String::new();
            BufReader::new(&mut stream).read_line(&mut request).await.unwrap();
            stream.write_all(line.as_bytes()).await.unwrap();
        };
        let status = JsonLines.leaderless_status(Endpoint {
            node: NodeId(1),
            addr,
            timeout: Duration::from_secs(60),
        });
        tokio::join!(status, served).0
    }

    #[tokio::test]
    async fn every_field_of_a_leaderless_status_is_optional() {
        let nothing = status_of(r#"{"type":"error","in_reply_to":1,"code":10,"text":"no status"}"#).await;
        assert_eq!(nothing.unwrap().digest, None);
        let all =
            status_of(r#"{"type":"status_ok","in_reply_to":1,"role":"leader","applied":7,"digest":"a"}"#);
        let all = all.await.unwrap();
        assert_eq!((all.role, all.applied), (Role::Follower, Version(7)));
        assert!(all.digest.is_some());
        let other = status_of(r#"{"type":"error","in_reply_to":1,"code":11,"text":"not yet"}"#).await;
        assert_eq!(other.unwrap_err().to_string(), "not yet");
    }

    #[tokio::test]
    async fn a_connection_closed_before_the_request_is_fail() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let within = Duration::from_secs(60);
        let mut conn = ClientConn::connect(addr, NodeId(1), "c1", within).await.unwrap();
        drop(listener.accept().await.unwrap());
        assert_eq!(conn.stream.read(&mut [0]).await.unwrap(), 0);
        let body = RequestBody::Write { key: 1, value: 5 };
        let completion = conn
            .call(&Call {
                body,
                timeout: within,
            })
            .await;
        assert_eq!(completion.outcome, Outcome::Fail);
        assert!(!conn.is_usable());
    }
}
