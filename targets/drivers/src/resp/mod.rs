//! The driver for Valkey, Redis and other servers that speak RESP.

mod client;
mod topology;
mod wire;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use splitbrain_consensus::NodeId;
use splitbrain_service::wire::ErrorCode;

use crate::client::{Calls, UNAUTHORIZED, unavailable, within};
use crate::connector::Connector;
use crate::driver::{Connection, Driver, Endpoint, ReadMode};
use crate::key_access::REGISTER_DELETE;
use crate::optimistic::RequestError;
use crate::padding::{Padding, VALUE_BYTES_MAX};
use crate::settings::{Hosts, SettingError, Settings, Table};
use crate::status::{NodeStatus, StatusError};
use client::RespClient;
use topology::Report;
use wire::Frame;

/// The hash tag of all keys. In a Cluster it puts them in one slot, so transactions work and faults can target their primary.
const TAG: &str = "{splitbrain}";
/// The read mode that reads at the client's own node.
const LOCAL: &str = "local";

/// Errors with which a server rejects a command before it executes it. docs/reference/drivers.md has the sources.
const REJECTIONS: [&str; 12] = [
    "ASK",
    "BUSY",
    "CLUSTERDOWN",
    "EXECABORT",
    "LOADING",
    "MASTERDOWN",
    "MISCONF",
    "MOVED",
    "NOREPLICAS",
    "OOM",
    "READONLY",
    "TRYAGAIN",
];

/// The driver for RESP.
#[derive(Debug)]
pub struct Resp(Option<Arc<Config>>);

/// The driver before it is configured.
pub const RESP: Resp = Resp(None);

#[derive(Debug)]
struct Config {
    hosts: Hosts,
    connector: Connector,
    account: Account,
    /// The beginning of every key: the prefix of the run, and [`TAG`].
    tag: String,
    sentinel: Option<Sentinel>,
    /// Whether only `INFO` distinguishes the primary from its replicas.
    needs_roles: bool,
    /// How many replicas must acknowledge a write.
    wait: u16,
    padding: Padding,
}

#[derive(Debug)]
struct Account {
    user: Option<String>,
    password: Option<String>,
}

impl Account {
    fn read(table: &Table<'_>) -> Result<Self, SettingError> {
        Ok(Self {
            user: table.text("user")?,
            password: table.text("password")?.filter(|password| !password.is_empty()),
        })
    }
}

#[derive(Debug)]
struct Sentinel {
    account: Account,
    master: String,
    /// The Sentinel that the clients of each node ask.
    addrs: BTreeMap<NodeId, SocketAddr>,
}

impl Resp {
    fn config(&self) -> io::Result<&Arc<Config>> {
        self.0.as_ref().ok_or_else(crate::driver::not_configured)
    }
}

#[async_trait]
impl Driver for Resp {
    fn name(&self) -> &'static str {
        "resp"
    }

    fn routes_requests(&self) -> bool {
        true
    }

    fn port(&self) -> u16 {
        6379
    }

    fn versions(&self) -> Option<&'static str> {
        Some("none")
    }

    fn workloads(&self) -> &[&'static str] {
        &[
            "register",
            "list-append",
            "rw-register",
            "set",
            "counter",
            "pn-counter",
            "log",
            "queue",
            "fifo-queue",
            "bank",
            "unique-ids",
        ]
    }

    fn opt_in_workloads(&self) -> &[&'static str] {
        &[REGISTER_DELETE]
    }

    fn read_modes(&self) -> &'static [ReadMode] {
        const HOW: &str = "the primary that the client's node or Sentinel names responds";
        const {
            &[
                ReadMode::new("primary", "linearizable", HOW),
                ReadMode::new("master", "linearizable", HOW),
                ReadMode::new(
                    LOCAL,
                    "legal",
                    "the client's own node responds, even if it is a replica",
                ),
            ]
        }
    }

    fn configure(&self, settings: &Settings<'_>) -> Result<Option<Box<dyn Driver>>, SettingError> {
        let table = &settings.table;
        table.only(&["user", "password", "sentinel", "wait", "tls", VALUE_BYTES_MAX])?;
        let mut sentinel = None;
        if let Some(table) = table.table("sentinel")? {
            table.only(&["master", "port", "host", "user", "password"])?;
            let port = table.number("port")?.unwrap_or(26379);
            let mut addrs = BTreeMap::new();
            for host in settings.hosts.with_clients() {
                let ip = table.at(host).host("host", settings.hosts, host)?.ip;
                addrs.insert(host.id, SocketAddr::new(ip, port));
            }
            let master = table.text_or("master", "mymaster")?;
            sentinel = Some(Sentinel {
                account: Account::read(&table)?,
                master,
                addrs,
            });
        }
        let has = |key: &str| table.raw(key).is_some();
        let has_own_routing = has("status") && (has("host") || has("connect-to") || has("sentinel"));
        Ok(Some(Box::new(Self(Some(Arc::new(Config {
            hosts: settings.hosts.clone(),
            connector: Connector::new(settings)?,
            account: Account::read(table)?,
            tag: settings.hosts.key_prefix() + TAG,
            sentinel,
            needs_roles: settings.has_leader && settings.hosts.with_clients().count() > 1 && !has_own_routing,
            padding: Padding::read(settings)?,
            wait: table.number("wait")?.unwrap_or(0),
        }))))))
    }

    async fn connect(&self, to: Endpoint, _client: &str) -> io::Result<Box<dyn Connection>> {
        Ok(Calls::of(RespClient::new(Arc::clone(self.config()?), to)))
    }

    async fn status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        let config = self.config()?;
        let report = async { Report::of(&mut config.open(of.addr).await?, config).await };
        Ok(within(of.timeout, report).await?.status())
    }

    async fn prepare(&self, at: Endpoint) -> Result<(), StatusError> {
        within(at.timeout, self.config()?.check_formed(at)).await
    }
}

/// The response, unless it is an error.
fn accepted(frame: Frame) -> Result<Frame, RequestError> {
    let Frame::Error(text) = frame else {
        return Ok(frame);
    };
    Err(match text.split(' ').next().unwrap_or_default() {
        "NOAUTH" | "NOPERM" => (
            UNAUTHORIZED,
            format!("{text}; set `user` and `password` in [client]"),
        ),
        "DENIED" => (
            UNAUTHORIZED,
            "the server is in protected mode; configure it with `protected-mode no`".to_owned(),
        ),
        code if REJECTIONS.contains(&code) => unavailable(text),
        _ => (ErrorCode::CRASH, text),
    })
}
