//! Paxos messages and persistent records.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::RequestId;

use crate::Ballot;

/// A log position, which identifies one instance of Paxos. The first slot is 1, so 0 precedes all slots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Slot(pub u64);

impl Slot {
    /// The next slot.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// The slot `slots` positions later.
    #[must_use]
    pub fn plus(self, slots: usize) -> Self {
        Self(self.0 + slots as u64)
    }
}

/// A value that can be proposed and chosen.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Value {
    /// A no-op, which fills a gap (§3).
    Noop,
    /// A state machine command.
    Command {
        /// The originating client request.
        id: RequestId,
        /// The command, as encoded by the state machine.
        command: Vec<u8>,
    },
    /// A read that is ordered through the log (read mode `log`).
    Read {
        /// The originating client request.
        id: RequestId,
        /// The query, as encoded by the state machine.
        query: Vec<u8>,
    },
}

impl Value {
    /// The originating client request, or `None` for a no-op.
    #[must_use]
    pub fn id(&self) -> Option<RequestId> {
        match self {
            Self::Noop => None,
            Self::Command { id, .. } | Self::Read { id, .. } => Some(*id),
        }
    }

    /// The approximate encoded size in bytes.
    pub(crate) fn approximate_bytes(&self) -> usize {
        const HEADER: usize = 16;
        match self {
            Self::Noop => HEADER,
            Self::Command { command: bytes, .. } | Self::Read { query: bytes, .. } => HEADER + bytes.len(),
        }
    }
}

/// An accepted proposal: a value and its ballot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    /// The ballot, or [`Ballot::CHOSEN`] if the value is known to be chosen.
    pub ballot: Ballot,
    /// The value.
    pub value: Value,
}

/// A snapshot of the state machine, which replaces the log up to and including `slot`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The last included slot.
    pub slot: Slot,
    /// The state, as encoded by the state machine.
    pub data: Vec<u8>,
}

/// A record in the write-ahead log. Recovery replays the records in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A promise to reject lower ballots. A proposer also promises its own ballots, so it never reuses one.
    Promised(Ballot),
    /// A value that was accepted or is known to be chosen. It overwrites the slot's earlier value.
    Accepted {
        /// The slot.
        slot: Slot,
        /// The value and its ballot.
        vote: Vote,
    },
    /// A snapshot, which replaces the log up to its slot.
    Snapshot(Snapshot),
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// The sender suspects that the leader has failed, and asks whether the receiver agrees. It does not
    /// change the receiver's state.
    Suspect {
        /// The latest ballot that the sender has promised.
        ballot: Ballot,
    },
    /// The response to `Suspect` from a node that has no other live leader.
    Concur {
        /// The ballot in the `Suspect` message.
        ballot: Ballot,
        /// The sender's promised ballot, which a new ballot must exceed.
        promised: Ballot,
    },
    /// Phase 1a: requests a promise to reject lower ballots, and the receiver's accepted values.
    Prepare {
        /// The sender's new ballot.
        ballot: Ballot,
        /// The first slot whose chosen value the sender does not know.
        first: Slot,
    },
    /// Phase 1b: the promise.
    Promise {
        /// The ballot promised.
        ballot: Ballot,
        /// The sender has compacted its log up to this slot, so all those slots are chosen.
        base: Slot,
        /// The sender's accepted proposals after `base`, starting at the requested slot.
        votes: Vec<(Slot, Vote)>,
    },
    /// Phase 2a: requests that the receiver accept these values.
    Accept {
        /// The leader's ballot.
        ballot: Ballot,
        /// The slot of the first value. The others are in consecutive slots.
        first: Slot,
        /// One for each slot.
        values: Vec<Value>,
        /// As in `Chosen`.
        chosen: Slot,
    },
    /// Phase 2b: the values are accepted and durable.
    Accepted {
        /// The ballot.
        ballot: Ballot,
        /// The first slot.
        first: Slot,
        /// The number of slots.
        count: usize,
    },
    /// Rejects a message whose ballot is lower than the sender's promised ballot.
    Refused {
        /// The rejected ballot.
        ballot: Ballot,
        /// The sender's promised ballot.
        promised: Ballot,
    },
    /// All slots up to `chosen` are chosen. In each, a value that the receiver accepted in this ballot is the
    /// chosen one.
    Chosen {
        /// The leader's ballot.
        ballot: Ballot,
        /// The end of the chosen prefix.
        chosen: Slot,
    },
    /// A periodic `Chosen` that also requests an `Alive` response.
    Heartbeat {
        /// The leader's ballot.
        ballot: Ballot,
        /// As in `Chosen`.
        chosen: Slot,
    },
    /// The response to `Heartbeat`.
    Alive {
        /// The heartbeat's ballot.
        ballot: Ballot,
    },
    /// Requests the chosen values from slot `first` on (§2.3).
    Learn {
        /// The first slot whose chosen value the sender does not know.
        first: Slot,
        /// The sender needs all slots up to this one. A leader proposes no-ops in those that have no
        /// proposal.
        needs: Slot,
        /// The slot of a partially received snapshot, and the number of bytes received.
        part: Option<(Slot, u64)>,
    },
    /// The response to `Learn`.
    Learned {
        /// The slot of the first value. The others are in consecutive slots.
        first: Slot,
        /// The chosen values.
        values: Vec<Value>,
    },
    /// A snapshot chunk, sent in response to `Learn` if the requested slots have been compacted.
    SnapshotPiece {
        /// The last slot that the snapshot contains.
        slot: Slot,
        /// The chunk's byte offset in the snapshot.
        offset: u64,
        /// The chunk's data.
        bytes: Vec<u8>,
        /// Whether this is the last chunk.
        done: bool,
    },
    /// A client request that a follower forwards to the leader. It is valid only in `ballot`, whose leader
    /// accepts each request ID once, so a duplicated message has no effect.
    Forward {
        /// The ballot that the sender believes the receiver leads.
        ballot: Ballot,
        /// The request.
        value: Value,
    },
}
