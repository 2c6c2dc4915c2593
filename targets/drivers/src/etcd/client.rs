//! A client's connection to an etcd member: HTTP, one request at a time.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;

use async_trait::async_trait;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Bytes;
use hyper::client::conn::http1::SendRequest;
use hyper::header::{AUTHORIZATION, HOST};
use serde_json::{Value, json};
use splitbrain_consensus::{CatchUp, NodeId, Role, Version};
use splitbrain_service::wire::{Era, ErrorCode, Reply, ReplyBody, RequestBody, Served};
use tokio::time::{Instant, timeout, timeout_at};

use super::access::{Access, Token};
use super::gateway::{self, EXPIRED, GatewayResponse, Post};
use super::lease::KEEP_ALIVE;
use super::watch::Watch;
use crate::call::{Call, Completion};
use crate::client::{RESPONSE_BYTES_MAX, UNAUTHORIZED, failure, malformed, no_status};
use crate::driver::{Connection, Endpoint};
use crate::http_client::{check_tls, open};
use crate::optimistic::{RequestError, without_effect};
use crate::status::{NodeStatus, StatusError};
use crate::transcript;

/// A connection to one member.
#[derive(Debug)]
pub(super) struct EtcdConn {
    sender: SendRequest<Full<Bytes>>,
    pub(super) access: Access,
    shared_token: Token,
    /// The token that its requests carry.
    token: Option<String>,
    pub(super) addr: SocketAddr,
    dest: NodeId,
    usable: bool,
    /// The deadline of the current call.
    pub(super) deadline: Instant,
    /// The term of the last response.
    term: u64,
    /// The changes that it watches, on a connection of their own.
    pub(super) watch: Option<Watch>,
}

impl EtcdConn {
    /// Connects. The timeout of the endpoint then applies again, until a call sets another deadline.
    pub(super) async fn connect(access: &Access, to: Endpoint) -> io::Result<Self> {
        let shared_token = access.token(to.node);
        let token = shared_token.try_lock().ok().and_then(|token| token.clone());
        Ok(Self {
            sender: timeout(to.timeout, open(&access.connector, to.addr)).await??,
            access: access.clone(),
            shared_token,
            token,
            addr: to.addr,
            dest: to.node,
            usable: true,
            deadline: Instant::now() + to.timeout,
            term: 0,
            watch: None,
        })
    }

    /// The HTTP request for `post`, with `more` messages of its stream after the body.
    pub(super) fn request(&self, post: &Post, more: &str) -> hyper::Request<Full<Bytes>> {
        let mut request =
            hyper::Request::post(post.path).header(HOST, self.access.connector.authority(self.addr));
        if let Some(token) = self
            .token
            .as_ref()
            .and_then(|token| token.parse::<hyper::header::HeaderValue>().ok())
        {
            request = request.header(AUTHORIZATION, token);
        }
        let body = Full::new(Bytes::from(self.access.namespace.encode(&post.body) + more));
        request.body(body).expect("a path and an address make a request")
    }

    /// Replaces the token, by logging in unless another client already has.
    async fn log_in(&mut self, (user, password): (String, String)) -> Result<(), RequestError> {
        let shared = timeout_at(self.deadline, self.shared_token.clone().lock_owned()).await;
        let mut shared = shared.map_err(|_| (ErrorCode::TIMEOUT, "the login timed out".to_owned()))?;
        if shared.is_none() || *shared == self.token {
            (*shared, self.token) = (None, None);
            let post = Post {
                path: "/v3/auth/authenticate",
                body: json!({"name": user, "password": password}),
            };
            *shared = Some(transcript::omitted(self.post(&post)).await?.token);
        }
        self.token.clone_from(&shared);
        Ok(())
    }

    async fn register(&mut self, body: &RequestBody<'_>) -> Result<ReplyBody, RequestError> {
        let Some(post) = gateway::post(body, self.access.padding) else {
            let text = "the etcd client does not support this request".to_owned();
            return Err((ErrorCode::NOT_SUPPORTED, text));
        };
        let mut response = self.exchange(post).await?;
        response.strip(self.access.padding);
        response.reply(body).map_err(malformed)
    }

    /// Sends a request, and logs in if necessary. A member forgets its tokens when it restarts. It checks the token before it proposes
    /// a request, so one that it rejected can be sent again.
    pub(super) async fn exchange(&mut self, post: Post) -> Result<GatewayResponse, RequestError> {
        let mut result = self.post(&post).await;
        if let (Err((EXPIRED, _)), Some(login)) = (&result, &self.access.login) {
            self.log_in(login.clone()).await.map_err(without_effect)?;
            result = self.post(&post).await;
        }
        result.map_err(|(code, text)| match code {
            EXPIRED => (UNAUTHORIZED, format!("{text}; {}", gateway::CHECK_ACCOUNT)),
            _ => (code, text),
        })
    }

