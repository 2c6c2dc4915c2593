//! Starts and stops a node: its data directory, log, sockets and core.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use splitbrain_consensus::{NodeId, Setup};
use splitbrain_service::Mutant;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::args::NodeArgs;
use crate::byzantine::ByzantineMode;
use crate::clock::{ClockRate, ShellClock};
use crate::clock_control::{self, accept_commands};
use crate::data_dir::{DataDir, DataDirError};
use crate::host::Host;
use crate::peers::{Outbound, accept_peers};
use crate::protocols::{Hosted, run_named};
use crate::services::{Lines, NodeHandle, Service};
use crate::wal::{Segment, WalError, Writer};

/// The capacity of the core's input queue. When it is full, senders experience TCP backpressure.
const MAX_INPUTS: usize = 8192;

/// The option with which `scripts/hunt-benchmark` starts a node. The node then reports no digests or terms, like most
/// third-party servers. The value names a mutant of the benchmark, or is empty.
const BENCHMARK_OPTION: &str = "benchmark";

/// Why a node did not start, or stopped.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The arguments are inconsistent or name something unknown. This is the message for the user.
    #[error("{0}")]
    Configuration(String),
    /// The data directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The log cannot be opened.
    #[error(transparent)]
    Wal(#[from] WalError),
    /// The log cannot be written any more. Nothing was acknowledged that depends on it.
    #[error("stopped because the write-ahead log cannot be written: {0}")]
    Log(Arc<WalError>),
    /// The thread of the log panicked.
    #[error("stopped because the write-ahead log thread died")]
    LogThreadExited,
    /// A snapshot from the log or from a peer does not belong to this service.
    #[error("stopped because a snapshot cannot be restored: {0}")]
    Snapshot(String),
    /// A listening socket cannot be bound.
    #[error("cannot listen on {addr}: {source}")]
    Listen {
        /// The address.
        addr: SocketAddr,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The clock control socket cannot be bound.
    #[error("cannot listen for clock commands at {path}: {source}")]
    ClockControl {
        /// The path.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The runtime, a signal handler or standard output cannot be set up.
    #[error("cannot start: {0}")]
    Start(#[from] io::Error),
}

/// The configuration of a node.
#[derive(Clone, Debug)]
pub struct Config<O> {
    /// The node.
    pub id: NodeId,
    /// The voting members of a new cluster.
    pub members: Vec<NodeId>,
    /// Its non-voting members.
    pub observers: Vec<NodeId>,
    /// The peer address of each node, including this one.
    pub peers: BTreeMap<NodeId, SocketAddr>,
    /// The directory for persistent state.
    pub data: PathBuf,
    /// The seed of the core's RNG. The incarnation is mixed in, so that each incarnation has its own seed.
    pub seed: u64,
    /// How fast the node's clock runs.
    pub clock_rate: ClockRate,
    /// The control socket for clock skew and Byzantine mode, if any.
    pub clock_control: Option<PathBuf>,
    /// The protocol's own settings.
    pub options: O,
    /// A mutant of the replicated objects.
    pub mutant: Option<Mutant>,
}

/// The sockets on which a node listens, already bound.
#[derive(Debug)]
pub struct Sockets {
    /// For clients.
    pub clients: TcpListener,
    /// For other nodes.
    pub peers: TcpListener,
}

/// Runs a node of registers and other objects until `stop` is cancelled. `ready` is called once everything persisted was
/// read and restored, just before the first client is served.
///
/// # Errors
/// If its directory or log cannot be used, or it cannot continue safely.
pub async fn serve<P: Hosted + 'static>(
    config: Config<P::Options>,
    sockets: Sockets,
    ready: impl FnOnce() -> io::Result<()>,
    stop: CancellationToken,
) -> Result<(), NodeError> {
    let state = Lines::of::<P>(config.mutant);
    serve_with::<P, _>(config, None, state, sockets, ready, stop).await
}

/// Like [`serve`], for any service. `benchmark` is the value of [`BENCHMARK_OPTION`], and `state` the initial state.
async fn serve_with<P: Hosted + 'static, S: Service<P>>(
    config: Config<P::Options>,
    benchmark: Option<&str>,
    state: S,
    sockets: Sockets,
    ready: impl FnOnce() -> io::Result<()>,
    stop: CancellationToken,
) -> Result<(), NodeError> {
    let Config {
        id,
        members,
        observers,
        peers,
        data,
        seed,
        clock_rate,
        clock_control,
        options,
        mutant: _,
    } = config;
    let data = DataDir::open(&data)?;
    let incarnation = data.incarnation();
    let (segment, records) = Segment::open(data.path())?;
    tracing::info!(node = %id, incarnation = incarnation.0, records = records.len(), "starting");

    let clock = ShellClock::start(clock_rate);
    let setup = Setup {
        id,
        members,
        observers,
        incarnation,
        seed: incarnation_seed(seed, id, incarnation.0),
        options,
    };
    let core = match benchmark {
        None | Some("") => P::start(setup, records, clock.now()),
        Some(mutant) => P::start_benchmark(mutant, setup, records, clock.now()).map_err(|error| {
            NodeError::Configuration(format!(
                "{error}; use one that a schedule in scripts/hunt-benchmark names."
            ))
        })?,
    };
    let outbound = Outbound::start(id, incarnation, &peers, P::CONNECTIONS);
    let byzantine = ByzantineMode::default();
    let orders = match &clock_control {
        Some(path) => {
            let listener = clock_control::listen(path).map_err(|source| NodeError::ClockControl {
                path: path.clone(),
                source,
            })?;
            Some(tokio::spawn(accept_commands(
                listener,
                clock.clone(),
                byzantine.clone(),
            )))
        }
        None => None,
    };
    let wal = Writer::start(segment);
    let mut host = Host::new(id, incarnation, core, (clock, byzantine), outbound, wal, state);
    host.is_plain = benchmark.is_some();
    host.begin()?;
    ready()?;

    let (input, inputs) = mpsc::channel(MAX_INPUTS);
    let known = peers.into_keys().collect();
    let listeners = [
        tokio::spawn(accept_peers(sockets.peers, id, known, input.clone())),
        tokio::spawn(S::listen(
            sockets.clients,
            NodeHandle::new(id, input, host.applied()),
        )),
    ];
    let result = host.run(inputs, stop).await;
    for listener in listeners.into_iter().chain(orders) {
        listener.abort();
    }
    result
}

/// Derives the seed of a node and incarnation from the cluster's seed (the SplitMix64 finalizer).
fn incarnation_seed(seed: u64, id: NodeId, incarnation: u64) -> u64 {
    let mut mixed = seed ^ (u64::from(id.0) << 48) ^ incarnation.wrapping_mul(0x9E37_79B9_7F4A_7C15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    mixed ^ (mixed >> 31)
}

/// The node as a process: runs until SIGTERM or SIGINT. Prints a line that begins with `listening` to standard
/// output once clients can connect; everything else goes to standard error.
///
/// The exit code is 0 after a signal, 2 for invalid arguments, 4 if the node cannot start or continue safely,
/// and 101 after a panic.
pub fn main(args: &NodeArgs) -> ExitCode {
    tracing_subscriber::fmt()
        .with_max_level(args.log)
        .with_writer(io::stderr)
        .with_ansi(false)
        .with_target(false)
        .init();
    exit_on_panic();
    if std::env::var_os("REPORT_RARE_BRANCHES").is_some() {
        splitbrain_consensus::branches::observe(|name| {
            // One write, so that no other line splits it.
            let _ = io::stderr().write_all(format!("branch={name}\n").as_bytes());
        });
    }
    match run_named(args) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{error}");
            ExitCode::from(if matches!(error, NodeError::Configuration(_)) {
                2
            } else {
                4
            })
        }
    }
}

