//! The driver for NATS JetStream.

mod client;
mod status;
mod stream;
mod wire;

use std::io;

use async_trait::async_trait;

use crate::driver::{Connection, Driver, Endpoint};
use crate::status::{NodeStatus, StatusError};
use client::NatsConn;

/// How the clusters of runs are called. The number of replicas follows, which every server thus tells its clients.
pub const CLUSTER: &str = "splitbrain-r";
/// The port of the HTTP monitoring endpoint, which reports the status.
pub const MONITOR_PORT: u16 = 7002;

/// The driver for NATS JetStream.
#[derive(Clone, Copy, Debug)]
pub struct Nats;

#[async_trait]
impl Driver for Nats {
    fn name(&self) -> &'static str {
        "nats"
    }

    async fn connect(&self, to: Endpoint, _client: &str) -> io::Result<Box<dyn Connection>> {
        Ok(Box::new(NatsConn::connect(to.addr, to.node, to.timeout).await?))
    }

    async fn status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        status::status(of.addr, of.node, of.timeout).await
    }

    async fn prepare(&self, at: Endpoint) -> Result<(), StatusError> {
        stream::prepare(at.addr, at.node, at.timeout).await
    }
}
