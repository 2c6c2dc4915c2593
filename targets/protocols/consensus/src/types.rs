//! IDs, times and status types that all protocols share.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A node ID. IDs start at 1 and are displayed as `n1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeId(pub u16);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// A time on a node's local monotonic clock, in microseconds. Times from different nodes are never compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(pub u64);

impl Time {
    /// The time `micros` microseconds later.
    #[must_use]
    pub fn plus_micros(self, micros: u64) -> Self {
        Self(self.0.saturating_add(micros))
    }

    /// Microseconds since `earlier`; 0 if that is later.
    #[must_use]
    pub fn micros_since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// A number that increases each time a node's process starts. It distinguishes requests made before a restart
/// from current ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Incarnation(pub u64);

/// A client request's ID, assigned by the node that received it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId {
    /// The node that the client is connected to. Only this node responds to the client.
    pub node: NodeId,
    /// That node's incarnation.
    pub incarnation: Incarnation,
    /// A sequence number within that incarnation.
    pub seq: u64,
}

/// A position in the protocol's total order of writes (a Raft index, a zxid). 0 comes before every write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Version(pub u64);

/// Why a request failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// The node knows no leader, or cannot serve yet. Definite: the request had no effect.
    Unavailable,
    /// The request may or may not have taken effect.
    Unknown,
    /// The protocol does not support the request. Definite.
    NotSupported,
}

/// A node's role, in protocol-independent terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Role {
    /// Follows a leader, or waits for one.
    Follower,
    /// Requesting votes (Raft), or in leader election (ZAB).
    Candidate,
    /// Believes that it is the leader.
    Leader,
    /// Receives the log without a vote (a Raft learner, a ZAB observer).
    Observer,
    /// A node in a leaderless protocol.
    Peer,
}

impl Role {
    /// All roles.
    pub const ALL: [Self; 5] = [
        Self::Follower,
        Self::Candidate,
        Self::Leader,
        Self::Observer,
        Self::Peer,
    ];

    /// The role's name in responses and reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// The state transfer that a node is receiving from its leader before it can follow normally.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum CatchUp {
    /// No transfer is in progress.
    #[default]
    None,
    /// A part of the leader's log (ZAB's synchronization by `Diff` and `Trunc`).
    History,
    /// A snapshot, which has been partially received.
    Snapshot,
}

impl CatchUp {
    /// All variants.
    pub const ALL: [Self; 3] = [Self::None, Self::History, Self::Snapshot];

    /// The name used in responses.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// One node's view of the cluster membership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// The voters in ascending order. During a change, these are the new voters.
    pub voters: Vec<NodeId>,
    /// During joint consensus (Raft §6), the old voters in ascending order, whose majority is also required.
    /// Otherwise empty.
    pub outgoing: Vec<NodeId>,
    /// The non-voting members in ascending order.
    pub observers: Vec<NodeId>,
    /// The version at which this membership took effect.
    pub since: Version,
    /// Whether the node knows that this membership is committed, so that it cannot be rolled back.
    pub committed: bool,
}

/// A node's view of itself and of its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    /// The node's role.
    pub role: Role,
    /// Raft's current term, ZAB's current epoch.
    pub term: u64,
    /// The known leader, which may be this node.
    pub leader: Option<NodeId>,
    /// The highest version known to be committed.
    pub committed: Version,
    /// The highest version applied to the state machine.
    pub applied: Version,
    /// The highest version in the log.
    pub last: Version,
    /// The state transfer in progress.
    pub catch_up: CatchUp,
}
