//! A client's connection to a NATS server. It has one request at a time, each with its own reply subject.

use std::io;
use std::net::SocketAddr;

use async_trait::async_trait;
use serde::Deserialize;
use serde_json::json;
use splitbrain_consensus::NodeId;
use splitbrain_service::wire::{ErrorCode, Reply, RequestBody, Served};
use tokio::io::AsyncReadExt as _;
use tokio::time::{Instant, timeout, timeout_at};

use super::stream::late_response;
use super::wire::{ServerMessage, next};
use super::{CLUSTER, Nats};
use crate::call::{Call, Completion};
use crate::client::{is_malformed, malformed};
use crate::connector::rejected;
use crate::driver::{Connection, Endpoint, LateResponse};
use crate::late::{Late, linger};
use crate::optimistic::RequestError;
use crate::padding::Padding;
use crate::stream::Stream;
use crate::{tls, transcript};

/// The prefix of the reply subjects. A client subscribes only to subjects below it.
const INBOX: &str = "_INBOX.splitbrain";

/// The fields of a server's `INFO` message.
#[derive(Debug, Deserialize)]
struct Info {
    server_id: String,
    #[serde(default)]
    server_name: String,
    client_id: u64,
    #[serde(default)]
    cluster: String,
    #[serde(default)]
    tls_required: bool,
    #[serde(default)]
    tls_available: bool,
}

/// A connection to one server.
#[derive(Debug)]
pub(super) struct NatsConn {
    stream: Stream,
    received: Vec<u8>,
    /// No other client of the cluster has it.
    inbox: String,
    last_request: u64,
    /// The number of the first request of the last exchange that has no response.
    awaited: u64,
    late: Late<()>,
    usable: bool,
    /// Whether the last write was complete. Otherwise the server would parse the next bytes as its remainder.
    is_fully_sent: bool,
    dest: NodeId,
    pub(super) server_name: String,
    pub(super) key_prefix: String,
    pub(super) padding: Padding,
    /// The number of replicas of a stream.
    pub(super) replicas: usize,
    /// The deadline of the current call.
    pub(super) deadline: Instant,
}

impl NatsConn {
    pub(crate) async fn connect(driver: &Nats, to: Endpoint) -> io::Result<Self> {
        timeout(to.timeout, Self::open(driver, to.addr, to.node)).await?
    }

    async fn open(driver: &Nats, addr: SocketAddr, dest: NodeId) -> io::Result<Self> {
        let (mut socket, mut received) = (driver.connector.dial(addr).await?, Vec::new());
        // The server sends INFO before the TLS handshake.
        let info: Info = loop {
            match next(&mut received).map_err(io::Error::other)? {
                Some(ServerMessage::Info(info)) => break serde_json::from_str(&info)?,
                None if socket.read_buf(&mut received).await? > 0 => {}
                _ => return Err(io::Error::other("the server did not send INFO")),
            }
        };
        match driver.connector.tls() {
            None if info.tls_required => {
                return Err(rejected(format!("{addr} accepts only TLS; {}", tls::ENABLE)));
            }
            Some(_) if !info.tls_required && !info.tls_available => {
                return Err(rejected(format!("{addr} does not offer TLS; {}", tls::DISABLE)));
            }
            _ => {}
        }
        let mut conn = Self {
            stream: driver.connector.secure(socket, addr).await?,
            received,
            inbox: String::new(),
            last_request: 0,
            awaited: 0,
            late: Late::new(),
            usable: true,
            is_fully_sent: true,
            dest,
            server_name: info.server_name,
            key_prefix: driver.key_prefix.clone(),
            padding: driver.padding,
            replicas: 1,
            deadline: Instant::now(),
        };
        let replicas = info
            .cluster
            .strip_prefix(CLUSTER)
            .and_then(|count| count.parse().ok());
        conn.replicas = driver.replicas.or(replicas).unwrap_or(1);
        // Client IDs are unique only within a server, and servers forward messages to each other.
        conn.inbox = format!("{INBOX}.{}.{}", info.server_id, info.client_id);
        // With headers, a server reports that a subject has no responders.
        let mut options =
            json!({"verbose": false, "headers": true, "no_responders": true, "name": "splitbrain"});
        if let Some((user, password)) = &driver.login {
            (options["user"], options["pass"]) = (json!(user), json!(password));
        }
        if let Some(token) = &driver.token {
            options["auth_token"] = json!(token);
        }
        let hello = format!("CONNECT {options}\r\nSUB {}.* 1\r\nPING\r\n", conn.inbox);
        conn.send_bytes(hello.as_bytes()).await?;
        loop {
            match conn.receive().await? {
                ServerMessage::Pong => return Ok(conn),
                ServerMessage::Error(text) if text.eq_ignore_ascii_case("Authorization Violation") => {
                    return Err(rejected(format!(
                        "{text}; check `user` and `password`, or `token`, in [client]"
                    )));
                }
                ServerMessage::Error(text) => return Err(io::Error::other(text)),
                _ => {}
            }
        }
    }

