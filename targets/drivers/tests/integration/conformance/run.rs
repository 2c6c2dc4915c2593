//! Uses a driver as a run on an existing cluster does: with keys of its own, a preparation, and then clients.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use serde_json::{Value, json};
use splitbrain_drivers::wire::{Outcome, RequestBody};
use splitbrain_drivers::{
    Call, Completion, Configured, Connection, Driver, Endpoint, Role, StatusError, Version,
};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

use super::probes::{self, OWN_WORKLOAD, Probe, is_read, occurrences};
use super::rows::Row;
use super::servers::{PYTHON, Running};
use crate::tls::Certificates;
use crate::{configure_host, host};

/// Longer than anything takes on a busy host.
pub(super) const LONG_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A row with its running server.
pub(super) struct Target {
    pub(super) row: &'static Row,
    /// The name of its test.
    pub(super) test: &'static str,
    pub(super) server: Running,
    pub(super) certificates: Certificates,
}

impl Target {
    pub(super) async fn start(row: &'static Row, test: &'static str) -> Self {
        let certificates = Certificates::new(3000);
        let mut server = Running::start(&row.server, certificates.dir.path()).await;
        let (addr, deadline) = (server.addr(), Instant::now() + LONG_TIMEOUT);
        let mut run = Run::new(row, addr);
        // ZooKeeper never responds on a connection that it accepted while it started.
        run.at.timeout = Duration::from_secs(3);
        while let Err(error) = run.become_ready().await {
            server.assert_alive(certificates.dir.path());
            assert!(Instant::now() < deadline, "the server did not start: {error}");
            if let (Some(request), Ok(mut socket)) = (row.initiation, TcpStream::connect(addr).await) {
                socket.write_all(&request(addr)).await.unwrap();
                socket.read_u8().await.unwrap();
            }
            sleep(POLL_INTERVAL).await;
        }
        Self {
            row,
            test,
            server,
            certificates,
        }
    }

    /// The probes of the workloads that the driver and its server support.
    pub(super) fn probes(&self) -> Vec<Probe> {
        let run = Run::new(self.row, self.server.addr());
        let workloads = [run.driver.workloads(), self.row.workloads].concat();
        let mut probes = probes::all();
        probes.retain(|probe| workloads.contains(&probe.workload));
        assert!(
            !probes.is_empty(),
            "the driver supports no probe; add one to probes.rs"
        );
        probes
    }
}

pub(super) struct Run {
    driver: Configured,
    at: Endpoint,
    _logs: TempDir,
}

impl Run {
    pub(super) fn new(row: &Row, addr: SocketAddr) -> Self {
        Self::with(row, addr, &addr.ip().to_string(), json!(false))
    }

    /// A run whose node has the host name `name`, which resolved to `addr` at the start, and this `tls` setting.
    pub(super) fn with(row: &Row, addr: SocketAddr, name: &str, tls: Value) -> Self {
        static RUNS: AtomicU32 = AtomicU32::new(0);
        let prefix = format!(
            "run_{}_{}_",
            std::process::id(),
            RUNS.fetch_add(1, Ordering::Relaxed)
        );
        let (mut client, mut host) = ((row.client)(), host(addr));
        host.set_external(name, addr.port(), &prefix);
        host.variables.set("key_prefix", &prefix.into());
        let env = [
            ("PYTHONPATH", "../systems/starters"),
            ("PYTHONDONTWRITEBYTECODE", "1"),
            ("CA", tls["ca"].as_str().unwrap_or_default()),
        ];
        host.env = env
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
        match row.is_program() {
            true => host.variables.set("python", &json!(*PYTHON)),
            false => client["tls"] = tls,
        }
        let workload = row.workloads.contains(&OWN_WORKLOAD).then(|| {
            [
                PYTHON.as_str(),
                "../systems/starters/workload_host.py",
                "tests/programs/client.py",
            ]
        });
        let logs = tempfile::tempdir().unwrap();
        let (driver, at) = configure_host(
            &client,
            &host,
            addr.port(),
            logs.path(),
            workload.as_ref().map(|words| &words[..]),
        );
        Self {
            driver,
            at,
            _logs: logs,
        }
    }

    pub(super) async fn prepare(self) -> Self {
        // The client program needs no preparation, which would start another process.
        if !self.driver.starts_programs() {
            self.driver.prepare(self.at).await.unwrap();
        }
        self
    }

    /// Prepares the server, and checks that it leads if the driver can find that out by itself.
    async fn become_ready(&self) -> Result<(), StatusError> {
        self.driver.prepare(self.at).await?;
        if !self.driver.reports_leader() || self.driver.reports_election_terms() {
            return self.driver.leaderless_status(self.at).await.map(drop);
        }
        match self.driver.status(self.at).await?.role {
            Role::Leader => Ok(()),
            role => Err(StatusError::NoAnswer(format!("it is a {}", role.name()))),
        }
    }

    /// As the start of a run does, this tolerates a first handshake that is too slow.
    pub(super) async fn await_ready(self) -> Self {
        let deadline = Instant::now() + LONG_TIMEOUT;
        while let Err(error) = self.become_ready().await {
            let is_slow = error.to_string().contains("still starting");
            assert!(is_slow && Instant::now() < deadline, "{error}");
        }
        self
    }

    pub(super) async fn connect(&self, probe: &Probe) -> Client {
        let mut modes = self.driver.read_modes().iter();
        let mut client = Client {
            connection: self.driver.connect(self.at, "c1").await.unwrap(),
            read_mode: modes
                .find(|mode| mode.serves(probe.workload))
                .map(|mode| mode.name),
        };
        if self.driver.has_sessions() {
            client.succeed(&json!({"type": "connect"})).await;
        }
        client
    }

    /// Performs what the probe's update needs, on a connection of its own.
    pub(super) async fn set_up(&self, probe: &Probe) {
        if let Some(request) = &probe.setup {
            self.connect(probe).await.succeed(request).await;
        }
    }
}

pub(super) struct Client {
    pub(super) connection: Box<dyn Connection>,
    read_mode: Option<&'static str>,
}

impl Client {
    pub(super) async fn call(&mut self, request: &Value, timeout: Duration) -> Completion {
        let number = |field: &str| request[field].as_i64().unwrap();
        let body = match (request["type"].as_str().unwrap(), request["key"].as_u64()) {
            ("connect", _) => RequestBody::Connect {
                last_seen: Version(0),
            },
            ("read", Some(key)) => RequestBody::Read {
                key,
                read_mode: self.read_mode.map(Into::into),
            },
            ("write", Some(key)) => RequestBody::Write {
                key,
                value: number("value"),
            },
            ("cas", Some(key)) => RequestBody::Cas {
                key,
                from: number("from"),
                to: number("to"),
            },
            _ => {
                let mut body = request.as_object().unwrap().clone();
                body.extend(self.read_mode.map(|mode| ("read_mode".to_owned(), mode.into())));
                RequestBody::Other {
                    body,
                    is_read: is_read(request),
                }
            }
        };
        self.connection.call(&Call { body, timeout }).await
    }

    pub(super) async fn succeed(&mut self, request: &Value) -> Completion {
        let completion = self.call(request, LONG_TIMEOUT).await;
        assert_eq!(completion.outcome, Outcome::Ok, "{request}: {completion:?}");
        completion
    }

    /// How many times the probe's update has taken effect.
    pub(super) async fn effects(&mut self, probe: &Probe) -> u64 {
        let mut stored = 0;
        for request in &probe.observations {
            stored += occurrences(&self.succeed(request).await);
        }
        if probe.removes { 1 - stored } else { stored }
    }
}
