//! A client's session with one ZooKeeper server, and the registers. Each is a znode below the root, with the value as
//! text.
//!
//! ZooKeeper cannot compare values, so a compare-and-set is a read followed by a write that is conditional on a
//! [version](crate::versions) of the expected value. The write succeeds only if that version is current, however old
//! the read was. A failed operation does not report the value that it read, because the read may be stale.

use std::io;
use std::net::SocketAddr;

use async_trait::async_trait;
use splitbrain_consensus::{NodeId, Version};
use splitbrain_service::wire::{Era, ErrorCode, Reply, ReplyBody, RequestBody, Served};
use tokio::io::AsyncReadExt as _;
use tokio::time::{Instant, timeout, timeout_at};

use super::jute::{
    ANY_VERSION, AUTH, AUTH_XID, BAD_VERSION, CHECK, CREATE2, Frame, GET_DATA, MULTI, NO_NODE, NODE_EXISTS,
    PERSISTENT, REJECTIONS, Reader, SET_DATA, SYNC, Stat,
};
use super::status::epoch;
use super::{Access, QUORUM, SESSION_TIMEOUT_MS, SYNC_LOCAL};
use crate::call::{Call, Completion};
use crate::client::{RESPONSE_BYTES_MAX, UNAUTHORIZED, malformed, too_large};
use crate::driver::{Connection, Endpoint};
use crate::optimistic::{RequestError, without_effect};
use crate::stream::Stream;
use crate::transcript::excerpt;

/// The number of attempts for a write that races with another client's first write of the same register.
const CREATE_TRIES: usize = 3;

/// A connection to one server.
#[derive(Debug)]
pub(super) struct ZooKeeperConn {
    stream: Stream,
    pub(super) access: Access,
    pub(super) addr: SocketAddr,
    pub(super) dest: NodeId,
    last_xid: i32,
    /// The highest zxid that the server has reported.
    zxid: i64,
    usable: bool,
    /// The deadline of the current call.
    pub(super) deadline: Instant,
}

/// A response: its error code, which is 0 on success, and the record that follows.
pub(super) struct Response {
    pub(super) error: i32,
    record: Vec<u8>,
}

impl Response {
    /// The part of the record that `read` reads.
    pub(super) fn read<T>(&self, read: impl FnOnce(&mut Reader<'_>) -> Option<T>) -> Result<T, RequestError> {
        read(&mut Reader(&self.record)).ok_or_else(|| malformed("truncated response"))
    }

    /// The error for an unexpected code. A server sends one instead of applying the request, but ZooKeeper does not
    /// specify which codes can follow a proposal.
    pub(super) fn refusal(&self) -> RequestError {
        refusal(self.error)
    }
}

pub(super) fn refusal(error: i32) -> RequestError {
    match REJECTIONS.contains(&error) {
        true => (
            UNAUTHORIZED,
            format!("ZooKeeper denied access (error {error}); check `user` and `password` in [client]"),
        ),
        false => indeterminate(format!("ZooKeeper error {error}")),
    }
}

pub(super) fn indeterminate(text: impl Into<String>) -> RequestError {
    (ErrorCode::CRASH, text.into())
}

fn timed_out() -> RequestError {
    (ErrorCode::TIMEOUT, "the request timed out".to_owned())
}

/// A register's value.
fn value(data: &[u8]) -> Result<i64, RequestError> {
    let value = str::from_utf8(data).ok().and_then(|text| text.parse().ok());
    value.ok_or_else(|| malformed(format!("`{}` is not a value that was written", excerpt(data))))
}

impl ZooKeeperConn {
    pub(super) async fn connect(access: &Access, to: Endpoint) -> io::Result<Self> {
        Ok(Self {
            stream: timeout(to.timeout, access.connector.connect(to.addr)).await??,
            access: access.clone(),
            addr: to.addr,
            dest: to.node,
            last_xid: 0,
            zxid: 0,
            usable: true,
            deadline: Instant::now() + to.timeout,
        })
    }

    /// Whether the server is known to have closed the connection, or has sent unrequested data.
    fn is_closed(&mut self) -> bool {
        self.stream.read_ready(&mut [0]).is_some()
    }

