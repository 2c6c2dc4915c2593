//! What Paxos nodes say to each other, and what they keep.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::RequestId;

use crate::Ballot;

/// A place in the log, from 1; 0 is before the first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Slot(pub u64);

impl Slot {
    /// The slot after this one.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// The slot so many places further on.
    #[must_use]
    pub fn plus(self, slots: usize) -> Self {
        Self(self.0 + slots as u64)
    }
}

/// What can be chosen.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Value {
    /// Nothing: it fills a gap (§3).
    Noop,
    /// A command of the state machine.
    Command {
        /// The request that it stems from.
        id: RequestId,
        /// The state machine's own encoding.
        command: Vec<u8>,
    },
    /// A read that takes its place in the log (read mode `log`).
    Read {
        /// The request that it stems from.
        id: RequestId,
        /// The state machine's own encoding.
        query: Vec<u8>,
    },
}

impl Value {
    /// The request that it stems from; a no-op stems from none.
    #[must_use]
    pub fn id(&self) -> Option<RequestId> {
        match self {
            Self::Noop => None,
            Self::Command { id, .. } | Self::Read { id, .. } => Some(*id),
        }
    }

    /// About how large it is when encoded, in bytes.
    pub(crate) fn approximate_bytes(&self) -> usize {
        const HEADER: usize = 16;
        match self {
            Self::Noop => HEADER,
            Self::Command { command: bytes, .. } | Self::Read { query: bytes, .. } => HEADER + bytes.len(),
        }
    }
}

/// A value that was accepted, and in which ballot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    /// The ballot, or [`Ballot::CHOSEN`] where the value is known to be chosen.
    pub ballot: Ballot,
    /// The value.
    pub value: Value,
}

/// The state of the state machine after `slot`, which stands for the log up to there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The last slot that it contains.
    pub slot: Slot,
    /// The state machine's own encoding.
    pub data: Vec<u8>,
}

/// What is persisted. Replayed in order after a restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// No earlier ballot is heeded any more. A proposer promises its own ballots too, and so never uses one twice.
    Promised(Ballot),
    /// A value was accepted, or is known to be chosen. It replaces what was held in that slot.
    Accepted {
        /// Where.
        slot: Slot,
        /// What, and in which ballot.
        vote: Vote,
    },
    /// A snapshot, which replaces the log up to its slot.
    Snapshot(Snapshot),
}

/// A message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// I miss my leader. Do you hear from one? Changes nothing at the receiver.
    Suspect {
        /// The latest ballot that the sender has promised.
        ballot: Ballot,
    },
    /// The answer to `Suspect` of a node that hears from no other leader either.
    Concur {
        /// The ballot of the question.
        ballot: Ballot,
        /// The latest ballot that the sender has promised: a new one must be later.
        promised: Ballot,
    },
    /// Phase 1a: promise to heed no earlier ballot, and tell what you have accepted.
    Prepare {
        /// The sender's new ballot.
        ballot: Ballot,
        /// The first slot of which the sender does not know what is chosen.
        first: Slot,
    },
    /// Phase 1b: the promise.
    Promise {
        /// The ballot promised.
        ballot: Ballot,
        /// Up to here a snapshot stands for the sender's log: all of that is chosen.
        base: Slot,
        /// What the sender holds in the slots after `base`, from the first that was asked for.
        votes: Vec<(Slot, Vote)>,
    },
    /// Phase 2a: accept these values.
    Accept {
        /// The leader's ballot.
        ballot: Ballot,
        /// The slot of the first value; the others follow it.
        first: Slot,
        /// One for each slot.
        values: Vec<Value>,
        /// As in `Chosen`.
        chosen: Slot,
    },
    /// Phase 2b: they are accepted, and on disk.
    Accepted {
        /// The ballot.
        ballot: Ballot,
        /// The first slot.
        first: Slot,
        /// How many slots.
        count: usize,
    },
    /// The answer to whoever speaks for an earlier ballot than the sender has promised.
    Refused {
        /// The earlier ballot.
        ballot: Ballot,
        /// The one promised.
        promised: Ballot,
    },
    /// All slots up to here are chosen. Where the receiver has accepted a value in this very ballot, it is that.
    Chosen {
        /// The leader's ballot.
        ballot: Ballot,
        /// The last such slot.
        chosen: Slot,
    },
    /// The same from time to time, with the question whether the receiver is there.
    Heartbeat {
        /// The leader's ballot.
        ballot: Ballot,
        /// As in `Chosen`.
        chosen: Slot,
    },
    /// The answer to `Heartbeat`.
    Alive {
        /// The ballot of the question.
        ballot: Ballot,
    },
    /// What was chosen, from here on? (§2.3)
    Learn {
        /// The first slot that the sender does not know.
        first: Slot,
        /// The sender must know all slots up to here: a leader proposes no-ops in those in which nobody has proposed.
        needs: Slot,
        /// The snapshot of which the sender has some, and how many bytes.
        part: Option<(Slot, u64)>,
    },
    /// The answer to `Learn`.
    Learned {
        /// The slot of the first value; the others follow it.
        first: Slot,
        /// What was chosen.
        values: Vec<Value>,
    },
    /// The answer to `Learn` where the log is gone: a piece of the snapshot that stands for it.
    SnapshotPiece {
        /// The last slot that the snapshot contains.
        slot: Slot,
        /// Where in the encoded state the piece belongs, in bytes.
        offset: u64,
        /// The piece.
        bytes: Vec<u8>,
        /// Whether it is the last one.
        done: bool,
    },
    /// A client's request that a follower passes on. Valid only in this ballot, whose leader takes each id once: so a copy
    /// made by the network changes nothing.
    Forward {
        /// The ballot that the sender believes the receiver to lead.
        ballot: Ballot,
        /// The request.
        value: Value,
    },
}
