//! The cost of a read, in units that do not depend on the machine.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::format::quantity;

/// The role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Role {
    /// The leader.
    Leader,
    /// Another voter.
    Follower,
    /// A node that does not vote.
    Observer,
    /// Any voter of a system without a leader.
    Node,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Observer => "observer",
            Self::Node => "node",
        })
    }
}

/// What one read causes in an otherwise idle cluster. A figure is missing if it could not be measured reliably.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReadCost {
    /// The read mode.
    pub read_mode: String,
    /// The role of the node that received the read.
    pub role: Role,
    /// The round trips between nodes for which the client waits. That of the client is not included.
    pub round_trips: Option<f64>,
    /// The size of all packets between the nodes, with their IP headers.
    pub bytes: Option<u64>,
    /// The disk syncs per node.
    pub syncs: Option<f64>,
}

impl ReadCost {
    /// A cost of which nothing is known yet.
    #[must_use]
    pub fn new(read_mode: &str, role: Role) -> Self {
        Self {
            read_mode: read_mode.to_owned(),
            role,
            round_trips: None,
            bytes: None,
            syncs: None,
        }
    }

    /// Its round trips, bytes and syncs as text, with `?` for a missing one.
    #[must_use]
    pub fn figures(&self) -> [String; 3] {
        [
            self.round_trips.map(quantity),
            self.bytes.map(|it| it.to_string()),
            self.syncs.map(quantity),
        ]
        .map(|figure| figure.unwrap_or_else(|| "?".to_owned()))
    }
}

impl fmt::Display for ReadCost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [round_trips, bytes, syncs] = self.figures();
        write!(
            f,
            "{} at the {}: round trips {round_trips}, bytes {bytes}",
            self.read_mode, self.role
        )?;
        self.syncs
            .map_or(Ok(()), |_| write!(f, ", syncs per node {syncs}"))
    }
}