    async fn execute(&mut self, body: &RequestBody<'_>) -> Result<ReplyBody, RequestError> {
        match body {
            RequestBody::Connect { last_seen } => self.begin(*last_seen, SESSION_TIMEOUT_MS).await,
            RequestBody::Read { key, read_mode } => {
                self.catch_up(read_mode.as_deref()).await?;
                let (value, version) = match self.get(&self.path(&format!("r{key}"))).await? {
                    Some((data, stat)) => {
                        let value = value(self.access.padding.strip(&data))?;
                        self.access.versions.record(*key, value, stat.data_version);
                        (Some(value), stat.modified)
                    }
                    None => (None, Version(0)),
                };
                Ok(ReplyBody::ReadOk { value, version })
            }
            RequestBody::Write { key, value } => {
                let version = self
                    .write(
                        &self.path(&format!("r{key}")),
                        &self.access.padding.encode(*value),
                    )
                    .await?;
                Ok(ReplyBody::WriteOk { version })
            }
            RequestBody::Cas { key, from, to } => self.cas(*key, *from, *to).await,
            RequestBody::Other { body, .. } => self.serve(body).await,
            _ => {
                let text = "the ZooKeeper client does not support this request";
                Ok(ReplyBody::error(ErrorCode::NOT_SUPPORTED, text))
            }
        }
    }

    /// Opens a new session for a client that has seen this zxid. A server that is behind it closes the connection.
    pub(super) async fn begin(
        &mut self,
        last_seen: Version,
        timeout_ms: i32,
    ) -> Result<ReplyBody, RequestError> {
        self.send(Frame::connect(last_seen, timeout_ms)).await?;
        let response = self.receive().await?;
        let mut reader = Reader(&response);
        let (_protocol, timeout_ms) = (reader.int(), reader.int());
        if timeout_ms < Some(1) {
            return Err(indeterminate("the session was refused"));
        }
        if let Some(digest) = &self.access.digest {
            let frame = Frame::request(AUTH_XID, AUTH).int(0).text("digest").text(digest);
            let response = self.exchange(AUTH_XID, frame).await?;
            if response.error != 0 {
                return Err(response.refusal());
            }
        }
        Ok(ReplyBody::ConnectOk)
    }

