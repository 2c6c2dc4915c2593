//! The interface of a driver.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;

use async_trait::async_trait;
use splitbrain_consensus::{NodeId, Role};

use crate::call::{Call, Completion};
use crate::membership::Membership;
use crate::settings::{SettingError, Settings};
use crate::status::{NodeStatus, StatusError};
use std::borrow::Cow;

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

/// A read mode that a driver supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadMode {
    /// Its name in a system file.
    pub name: &'static str,
    /// The consistency model that it claims, unless the system file specifies another.
    pub claim: &'static str,
    /// A description of how it performs a read.
    pub how: &'static str,
    /// The workloads in which it can be used; empty for all.
    pub workloads: &'static [&'static str],
}

impl ReadMode {
    /// A read mode for all workloads.
    #[must_use]
    pub const fn new(name: &'static str, claim: &'static str, how: &'static str) -> Self {
        Self {
            name,
            claim,
            how,
            workloads: &[],
        }
    }

    /// Restricts the read mode to `workloads`.
    #[must_use]
    pub const fn only(self, workloads: &'static [&'static str]) -> Self {
        Self { workloads, ..self }
    }

    /// Whether it can be used in this workload.
    #[must_use]
    pub fn serves(&self, workload: &str) -> bool {
        self.workloads.is_empty() || self.workloads.contains(&workload)
    }
}

/// An administrative action, such as a compaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Action {
    /// Its name, which is the variant of the fault `action`.
    pub name: Cow<'static, str>,
    /// The role that the target node must have, or `None` for any role.
    pub on: Option<Role>,
}

/// The client implementation of one wire protocol.
#[async_trait]
pub trait Driver: Send + Sync {
    /// Its name, by which a system file selects it.
    fn name(&self) -> &'static str;

    /// Connects to a node. `client` is the client's name, for protocols that require one.
    ///
    /// # Errors
    /// If there is no connection in time. No request was sent, so the waiting operation is `fail`.
    async fn connect(&self, to: Endpoint, client: &str) -> io::Result<Box<dyn Connection>>;

    /// Requests a node's role and progress, on a new connection. A node that returns a status counts as ready.
    ///
    /// # Errors
    /// If the node is unreachable, returns no status in time, rejects the credentials or uses another protocol.
    async fn status(&self, of: Endpoint) -> Result<NodeStatus, StatusError>;

    /// Like `status`, for a system without a leader. The role that the node reports is ignored.
    ///
    /// # Errors
    /// If the node is unreachable, returns no status in time, rejects the credentials or uses another protocol.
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

    /// Returns a new driver that is configured with the settings of a system file, or `None` if this driver takes no
    /// settings. It must not connect or start anything.
    ///
    /// # Errors
    /// If a key is unknown or its value is invalid.
    fn configure(&self, settings: &Settings<'_>) -> Result<Option<Box<dyn Driver>>, SettingError> {
        settings.table.only(&[]).map(|()| None)
    }

