//! What the nodes say to each other, and what they keep.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{NodeId, RequestId};

use crate::digest::Digest;

/// A period with one primary, from 1. The members take turns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct View(pub u64);

impl View {
    /// The view after this one.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

/// A sequence number: a place in the order of requests, from 1; 0 is before the first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Seq(pub u64);

impl Seq {
    /// The number after this one.
    #[must_use]
    pub fn next(self) -> Self {
        self.plus(1)
    }

    /// The number so many places further on.
    #[must_use]
    pub fn plus(self, places: u64) -> Self {
        Self(self.0.saturating_add(places))
    }
}

/// What a client asks for.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Op {
    /// A command of the state machine, in its own encoding.
    Write(Vec<u8>),
    /// A query of the state machine, which takes its place in the order like a write.
    Read(Vec<u8>),
}

/// A request as the node of its client sends it to all.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Request {
    /// Names it, and the node of its client.
    pub id: RequestId,
    /// What is asked for.
    pub op: Op,
}

/// What a sequence number can be given to.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Value {
    /// Nothing: the null request, by which a new view fills a gap.
    Null,
    /// A client's request.
    Request(Request),
}

impl Value {
    /// The request, if it is one.
    #[must_use]
    pub fn id(&self) -> Option<RequestId> {
        match self {
            Self::Null => None,
            Self::Request(request) => Some(request.id),
        }
    }

    /// About how large it is when encoded, in bytes.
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

/// A vote for the value of this digest at a sequence number.
pub type Vote = (Seq, Digest);

/// What a node reports when it leaves its view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewChange {
    /// The view that it wants.
    pub view: View,
    /// Its low water mark: it says nothing of what stands at this number or below.
    pub stable: Seq,
    /// The states that it has, by the number of the last request in them.
    pub checkpoints: Vec<(Seq, Digest)>,
    /// The set P: at each number the value that was last prepared here, and in which view.
    pub prepared: Vec<(Seq, View, Value)>,
    /// The set Q: at each number what was pre-prepared here, and in which view last.
    pub pre_prepared: Vec<(Seq, View, Digest)>,
}

/// Reports by which the primary of a view proves what it begins with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewView {
    /// The view.
    pub view: View,
    /// The reports, by their senders.
    pub changes: Vec<(NodeId, ViewChange)>,
}

/// Where a node stands, which it tells all others from time to time. Whoever can help it does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standing {
    /// Its view.
    pub view: View,
    /// Whether it takes part in that view, or waits for it to begin.
    pub active: bool,
    /// What that view began with, if it knows.
    pub new_view: Option<Digest>,
    /// Whether it thinks that the primary should be replaced.
    pub suspects: bool,
    /// Up to here it has executed everything.
    pub executed: Seq,
    /// Its low water mark.
    pub stable: Seq,
    /// A restarted node may have been here: it needs everything up to this number to be decided.
    pub needs: Seq,
}

/// What is persisted. Replayed in order after a restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The node takes part in no earlier view any more.
    View(View),
    /// A value was pre-prepared in a view.
    PrePrepared {
        /// Where.
        seq: Seq,
        /// In which view.
        view: View,
        /// What.
        value: Value,
    },
    /// The value of this digest, which was pre-prepared before, is prepared.
    Prepared {
        /// Where.
        seq: Seq,
        /// In which view.
        view: View,
        /// What.
        digest: Digest,
    },
    /// A value was committed, as others say.
    Learned {
        /// Where.
        seq: Seq,
        /// What.
        value: Value,
    },
    /// A state, after a request.
    Checkpoint {
        /// The number of that request.
        seq: Seq,
        /// The encoded state.
        state: Vec<u8>,
        /// Whether it stands for everything up to there.
        stable: bool,
    },
}

/// A message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// A client's request, from its node to all. Another node cannot say this for it.
    Request(Request),
    /// The primary gives numbers to values.
    PrePrepare {
        /// Its view.
        view: View,
        /// The number of the first value; the others follow it.
        first: Seq,
        /// The values.
        values: Vec<Value>,
    },
    /// The sender has accepted these.
    Prepare {
        /// In this view.
        view: View,
        /// One for each number.
        votes: Vec<Vote>,
    },
    /// The sender knows that a quorum has accepted these.
    Commit {
        /// In this view.
        view: View,
        /// One for each number.
        votes: Vec<Vote>,
    },
    /// The sender has this state, on its disk.
    Checkpoint {
        /// After the request of this number.
        seq: Seq,
        /// The digest of the state.
        digest: Digest,
    },
    /// The sender leaves its view.
    ViewChange(ViewChange),
    /// The sender vouches for what others have reported to it.
    Vouch {
        /// For this view.
        view: View,
        /// The digest of each report, by its sender.
        seen: Vec<(NodeId, Digest)>,
    },
    /// A view begins.
    NewView(NewView),
    /// Where the sender stands.
    Standing(Standing),
    /// What was committed.
    Learned {
        /// The number of the first value; the others follow it.
        first: Seq,
        /// The values.
        values: Vec<Value>,
    },
    /// The receiver is asked for a piece of a state.
    Fetch {
        /// After the request of this number.
        seq: Seq,
        /// From this byte on.
        offset: u64,
    },
    /// A piece of a state.
    Piece {
        /// After the request of this number.
        seq: Seq,
        /// Where it belongs, in bytes.
        offset: u64,
        /// The piece.
        bytes: Vec<u8>,
        /// Whether it is the last one.
        done: bool,
    },
    /// A read that takes no number: the receiver answers from its state as it is.
    Ask {
        /// The request.
        id: RequestId,
        /// The state machine's own encoding.
        query: Vec<u8>,
    },
    /// The answer to a request, to the node of its client.
    Reply {
        /// The request.
        id: RequestId,
        /// Whether it was executed at its number, or answers an `Ask`.
        ordered: bool,
        /// What the state machine answered.
        result: Vec<u8>,
    },
}
