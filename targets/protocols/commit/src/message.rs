//! What nodes say to each other, and what they write down.

use std::fmt;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{Incarnation, NodeId, Version};
use splitbrain_service::Answer;

use crate::part::Part;

/// A transaction. Those of one coordinator are ordered as they began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TxnId {
    /// The node that coordinates it.
    pub node: NodeId,
    /// The life of that node.
    pub incarnation: Incarnation,
    /// Counts up within that life.
    pub seq: u64,
}

impl fmt::Display for TxnId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.node, self.incarnation.0, self.seq)
    }
}

/// How old a transaction is: the smaller, the older. No two are equally old. One that is tried again keeps its age.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Age {
    /// A logical time (Lamport 1978), not that of a clock.
    pub time: u64,
    /// The first attempt.
    pub first: TxnId,
}

/// What nodes say to each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// The coordinator asks for a vote.
    Prepare(Prepare),
    /// A participant votes.
    Vote {
        /// On which transaction.
        id: TxnId,
        /// Its vote.
        vote: Vote,
    },
    /// The phase between, of 3PC: all have voted yes.
    PreCommit {
        /// Of which transaction.
        id: TxnId,
    },
    /// The participant has taken note of that.
    PreCommitted {
        /// Of which transaction.
        id: TxnId,
    },
    /// The transaction is committed.
    Commit {
        /// Which.
        id: TxnId,
    },
    /// The participant has committed, and nobody need tell it again.
    Committed {
        /// What.
        id: TxnId,
    },
    /// The transaction is aborted. Nobody acknowledges that.
    Abort {
        /// Which.
        id: TxnId,
    },
    /// A participant in doubt asks what became of the transaction.
    Ask {
        /// Which.
        id: TxnId,
    },
    /// The answer to that.
    Told {
        /// Which transaction.
        id: TxnId,
        /// Where the sender stands.
        standing: Standing,
    },
}

/// What a participant is to vote on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prepare {
    /// The transaction.
    pub id: TxnId,
    /// Its age, by which it waits for locks or gives way.
    pub age: Age,
    /// Every transaction before this one that the coordinator has begun in this life has ended everywhere.
    pub ended_before: TxnId,
    /// All who vote.
    pub participants: Vec<NodeId>,
    /// What it does at this one.
    pub part: Part,
    /// Whether it takes locks. Only a read may do without: it then sees what was committed last.
    pub has_locks: bool,
}

/// A vote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Vote {
    /// The participant can commit, whatever happens to it. The transaction will have this answer.
    Yes(Answer),
    /// The transaction cannot have an effect here, as this answer says: a cas found another value, for instance.
    No(Answer),
    /// A lock is held for too old a transaction: try again later.
    Busy,
}

/// Where a node stands with a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Standing {
    /// It coordinates the transaction, and has not decided yet.
    Deciding,
    /// It has voted yes, and knows no more.
    Uncertain,
    /// It knows that all have voted yes.
    PreCommitted,
    /// It knows that the transaction is committed.
    Committed,
    /// It knows that the transaction is aborted, or has just seen to it.
    Aborted,
    /// It coordinated the transaction in an earlier life, and knows nothing of it any more. Only in 3PC: in 2PC that means an abort.
    Forgotten,
}

/// What is written down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// All that matters of the past, in place of everything before it.
    Checkpoint(Checkpoint),
    /// The redo record of a participant, before it votes yes.
    Prepared(Prepared),
    /// A participant knows that all have voted yes.
    PreCommitted(TxnId),
    /// What became of a transaction at a participant.
    Ended {
        /// The transaction.
        id: TxnId,
        /// Whether it was committed.
        is_committed: bool,
    },
    /// The decision to commit, before anybody is told.
    Decided {
        /// The transaction.
        id: TxnId,
        /// Who must hear of it.
        participants: Vec<NodeId>,
    },
    /// All participants have heard of that decision.
    Acknowledged(TxnId),
}

/// What a participant needs to commit, after a restart too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prepared {
    /// The transaction.
    pub id: TxnId,
    /// Its age.
    pub age: Age,
    /// All who vote.
    pub participants: Vec<NodeId>,
    /// What it does here. The locks follow from that.
    pub part: Part,
    /// The version of what it changes here.
    pub version: Version,
}

/// What a node knew at some moment, but for what has a record of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The members, by which objects have their homes.
    pub members: Vec<NodeId>,
    /// The objects, encoded.
    pub state: Vec<u8>,
    /// The last version that was given out.
    pub version: Version,
    /// For each life of a coordinator, before which transaction all have ended everywhere.
    pub ended_before: Vec<TxnId>,
    /// What became of later ones, and whether they were committed.
    pub ended: Vec<(TxnId, bool)>,
}
