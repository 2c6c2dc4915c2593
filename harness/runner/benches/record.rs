//! How fast the harness itself is: real clients, generator and recorder against a system that answers at once,
//! recorded to disk. The bar is 200,000 ops a second; `cargo bench -p splitbrain-runner` fails below it.

use std::io::{self, Write as _};
use std::sync::Arc;
use std::time::{Duration, Instant};

use splitbrain_checker::history::{Header, read_native_file};
use splitbrain_drivers::SharedDriver;
use splitbrain_drivers::wire::{Era, Reply, ReplyBody, RequestBody, Served};
use splitbrain_drivers::{
    Call, Completion, Connection, Driver, Endpoint, NodeId, NodeStatus, Role, StatusError, Version,
    async_trait,
};
use splitbrain_runner::history::{Clock, Encoding, Recorder};
use splitbrain_runner::load::{Client, Load, NodeSession, Pace, SessionSetup};
use splitbrain_workloads::{Layout, Mix, Register, Thread};
use tokio::sync::watch;

const NODES: usize = 5;
const READ_MODES: usize = 6;
const CONCURRENCY: usize = 30;
const TIME: Duration = Duration::from_secs(5);
const OPS_PER_SECOND_MIN: f64 = 200_000.0;

/// Answers everything at once. Its answers are as long as real ones.
struct NullSystem;

#[async_trait]
impl Driver for NullSystem {
    fn name(&self) -> &'static str {
        "null"
    }

    async fn connect(&self, _: Endpoint, _: &str) -> io::Result<Box<dyn Connection>> {
        Ok(Box::new(Self))
    }

    async fn status(&self, _: Endpoint) -> Result<NodeStatus, StatusError> {
        Ok(NodeStatus::new(Role::Leader, 3))
    }
}

#[async_trait]
impl Connection for NullSystem {
    async fn call(&mut self, call: &Call<'_>) -> Completion {
        tokio::task::yield_now().await;
        let (value, version) = (Some(123_456), Version(123_456));
        let body = match call.body {
            RequestBody::Read { .. } => ReplyBody::ReadOk { value, version },
            RequestBody::Write { .. } => ReplyBody::WriteOk { version },
            _ => ReplyBody::CasOk { version },
        };
        let served = Served {
            era: Some(Era::Term(3)),
            ..Served::default()
        };
        Completion::of(
            Reply {
                in_reply_to: None,
                served,
                body,
            },
            call.body.is_read(),
        )
    }

    fn is_usable(&self) -> bool {
        true
    }
}

fn main() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let path = folder.path().join("history.jsonl");
    let header = Header {
        nodes: (1..=NODES).map(|n| format!("n{n}")).collect(),
        read_modes: (1..=READ_MODES).map(|n| format!("read-mode-{n}")).collect(),
        ..Header::default()
    };
    let clock = Clock::start();
    let recorder = Recorder::create(&path, &header, Encoding::Native(None), clock).expect("a history file");
    let generator = Box::new(Register::new(Mix::default(), 1));
    let pace = Pace::Closed {
        reader_interval: Duration::ZERO,
    };
    let load = Arc::new(Load::new(
        generator,
        recorder.pen(),
        pace,
        header.nodes,
        READ_MODES,
        CONCURRENCY,
    ));
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_time()
        .build()
        .expect("a runtime");
    let started = Instant::now();
    runtime.block_on(drive(&load));
    let tally = recorder.finish().expect("a history on disk");
    let seconds = started.elapsed().as_secs_f64();
    let rate = tally.ok as f64 / seconds;
    let bytes = path.metadata().expect("the file").len();
    let read = Instant::now();
    let ops = read_native_file(&path)
        .expect("a readable history")
        .history
        .ops
        .len();
    let mut out = io::stdout();
    let _ = writeln!(
        out,
        "recorded {} ops in {seconds:.2} s: {rate:.0} ops/s, {:.0} bytes an op; read back {ops} ops in {:.2} s",
        tally.ok,
        bytes as f64 / tally.ok as f64,
        read.elapsed().as_secs_f64(),
    );
    assert_eq!(ops as u64, tally.invoked);
    assert!(
        rate >= OPS_PER_SECOND_MIN,
        "{rate:.0} ops/s are fewer than {OPS_PER_SECOND_MIN:.0}"
    );
}

async fn drive(load: &Arc<Load>) {
    let (stop, stopped) = watch::channel(false);
    let clients: Vec<_> = Layout::of_voters(NODES, READ_MODES)
        .place(CONCURRENCY, 0)
        .into_iter()
        .enumerate()
        .map(|(thread, place)| {
            let session = NodeSession::new(SessionSetup {
                client: format!("c{thread}"),
                nodes: vec![(NodeId(1), ([127, 0, 0, 1], 0).into())],
                first: 0,
                movement: None,
                read_mode: "log".to_owned(),
                timeout: TIME,
                driver: SharedDriver::Plain(&NullSystem),
                has_sessions: false,
                has_versions: true,
                greeting: None,
            });
            Client::new(Thread(thread), place, session, Arc::clone(load))
        })
        .map(|client| tokio::spawn(client.run(stopped.clone())))
        .collect();
    tokio::time::sleep(TIME).await;
    stop.send_replace(true);
    for client in clients {
        client
            .await
            .expect("a client that does not panic")
            .expect("a history that can be written");
    }
}
