//! Hosts a program that was written for Maelstrom: one that reads and writes its messages as lines of JSON on standard input and
//! output, and knows nothing of sockets.
//!
//! ```text
//!  clients ──lines──▶ ┌──────┐ ──stdin──▶ ┌─────────┐
//!                     │ host │            │ program │
//!  other hosts ─────▶ └──────┘ ◀─stdout── └─────────┘
//!                       │ ▲
//!                       ▼ │ lines
//!                     services
//! ```
//!
//! A message to another node goes over the network to that node's host, so whatever befalls the network befalls it. It may be
//! lost there, as in Maelstrom's own network. A message to one of Maelstrom's [`services`] goes to where these are. The program is a child in the process group of its host: what kills or pauses one
//! strikes both.

mod clients;
mod services;
mod translate;

use std::collections::HashMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::process::{ExitCode, Stdio};
use std::time::{Duration, Instant};

use nix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use splitbrain_collections::SortedSet;
use splitbrain_consensus::{Incarnation, NodeId};
use splitbrain_service::wire::{ErrorCode, node_named};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::args::peer;
use crate::peers::{Outbound, accept_peers};
use clients::{ClientId, accept_clients};
pub use services::serve as serve_services;
use translate::Words;

/// How long the program may take to answer `init`.
const INIT_PATIENCE: Duration = Duration::from_secs(10);
/// How long a program that ends may take to do so after it has closed its output.
const END_PATIENCE: Duration = Duration::from_secs(1);
/// How many events may wait for the host.
const EVENTS_MAX: usize = 8192;
/// Who sends `init`. No client has this name.
const HOST: &str = "c0";
/// How much of a wrong line is shown.
const SHOWN_MAX: usize = 200;

/// What a host is told when it is started.
#[derive(Clone, Debug, clap::Args)]
pub struct MaelstromArgs {
    /// The number of this node, from 1 up.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    id: u16,
    /// Where to listen for clients.
    #[arg(long)]
    client_addr: SocketAddr,
    /// Where each node listens for other nodes, this one included. Repeat for each.
    #[arg(long = "peer", value_name = "ID=ADDR", value_parser = peer, required = true)]
    peers: Vec<(NodeId, SocketAddr)>,
    /// Where Maelstrom's services are, if there are any.
    #[arg(long, value_name = "ADDR")]
    services: Option<SocketAddr>,
    /// The program with its arguments.
    #[arg(last = true, required = true)]
    program: Vec<String>,
}

/// A message of a program.
#[derive(Clone, Debug, Deserialize, Serialize)]
struct Message {
    src: String,
    dest: String,
    body: Map<String, Value>,
}

/// What happens to a host.
enum Event {
    /// The program wrote a line; none is left where it has closed its output.
    Said(Option<String>),
    /// The host of another node sent a line, or one of the services.
    Arrived(String),
    /// A client has come. Lines for it go there.
    Joined(ClientId, mpsc::UnboundedSender<Vec<u8>>),
    /// A client asks something of the program, and wants to be told in these words.
    Asked(ClientId, Map<String, Value>, Words),
    /// A client has gone.
    Left(ClientId),
}

/// Why a host ends.
enum End {
    /// The program ended with this status. The last words are its own.
    Program(u8),
    /// The host says this.
    Problem(String),
}

impl From<String> for End {
    fn from(problem: String) -> Self {
        Self::Problem(problem)
    }
}

/// The host as a process. Ends only where the program does, or cannot go on.
#[must_use]
pub fn main(args: &MaelstromArgs) -> ExitCode {
    tracing_subscriber::fmt()
        .with_max_level(tracing::Level::WARN)
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .with_target(false)
        .init();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let ended = match runtime {
        Ok(runtime) => runtime.block_on(host(args)),
        Err(error) => Err(format!("cannot start: {error}").into()),
    };
    match ended {
        Ok(never) => match never {},
        Err(End::Program(status)) => status.into(),
        Err(End::Problem(problem)) => {
            tracing::error!("{problem}");
            ExitCode::FAILURE
        }
    }
}