    /// Publishes a request and awaits its response. A published request fails definitely only if it had no responders.
    pub(super) async fn request(&mut self, subject: &str, payload: &[u8]) -> Result<Vec<u8>, RequestError> {
        let mut responses = self.request_all(subject, &[payload]).await?;
        Ok(responses.pop().unwrap_or_default())
    }

    /// Publishes several requests to one subject at once, and returns their responses in the order of the requests.
    pub(super) async fn request_all(
        &mut self,
        subject: &str,
        payloads: &[&[u8]],
    ) -> Result<Vec<Vec<u8>>, RequestError> {
        if !self.usable {
            let text = "the connection was lost before the request".to_owned();
            return Err((ErrorCode::NODE_NOT_FOUND, text));
        }
        self.usable = false;
        let first = self.last_request + 1;
        let mut requests = Vec::new();
        for payload in payloads {
            self.last_request += 1;
            transcript::sent(|| format!("PUB {subject} {}", transcript::excerpt(payload)));
            let (inbox, last_request, len) = (&self.inbox, self.last_request, payload.len());
            requests.extend_from_slice(format!("PUB {subject} {inbox}.{last_request} {len}\r\n").as_bytes());
            requests.extend_from_slice(payload);
            requests.extend_from_slice(b"\r\n");
        }
        let deadline = self.deadline;
        match timeout_at(deadline, self.exchange(&requests, first, payloads.len())).await {
            // A late response has another subject than those of later requests.
            Err(_) => {
                self.usable = self.is_fully_sent;
                Err((ErrorCode::TIMEOUT, "the request timed out".to_owned()))
            }
            Ok(Err(error)) if is_malformed(&error) => Err(malformed(error.to_string())),
            Ok(Err(error)) => Err((ErrorCode::CRASH, format!("the connection failed: {error}"))),
            Ok(Ok(responses)) => {
                self.usable = true;
                let text = || format!("no responders for {subject}");
                responses.ok_or_else(|| (ErrorCode::TEMPORARILY_UNAVAILABLE, text()))
            }
        }
    }

    /// Sends `count` requests, numbered from `first`, and awaits their responses. Returns `None` if there are no
    /// responders.
    async fn exchange(
        &mut self,
        requests: &[u8],
        first: u64,
        count: usize,
    ) -> io::Result<Option<Vec<Vec<u8>>>> {
        self.send_bytes(requests).await?;
        let mut responses: Vec<Option<Vec<u8>>> = vec![None; count];
        while let Some(missing) = responses.iter().position(Option::is_none) {
            self.awaited = first + missing as u64;
            match self.receive().await? {
                ServerMessage::Message {
                    subject,
                    has_no_responders,
                    payload,
                } => {
                    let number = request_number(&subject);
                    let at = number.and_then(|number| usize::try_from(number.checked_sub(first)?).ok());
                    // Any other one is a late response.
                    let Some(response) = at.and_then(|at| responses.get_mut(at)) else {
                        continue;
                    };
                    if has_no_responders {
                        return Ok(None);
                    }
                    transcript::received(|| transcript::excerpt(&payload));
                    *response = Some(payload);
                }
                ServerMessage::Error(text) => return Err(io::Error::other(text)),
                _ => {}
            }
        }
        Ok(Some(responses.into_iter().flatten().collect()))
    }

