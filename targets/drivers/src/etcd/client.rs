//! A client's connection to an etcd member: HTTP, one request at a time.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Bytes;
use hyper::client::conn::http1::SendRequest;
use hyper::header::HOST;
use splitbrain_consensus::{CatchUp, NodeId, Role, Version};
use splitbrain_service::wire::{Era, ErrorCode, Reply, ReplyBody, RequestBody, Served};
use tokio::time::{Instant, timeout, timeout_at};

use super::gateway::{self, Answer, Post};
use super::watch::Watch;
use crate::call::{Call, Completion};
use crate::driver::Connection;
use crate::http_client::open;
use crate::optimistic::Lost;
use crate::status::{NodeStatus, StatusError};
use crate::transcript;

/// The longest answer that is read. That of a register takes some hundred bytes, that of a set may be long.
pub(super) const ANSWER_BYTES_MAX: usize = 16 << 20;

/// A connection to one member.
#[derive(Debug)]
pub(super) struct EtcdConn {
    sender: SendRequest<Full<Bytes>>,
    pub(super) addr: SocketAddr,
    dest: NodeId,
    usable: bool,
    /// When the present call is to end.
    pub(super) deadline: Instant,
    /// The term of the last answer.
    term: u64,
    /// The changes that it watches, on a connection of their own.
    pub(super) watch: Option<Watch>,
}

pub(super) fn request(addr: SocketAddr, post: &Post) -> hyper::Request<Full<Bytes>> {
    hyper::Request::post(post.path)
        .header(HOST, addr.to_string())
        .body(Full::new(Bytes::from(post.body.to_string())))
        .expect("a path and an address make a request")
}

impl EtcdConn {
    pub(crate) async fn connect(addr: SocketAddr, dest: NodeId, within: Duration) -> io::Result<Self> {
        let sender = timeout(within, open(addr)).await??;
        Ok(Self {
            sender,
            addr,
            dest,
            usable: true,
            deadline: Instant::now(),
            term: 0,
            watch: None,
        })
    }

    async fn register(&mut self, body: &RequestBody<'_>) -> Result<ReplyBody, Lost> {
        let Some(post) = gateway::post(body) else {
            let text = "the etcd client does not support this request".to_owned();
            return Err((ErrorCode::NOT_SUPPORTED, text));
        };
        let answer = self.ask(post).await?;
        answer.reply(body).map_err(|text| (ErrorCode::CRASH, text))
    }

    /// Posts and awaits the answer. Only what is lost before the request could leave is certain to have had no effect.
    pub(super) async fn ask(&mut self, post: Post) -> Result<Answer, Lost> {
        let deadline = self.deadline;
        let was_usable = std::mem::replace(&mut self.usable, false);
        let is_ready = was_usable && matches!(timeout_at(deadline, self.sender.ready()).await, Ok(Ok(())));
        if !is_ready {
            let text = "the connection was lost before the request".to_owned();
            return Err((ErrorCode::NODE_NOT_FOUND, text));
        }
        transcript::sent(|| format!("{} POST {} {}", self.addr, post.path, post.body));
        let request = request(self.addr, &post);
        let answered = timeout_at(deadline, async {
            let response = self.sender.send_request(request).await?;
            let status = response.status();
            let body = Limited::new(response.into_body(), ANSWER_BYTES_MAX)
                .collect()
                .await?;
            Ok::<_, Box<dyn std::error::Error + Send + Sync>>((status, body.to_bytes()))
        });
        let (status, body) = match answered.await {
            Err(_) => return Err((ErrorCode::TIMEOUT, "the request timed out".to_owned())),
            Ok(Err(error)) => return Err((ErrorCode::CRASH, format!("the connection failed: {error}"))),
            Ok(Ok(answered)) => answered,
        };
        self.usable = true;
        transcript::received(|| format!("HTTP {} {}", status.as_u16(), transcript::excerpt(&body)));
        if !status.is_success() {
            return Err(gateway::failure(status.as_u16(), &body));
        }
        let answer: Answer = serde_json::from_slice(&body)
            .map_err(|error| (ErrorCode::CRASH, format!("malformed response: {error}")))?;
        self.term = answer.header.raft_term;
        Ok(answer)
    }
}

#[async_trait]
impl Connection for EtcdConn {
    async fn call(&mut self, call: &Call<'_>) -> Completion {
        self.deadline = Instant::now() + call.timeout;
        let is_read = call.body.is_read();
        let answered = match &call.body {
            RequestBody::Other { body, .. } => self.serve(body).await,
            body => self.register(body).await,
        };
        match answered {
            Ok(body) => {
                let served = Served {
                    node: Some(self.dest),
                    incarnation: None,
                    role: None,
                    era: Some(Era::Term(self.term)),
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
        self.usable && !self.sender.is_closed()
    }
}

/// Asks a member where it stands. Which node it follows is told by a number of etcd's own, and so left out.
pub(crate) async fn status(
    addr: SocketAddr,
    node: NodeId,
    within: Duration,
) -> Result<NodeStatus, StatusError> {
    let mut conn = EtcdConn::connect(addr, node, within).await?;
    conn.deadline = Instant::now() + within;
    let answer = conn.ask(gateway::status()).await;
    let answer = answer.map_err(|(code, text)| match code {
        ErrorCode::NOT_SUPPORTED => StatusError::Rejected(format!(
            "{text}; the etcd driver needs the JSON gateway at /v3, so use etcd 3.4 or later with --enable-grpc-gateway=true"
        )),
        _ => StatusError::NoAnswer(text),
    })?;
    let role = match answer.leader {
        0 => Role::Candidate,
        leader if leader == answer.header.member_id => Role::Leader,
        _ => Role::Follower,
    };
    Ok(NodeStatus {
        role,
        term: answer.header.raft_term,
        leader: (role == Role::Leader).then_some(node),
        committed: Version(answer.raft_index),
        applied: Version(answer.raft_applied_index),
        // A member does not tell what it has logged beyond what is committed.
        last: Version(answer.raft_index),
        catch_up: CatchUp::None,
        incarnation: None,
        digest: None,
        in_doubt_ms: None,
    })
}
