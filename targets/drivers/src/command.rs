//! The driver for the user's own client program, which speaks the client protocol on its standard input and output.
//!
//! Each client has a process of its own. It is never killed after a timeout, because it may be slow to start: the client waits
//! for the late response instead, and sends nothing until then.

mod stderr;

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use serde_json::{Map, Value, json};
use splitbrain_consensus::NodeId;
use splitbrain_service::wire::{
    ErrorCode, LineBuffer, Reply, ReplyBody, Request, RequestBody, encode_request,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, ChildStdin, ChildStdout};
use tokio::time::{Instant, timeout, timeout_at};

use self::stderr::Stderr;
use crate::call::{CLIENT_FAILED, Call, Completion};
use crate::client::{MALFORMED, RESPONSE_BYTES_MAX, is_too_long, too_large};
use crate::driver::{Connection, Driver, Endpoint, LateResponse, not_configured};
use crate::json_lines::late::{LateLines, request_type};
use crate::json_lines::{self, decode_response};
use crate::settings::{Hosts, Program, SettingError, Settings};
use crate::status::{NodeStatus, StatusError};
use crate::transcript;

/// The standard error of all processes, in the run's directory.
const LOG: &str = "clients.log";
/// The name of the client that sends status requests.
const STATUS_CLIENT: &str = "status";
/// How long a process that has closed its output gets to print the reason and exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The driver for a client program.
#[derive(Clone)]
pub struct ClientProgram(Option<Arc<Pool>>);

/// The driver before it is configured.
pub const COMMAND: ClientProgram = ClientProgram(None);

struct Pool {
    /// The command for each node with clients.
    programs: Vec<(NodeId, Program)>,
    hosts: Hosts,
    /// The prefix of the run on an existing cluster.
    key_prefix: String,
    log: PathBuf,
    /// Whether the programs belong to a workload instead of `[client]`.
    is_workload: bool,
    /// Whether a `setup` timed out. It could still reset the data under the load, so the run must not begin.
    has_unfinished_set_up: AtomicBool,
    status_failures: Mutex<StatusFailures>,
    /// Processes whose connection was dropped, with the name of their client.
    idle: Mutex<Vec<(String, Process)>>,
}

/// The failures of status processes, which do not end a run.
#[derive(Default)]
struct StatusFailures {
    count: u64,
    first: Option<(NodeId, String)>,
    /// Whether the latest request ended with one.
    is_ongoing: bool,
}

struct Process {
    node: NodeId,
    /// The node that it connects to, which `host` in `[client]` can change. Some programs read it only from `dest`.
    server: NodeId,
    key_prefix: String,
    child: Child,
    stdin: ChildStdin,
    stdout: ChildStdout,
    stderr: Arc<Stderr>,
    received: LineBuffer,
    /// The bytes of the last request that are not sent yet.
    unsent: Vec<u8>,
    last_msg_id: u64,
    /// Whether the last request has no response yet.
    is_busy: bool,
    /// The error code of the call that fails when the process cannot be used any more.
    failure_code: ErrorCode,
    late: LateLines,
    /// The type of the last request, if it timed out.
    timed_out: Option<RequestBody<'static>>,
}