    async fn send_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.is_fully_sent = false;
        self.stream.send(bytes).await?;
        self.is_fully_sent = true;
        Ok(())
    }

    /// The server's next message. It responds to a `PING` instead of returning it. It is cancel safe: received bytes
    /// stay in the buffer.
    async fn receive(&mut self) -> io::Result<ServerMessage> {
        loop {
            let parsed =
                next(&mut self.received).map_err(|it| io::Error::new(io::ErrorKind::InvalidData, it))?;
            if let Some(ServerMessage::Message {
                subject,
                has_no_responders,
                payload,
            }) = &parsed
                && let Some(number) = request_number(subject)
            {
                self.late
                    .deliver(number, |()| late_response(*has_no_responders, payload));
            }
            match parsed {
                Some(ServerMessage::Ping) => self.send_bytes(b"PONG\r\n").await?,
                Some(parsed) => return Ok(parsed),
                None => {
                    if self.stream.read_buf(&mut self.received).await? == 0 {
                        return Err(io::ErrorKind::UnexpectedEof.into());
                    }
                }
            }
        }
    }
}

/// The number of the request that has this reply subject.
fn request_number(subject: &str) -> Option<u64> {
    subject.rsplit('.').next()?.parse().ok()
}

#[async_trait]
impl Connection for NatsConn {
    async fn call(&mut self, call: &Call<'_>) -> Completion {
        self.deadline = Instant::now() + call.timeout;
        let is_read = call.body.is_read();
        let result = match &call.body {
            RequestBody::Other { body, .. } => self.serve(body).await,
            _ => {
                let text = "NATS has no registers; choose the workload log".to_owned();
                Err((ErrorCode::NOT_SUPPORTED, text))
            }
        };
        match result {
            Ok(body) => {
                let served = Served {
                    node: Some(self.dest),
                    ..Served::default()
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

    fn late_response(&mut self) -> Option<LateResponse> {
        self.usable.then(|| self.late.expect(self.awaited, ()))
    }

    fn close(mut self: Box<Self>) {
        if self.late.oldest().is_some() {
            linger(async move {
                while let Some(oldest) = self.late.oldest() {
                    match self.receive().await {
                        Err(error) if is_malformed(&error) => {
                            let (code, text) = malformed(error.to_string());
                            self.late
                                .deliver(oldest, |()| Completion::without_reply(code, false, text));
                        }
                        received => drop(received?),
                    }
                }
                Ok(())
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::AsyncWriteExt as _;
    use tokio::net::TcpListener;

    use super::*;

    /// The late response to a `send`, if the server writes these bytes after the client has closed the connection.
    async fn late(bytes: &str) -> Completion {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let accept = async {
            let (mut server, _) = listener.accept().await.unwrap();
            let greeting = b"INFO {\"server_id\":\"s\",\"client_id\":1}\r\nPONG\r\n";
            server.write_all(greeting).await.unwrap();
            server
        };
        let open = NatsConn::open(&super::super::NATS, listener.local_addr().unwrap(), NodeId(1));
        let (conn, mut server) = tokio::join!(open, accept);
        let mut conn = Box::new(conn.unwrap());
        let body = json!({"type": "send", "key": "1", "msg": 5})
            .as_object()
            .unwrap()
            .clone();
        let (body, timeout) = (
            RequestBody::Other { body, is_read: false },
            Duration::from_millis(10),
        );
        assert_eq!(
            conn.call(&Call { body, timeout }).await.error,
            Some(ErrorCode::TIMEOUT)
        );
        let late = conn.late_response().unwrap();
        conn.close();
        server.write_all(bytes.as_bytes()).await.unwrap();
        late.await.unwrap()
    }

    #[tokio::test]
    async fn a_late_response_is_delivered_and_decoded() {
        let message = |payload: &str| format!("MSG {INBOX}.s.1.1 1 {}\r\n{payload}\r\n", payload.len());
        for (bytes, is_malformed, text) in [
            (message(r#"{"seq":4}"#), false, ""),
            (
                message(r#"{"error":{"description":"no quorum"}}"#),
                false,
                "no quorum",
            ),
            (message("garbage"), true, "garbage"),
            ("garbage\r\n".to_owned(), true, "garbage"),
        ] {
            let late = late(&bytes).await;
            assert!(
                late.is_unreadable == is_malformed && late.text.contains(text),
                "{bytes}: {late:?}"
            );
            assert_eq!(late.error.is_none(), text.is_empty());
        }
    }
}
