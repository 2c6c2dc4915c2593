//! Hosts a program that was written for Maelstrom: one that reads and writes its messages as lines of JSON on standard input and
//! output.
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
//! Messages to other nodes cross the real network, so every network fault applies to them. The host drops those that a partition
//! blocks, which TCP would only delay. The program is in the process group of its host, so a kill or a pause affects both.

mod clients;
pub mod journal;
mod links;
mod packet;
mod program;
mod router;
mod services;
pub mod settings;
mod translate;

use std::collections::HashMap;
use std::convert::Infallible;
use std::fs::{self, File};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use serde_json::Value;
use splitbrain_consensus::NodeId;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::args::peer;
use clients::Client;
use journal::Journal;
use packet::Packet;
use program::Program;
use router::{Output, Router};
pub use services::serve as serve_services;
use settings::{BLOCKED_FILE, SETTINGS_FILE, SHARED_DIR, Settings, monotonic_ns};

/// How long the program may take to respond to `init`, as in Maelstrom, and again to `topology`.
const INIT_TIMEOUT: Duration = Duration::from_secs(10);
/// How many events may wait for the host.
const EVENTS_MAX: usize = 8192;
/// How many events or messages are handled with one write.
const BATCH_MAX: usize = 256;

/// The arguments of a host.
#[derive(Clone, Debug, clap::Args)]
pub struct MaelstromArgs {
    /// The number of this node, from 1 up.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    id: u16,
    /// Where to listen for clients.
    #[arg(long)]
    client_addr: SocketAddr,
    /// Where each node listens for other nodes, this one included. Repeat for each, in order.
    #[arg(long = "peer", value_name = "ID=ADDR", value_parser = peer, required = true)]
    peers: Vec<(NodeId, SocketAddr)>,
    /// Where Maelstrom's services are.
    #[arg(long, value_name = "ADDR")]
    services: SocketAddr,
    /// The working directory of the program.
    #[arg(long)]
    dir: Option<PathBuf>,
    /// The program with its arguments.
    #[arg(last = true, required = true)]
    program: Vec<String>,
}

/// An input to a host.
enum Event {
    FromProgram(String),
    OutputClosed,
    FromPeer(Packet),
    FromService(String),
    /// A request of the client with this number, and where its response goes.
    FromClient(u64, Value, Client),
    /// The host of the receiver does not listen.
    Refused(Packet),
    /// The host cannot continue, for this reason.
    Failed(String),
}

/// Why a host ends.
enum End {
    /// The program exited with this status. Its own output explains why.
    Program(u8),
    Problem(String),
}

impl From<String> for End {
    fn from(problem: String) -> Self {
        Self::Problem(problem)
    }
}

/// Runs a host until its program exits or misbehaves.
pub fn main(args: &MaelstromArgs) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let ended = match runtime {
        Ok(runtime) => runtime.block_on(run(args)),
        Err(error) => Err(format!("cannot start: {error}").into()),
    };
    match ended {
        Ok(never) => match never {},
        Err(End::Program(status)) => status.into(),
        Err(End::Problem(problem)) => {
            let _ = io::Write::write_all(&mut io::stderr(), format!("error: {problem}\n").as_bytes());
            ExitCode::FAILURE
        }
    }
}

async fn listen(addr: SocketAddr) -> Result<TcpListener, String> {
    let listener = TcpListener::bind(addr).await;
    listener.map_err(|error| format!("cannot listen on {addr}: {error}"))
}

async fn run(args: &MaelstromArgs) -> Result<Infallible, End> {
    let (events, mut inbox) = mpsc::channel(EVENTS_MAX);
    let mut host = Host::start(args, &events).await?;
    let (mut batch, mut awaited) = (Vec::new(), Some("init".to_owned()));
    let start_timeout = sleep(INIT_TIMEOUT);
    tokio::pin!(start_timeout);
    loop {
        host.send_outputs()?;
        if host.router.awaited() != awaited.as_deref() {
            awaited = host.router.awaited().map(str::to_owned);
            start_timeout.set(sleep(INIT_TIMEOUT));
            if awaited.is_none() {
                // The runner starts the load only when every host listens.
                let listener = listen(args.client_addr).await?;
                tokio::spawn(clients::accept(
                    listener,
                    NodeId(args.id),
                    args.peers.len(),
                    events.clone(),
                ));
            }
        }
        let due_ns = host.router.next_due_ns();
        let until_due = Duration::from_nanos(due_ns.unwrap_or(0).saturating_sub(host.now_ns()));
        tokio::select! {
            _ = inbox.recv_many(&mut batch, BATCH_MAX) => {}
            () = sleep(until_due), if due_ns.is_some() => {}
            () = &mut start_timeout, if awaited.is_some() => {
                let (kind, seconds) = (awaited.unwrap_or_default(), INIT_TIMEOUT.as_secs());
                return Err(format!(
                    "the program did not respond to `{kind}` within {seconds} s; it must print the message `{kind}_ok` with \
                     `in_reply_to` and a newline to standard output, and flush it"
                ).into());
            }
        }
        host.router.advance(host.now_ns())?;
        for event in batch.drain(..) {
            if let Event::OutputClosed = event {
                host.send_outputs()?;
                return Err(host.program.end().await);
            }
            host.take(event)?;
        }
    }
}

