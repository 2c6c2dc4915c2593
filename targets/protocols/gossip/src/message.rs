//! What nodes tell each other and write down. The log, rumours and anti-entropy all carry the same updates.

use std::fmt;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{NodeId, Version};

use crate::known::Known;

/// The name of an update: who made it, and which of that node's updates it is, from 1. Written `n1.7`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Dot {
    /// The node.
    pub origin: NodeId,
    /// The number.
    pub number: u64,
}

impl fmt::Display for Dot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.origin, self.number)
    }
}

/// A moment of logical time (Lamport 1978): a count, and the node that gave it to a write. No two writes have the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Stamp(u64);

impl Stamp {
    /// So many bits are the node's, and those above the count's.
    const NODE_BITS: u32 = u16::BITS;

    /// The stamp that `node` gives at `time`.
    #[must_use]
    pub fn new(time: u64, node: NodeId) -> Self {
        Self(time << Self::NODE_BITS | u64::from(node.0))
    }

    /// The count.
    #[must_use]
    pub fn time(self) -> u64 {
        self.0 >> Self::NODE_BITS
    }

    /// The same as clients are told it.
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
        /// Which register.
        key: u64,
        /// What it is to hold.
        value: i64,
        /// When: the latest write wins.
        stamp: Stamp,
    },
    /// A set has this element.
    Element {
        /// The set.
        set: String,
        /// The element.
        element: i64,
    },
    /// The update's node has added so much to a counter by now, in all.
    Count {
        /// The counter.
        counter: String,
        /// What was added less what was taken away.
        total: i64,
    },
}

/// A change with its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// The name.
    pub dot: Dot,
    /// The change.
    pub change: Change,
}

/// What nodes say to each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Updates that the sender has just heard of.
    Rumours(Vec<Update>),
    /// All that the sender knows. Whoever knows more answers by [`News`].
    Digest(Known),
    /// What a digest lacked.
    News(News),
}

/// The answer to a digest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct News {
    /// Updates that it lacked, in the order of their names, and of these only what nothing has overtaken.
    pub updates: Vec<Update>,
    /// What its sender knows beside the digest, once it has these.
    pub known: Known,
    /// Whether this was all. Else the next piece is there to be asked for.
    pub is_all: bool,
    /// What the one who answers knows, if it lacks something itself.
    pub digest: Option<Known>,
}

/// What is persisted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// An update, the node's own or another's.
    Update(Update),
    /// All of this is known: what no record holds was overtaken.
    Known(Known),
}
