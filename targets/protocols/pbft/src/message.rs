//! Protocol messages and durable log records.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{NodeId, RequestId};

use crate::digest::Digest;

/// A view number, starting at 1. The members take turns as primary.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct View(pub u64);

impl View {
    /// The next view.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

/// A sequence number, starting at 1. Zero precedes the first request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Seq(pub u64);

impl Seq {
    /// The next sequence number.
    #[must_use]
    pub fn next(self) -> Self {
        self.plus(1)
    }

    /// Adds an offset, saturating.
    #[must_use]
    pub fn plus(self, places: u64) -> Self {
        Self(self.0.saturating_add(places))
    }
}

/// A client operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Op {
    /// A command of the state machine, in its own encoding.
    Write(Vec<u8>),
    /// A query of the state machine, ordered like a write.
    Read(Vec<u8>),
}

/// A client request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Request {
    /// Identifies the request and the client's node.
    pub id: RequestId,
    /// The operation.
    pub op: Op,
}

/// The value assigned to a sequence number.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Value {
    /// The null request, with which a new view fills a gap.
    Null,
    /// A client's request.
    Request(Request),
}

impl Value {
    /// The request ID, or `None` for the null request.
    #[must_use]
    pub fn id(&self) -> Option<RequestId> {
        match self {
            Self::Null => None,
            Self::Request(request) => Some(request.id),
        }
    }

    /// The approximate encoded size in bytes.
    pub(crate) fn approximate_bytes(&self) -> usize {
        const HEADER: usize = 24;
        match self {
            Self::Null => HEADER,
            Self::Request(Request { op, .. }) => match op {
                Op::Write(bytes) | Op::Read(bytes) => HEADER + bytes.len(),
            },
        }
    }
}

/// A vote for a digest at a sequence number.
pub type Vote = (Seq, Digest);

/// A view-change message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewChange {
    /// The view that the sender is moving to.
    pub view: View,
    /// The sender's low water mark. The message covers only higher sequence numbers.
    pub stable: Seq,
    /// The sequence numbers and digests of the sender's checkpoints.
    pub checkpoints: Vec<(Seq, Digest)>,
    /// The set P: for each sequence number, the latest prepared value and its view.
    pub prepared: Vec<(Seq, View, Value)>,
    /// The set Q: for each sequence number, the pre-prepared digests, each with its latest view.
    pub pre_prepared: Vec<(Seq, View, Digest)>,
}

/// A new-view message: the view-change messages from which the view's initial state follows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewView {
    /// The view.
    pub view: View,
    /// The view-change messages, by sender.
    pub changes: Vec<(NodeId, ViewChange)>,
}

/// A status message. Replicas broadcast it periodically, so that peers can retransmit what the sender has missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatusMessage {
    /// The sender's view.
    pub view: View,
    /// Whether that view is active at the sender, as opposed to pending.
    pub active: bool,
    /// The digest of that view's new-view message, if the sender has it.
    pub new_view: Option<Digest>,
    /// Whether the sender suspects the primary.
    pub suspects: bool,
    /// The last executed sequence number.
    pub executed: Seq,
    /// The low water mark.
    pub stable: Seq,
    /// The sequence number that the sender may have executed before a restart. It needs all up to there to commit.
    pub needs: Seq,
}

/// A durable log record. Records are replayed in order after a restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The replica entered this view and no longer participates in earlier ones.
    View(View),
    /// A value was pre-prepared in a view.
    PrePrepared {
        /// The sequence number.
        seq: Seq,
        /// The view.
        view: View,
        /// The value.
        value: Value,
    },
    /// A pre-prepared value became prepared.
    Prepared {
        /// The sequence number.
        seq: Seq,
        /// The view.
        view: View,
        /// The digest of the value.
        digest: Digest,
    },
    /// A value committed that this replica had not prepared.
    Learned {
        /// The sequence number.
        seq: Seq,
        /// The value.
        value: Value,
    },
    /// A checkpoint.
    Checkpoint {
        /// The last sequence number that it includes.
        seq: Seq,
        /// The encoded state.
        state: Vec<u8>,
        /// Whether it is the stable checkpoint.
        stable: bool,
    },
}

/// A message between replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// A client request, broadcast by the client's node. Other nodes cannot forward it.
    Request(Request),
    /// The primary assigns consecutive sequence numbers to values.
    PrePrepare {
        /// The view.
        view: View,
        /// The sequence number of the first value.
        first: Seq,
        /// The values.
        values: Vec<Value>,
    },
    /// The sender accepted these pre-prepares.
    Prepare {
        /// The view.
        view: View,
        /// One vote per sequence number.
        votes: Vec<Vote>,
    },
    /// The sender has prepared these values.
    Commit {
        /// The view.
        view: View,
        /// One vote per sequence number.
        votes: Vec<Vote>,
    },
    /// The sender has a durable checkpoint.
    Checkpoint {
        /// The checkpoint's sequence number.
        seq: Seq,
        /// The digest of the state.
        digest: Digest,
    },
    /// The sender has left its view.
    ViewChange(ViewChange),
    /// A view-change acknowledgment: the sender received these view-change messages.
    Vouch {
        /// The view that they are for.
        view: View,
        /// The digest of each view-change message, by sender.
        seen: Vec<(NodeId, Digest)>,
    },
    /// Starts a view.
    NewView(NewView),
    /// The sender's status.
    Status(StatusMessage),
    /// Committed values with consecutive sequence numbers, for a lagging replica.
    Learned {
        /// The sequence number of the first value.
        first: Seq,
        /// The values.
        values: Vec<Value>,
    },
    /// Requests a chunk of a checkpoint.
    Fetch {
        /// The checkpoint's sequence number.
        seq: Seq,
        /// The byte offset of the chunk.
        offset: u64,
    },
    /// A chunk of a checkpoint.
    Piece {
        /// The checkpoint's sequence number.
        seq: Seq,
        /// The byte offset of the chunk.
        offset: u64,
        /// The data.
        bytes: Vec<u8>,
        /// Whether this is the last chunk.
        done: bool,
    },
    /// A read-only request, which the receiver executes on its current state without ordering it.
    Ask {
        /// The request.
        id: RequestId,
        /// The state machine's own encoding.
        query: Vec<u8>,
    },
    /// A reply, sent to the client's node.
    Reply {
        /// The request.
        id: RequestId,
        /// True for an ordered request, false for a read-only one.
        ordered: bool,
        /// The result from the state machine.
        result: Vec<u8>,
    },
}
