//! Protocol messages and durable log records.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{NodeId, RequestId};

use crate::Stamp;

/// A value with its version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cell {
    /// The version of the write that stored it.
    pub stamp: Stamp,
    /// The value.
    pub value: i64,
}

/// A message between nodes. Any message may be lost, duplicated or delayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// The query phase: requests the register's value and version.
    Ask {
        /// The client request.
        id: RequestId,
        /// The register.
        key: u64,
        /// The intended replica: the receiver, or an unreachable replica for which it is the fallback.
        home: NodeId,
    },
    /// The response to `Ask`.
    Held {
        /// The request.
        id: RequestId,
        /// The intended replica.
        home: NodeId,
        /// The durable value, or `None` if the register was never written.
        cell: Option<Cell>,
    },
    /// The update phase: stores the value unless the receiver has a later version.
    Store {
        /// The client request.
        id: RequestId,
        /// The register.
        key: u64,
        /// Its value.
        cell: Cell,
        /// The intended replica: the receiver, or an unreachable replica for which it is the fallback.
        home: NodeId,
    },
    /// The response to `Store`: that version or a later one is durable.
    Stored {
        /// The request.
        id: RequestId,
        /// The intended replica.
        home: NodeId,
    },
    /// Delivers a hinted write to the replica that was unreachable.
    HandOff {
        /// The register.
        key: u64,
        /// Its value.
        cell: Cell,
    },
    /// The response to `HandOff`: the write is durable.
    HandedOff {
        /// The register.
        key: u64,
        /// The version whose hint can be discarded.
        stamp: Stamp,
    },
}

/// A durable log record. On replay, the record with the highest version of a register wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The intended replica: this node, or an unreachable replica if the record is a hint.
    pub home: NodeId,
    /// The register.
    pub key: u64,
    /// Its value.
    pub cell: Cell,
}
