//! The cost of a read, in units that do not depend on the machine.

use std::collections::BTreeSet;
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
    /// The size of all messages between the nodes, with their IP headers.
    pub bytes: Option<u64>,
    /// The disk syncs per node.
    pub syncs: Option<f64>,
    /// Why figures are missing.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub missing: BTreeSet<Missing>,
}

/// Why a figure of a [`ReadCost`] is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Missing {
    /// Too few reads succeeded.
    FailedReads,
    /// The leader or the client's server changed during the measurement.
    Failover,
    /// No two reads had the same cost.
    Varied,
    /// The cluster was never without messages or syncs of its own.
    NeverIdle,
    /// The nodes have no FUSE disks.
    UnobservedDisks,
    /// No node synced anything, so its data may be on another disk.
    NoSyncs,
    /// No client was served in this role.
    UnservedRole,
}

impl Missing {
    /// The reason as a clause.
    #[must_use]
    pub fn text(self) -> &'static str {
        match self {
            Self::FailedReads => "the reads failed",
            Self::Failover => "the leader or the client's server changed during the measurement",
            Self::Varied => "no two reads had the same cost",
            Self::NeverIdle => "the cluster's own traffic or syncs never paused",
            Self::UnobservedDisks => "syncs are counted only on FUSE disks",
            Self::NoSyncs => "no node ever synced its data directory",
            Self::UnservedRole => "no follower served a read",
        }
    }

    /// The explanation of the figures that these `reasons` withhold.
    #[must_use]
    pub fn legend(reasons: impl IntoIterator<Item = Self>) -> String {
        let reasons = Vec::from_iter(BTreeSet::from_iter(reasons).into_iter().map(Self::text));
        match reasons.is_empty() {
            true => "? was not measured".to_owned(),
            false => format!("? was not measured, because {}", reasons.join(", or ")),
        }
    }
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
            missing: BTreeSet::new(),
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
