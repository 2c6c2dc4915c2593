//! The driver for ZooKeeper's binary protocol.

mod client;
mod jute;
mod lock;
mod objects;
mod recipes;
mod status;

use std::io;

use async_trait::async_trait;

use crate::driver::{Connection, Driver, Endpoint, ReadMode};
use crate::status::{NodeStatus, StatusError};
use client::ZooKeeperConn;

/// The read mode that writes first.
pub const QUORUM: &str = "quorum";
/// The read mode that lets the server catch up with the leader first.
pub const SYNC_LOCAL: &str = "sync-local";
/// For how long a server keeps a session of which it hears nothing. Clients ask, and do nothing else to keep theirs, so this is
/// more than lies between two requests.
pub const SESSION_TIMEOUT_MS: i32 = 60_000;

/// The workloads that the driver serves.
pub const WORKLOADS: &[&str] = &[
    "register",
    "list-append",
    "rw-register",
    "set",
    "counter",
    "pn-counter",
    "queue",
    "fifo-queue",
    "bank",
    "unique-ids",
    "lock",
    "unfenced-lock",
];

/// The driver for ZooKeeper's binary protocol.
#[derive(Clone, Copy, Debug)]
pub struct ZooKeeper;

#[async_trait]
impl Driver for ZooKeeper {
    fn name(&self) -> &'static str {
        "zookeeper"
    }

    fn port(&self) -> u16 {
        2181
    }

    fn versions(&self) -> Option<&'static str> {
        Some("all-keys")
    }

    fn workloads(&self) -> &[&'static str] {
        WORKLOADS
    }

    fn read_modes(&self) -> &'static [ReadMode] {
        const {
            &[
                ReadMode::new(QUORUM, "linearizable", "a no-op transaction, then a read"),
                ReadMode::new(SYNC_LOCAL, "ordered-sequential", "sync, then a read"),
                ReadMode::new(
                    "local",
                    "ordered-sequential",
                    "the server responds from its applied state",
                ),
            ]
        }
    }

    async fn connect(&self, to: Endpoint, _client: &str) -> io::Result<Box<dyn Connection>> {
        Ok(Box::new(
            ZooKeeperConn::connect(to.addr, to.node, to.timeout).await?,
        ))
    }

    async fn status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        status::status(of.addr, of.node, of.timeout).await
    }

    fn has_sessions(&self) -> bool {
        true
    }
}