async fn host(args: &MaelstromArgs) -> Result<Infallible, End> {
    let me = NodeId(args.id);
    let addrs: splitbrain_collections::SortedMap<NodeId, SocketAddr> = args.peers.iter().copied().collect();
    let own = addrs.get(&me);
    let own = own.ok_or_else(|| "no --peer gives the address of this node".to_owned())?;
    let listen = async |addr: SocketAddr| {
        let listener = TcpListener::bind(addr).await;
        listener.map_err(|error| format!("cannot listen on {addr}: {error}"))
    };
    let (events, mut inbox) = mpsc::channel(EVENTS_MAX);
    let others: SortedSet<NodeId> = addrs.keys().copied().collect();
    tokio::spawn(accept_peers(
        listen(*own).await?,
        me,
        others,
        events.clone(),
        |_, frame| postcard::from_bytes(frame).map(Event::Arrived),
    ));

    let mut program = start(&args.program)?;
    let (input, lines) = mpsc::unbounded_channel();
    let (stdin, stdout) = (program.stdin.take(), program.stdout.take());
    tokio::spawn(write(stdin.expect("it is piped"), lines));
    tokio::spawn(read(stdout.expect("it is piped"), events.clone()));

    // Later for each life, whatever befalls the wall clock: peers refuse one that seems to be earlier.
    let life = clock_gettime(ClockId::CLOCK_MONOTONIC).expect("Linux has this clock");
    let life = Duration::from(life).as_millis() as u64;
    let services = args.services.map(|at| {
        let (requests, queue) = mpsc::channel(EVENTS_MAX);
        tokio::spawn(services::carry(at, queue, events.clone()));
        requests
    });
    let mut host = Host {
        me,
        nodes: addrs.keys().copied().collect(),
        input,
        peers: Outbound::start(me, Incarnation(life), &addrs, 1),
        services,
        clients: HashMap::new(),
        is_ready: false,
    };
    host.init();
    let patience = sleep(INIT_PATIENCE);
    tokio::pin!(patience);
    let mut listens = false;
    loop {
        tokio::select! {
            event = inbox.recv() => match event.expect("this function has a sender") {
                Event::Said(None) => return Err(end(program).await),
                event => host.take(event)?,
            },
            () = &mut patience, if !host.is_ready => {
                let seconds = INIT_PATIENCE.as_secs();
                return Err(format!("the program did not respond to `init` within {seconds} s").into());
            }
        }
        if host.is_ready && !listens {
            // Clients that come earlier find nobody, and try again.
            let listener = listen(args.client_addr).await?;
            tokio::spawn(accept_clients(listener, me, life, events.clone()));
            listens = true;
        }
    }
}

fn start(program: &[String]) -> Result<Child, String> {
    let (name, arguments) = program.split_first().ok_or("no program was specified")?;
    let mut command = Command::new(name);
    command
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true);
    command
        .spawn()
        .map_err(|error| format!("cannot start `{name}`: {error}"))
}

/// How a program has ended that has closed its output.
async fn end(mut program: Child) -> End {
    let Ok(Ok(status)) = timeout(END_PATIENCE, program.wait()).await else {
        return End::Problem("the program closed its standard output".to_owned());
    };
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    code.map_or_else(
        || End::Problem(format!("the program exited: {status}")),
        End::Program,
    )
}

async fn write(mut stdin: ChildStdin, mut lines: mpsc::UnboundedReceiver<String>) {
    while let Some(mut line) = lines.recv().await {
        line.push('\n');
        // A program that reads no more has ended, or will: its output tells.
        if stdin.write_all(line.as_bytes()).await.is_err() {
            return;
        }
    }
}

async fn read(stdout: impl AsyncRead + Unpin, events: mpsc::Sender<Event>) {
    let mut lines = BufReader::new(stdout).split(b'\n');
    loop {
        let line = lines.next_segment().await.unwrap_or_default();
        // What is no text is no message either, and is shown as far as it can be.
        let line = line.map(|line| String::from_utf8_lossy(&line).into_owned());
        let is_last = line.is_none();
        if events.send(Event::Said(line)).await.is_err() || is_last {
            return;
        }
    }
}

/// A client that has come.
struct Listener {
    lines: mpsc::UnboundedSender<Vec<u8>>,
    /// In which words it has asked last. A client has one workload.
    words: Words,
}

/// Where messages go.
struct Host {
    me: NodeId,
    /// All nodes, in order.
    nodes: Vec<NodeId>,
    /// The program's standard input.
    input: mpsc::UnboundedSender<String>,
    peers: Outbound,
    /// What the program asks of Maelstrom's services.
    services: Option<mpsc::Sender<String>>,
    clients: HashMap<ClientId, Listener>,
    /// Whether the program has answered `init`.
    is_ready: bool,
}

