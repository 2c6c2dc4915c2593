//! The interface of a driver.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use splitbrain_consensus::{NodeId, Role};

use crate::call::{Call, Completion};
use crate::status::{NodeStatus, StatusError};

/// A node to connect to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The node.
    pub node: NodeId,
    /// Its client address.
    pub addr: SocketAddr,
    /// The time limit for connecting, and again for a status response. The driver must enforce it.
    pub timeout: Duration,
}

/// One wire protocol.
#[async_trait]
pub trait Driver: Send + Sync {
    /// Its name, by which a system file selects it.
    fn name(&self) -> &'static str;

    /// Connects to a node. `client` names the client, for protocols that ask.
    ///
    /// # Errors
    /// If there is no connection in time. No request was sent, so the waiting operation is `fail`.
    async fn connect(&self, to: Endpoint, client: &str) -> io::Result<Box<dyn Connection>>;

    /// Asks a node for its role and progress, on a new connection. A node that responds counts as ready.
    ///
    /// # Errors
    /// If there is no response in time.
    async fn status(&self, of: Endpoint) -> Result<NodeStatus, StatusError>;

    /// The same for a system without a leader: whatever role the node reports is ignored.
    ///
    /// # Errors
    /// If there is no response in time.
    async fn leaderless_status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        Ok(NodeStatus {
            role: Role::Follower,
            leader: None,
            ..self.status(of).await?
        })
    }

    /// Creates what clients expect in a new cluster, such as a stream. It is called until it succeeds at one node.
    ///
    /// # Errors
    /// If the node cannot do so yet.
    async fn prepare(&self, _at: Endpoint) -> Result<(), StatusError> {
        Ok(())
    }

    /// The names of the read modes that it distinguishes, or `None` if any name will do. A system file with another name is rejected,
    /// because a misspelled mode would test the wrong one.
    fn read_modes(&self) -> Option<&'static [&'static str]> {
        None
    }

    /// Whether the first call on each connection must be `Connect`, which opens or resumes a session.
    fn has_sessions(&self) -> bool {
        false
    }

    /// Whether a read mode is the isolation level of whole transactions, including their writes. A level holds only if all
    /// transactions use it, so a run then has a single one.
    fn has_isolation_levels(&self) -> bool {
        false
    }
}

impl fmt::Debug for dyn Driver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A connection to one node, with at most one call in progress.
#[async_trait]
pub trait Connection: Send {
    /// Sends one request and waits for the response, for [`Call::timeout`] at most.
    ///
    /// It must never send a write twice, and may report `fail` only if the request certainly had no effect.
    async fn call(&mut self, call: &Call<'_>) -> Completion;

    /// Whether another call may be made. If not, the client reconnects.
    fn is_usable(&self) -> bool;
}