/// The router and the ends of its connections.
struct Host {
    me: usize,
    origin_ns: u64,
    router: Router,
    program: Program,
    services: mpsc::UnboundedSender<String>,
    peers: Vec<mpsc::UnboundedSender<links::Outgoing>>,
    clients: HashMap<u64, Client>,
    blocked: File,
}

impl Host {
    async fn start(args: &MaelstromArgs, events: &mpsc::Sender<Event>) -> Result<Self, String> {
        let (me, shared) = (usize::from(args.id) - 1, Path::new(SHARED_DIR));
        let no_files = |error: io::Error| {
            format!("cannot open the files of the run: {error}; only a run can start this command")
        };
        let settings = fs::read(shared.join(SETTINGS_FILE))
            .and_then(|json| Ok(serde_json::from_slice::<Settings>(&json)?));
        let settings = settings.map_err(no_files)?;
        let (Some((_, own)), Some(journal)) = (args.peers.get(me), settings.journals.get(me)) else {
            return Err("no --peer gives the address of this node".to_owned());
        };
        let journal = Journal::open(journal, args.peers.len()).map_err(no_files)?;
        tokio::spawn(links::accept(listen(*own).await?, events.clone()));
        let started = |id: u16| shared.join(format!("started-{id}"));
        File::create(started(args.id)).map_err(no_files)?;
        let link = |(id, addr): &(NodeId, SocketAddr)| {
            let (sender, queue) = mpsc::unbounded_channel();
            tokio::spawn(links::send((*addr, started(id.0)), queue, events.clone()));
            sender
        };
        let (services, queue) = mpsc::unbounded_channel();
        tokio::spawn(services::forward(args.services, queue, events.clone()));
        let origin_ns = settings.origin_ns;
        Ok(Self {
            me,
            origin_ns,
            blocked: File::open(shared.join(BLOCKED_FILE)).map_err(no_files)?,
            program: Program::start(&args.program, args.dir.as_deref(), events.clone())?,
            router: Router::new(settings, me, journal, monotonic_ns().saturating_sub(origin_ns)),
            services,
            peers: args.peers.iter().map(link).collect(),
            clients: HashMap::new(),
        })
    }

    /// The time on the history's clock.
    fn now_ns(&self) -> u64 {
        monotonic_ns().saturating_sub(self.origin_ns)
    }

    fn take(&mut self, event: Event) -> Result<(), String> {
        match event {
            Event::FromProgram(line) => self.router.take_from_program(&line)?,
            Event::FromPeer(packet) => self.router.take_from_peer(packet)?,
            Event::FromService(line) => self.router.take_from_service(&line)?,
            Event::FromClient(number, body, client) => {
                self.clients.insert(number, client);
                self.router.take_request(number, &body);
            }
            Event::Refused(packet) => self.router.drop_message(&packet, "the receiver is down"),
            Event::Failed(problem) => return Err(problem),
            Event::OutputClosed => {}
        }
        Ok(())
    }

    /// Queues the router's outputs and writes its journal. They leave only afterwards, when this task yields.
    fn send_outputs(&mut self) -> Result<(), String> {
        let outputs = std::mem::take(&mut self.router.outputs);
        let mut links = vec![[0; 2]; self.peers.len()];
        if outputs.iter().any(|output| matches!(output, Output::Peer(..))) {
            let offset = (2 * self.me * links.len()) as u64;
            let read = self.blocked.read_exact_at(links.as_flattened_mut(), offset);
            read.map_err(|error| format!("cannot read the blocked links: {error}"))?;
        }
        for output in outputs {
            // The tasks behind these queues end only with the host.
            match output {
                Output::Program(line) => self.program.send(line)?,
                Output::Services(line) => drop(self.services.send(line)),
                Output::Peer(host, packet) => match links[host] {
                    [0, changes] => drop(self.peers[host].send((changes, packet))),
                    _ => self.router.drop_message(&packet, "partition"),
                },
                Output::Client(number, body) => self.clients[&number].respond(&body),
            }
        }
        let written = self.router.journal.flush();
        written.map_err(|error| format!("cannot write the message journal: {error}"))
    }
}
