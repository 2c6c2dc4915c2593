//! A client's session with one node over the client protocol.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use serde_json::{Map, Value as Json};
use splitbrain_checker::history::{Action, Version};
use splitbrain_consensus::{NodeId, Version as WireVersion};
use splitbrain_drivers::{Call, Completion, Connection, Endpoint, LateResponse};
use splitbrain_service::wire::{self, ErrorCode, RequestBody};
use tokio::time::Instant;

use crate::workload::Request;
use crate::workload::ops::{Effect, Op};
use splitbrain_drivers::SharedDriver;

/// Errors after which asking again at once is useless: the node is not there, or will not serve yet.
const REFUSALS: [ErrorCode; 5] = [
    ErrorCode::NODE_NOT_FOUND,
    ErrorCode::NOT_SUPPORTED,
    ErrorCode::TEMPORARILY_UNAVAILABLE,
    ErrorCode::MALFORMED_REQUEST,
    ErrorCode::CRASH,
];

/// How clients move from node to node.
#[derive(Clone, Debug)]
pub struct Movement {
    /// After how long a client moves on. It does so at once when its node refuses it or is lost.
    pub every: Duration,
    /// The nodes among which it moves, in turn.
    pub among: Range<usize>,
}

/// What a session must know.
#[derive(Clone, Debug)]
pub struct SessionSetup {
    /// The client's name.
    pub client: String,
    /// All nodes of the run, and where they listen for clients.
    pub nodes: Vec<(NodeId, SocketAddr)>,
    /// The node to begin with, as a place among them.
    pub first: usize,
    /// How it moves; without, it stays with its node through everything.
    pub movement: Option<Movement>,
    /// How it reads.
    pub read_mode: String,
    /// After how long each op is given up.
    pub timeout: Duration,
    /// What the nodes speak.
    pub driver: SharedDriver,
    /// Whether the system knows of sessions: then a new connection goes on with the old one's.
    pub has_sessions: bool,
    /// Whether the versions in its answers mean anything.
    pub has_versions: bool,
    /// What a node is told on each connection before anything is asked of it, if it must know something.
    pub greeting: Option<Map<String, Json>>,
}

/// How an exchange with a node ended.
#[derive(Debug)]
pub struct Exchanged {
    /// The answer, or why there is none.
    pub completion: Completion,
    /// Whether the node rejected the request or was unreachable, so that the client should pause.
    pub refused: bool,
    /// Whether the client's guarantees ended with its connection, so that the next operation needs a new process.
    pub session_over: bool,
}

/// A session with one node at a time: it connects when it must.
pub struct NodeSession {
    setup: SessionSetup,
    at: usize,
    arrived: Instant,
    conn: Option<Box<dyn Connection>>,
    /// The highest version that the client has seen.
    last_seen: WireVersion,
    /// Whether the client remains the same process on a new connection.
    keeps_identity: bool,
    /// Whether the node is known to serve a request while an earlier one on the connection is pending.
    is_multiplexed: bool,
    /// The node that sent the last response, if the driver routes requests.
    routed_to: Option<usize>,
    /// The slot for the late response to the last request, if that timed out.
    late: Option<LateResponse>,
}

impl NodeSession {
    /// A session of which nothing has been sent yet.
    #[must_use]
    pub fn new(setup: SessionSetup) -> Self {
        Self {
            at: setup.first,
            arrived: Instant::now(),
            conn: None,
            last_seen: WireVersion(0),
            keeps_identity: setup.has_sessions || setup.movement.is_some(),
            is_multiplexed: false,
            routed_to: None,
            late: None,
            setup,
        }
    }

    /// Ends the session with each connection, if its claim is limited to one.
    #[must_use]
    pub(super) fn per_connection(mut self, is_limited: bool) -> Self {
        self.keeps_identity &= !is_limited;
        self
    }

    /// Keeps the connection after a timeout, if its requests do not wait for each other.
    #[must_use]
    pub(super) fn multiplexed(mut self, is_multiplexed: bool) -> Self {
        self.is_multiplexed = is_multiplexed;
        self
    }

    /// The node that the next call goes to, as an index into the run's nodes.
    #[must_use]
    pub fn node(&self) -> usize {
        self.at
    }

    /// The node that the last call reached, as far as that is known.
    pub(super) fn server(&self) -> usize {
        self.routed_to.unwrap_or(self.at)
    }

