//! The driver for etcd's v3 API, through its JSON gateway.

mod access;
mod actions;
mod client;
mod gateway;
mod lease;
mod lock;
mod log;
mod membership;
mod namespace;
mod objects;
mod watch;

use std::io;

use async_trait::async_trait;

use crate::driver::{Action, Connection, Driver, Endpoint, ReadMode};
use crate::key_access::REGISTER_DELETE;
use crate::membership::Membership;
use crate::settings::{SettingError, Settings};
use crate::status::{NodeStatus, StatusError};
use access::Access;
pub use actions::ACTIONS;
use client::EtcdConn;

/// The read mode that does not contact a quorum.
pub const SERIALIZABLE: &str = "serializable";

/// The workloads that the driver serves.
pub const WORKLOADS: &[&str] = &[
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
    "lock",
    "unfenced-lock",
    "watch",
];

/// The driver for etcd's v3 API, through its JSON gateway.
#[derive(Clone, Copy, Debug)]
pub struct Etcd;

#[async_trait]
impl Driver for Etcd {
    fn name(&self) -> &'static str {
        "etcd"
    }

    fn port(&self) -> u16 {
        2379
    }

    fn versions(&self) -> Option<&'static str> {
        Some("all-keys")
    }

    fn workloads(&self) -> &[&'static str] {
        WORKLOADS
    }

    fn opt_in_workloads(&self) -> &[&'static str] {
        &["mvcc-watch", "lease-expiry", REGISTER_DELETE]
    }

    fn read_modes(&self) -> &'static [ReadMode] {
        const {
            &[
                ReadMode::new("linearizable", "linearizable", "a linearizable range request"),
                ReadMode::new(
                    SERIALIZABLE,
                    "monotonic-per-node",
                    "the member responds from its applied state",
                ),
            ]
        }
    }

    fn configure(&self, settings: &Settings<'_>) -> Result<Option<Box<dyn Driver>>, SettingError> {
        Ok(Some(Box::new(Access::read(settings)?)))
    }

    async fn connect(&self, to: Endpoint, client: &str) -> io::Result<Box<dyn Connection>> {
        Access::default().connect(to, client).await
    }

    fn actions(&self) -> &'static [Action] {
        ACTIONS
    }

    async fn act(&self, name: &str, at: Endpoint, leader: Endpoint) -> Result<String, StatusError> {
        Access::default().act(name, at, leader).await
    }

    async fn status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        Access::default().status(of).await
    }
}

#[async_trait]
impl Driver for Access {
    fn membership(&self) -> Option<&dyn Membership> {
        Some(self)
    }

    fn name(&self) -> &'static str {
        Etcd.name()
    }

    fn workloads(&self) -> &[&'static str] {
        WORKLOADS
    }

    fn omits(&self, request_type: &str) -> bool {
        match request_type {
            "delete" => self.omits_deletes,
            "compact" => self.omits_compaction,
            _ => false,
        }
    }

    async fn connect(&self, to: Endpoint, _client: &str) -> io::Result<Box<dyn Connection>> {
        Ok(Box::new(EtcdConn::connect(self, to).await?))
    }

    async fn act(&self, name: &str, at: Endpoint, leader: Endpoint) -> Result<String, StatusError> {
        actions::act(self, name, at, leader).await
    }

    async fn status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        client::status(self, of).await
    }

    async fn prepare(&self, at: Endpoint) -> Result<(), StatusError> {
        client::check_access(self, at).await
    }
}