    /// The administrative actions that its protocol offers.
    fn actions(&self) -> &'static [Action] {
        &[]
    }

    /// Performs an action for the node `at`, and describes the result. `leader` is `at` if no leader is known.
    ///
    /// # Errors
    /// If the system rejects it, or does not respond in time.
    async fn act(&self, name: &str, _at: Endpoint, _leader: Endpoint) -> Result<String, StatusError> {
        Err(StatusError::Rejected(format!(
            "the {} driver has no action {name}",
            self.name()
        )))
    }

    /// The requests with which its protocol changes the members of a cluster, if it has them.
    fn membership(&self) -> Option<&dyn Membership> {
        None
    }

    /// The standard port of its protocol.
    fn port(&self) -> u16 {
        7000
    }

    /// The workloads that it supports, with the default first. Empty if they depend on the server, in which case the
    /// system file lists them.
    fn workloads(&self) -> &[&'static str] {
        &[]
    }

    /// Further workloads that it supports. A system file gets them only if it lists them.
    fn opt_in_workloads(&self) -> &[&'static str] {
        &[]
    }

    /// Whether its settings disable the workload requests of this `type`. Clients then generate another operation.
    fn omits(&self, _request_type: &str) -> bool {
        false
    }

    /// The read modes that it supports, with the default first. A system file that names another mode is rejected,
    /// because a misspelled name would test the wrong mode. Empty if any name is accepted.
    fn read_modes(&self) -> &'static [ReadMode] {
        &[]
    }

    /// The scope of the versions in its responses: `all-keys`, `per-key` or `none`; `None` if that depends on the server.
    fn versions(&self) -> Option<&'static str> {
        None
    }

    /// Whether it supports compare-and-set on a register.
    fn has_cas(&self) -> bool {
        true
    }

    /// Whether only the leader accepts its requests, and it cannot find the leader by itself.
    fn needs_leader(&self) -> bool {
        false
    }

    /// Whether its protocol can report which node is the leader.
    fn reports_leader(&self) -> bool {
        true
    }

    /// What the reported leader leads, such as one stream, if other data has other leaders.
    fn leader_scope(&self) -> Option<&'static str> {
        None
    }

    /// The number of replicas of the data, if its settings determine that. Any further nodes hold no data.
    fn replicas(&self) -> Option<usize> {
        None
    }

    /// Whether a client may send its requests to a node other than its own, such as the primary. Each response then
    /// names the node that served it.
    fn routes_requests(&self) -> bool {
        false
    }

    /// Whether a status contains the election term of the node's current role, as opposed to no term or the term of a
    /// log entry.
    fn reports_election_terms(&self) -> bool {
        false
    }

    /// Whether its clients connect only to the leader, and never to a follower.
    fn connects_to_leader(&self) -> bool {
        false
    }

    /// Whether each client is a program, which `connect` starts and keeps for later connections. A run then connects once
    /// before its load.
    fn starts_programs(&self) -> bool {
        false
    }

    /// Whether its latest status or setup request ended with a failure of its own program.
    fn is_program_failing(&self) -> bool {
        false
    }

    /// Describes the failures of the programs that it has restarted, if there were any.
    fn program_failures(&self) -> Option<String> {
        None
    }

    /// Whether the first call on each connection must be `Connect`, which opens or resumes a session.
    fn has_sessions(&self) -> bool {
        false
    }

    /// Whether a read mode is the isolation level of whole transactions, including their writes. A level holds only if
    /// all transactions use it, so a run then uses a single read mode.
    fn has_isolation_levels(&self) -> bool {
        false
    }
}

/// The error of a driver that needs to know the cluster, and was not configured.
pub(crate) fn not_configured() -> io::Error {
    io::Error::other("this driver needs settings; select it in the [client] table of a system file")
}

impl dyn Driver + '_ {
    /// Whether a read mode can be used in a workload.
    #[must_use]
    pub fn reads_in(&self, read_mode: &str, workload: &str) -> bool {
        let mut modes = self.read_modes().iter();
        modes
            .find(|mode| mode.name == read_mode)
            .is_none_or(|mode| mode.serves(workload))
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
    /// Sends one request and waits at most [`Call::timeout`] for the response.
    ///
    /// It must never send a write twice, and may report `fail` only if the request certainly had no effect.
    async fn call(&mut self, call: &Call<'_>) -> Completion;

    /// Whether another call may be made. If not, the client reconnects.
    fn is_usable(&self) -> bool;

    /// The response to the call that has just timed out, if the protocol can still deliver it.
    fn late_response(&mut self) -> Option<LateResponse> {
        None
    }

    /// Ends the connection. It may keep waiting for a late response in the background.
    fn close(self: Box<Self>) {}
}

/// A response that arrives after its timeout; `None` if it never does.
pub type LateResponse = Pin<Box<dyn Future<Output = Option<Completion>> + Send>>;