    /// The node that received the last request of a client of `node`. If the driver routes requests, only a response shows it.
    pub(super) fn receiver(&self, node: usize) -> Option<usize> {
        if self.setup.driver.routes_requests() {
            self.routed_to
        } else {
            Some(node)
        }
    }

    /// Whether the driver's settings disable this operation.
    pub(crate) fn omits(&self, op: &Op) -> bool {
        let request_type = op.request.as_ref().and_then(|it| it.get("type")?.as_str());
        request_type.is_some_and(|it| self.setup.driver.omits(it))
    }

    /// Notes the version of a response, and returns it unless the system's versions mean nothing.
    pub(super) fn note_version(&mut self, version: Option<Version>) -> Option<Version> {
        let version = version.filter(|_| self.setup.has_versions)?;
        self.last_seen = self.last_seen.max(WireVersion(version.0));
        Some(version)
    }

    /// Calls `receive` if the last request timed out and still gets a response.
    pub(super) fn on_late_response(&mut self, receive: impl FnOnce(Completion) + Send + 'static) {
        if let Some(late) = self.late.take() {
            tokio::spawn(async { late.await.map(receive) });
        }
    }

    /// Sends the request of `op`. Then drops a broken connection, and moves to another node if that is due.
    pub async fn call(&mut self, op: &Op) -> Exchanged {
        self.call_within(op, self.timeout()).await
    }

    /// The timeout of an ordinary request.
    pub(super) fn timeout(&self) -> Duration {
        self.setup.timeout
    }

    /// As [`call`](Self::call), with another timeout.
    pub(super) async fn call_within(&mut self, op: &Op, timeout: Duration) -> Exchanged {
        // Only registers have session models. The state of other workloads, such as a watch, belongs to a connection.
        let goes_on = self.keeps_identity && op.as_register().is_some();
        let completion = self.complete(op, timeout).await;
        if self.setup.driver.routes_requests() {
            let server = completion.reply.as_ref().and_then(|reply| reply.served.node);
            self.routed_to = self.setup.nodes.iter().position(|(id, _)| Some(*id) == server);
        }
        let timed_out = self
            .conn
            .as_mut()
            .filter(|_| completion.error == Some(ErrorCode::TIMEOUT));
        self.late = timed_out.and_then(|conn| conn.late_response());
        let out = self.conn.is_none();
        let refused = out || completion.error.is_some_and(|code| REFUSALS.contains(&code));
        let lost = self.give_up(&completion);
        let moved = self.move_on(refused || lost);
        Exchanged {
            completion,
            refused,
            session_over: (lost || moved) && !goes_on,
        }
    }

    async fn complete(&mut self, op: &Op, timeout: Duration) -> Completion {
        let conn = match self.conn.take() {
            Some(conn) => conn,
            None => match self.connect().await {
                Ok(conn) => conn,
                Err(completion) => return completion,
            },
        };
        let call = Call {
            body: match op.as_register() {
                Some(request) => body(&request, &self.setup.read_mode),
                None => {
                    let is_read = op.effect == Effect::Reads;
                    let names_mode = is_read || self.setup.driver.has_isolation_levels();
                    let fields = op.request.clone().unwrap_or_default();
                    other(
                        fields,
                        is_read,
                        names_mode.then_some(self.setup.read_mode.as_str()),
                    )
                }
            },
            timeout,
        };
        self.conn.insert(conn).call(&call).await
    }