    /// Sends a request once. Only an error before it was sent is certain to have had no effect.
    async fn post(&mut self, post: &Post) -> Result<GatewayResponse, RequestError> {
        let deadline = self.deadline;
        let was_usable = std::mem::replace(&mut self.usable, false);
        let is_ready = was_usable && matches!(timeout_at(deadline, self.sender.ready()).await, Ok(Ok(())));
        if !is_ready {
            let text = "the connection was lost before the request".to_owned();
            return Err((ErrorCode::NODE_NOT_FOUND, text));
        }
        transcript::sent(|| {
            format!(
                "{} POST {} {}",
                self.addr,
                post.path,
                self.access.namespace.encode(&post.body)
            )
        });
        let request = self.request(post, "");
        let received = timeout_at(deadline, async {
            let response = self.sender.send_request(request).await?;
            let status = response.status();
            let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX)
                .collect()
                .await?;
            Ok::<_, Box<dyn std::error::Error + Send + Sync>>((status, body.to_bytes()))
        });
        let (status, body) = match received.await {
            Err(_) => return Err((ErrorCode::TIMEOUT, "the request timed out".to_owned())),
            Ok(Err(error)) => return Err(failure(&*error)),
            Ok(Ok(received)) => received,
        };
        self.usable = true;
        transcript::received(|| format!("HTTP {} {}", status.as_u16(), transcript::excerpt(&body)));
        if !status.is_success() {
            check_tls(status.as_u16(), &String::from_utf8_lossy(&body))?;
            return Err(gateway::failure(status.as_u16(), &body));
        }
        let response: GatewayResponse =
            self.access
                .namespace
                .decode(&body)
                .map_err(|error| match post.path == KEEP_ALIVE {
                    // A stream may end early, or with an error after its message.
                    true => (ErrorCode::CRASH, format!("the keep-alive stream failed: {error}")),
                    false => malformed(error.to_string()),
                })?;
        self.term = response.result.as_deref().unwrap_or(&response).header.raft_term;
        Ok(response)
    }
}

/// A response with the fields of this JSON object.
pub(super) fn reply(fields: Value) -> ReplyBody {
    let Value::Object(fields) = fields else {
        unreachable!("a response is an object");
    };
    ReplyBody::Other(fields)
}

#[async_trait]
impl Connection for EtcdConn {
    async fn call(&mut self, call: &Call<'_>) -> Completion {
        self.deadline = Instant::now() + call.timeout;
        let is_read = call.body.is_read();
        let result = match &call.body {
            RequestBody::Other { body, .. } => self.serve(body).await,
            body => self.register(body).await,
        };
        match result {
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

/// Reads a key, to find out whether the cluster accepts the account. Without one, only a rejection is an error.
pub(super) async fn check_access(access: &Access, at: Endpoint) -> Result<(), StatusError> {
    let read = async {
        let mut conn = EtcdConn::connect(access, at).await?;
        if let Some(login) = access.login.clone() {
            conn.log_in(login).await.map_err(no_status)?;
        }
        let body = json!({"key": gateway::text("r0"), "serializable": true});
        conn.exchange(Post {
            path: "/v3/kv/range",
            body,
        })
        .await
        .map_err(no_status)
    };
    let is_external = access.is_external;
    match read.await {
        Ok(response) if is_external => {
            access
                .first_revision
                .store(response.header.revision, Ordering::Relaxed);
            Ok(())
        }
        Err(error) if is_external || access.login.is_some() || matches!(error, StatusError::Rejected(_)) => {
            Err(error)
        }
        _ => Ok(()),
    }
}

/// Asks a member for its status. It names its leader by an internal ID, so that is left out.
pub(super) async fn status(access: &Access, of: Endpoint) -> Result<NodeStatus, StatusError> {
    let (mut conn, node) = (EtcdConn::connect(access, of).await?, of.node);
    let response = conn.exchange(gateway::status()).await;
    let response = response.map_err(|(code, text)| match code {
        ErrorCode::NOT_SUPPORTED => StatusError::Rejected(format!(
            "{text}; the etcd driver needs the JSON gateway at /v3, so use etcd 3.4 or later with --enable-grpc-gateway=true"
        )),
        _ => no_status((code, text)),
    })?;
    let role = match response.leader {
        0 => Role::Candidate,
        leader if leader == response.header.member_id => Role::Leader,
        _ => Role::Follower,
    };
    Ok(NodeStatus {
        role,
        term: response.header.raft_term,
        leader: (role == Role::Leader).then_some(node),
        committed: Version(response.raft_index),
        applied: Version(response.raft_applied_index),
        // A member does not report its uncommitted log entries.
        last: Version(response.raft_index),
        catch_up: CatchUp::None,
        incarnation: None,
        digest: None,
        in_doubt_ms: None,
    })
}
