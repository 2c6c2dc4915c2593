//! Protocol messages and durable log records.

use std::fmt;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{Incarnation, NodeId, Version};
use splitbrain_service::Response;

use crate::part::Part;

/// A transaction ID. The IDs of one coordinator are ordered by start time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TxnId {
    /// The coordinator.
    pub node: NodeId,
    /// The coordinator's incarnation.
    pub incarnation: Incarnation,
    /// A sequence number within that incarnation.
    pub seq: u64,
}

impl fmt::Display for TxnId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.node, self.incarnation.0, self.seq)
    }
}

/// A transaction's unique wait-die timestamp. Smaller is older, and a retry keeps its timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Age {
    /// A logical time (Lamport 1978).
    pub time: u64,
    /// The first attempt.
    pub first: TxnId,
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// The coordinator asks for a vote.
    Prepare(Prepare),
    /// A participant votes.
    Vote {
        /// The transaction.
        id: TxnId,
        /// Its vote.
        vote: Vote,
    },
    /// The pre-commit phase of 3PC: all participants voted yes.
    PreCommit {
        /// The transaction.
        id: TxnId,
    },
    /// Acknowledges a pre-commit.
    PreCommitted {
        /// The transaction.
        id: TxnId,
    },
    /// The transaction is committed.
    Commit {
        /// The transaction.
        id: TxnId,
    },
    /// Acknowledges a commit, which stops its retransmission.
    Committed {
        /// The transaction.
        id: TxnId,
    },
    /// The transaction is aborted. Aborts are not acknowledged.
    Abort {
        /// The transaction.
        id: TxnId,
    },
    /// A decision request from an in-doubt participant.
    DecisionRequest {
        /// The transaction.
        id: TxnId,
    },
    /// The response to a decision request.
    DecisionResponse {
        /// The transaction.
        id: TxnId,
        /// The transaction's state at the sender.
        status: TransactionStatus,
    },
}

/// A vote request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prepare {
    /// The transaction.
    pub id: TxnId,
    /// Its wait-die timestamp.
    pub age: Age,
    /// All earlier transactions of this coordinator incarnation have finished everywhere.
    pub ended_before: TxnId,
    /// All participants.
    pub participants: Vec<NodeId>,
    /// The receiver's part of the transaction.
    pub part: Part,
    /// Whether it takes locks. Only a read may omit them, and then sees the last committed state.
    pub has_locks: bool,
}

/// A vote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Vote {
    /// The participant is prepared to commit, even after a crash. Carries the result of its part.
    Yes(Response),
    /// The transaction cannot take effect here. The result says why, such as a compare-and-set mismatch.
    No(Response),
    /// Wait-die aborted the transaction because of a conflict with an older one. It can be retried.
    Busy,
}

/// The state of a transaction at a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransactionStatus {
    /// The node is its coordinator and has not decided yet.
    Deciding,
    /// The node voted yes and does not know the decision.
    Uncertain,
    /// The node knows that all participants voted yes.
    PreCommitted,
    /// The transaction is committed.
    Committed,
    /// The transaction is aborted, possibly in response to this request.
    Aborted,
    /// An earlier incarnation of the node coordinated the transaction, and there is no record of it. Only in 3PC; 2PC
    /// presumes an abort.
    Forgotten,
}

/// A durable log record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A checkpoint, which replaces all earlier records.
    Checkpoint(Checkpoint),
    /// The redo record of a participant, before it votes yes.
    Prepared(Prepared),
    /// A participant knows that all have voted yes.
    PreCommitted(TxnId),
    /// The outcome of a transaction at a participant.
    Ended {
        /// The transaction.
        id: TxnId,
        /// Whether it was committed.
        is_committed: bool,
    },
    /// The coordinator's commit decision, logged before it is announced.
    Decided {
        /// The transaction.
        id: TxnId,
        /// The participants to notify.
        participants: Vec<NodeId>,
    },
    /// All participants have acknowledged the decision.
    Acknowledged(TxnId),
}

/// A redo record: what a participant needs to commit, even after a restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prepared {
    /// The transaction.
    pub id: TxnId,
    /// Its wait-die timestamp.
    pub age: Age,
    /// All participants.
    pub participants: Vec<NodeId>,
    /// This participant's part, which also determines its locks.
    pub part: Part,
    /// The version of its writes at this participant.
    pub version: Version,
}

/// A node's state, except for what has separate records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The members, which determine each object's home.
    pub members: Vec<NodeId>,
    /// The objects, encoded.
    pub state: Vec<u8>,
    /// The last version assigned.
    pub version: Version,
    /// For each coordinator incarnation, the transaction before which all have finished everywhere.
    pub ended_before: Vec<TxnId>,
    /// Later finished transactions, and whether each committed.
    pub ended: Vec<(TxnId, bool)>,
}