    /// A connection that is ready for requests, or the completion of the op that waited for it and was not sent.
    #[expect(
        clippy::result_large_err,
        reason = "the caller returns the completion by value"
    )]
    async fn connect(&mut self) -> Result<Box<dyn Connection>, Completion> {
        let ((node, addr), timeout) = (self.setup.nodes[self.at], self.setup.timeout);
        let conn = self
            .setup
            .driver
            .connect(Endpoint { node, addr, timeout }, &self.setup.client)
            .await;
        let mut conn = conn.map_err(|error| Completion::unreachable(&error))?;
        if self.setup.has_sessions {
            let last_seen = self.last_seen;
            let body = RequestBody::Connect { last_seen };
            let completion = conn.call(&Call { body, timeout }).await;
            if completion.outcome != wire::Outcome::Ok {
                return Err(completion);
            }
        }
        if let Some(greeting) = &self.setup.greeting {
            let body = other(greeting.clone(), true, Some(self.setup.read_mode.as_str()));
            let completion = conn.call(&Call { body, timeout }).await;
            if completion.outcome != wire::Outcome::Ok {
                return Err(completion);
            }
        }
        Ok(conn)
    }

    /// Gives a connection up that is of no more use. Returns whether it did.
    fn give_up(&mut self, completion: &Completion) -> bool {
        // The next request would wait behind one without a response, and time out too, long after the node has recovered.
        let has_timed_out = completion.error == Some(ErrorCode::TIMEOUT) && !self.is_multiplexed;
        let is_stuck = completion.reply.is_none() && (has_timed_out || self.setup.has_sessions);
        self.conn
            .take_if(|conn| !conn.is_usable() || is_stuck)
            .map(Connection::close)
            .is_some()
    }

    /// Moves on to the next node, if it is time or the present one is of no use. Returns whether it did.
    fn move_on(&mut self, is_useless: bool) -> bool {
        let Some(Movement { every, among }) = &self.setup.movement else {
            return false;
        };
        if !is_useless && self.arrived.elapsed() < *every {
            return false;
        }
        self.at = if self.at + 1 < among.end {
            self.at + 1
        } else {
            among.start
        };
        self.arrived = Instant::now();
        self.conn = None;
        true
    }
}

fn body<'a>(request: &Request, read_mode: &'a str) -> RequestBody<'a> {
    let key = request.key.0;
    match request.action {
        Action::Read => RequestBody::Read {
            key,
            read_mode: Some(read_mode.into()),
        },
        Action::Write { value } => RequestBody::Write { key, value: value.0 },
        Action::Cas { from, to } => RequestBody::Cas {
            key,
            from: from.0,
            to: to.0,
        },
    }
}

