//! Protocol messages and durable log records. The log, rumors and anti-entropy all carry the same updates.

use std::fmt;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{NodeId, Version};

use crate::known::Known;

/// An update's ID: its origin node and a sequence number starting at 1. Formatted as `n1.7`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Dot {
    /// The node.
    pub origin: NodeId,
    /// The sequence number.
    pub number: u64,
}

impl fmt::Display for Dot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.origin, self.number)
    }
}

/// A unique Lamport timestamp (Lamport 1978): a counter and the node that issued it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Stamp(u64);

impl Stamp {
    /// The number of low bits that hold the node. The counter is above them.
    const NODE_BITS: u32 = u16::BITS;

    /// The timestamp that `node` issues at `time`.
    #[must_use]
    pub fn new(time: u64, node: NodeId) -> Self {
        Self(time << Self::NODE_BITS | u64::from(node.0))
    }

    /// The counter.
    #[must_use]
    pub fn time(self) -> u64 {
        self.0 >> Self::NODE_BITS
    }

    /// The timestamp as the version that clients see.
    #[must_use]
    pub fn version(self) -> Version {
        Version(self.0)
    }
}

/// What an update changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// A register is written.
    Write {
        /// The register.
        key: u64,
        /// The new value.
        value: i64,
        /// The timestamp. The latest write wins.
        stamp: Stamp,
    },
    /// An element is added to a set.
    Element {
        /// The set.
        set: String,
        /// The element.
        element: i64,
    },
    /// The origin's total contribution to a counter.
    Count {
        /// The counter.
        counter: String,
        /// The sum of its increments and decrements.
        total: i64,
    },
}

/// A change with its ID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// The ID.
    pub dot: Dot,
    /// The change.
    pub change: Change,
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Updates that the sender has just learned.
    Rumours(Vec<Update>),
    /// The updates that the sender knows. A receiver that knows more responds with [`News`].
    Digest(Known),
    /// The updates that a digest lacked.
    News(News),
}

/// The response to a digest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct News {
    /// The updates that the digest lacked, in dot order, except for superseded ones.
    pub updates: Vec<Update>,
    /// The updates that the receiver may add to its digest once it has applied `updates`.
    pub known: Known,
    /// Whether this is the last chunk. If not, the receiver requests the next with another digest.
    pub is_all: bool,
    /// The sender's own digest, if it lacks updates too.
    pub digest: Option<Known>,
}

/// A durable log record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A local or received update.
    Update(Update),
    /// All these updates are known. Those without a record were superseded.
    Known(Known),
}
