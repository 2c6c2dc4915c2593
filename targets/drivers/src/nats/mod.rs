//! The driver for NATS JetStream.

mod client;
mod membership;
mod status;
mod stream;
mod wire;

use std::io;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use splitbrain_consensus::Role;

use crate::connector::Connector;
use crate::driver::{Connection, Driver, Endpoint, ReadMode};
use crate::membership::Membership;
use crate::padding::{Padding, VALUE_BYTES_MAX};
use crate::settings::{SettingError, Settings};
use crate::status::{NodeStatus, StatusError};
use client::NatsConn;

/// The prefix of a cluster's name. The number of replicas follows it, so that clients learn that from any server.
pub const CLUSTER: &str = "splitbrain-r";
/// The port of the HTTP monitoring endpoint, which reports the status.
pub const MONITOR_PORT: u16 = 7002;

/// The maximum number of replicas of a stream.
pub const REPLICAS_MAX: usize = 5;

/// The driver for NATS JetStream.
#[derive(Clone, Debug)]
pub struct Nats {
    connector: Connector,
    /// The connector for the monitoring endpoint.
    monitor: Connector,
    monitor_port: u16,
    /// The number of replicas of the stream, unless the name of the cluster gives it.
    replicas: Option<usize>,
    /// The number of servers, including spare ones; 0 if it is unknown.
    servers: usize,
    /// The stream's Raft group, once a server has reported it. The unconfigured driver serves any cluster, so it stores none.
    group: Option<Arc<Mutex<Option<status::GroupId>>>>,
    /// The user and the password.
    login: Option<(String, String)>,
    /// The same for the system account.
    system_login: Option<(String, String)>,
    token: Option<String>,
    /// The beginning of the names of the stream and its subjects, on an existing cluster.
    key_prefix: String,
    is_external: bool,
    padding: Padding,
}

/// The driver with its default settings.
pub static NATS: Nats = Nats {
    connector: Connector::PLAIN,
    monitor: Connector::PLAIN,
    monitor_port: MONITOR_PORT,
    replicas: None,
    servers: 0,
    group: None,
    login: None,
    system_login: None,
    token: None,
    key_prefix: String::new(),
    is_external: false,
    padding: Padding::NONE,
};

#[async_trait]
impl Driver for Nats {
    fn name(&self) -> &'static str {
        "nats"
    }

    fn port(&self) -> u16 {
        4222
    }

    fn versions(&self) -> Option<&'static str> {
        Some("all-keys")
    }

    fn workloads(&self) -> &[&'static str] {
        &["log"]
    }

    fn read_modes(&self) -> &'static [ReadMode] {
        const {
            &[ReadMode::new(
                "stream-leader",
                "linearizable",
                "the stream leader responds from its applied state",
            )]
        }
    }

    fn configure(&self, settings: &Settings<'_>) -> Result<Option<Box<dyn Driver>>, SettingError> {
        let table = &settings.table;
        table.only(&[
            "monitor-port",
            "monitor-tls",
            "replicas",
            "user",
            "password",
            "system-user",
            "system-password",
            "token",
            "tls",
            VALUE_BYTES_MAX,
        ])?;
        let all = settings.hosts.initial_members().count().min(REPLICAS_MAX);
        let password = table.text_or("password", "")?;
        let system_password = table.text_or("system-password", "")?;
        let connector = Connector::new(settings)?;
        Ok(Some(Box::new(Self {
            monitor: match table.flag("monitor-tls")? {
                Some(true) => connector.clone(),
                _ => Connector::PLAIN,
            },
            connector,
            padding: Padding::read(settings)?,
            system_login: table.text("system-user")?.map(|user| (user, system_password)),
            token: table.text("token")?,
            key_prefix: settings.hosts.key_prefix(),
            is_external: settings.hosts.is_external(),
            monitor_port: table.number("monitor-port")?.unwrap_or(8222),
            replicas: Some(table.number("replicas")?.map_or(all, usize::from)),
            servers: settings.hosts.with_clients().count(),
            group: Some(Arc::default()),
            login: table.text("user")?.map(|user| (user, password)),
        })))
    }

    async fn connect(&self, to: Endpoint, _client: &str) -> io::Result<Box<dyn Connection>> {
        Ok(Box::new(NatsConn::connect(self, to).await?))
    }

    async fn status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        status::status(self, of).await
    }

    async fn leaderless_status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        NatsConn::connect(self, of).await?;
        Ok(NodeStatus::new(Role::Follower, 1))
    }

    fn leader_scope(&self) -> Option<&'static str> {
        Some("the stream LOGS")
    }

    fn replicas(&self) -> Option<usize> {
        // The server takes 0 for its default of 1.
        self.replicas.map(|replicas| replicas.max(1))
    }

    fn membership(&self) -> Option<&dyn Membership> {
        self.system_login.is_some().then_some(self)
    }

    async fn prepare(&self, at: Endpoint) -> Result<(), StatusError> {
        stream::prepare(self, at).await
    }
}
