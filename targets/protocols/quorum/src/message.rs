//! What nodes say to each other, and what they persist.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{NodeId, RequestId};

use crate::Stamp;

/// A value with its version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cell {
    /// The version of the write that put it there.
    pub stamp: Stamp,
    /// The value.
    pub value: i64,
}

/// A message. Any of them may be lost, repeated or late.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// What do you hold?
    Ask {
        /// The request that needs it.
        id: RequestId,
        /// The register.
        key: u64,
        /// The replica that is asked: the receiver, or one that could not be reached.
        home: NodeId,
    },
    /// The answer to `Ask`.
    Held {
        /// The request.
        id: RequestId,
        /// The replica that it is for.
        home: NodeId,
        /// What is on disk; nothing where the register was never written.
        cell: Option<Cell>,
    },
    /// Keep this, unless you have something later.
    Store {
        /// The request that it is of.
        id: RequestId,
        /// The register.
        key: u64,
        /// Its value.
        cell: Cell,
        /// The replica that it is for: the receiver, or one that could not be reached.
        home: NodeId,
    },
    /// This, or something later, is on disk.
    Stored {
        /// The request.
        id: RequestId,
        /// The replica that it is for.
        home: NodeId,
    },
    /// A write that was kept for you while you could not be reached.
    HandOff {
        /// The register.
        key: u64,
        /// Its value.
        cell: Cell,
    },
    /// The answer to `HandOff`: it is on disk.
    HandedOff {
        /// The register.
        key: u64,
        /// The version that need not be kept any more.
        stamp: Stamp,
    },
}

/// A value on disk: later records of a register have later versions, or are void.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The replica that it is for: this node, or one that could not be reached.
    pub home: NodeId,
    /// The register.
    pub key: u64,
    /// Its value.
    pub cell: Cell,
}