impl Pool {
    fn status_failures(&self) -> MutexGuard<'_, StatusFailures> {
        self.status_failures
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn take(&self, to: Endpoint, client: &str) -> io::Result<Process> {
        let node = to.node;
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(index) = idle
            .iter()
            .position(|(name, process)| name == client && process.node == node)
        {
            return Ok(idle.swap_remove(index).1);
        }
        drop(idle);
        let (_, program) = self
            .programs
            .iter()
            .find(|(id, _)| *id == node)
            .ok_or_else(not_configured)?;
        // Several nodes of an existing cluster may share an address.
        let hosts = &self.hosts;
        let own = hosts.get(node);
        let mut candidates = std::iter::once(own).chain(&hosts.0);
        let server = candidates
            .find(|host| host.addr(to.addr.port()) == to.addr)
            .unwrap_or(own);
        let (stderr, stderr_pipe) = Stderr::copy_to(&self.log)?;
        let mut child = program
            .command()
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(stderr_pipe)
            .spawn()?;
        let mut process = Process {
            node,
            server: server.id,
            key_prefix: self.key_prefix.clone(),
            stdin: child.stdin.take().expect("it is piped"),
            stdout: child.stdout.take().expect("it is piped"),
            child,
            stderr,
            received: LineBuffer::new(RESPONSE_BYTES_MAX),
            unsent: Vec::new(),
            last_msg_id: 0,
            is_busy: false,
            failure_code: CLIENT_FAILED,
            late: LateLines::new(),
            timed_out: None,
        };
        let nodes: Vec<String> = self.programs.iter().map(|(id, _)| id.to_string()).collect();
        let mut body = vec![
            ("type", json!("init")),
            ("node_id", json!(node.to_string())),
            ("node_ids", json!(nodes)),
            ("port", json!(to.addr.port())),
        ];
        if let Some(external) = server.external() {
            body.extend([("host", json!(external.host)), ("prefix", json!(self.key_prefix))]);
        } else if server.id != node {
            body.push(("host", json!(server.id.to_string())));
        }
        let body = body
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value))
            .collect();
        process.begin(client, RequestBody::Other { body, is_read: true });
        Ok(process)
    }

    /// Explains why a process cannot be used.
    async fn failure(&self, process: &mut Process, error: &io::Error) -> String {
        match error.kind() {
            io::ErrorKind::Unsupported => error.to_string(),
            _ if process.failure_code == MALFORMED => error.to_string(),
            io::ErrorKind::InvalidData if self.is_workload => {
                format!("the workload's response is invalid: {error}; correct it")
            }
            io::ErrorKind::InvalidData => format!(
                "the client program's output is invalid: {error}; it must write only valid responses to standard output"
            ),
            _ => {
                let status = timeout(EXIT_TIMEOUT, process.child.wait()).await;
                let how = match status
                    .ok()
                    .and_then(Result::ok)
                    .map(|it| (it.code(), it.signal()))
                {
                    None => "closed its input or output".to_owned(),
                    Some((_, Some(signal))) => format!("was killed by signal {signal}"),
                    Some((Some(code @ 1..), _)) => format!("exited with status {code}"),
                    Some(_) => "exited".to_owned(),
                };
                let last = process
                    .stderr
                    .last_line()
                    .map(|line| format!(" ({line})"))
                    .unwrap_or_default();
                let fix = match self.is_workload {
                    true => "correct the workload",
                    false => "correct it or its `command` in [client]",
                };
                format!("the client program {how}{last}; {fix}. Its standard error is in {LOG}")
            }
        }
    }
}

impl Process {
    fn begin(&mut self, client: &str, body: RequestBody<'_>) {
        (self.last_msg_id, self.timed_out) = (self.last_msg_id + 1, None);
        let request = Request {
            src: client.into(),
            dest: self.server.to_string().into(),
            msg_id: self.last_msg_id,
            body,
        };
        encode_request(&mut self.unsent, &request);
        self.is_busy = true;
    }

    async fn send(&mut self) -> io::Result<()> {
        if !self.unsent.is_empty() {
            transcript::sent(|| transcript::excerpt(&self.unsent));
        }
        while !self.unsent.is_empty() {
            let count = self.stdin.write(&self.unsent).await?;
            self.unsent.drain(..count);
        }
        Ok(())
    }

    /// Reads some output. Returns 0 at its end, or if the process has failed: its children may keep the pipe open.
    async fn read(&mut self) -> io::Result<usize> {
        tokio::select! {
            biased;
            count = self.stdout.read_buf(self.received.buffer_mut()) => return count,
            // After a successful exit, it may have been only the launcher of the program.
            true = async { self.child.wait().await.is_ok_and(|status| !status.success()) } => {}
        }
        // The runtime may not have noticed its last output yet.
        let mut buffer = [0; 4096];
        let count = rustix::io::read(&self.stdout, &mut buffer).unwrap_or(0);
        self.received.buffer_mut().extend_from_slice(&buffer[..count]);
        Ok(count)
    }

    /// Waits until a new process has written something, and has thus started.
    async fn await_output(&mut self) -> io::Result<()> {
        if !self.unsent.is_empty() {
            self.send().await?;
            self.read().await?;
        }
        Ok(())
    }