/// The request, with the read mode where it only reads, or where that is an isolation level: else what has an effect is judged with the
/// reads of all modes.
fn other(mut body: Map<String, Json>, is_read: bool, read_mode: Option<&str>) -> RequestBody<'static> {
    if let Some(read_mode) = read_mode {
        body.insert("read_mode".to_owned(), read_mode.into());
    }
    RequestBody::Other { body, is_read }
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::history::{Key, Value};
    use splitbrain_service::wire::{Outcome, Reply, ReplyBody, Served, decode_request, encode_reply};
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    fn session(
        addrs: &[SocketAddr],
        timeout: Duration,
        every: Option<Duration>,
        has_sessions: bool,
    ) -> NodeSession {
        let among = 0..addrs.len();
        NodeSession::new(SessionSetup {
            client: "c1".into(),
            nodes: (1..).map(NodeId).zip(addrs.iter().copied()).collect(),
            first: 0,
            movement: every.map(|every| Movement { every, among }),
            read_mode: "log".into(),
            timeout,
            driver: SharedDriver::Plain(&splitbrain_drivers::json_lines::JsonLines),
            has_sessions,
            has_versions: true,
            greeting: None,
        })
    }

    const WRITE: Action = Action::Write { value: Value(1) };

    /// The outcome of a call, the version of a read, and the rest of the result.
    async fn call(session: &mut NodeSession, action: Action) -> (Outcome, Option<u64>, Exchanged) {
        let exchanged = session.call(&Op::register(Request { key: Key(1), action })).await;
        let version = match exchanged.completion.reply.as_ref().map(|reply| &reply.body) {
            Some(ReplyBody::ReadOk { version, .. }) => Some(version.0),
            _ => None,
        };
        session.note_version(version.map(Version));
        (exchanged.completion.outcome, version, exchanged)
    }

    /// A server that takes in clients that have seen no more than `applied`, and shows each read that version.
    async fn serves_up_to(node: u16, applied: u64) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let answer = move |body: &RequestBody<'_>| match body {
            RequestBody::Connect { last_seen } if last_seen.0 <= applied => ReplyBody::ConnectOk,
            RequestBody::Connect { .. } => ReplyBody::error(ErrorCode::TEMPORARILY_UNAVAILABLE, "behind"),
            _ => ReplyBody::ReadOk {
                value: Some(1),
                version: WireVersion(applied),
            },
        };
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let mut stream = BufReader::new(stream);
                tokio::spawn(async move {
                    let mut line = String::new();
                    while stream.read_line(&mut line).await.is_ok_and(|count| count > 0) {
                        let request = decode_request(line.trim_end().as_bytes()).unwrap();
                        let reply = Reply {
                            in_reply_to: Some(request.msg_id),
                            served: Served::default(),
                            body: answer(&request.body),
                        };
                        let mut out = Vec::new();
                        encode_reply(&mut out, NodeId(node), "c1", &reply);
                        stream.write_all(&out).await.unwrap();
                        line.clear();
                    }
                });
            }
        });
        addr
    }

    #[tokio::test]
    async fn a_client_that_moves_takes_its_session_along_and_is_refused_where_it_would_go_back() {
        let addrs = [
            serves_up_to(1, 7).await,
            serves_up_to(2, 5).await,
            serves_up_to(3, 9).await,
        ];
        let mut session = session(&addrs, Duration::from_secs(20), Some(Duration::ZERO), true);
        let mut seen = Vec::new();
        for _ in 0..3 {
            let node = session.node();
            let (outcome, version, exchanged) = call(&mut session, Action::Read).await;
            assert!(!exchanged.session_over);
            seen.push((node, outcome, version));
        }
        let expected = [
            (0, Outcome::Ok, Some(7)),
            (1, Outcome::Fail, None),
            (2, Outcome::Ok, Some(9)),
        ];
        assert_eq!(seen, expected);
    }

    #[tokio::test]
    async fn a_client_that_moves_keeps_its_identity_unless_its_claim_is_per_connection() {
        let addrs = [serves_up_to(1, 7).await, serves_up_to(2, 5).await];
        for per_connection in [false, true] {
            let mut session = session(&addrs, Duration::from_secs(20), Some(Duration::ZERO), false)
                .per_connection(per_connection);
            assert_eq!(
                call(&mut session, Action::Read).await.2.session_over,
                per_connection
            );
            assert_eq!(call(&mut session, Action::Read).await.1, Some(5));
        }
    }

    /// A server that answers the first request of each connection, and closes on the second.
    async fn one_answer_a_connection() -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let mut stream = BufReader::new(stream);
                let mut line = String::new();
                stream.read_line(&mut line).await.unwrap();
                let msg_id = decode_request(line.trim_end().as_bytes()).unwrap().msg_id;
                let body = ReplyBody::WriteOk {
                    version: WireVersion(1),
                };
                let reply = Reply {
                    in_reply_to: Some(msg_id),
                    served: Served::default(),
                    body,
                };
                let mut out = Vec::new();
                encode_reply(&mut out, NodeId(1), "c1", &reply);
                stream.write_all(&out).await.unwrap();
                stream.read_line(&mut line).await.unwrap();
            }
        });
        addr
    }

    #[tokio::test]
    async fn a_broken_connection_ends_the_session_and_the_next_call_makes_a_new_one() {
        let addr = one_answer_a_connection().await;
        let timeout = Duration::from_secs(20);
        let mut session = session(&[addr], timeout, None, false);
        for (action, outcome, session_over) in [
            (WRITE, Outcome::Ok, false),
            (WRITE, Outcome::Info, true),
            (WRITE, Outcome::Ok, false),
            (Action::Read, Outcome::Fail, true),
        ] {
            let called = call(&mut session, action).await;
            assert_eq!((called.0, called.2.session_over), (outcome, session_over));
        }
    }

    #[tokio::test]
    async fn a_request_does_not_queue_behind_one_that_timed_out() {
        // It completes connections in the kernel, and never responds.
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        for is_multiplexed in [false, true] {
            let addrs = [silent.local_addr().unwrap()];
            let mut session =
                session(&addrs, Duration::from_secs(20), None, false).multiplexed(is_multiplexed);
            session.conn = session.connect().await.ok();
            session.setup.timeout = Duration::from_millis(1);
            assert_eq!(call(&mut session, WRITE).await.0, Outcome::Info);
            assert_eq!(session.conn.is_some(), is_multiplexed);
        }
    }

    #[tokio::test]
    async fn a_node_that_is_not_there_refuses_for_certain() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        drop(listener);
        let mut session = session(&[addr], Duration::from_secs(20), None, false);
        let (outcome, _, exchanged) = call(&mut session, WRITE).await;
        assert_eq!(
            (outcome, exchanged.refused, exchanged.session_over),
            (Outcome::Fail, true, false)
        );
        assert_eq!(exchanged.completion.error, Some(ErrorCode::NODE_NOT_FOUND));
    }
}