impl Host {
    /// Tells the program who it is.
    fn init(&self) {
        let names: Vec<String> = self.nodes.iter().map(NodeId::to_string).collect();
        let body = json!({"type": "init", "msg_id": 1, "node_id": self.me.to_string(), "node_ids": names});
        self.tell(HOST, body.as_object().expect("it is one").clone());
    }

    /// Hands a message to the program.
    fn tell(&self, src: &str, body: Map<String, Value>) {
        let message = Message {
            src: src.to_owned(),
            dest: self.me.to_string(),
            body,
        };
        let line = serde_json::to_string(&message).expect("text and JSON");
        // Where the program has ended, its output tells.
        let _ = self.input.send(line);
    }

    fn take(&mut self, event: Event) -> Result<(), String> {
        match event {
            Event::Said(Some(line)) if line.trim().is_empty() => {}
            Event::Said(Some(line)) => {
                let message = serde_json::from_str(&line).map_err(|error| {
                    let shown: String = line.chars().take(SHOWN_MAX).collect();
                    format!(
                        "the program printed a line that is not a message; standard output is for messages \
                         only, so log to standard error: {shown} ({error})"
                    )
                })?;
                self.send(&message, line)?;
            }
            Event::Said(None) => {}
            // Only hosts send here, and they have read the line.
            Event::Arrived(line) => {
                if let Ok(message) = serde_json::from_str(&line) {
                    self.deliver(&message, line);
                }
            }
            Event::Joined(client, lines) => {
                let words = Words::default();
                self.clients.insert(client, Listener { lines, words });
            }
            Event::Asked(client, body, words) => {
                if let Some(listener) = self.clients.get_mut(&client) {
                    listener.words = words;
                }
                self.tell(&client.to_string(), body);
            }
            Event::Left(client) => drop(self.clients.remove(&client)),
        }
        Ok(())
    }

    /// Sends a message of the program to where it is meant for.
    fn send(&mut self, message: &Message, line: String) -> Result<(), String> {
        if message.dest == HOST {
            return self.begin(&message.body);
        }
        let services = self.services.as_ref();
        if let Some(services) = services.filter(|_| services::has(&message.dest)) {
            // What is too much at once is lost.
            let _ = services.try_send(line);
            return Ok(());
        }
        let client = message.dest.parse::<ClientId>().ok();
        match client.map(ClientId::node).or(node_named(&message.dest)) {
            Some(node) if node == self.me => self.deliver(message, line),
            Some(node) if self.peers.knows(node) => self.peers.send(node, line, Instant::now()),
            _ => self.refuse(message),
        }
        Ok(())
    }

    /// The program's answer to `init`.
    fn begin(&mut self, body: &Map<String, Value>) -> Result<(), String> {
        if body.get("type").and_then(Value::as_str) != Some("init_ok") {
            let answer = Value::Object(body.clone());
            return Err(format!(
                "the program responded to `init` with {answer}, expected init_ok"
            ));
        }
        self.is_ready = true;
        Ok(())
    }

    /// Hands a message to whom it is meant for: the program, or a client of this host.
    fn deliver(&self, message: &Message, line: String) {
        match message.dest.parse::<ClientId>() {
            Err(()) => drop(self.input.send(line)),
            Ok(client) => {
                // One that has left hears no more.
                if let Some(Listener { lines, words }) = self.clients.get(&client) {
                    let _ = lines.send(translate::answer(self.me, &message.body, *words));
                }
            }
        }
    }

    /// Answers a request to somebody who is not here.
    fn refuse(&self, message: &Message) {
        let Some(request) = message.body.get("msg_id") else {
            return;
        };
        let text = format!(
            "unknown destination {}: expected a node, a client, or one of the services lin-kv, seq-kv, \
             lww-kv and lin-tso",
            message.dest
        );
        let body = json!({"type": "error", "in_reply_to": request, "code": ErrorCode::NOT_SUPPORTED.0, "text": text});
        self.tell(&message.dest, body.as_object().expect("it is one").clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn what_is_no_text_does_not_look_like_the_end() {
        let (events, mut inbox) = mpsc::channel(EVENTS_MAX);
        read(&b"\xff{}\n{}"[..], events).await;
        let mut said = Vec::new();
        while let Some(Event::Said(line)) = inbox.recv().await {
            said.push(line);
        }
        assert_eq!(said, [Some("\u{fffd}{}".to_owned()), Some("{}".to_owned()), None]);
    }
}