/// Ends the process when any thread or task panics, so that a node never keeps serving without one of them.
///
/// It prints no backtrace. The default hook holds a lock while it allocates memory for one, and a failed allocation waits for
/// the same lock, so a node would hang under a memory fault if `RUST_BACKTRACE` is set.
fn exit_on_panic() {
    const EXIT_CODE: i32 = 101;
    std::panic::set_hook(Box::new(|panic| {
        let thread = std::thread::current();
        // The exit must not depend on the log.
        let _ = writeln!(
            io::stderr(),
            "thread '{}' {panic}",
            thread.name().unwrap_or("<unnamed>")
        );
        std::process::exit(EXIT_CODE);
    }));
}

/// Runs a node of the protocol `P` as this process: what [`main`] does for the protocol that the arguments name.
///
/// # Errors
/// If the arguments are invalid, or the node cannot start or continue safely.
pub fn run<P: Hosted + 'static>(args: &NodeArgs) -> Result<(), NodeError> {
    // The mutant belongs either to the protocol or to the replicated objects.
    let mutant = args.mutant.as_deref().and_then(|name| name.parse().ok());
    let of_protocol = args.mutant.as_deref().filter(|_| mutant.is_none());
    run_with::<P, _>(args, of_protocol, Lines::of::<P>(mutant))
}

/// The same for any service, with this initial state. A mutant `of_protocol` does not belong to the service.
pub(crate) fn run_with<P: Hosted + 'static, S: Service<P>>(
    args: &NodeArgs,
    of_protocol: Option<&str>,
    state: S,
) -> Result<(), NodeError> {
    let peers = args.peer_addrs().map_err(NodeError::Configuration)?;
    let (benchmark, options): (Vec<_>, Vec<_>) = args
        .options
        .iter()
        .cloned()
        .partition(|(name, _)| name == BENCHMARK_OPTION);
    let benchmark = benchmark.last().map(|(_, mutant)| mutant.as_str());
    let options = P::options(of_protocol, &options).map_err(NodeError::Configuration)?;
    let config = Config {
        id: NodeId(args.id),
        members: args.members.iter().copied().map(NodeId).collect(),
        observers: args.observers.iter().copied().map(NodeId).collect(),
        data: args.data.clone(),
        seed: args.seed,
        clock_rate: args.clock_rate,
        clock_control: args.clock_control.clone(),
        options,
        // The service's mutant is already part of its state.
        mutant: None,
        peers,
    };
    // A single thread, because several nodes share a machine, and only the log benefits from a thread of its
    // own.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let stop = CancellationToken::new();
        tokio::spawn(stop_on_signal(stop.clone())?);
        let sockets = Sockets {
            clients: listen(args.client_addr).await?,
            peers: listen(config.peers[&config.id]).await?,
        };
        let ready = || {
            let mut stdout = io::stdout();
            writeln!(stdout, "listening on {} for clients", args.client_addr)?;
            stdout.flush()
        };
        serve_with::<P, _>(config, benchmark, state, sockets, ready, stop).await
    })
}

async fn listen(addr: SocketAddr) -> Result<TcpListener, NodeError> {
    TcpListener::bind(addr)
        .await
        .map_err(|source| NodeError::Listen { addr, source })
}

/// Installs the handlers at once; the future cancels `stop` at the first signal.
fn stop_on_signal(stop: CancellationToken) -> io::Result<impl Future<Output = ()> + Send + 'static> {
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        stop.cancel();
    })
}