    /// Waits for the response to the last request. It can be cancelled, and called again.
    async fn finish(&mut self, body: &RequestBody<'_>) -> io::Result<Reply> {
        self.send().await?;
        loop {
            while let Some(line) = self.received.next_line() {
                let line = line.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
                transcript::received(|| transcript::excerpt(line));
                self.late
                    .deliver_with(line, None, |request, id| classify_invalid(line, request, id));
                let reply = decode_response(line, body, self.last_msg_id).inspect_err(|_| {
                    self.failure_code = classify_invalid(line, body, self.last_msg_id);
                });
                if let Some(reply) = reply? {
                    self.is_busy = false;
                    return Ok(reply);
                }
            }
            if self.read().await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }

    fn check_init(&self, response: ReplyBody) -> io::Result<()> {
        match response {
            ReplyBody::Error { text, .. } => {
                let problem = format!(
                    "the client program sent an error in response to `init`: {text}; make it connect at the next request instead"
                );
                Err(io::Error::new(io::ErrorKind::Unsupported, problem))
            }
            response
                if self.key_prefix.is_empty() || json_lines::repeats_prefix(&response, &self.key_prefix) =>
            {
                Ok(())
            }
            _ => Err(io::Error::new(
                io::ErrorKind::Unsupported,
                "the client program does not keep the keys of runs apart; update its splitbrain.py, or make it use `host` and \
                 `prefix` of `init`, and repeat `prefix` in `init_ok`",
            )),
        }
    }

    async fn call(&mut self, client: &str, call: &Call<'_>) -> io::Result<Completion> {
        let deadline = Instant::now() + call.timeout;
        if self.is_busy {
            let any = RequestBody::Other {
                body: Map::new(),
                is_read: true,
            };
            let is_awaited = self.late.oldest().is_some();
            let Ok(late) = timeout_at(deadline, self.finish(&any)).await else {
                let text = match self.child.try_wait() {
                    Ok(Some(_)) => {
                        "the client program has exited, and its children have not responded to its previous request"
                    }
                    _ => "the client program has not responded to its previous request",
                };
                return Ok(call.error(ErrorCode::NODE_NOT_FOUND, text));
            };
            match late {
                Ok(late) if self.last_msg_id == 1 => self.check_init(late.body)?,
                Ok(_) => {}
                // It has been delivered as the late response to its own request.
                Err(_) if is_awaited && self.failure_code == MALFORMED => self.failure_code = CLIENT_FAILED,
                Err(error) => return Err(error),
            }
        }
        self.begin(client, call.body.clone());
        Ok(match timeout_at(deadline, self.finish(&call.body)).await {
            Ok(reply) => Completion::of(reply?, call.body.is_read()),
            Err(_) => {
                self.timed_out = Some(request_type(&call.body));
                call.error(ErrorCode::TIMEOUT, "no response before the timeout")
            }
        })
    }
}

/// The error code for an invalid response. Only a stored value comes from the server; the program chose everything else.
fn classify_invalid(line: &[u8], request: &RequestBody<'_>, msg_id: u64) -> ErrorCode {
    let mut response: Value = serde_json::from_slice(line).unwrap_or_default();
    let field = match response["body"]["type"].as_str() {
        Some("read_ok") => "/body/value",
        Some("error") if response["body"]["code"] == ErrorCode::PRECONDITION_FAILED.0 => "/body/found",
        _ => return CLIENT_FAILED,
    };
    if let Some(value) = response
        .pointer_mut(field)
        .filter(|it| !it.is_null() && !it.is_i64())
    {
        *value = json!(0);
        if let Ok(Some(_)) = decode_response(response.to_string().as_bytes(), request, msg_id) {
            return MALFORMED;
        }
    }
    CLIENT_FAILED
}

/// A process that a client has taken from the pool.
struct Lease {
    pool: Arc<Pool>,
    client: String,
    process: Option<Process>,
}

#[async_trait]
impl Connection for Lease {
    async fn call(&mut self, call: &Call<'_>) -> Completion {
        let Some(process) = &mut self.process else {
            return call.error(ErrorCode::NODE_NOT_FOUND, "the client program has exited");
        };
        let (result, is_status) = (
            process.call(&self.client, call).await,
            self.client == STATUS_CLIENT,
        );
        if is_status {
            self.pool.status_failures().is_ongoing = result.is_err();
        }
        let error = match result {
            Ok(completion) => return completion,
            Err(error) if is_too_long(&error) => {
                self.process = None;
                let (code, text) = too_large();
                return call.error(code, text);
            }
            Err(error) => self.pool.failure(process, &error).await,
        };
        let completion = call.error(process.failure_code, error);
        if is_status {
            let mut failures = self.pool.status_failures();
            failures.count += 1;
            failures
                .first
                .get_or_insert_with(|| (process.node, completion.text.clone()));
        }
        self.process = None;
        completion
    }

    fn is_usable(&self) -> bool {
        self.process.is_some()
    }

    fn late_response(&mut self) -> Option<LateResponse> {
        let process = self.process.as_mut()?;
        Some(
            process
                .late
                .expect(process.last_msg_id, process.timed_out.take()?),
        )
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if let Some(process) = self.process.take() {
            process.stderr.flush();
            let mut idle = self.pool.idle.lock().unwrap_or_else(PoisonError::into_inner);
            idle.push((std::mem::take(&mut self.client), process));
        }
    }
}

#[async_trait]
impl Driver for ClientProgram {
    fn name(&self) -> &'static str {
        "command"
    }