    /// The path of a znode below the run's root.
    pub(super) fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.access.root)
    }

    /// Whether only its own account may access the znodes that it creates.
    pub(super) fn is_private(&self) -> bool {
        self.access.digest.is_some()
    }

    /// Makes the server catch up as far as the read mode guarantees. Without a read mode, it catches up with all
    /// acknowledged writes.
    pub(super) async fn catch_up(&mut self, read_mode: Option<&str>) -> Result<(), RequestError> {
        let response = match read_mode.unwrap_or(QUORUM) {
            // This write changes nothing. Once the server has applied it, it has applied all earlier writes.
            QUORUM => {
                self.request(MULTI, |frame| {
                    frame.step(CHECK).text("/").int(ANY_VERSION).end_of_steps()
                })
                .await?
            }
            SYNC_LOCAL => self.request(SYNC, |frame| frame.text("/")).await?,
            _ => return Ok(()),
        };
        match response.error {
            0 => Ok(()),
            _ => Err(response.refusal()),
        }
    }

    /// A znode's data and metadata, or `None` if it does not exist.
    pub(super) async fn get(&mut self, path: &str) -> Result<Option<(Vec<u8>, Stat)>, RequestError> {
        let response = self.request(GET_DATA, |frame| frame.text(path).byte(0)).await?;
        match response.error {
            0 => response
                .read(|reader| Some((reader.buffer()?.to_owned(), reader.stat()?)))
                .map(Some),
            NO_NODE => Ok(None),
            _ => Err(response.refusal()),
        }
    }

    /// Replaces a znode's data if it has this version. Returns `None` if it does not exist or has another version.
    async fn set(
        &mut self,
        path: &str,
        data: &str,
        data_version: i32,
    ) -> Result<Option<Version>, RequestError> {
        let response = self
            .request(SET_DATA, |frame| frame.text(path).text(data).int(data_version))
            .await?;
        match response.error {
            0 => Ok(Some(response.read(|reader| reader.stat())?.modified)),
            NO_NODE | BAD_VERSION => Ok(None),
            _ => Err(response.refusal()),
        }
    }

    /// Creates a persistent znode. Returns `None` if it already exists.
    pub(super) async fn create(&mut self, path: &str, data: &str) -> Result<Option<Version>, RequestError> {
        let is_private = self.is_private();
        let response = self
            .request(CREATE2, |frame| {
                frame.text(path).text(data).acl(is_private).int(PERSISTENT)
            })
            .await?;
        match response.error {
            0 => Ok(Some(
                response
                    .read(|reader| reader.buffer().and_then(|_| reader.stat()))?
                    .modified,
            )),
            NODE_EXISTS => Ok(None),
            _ => Err(response.refusal()),
        }
    }

    /// Replaces a znode's data, or creates the znode.
    pub(super) async fn write(&mut self, path: &str, data: &str) -> Result<Version, RequestError> {
        for _ in 0..CREATE_TRIES {
            if let Some(version) = self.set(path, data, ANY_VERSION).await? {
                return Ok(version);
            }
            if let Some(version) = self.create(path, data).await? {
                return Ok(version);
            }
        }
        // None of the attempts had an effect.
        Err((
            ErrorCode::ABORT,
            "the znode was created and deleted concurrently".to_owned(),
        ))
    }

    async fn cas(&mut self, key: u64, from: i64, to: i64) -> Result<ReplyBody, RequestError> {
        // The operation has no effect until the write is sent.
        let path = self.path(&format!("r{key}"));
        let found = self.get(&path).await.map_err(without_effect)?;
        if let Some((data, stat)) = found
            && let found = value(self.access.padding.strip(&data)).map_err(without_effect)?
            && let Some(expected) = self
                .access
                .versions
                .condition(key, from, (found, stat.data_version))
            && let Some(version) = self.set(&path, &self.access.padding.encode(to), expected).await?
        {
            return Ok(ReplyBody::CasOk { version });
        }
        // This is not a failed comparison, because the read may have been stale.
        let text = "the register has a different value on this server";
        Ok(ReplyBody::error(ErrorCode::ABORT, text))
    }

    /// Sends a request, whose body `fill` writes, and awaits its response.
    pub(super) async fn request(
        &mut self,
        operation: i32,
        fill: impl FnOnce(Frame) -> Frame,
    ) -> Result<Response, RequestError> {
        self.last_xid += 1;
        let xid = self.last_xid;
        self.exchange(xid, fill(Frame::request(xid, operation))).await
    }

    async fn exchange(&mut self, xid: i32, request: Frame) -> Result<Response, RequestError> {
        self.send(request).await?;
        let frame = self.receive().await?;
        let mut reader = Reader(&frame);
        let header = (reader.int(), reader.long(), reader.int());
        let (Some(response_xid), Some(zxid), Some(error)) = header else {
            return Err(malformed("truncated response"));
        };
        if response_xid != xid {
            return Err(malformed(format!(
                "received a response to request {response_xid}, expected {xid}"
            )));
        }
        self.zxid = self.zxid.max(zxid);
        Ok(Response {
            error,
            record: reader.0.to_owned(),
        })
    }

    async fn send(&mut self, frame: Frame) -> Result<(), RequestError> {
        match timeout_at(self.deadline, self.stream.send(&frame.bytes())).await {
            Ok(sent) => sent.map_err(|error| indeterminate(format!("the connection failed: {error}"))),
            Err(_) => Err(timed_out()),
        }
    }

    async fn receive(&mut self) -> Result<Vec<u8>, RequestError> {
        let failed = |error| indeterminate(format!("the connection failed: {error}"));
        let received = async {
            let length = self.stream.read_i32().await.map_err(failed)?;
            let mut frame = match usize::try_from(length) {
                Ok(length @ ..=RESPONSE_BYTES_MAX) => vec![0; length],
                // A greater length starts with a printable character, so it is text of another protocol.
                Ok(..0x2000_0000) => return Err(too_large()),
                _ => return Err(malformed(format!("invalid response length: {length} bytes"))),
            };
            self.stream.read_exact(&mut frame).await.map_err(failed)?;
            Ok(frame)
        };
        timeout_at(self.deadline, received)
            .await
            .unwrap_or_else(|_| Err(timed_out()))
    }
}

#[async_trait]
impl Connection for ZooKeeperConn {
    async fn call(&mut self, call: &Call<'_>) -> Completion {
        let is_read = call.body.is_read();
        if !self.usable || self.is_closed() {
            self.usable = false;
            let text = "the connection was lost before the request".to_owned();
            return Completion::without_reply(ErrorCode::NODE_NOT_FOUND, is_read, text);
        }
        // A call that is canceled midway leaves unread responses on the connection.
        self.usable = false;
        self.deadline = Instant::now() + call.timeout;
        match self.execute(&call.body).await {
            Ok(body) => {
                self.usable = true;
                let served = Served {
                    node: Some(self.dest),
                    incarnation: None,
                    role: None,
                    era: (self.zxid > 0).then_some(Era::Epoch(epoch(self.zxid))),
                };
                let reply = Reply {
                    in_reply_to: None,
                    served,
                    body,
                };
                Completion::of(reply, is_read)
            }
            Err((code, text)) => Completion::without_reply(code, is_read, text),
        }
    }

    fn is_usable(&self) -> bool {
        self.usable
    }
}