    fn versions(&self) -> Option<&'static str> {
        Some("none")
    }

    fn reports_election_terms(&self) -> bool {
        true
    }

    fn starts_programs(&self) -> bool {
        true
    }

    fn is_program_failing(&self) -> bool {
        self.0
            .as_ref()
            .is_some_and(|pool| pool.status_failures().is_ongoing)
    }

    fn program_failures(&self) -> Option<String> {
        let failures = self.0.as_ref()?.status_failures();
        let (node, first) = failures.first.as_ref()?;
        let times = match failures.count {
            1 => "once,".to_owned(),
            count => format!("{count} times, first"),
        };
        Some(format!("a status process failed {times} at {node}: {first}"))
    }

    fn configure(&self, settings: &Settings<'_>) -> Result<Option<Box<dyn Driver>>, SettingError> {
        settings.table.only(&["command"])?;
        let hosts = settings.hosts.with_clients();
        let programs = hosts.map(|host| settings.table.command("command", host, settings.dir));
        Ok(Some(Box::new(Self::running(
            programs.collect::<Result<_, _>>()?,
            settings,
            false,
        ))))
    }

    async fn connect(&self, to: Endpoint, client: &str) -> io::Result<Box<dyn Connection>> {
        let pool = self.0.as_ref().ok_or_else(not_configured)?;
        let mut process = pool.take(to, client).map_err(|error| {
            io::Error::other(format!(
                "the client program cannot be started: {error}; check that it is installed, and its path in the system file"
            ))
        })?;
        if process.last_msg_id == 1 {
            // The first call handles the response to `init`, or reports why there is none.
            let _ = timeout(to.timeout, process.await_output()).await;
        }
        Ok(Box::new(Lease {
            pool: Arc::clone(pool),
            client: client.to_owned(),
            process: Some(process),
        }))
    }

    async fn status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        json_lines::status(
            &mut *self.status_connection(of).await?,
            of.timeout.max(STATUS_TIMEOUT),
        )
        .await
    }

    async fn leaderless_status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        json_lines::leaderless_status(
            &mut *self.status_connection(of).await?,
            of.timeout.max(STATUS_TIMEOUT),
        )
        .await
    }

    /// Waits until the program starts and responds to a status request, even with an error.
    async fn prepare(&self, at: Endpoint) -> Result<(), StatusError> {
        let completion = self.request("status", at).await?;
        completion
            .reply
            .as_ref()
            .map(drop)
            .ok_or_else(|| json_lines::no_status(completion))
    }
}

/// A client library may have to discover the cluster for a status request, so it gets at least this long.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// A `setup` cannot be tried again after a timeout, so it gets the time of this many attempts.
const SET_UP_TIMEOUTS: u32 = 4;

impl ClientProgram {
    /// The driver with one program for each node that has clients.
    pub(crate) fn running(programs: Vec<Program>, settings: &Settings<'_>, is_workload: bool) -> Self {
        Self(Some(Arc::new(Pool {
            programs: settings
                .hosts
                .with_clients()
                .map(|host| host.id)
                .zip(programs)
                .collect(),
            hosts: settings.hosts.clone(),
            key_prefix: settings.hosts.key_prefix(),
            log: settings.logs.join(LOG),
            is_workload,
            has_unfinished_set_up: AtomicBool::new(false),
            status_failures: Mutex::default(),
            idle: Mutex::default(),
        })))
    }

    /// Lets the client of a workload create what its operations need.
    pub(crate) async fn set_up(&self, at: Endpoint) -> Result<(), StatusError> {
        let unfinished = &self.0.as_ref().ok_or_else(not_configured)?.has_unfinished_set_up;
        if !unfinished.load(Ordering::Relaxed) {
            let completion = self
                .request(
                    "setup",
                    Endpoint {
                        timeout: at.timeout * SET_UP_TIMEOUTS,
                        ..at
                    },
                )
                .await?;
            match completion.error {
                None => return Ok(()),
                Some(ErrorCode::TIMEOUT) => unfinished.store(true, Ordering::Relaxed),
                Some(_) => return Err(json_lines::no_status(completion)),
            }
        }
        Err(StatusError::Rejected(
            "the workload's `setup` did not return in time; correct it, or raise `start-timeout`".to_owned(),
        ))
    }

    /// Sends a request without fields.
    async fn request(&self, kind: &str, at: Endpoint) -> Result<Completion, StatusError> {
        let call = Call {
            body: RequestBody::Other {
                body: Map::from_iter([("type".to_owned(), json!(kind))]),
                is_read: true,
            },
            timeout: at.timeout,
        };
        Ok(self.status_connection(at).await?.call(&call).await)
    }

    async fn status_connection(&self, of: Endpoint) -> Result<Box<dyn Connection>, StatusError> {
        self.connect(of, STATUS_CLIENT)
            .await
            .map_err(|error| StatusError::Rejected(error.to_string()))
    }
}
