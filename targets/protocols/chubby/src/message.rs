//! Protocol messages and durable log records.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{Incarnation, RequestId};
use splitbrain_paxos::message::Message as PaxosMessage;

use crate::File;

/// A durable log record. Only the Paxos replica persists state.
pub type Record = splitbrain_paxos::message::Record;

/// A master's epoch, which is its Paxos ballot. Later masters have higher epochs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Epoch(pub u64);

/// Identifies a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionId {
    /// The epoch in which it was opened. It may survive into later ones.
    pub epoch: Epoch,
    /// Its number within that epoch, starting at 1.
    pub number: u64,
}

/// Numbers the events of a session within an epoch, starting at 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EventNumber(pub u64);

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// A Paxos message.
    Cell(PaxosMessage),
    /// The master asks a replica for a master lease.
    AskLease {
        /// The master's epoch.
        epoch: Epoch,
        /// The time of the request on the master's clock, from which the master measures its lease.
        asked_us: u64,
    },
    /// The replica grants the master lease.
    LendLease {
        /// The epoch of the request.
        epoch: Epoch,
        /// The time of the request.
        asked_us: u64,
    },
    /// A library requests a session, or an extension of its session lease (§2.8).
    KeepAlive {
        /// The epoch of the master that it is for.
        epoch: Epoch,
        /// The sender's incarnation.
        incarnation: Incarnation,
        /// Numbers the KeepAlives of that incarnation. Both sides ignore all but the latest.
        number: u64,
        /// The session, if there is one.
        session: Option<SessionId>,
        /// Acknowledges all events up to this number.
        heard: EventNumber,
    },
    /// A KeepAlive response that extends the session lease.
    Kept {
        /// The master's epoch.
        epoch: Epoch,
        /// The KeepAlive that this answers.
        number: u64,
        /// The session.
        session: SessionId,
        /// How long the master delayed this response, in microseconds.
        held_us: u64,
        /// The number of the last event so far.
        up_to: EventNumber,
        /// The events that the library has not acknowledged.
        events: Vec<Event>,
    },
    /// A KeepAlive response for an expired session.
    Ended {
        /// The master's epoch.
        epoch: Epoch,
        /// The KeepAlive that this answers.
        number: u64,
    },
    /// A client call, forwarded by its library. It is valid only in this epoch, whose master deduplicates writes by ID.
    Call {
        /// The epoch of the master that it is for.
        epoch: Epoch,
        /// The client's request.
        id: RequestId,
        /// The call.
        call: Call,
    },
    /// The master's response to a read.
    Answer {
        /// The master's epoch.
        epoch: Epoch,
        /// The client's request.
        id: RequestId,
        /// The result from the master's state machine.
        result: Vec<u8>,
        /// Permission to cache the result, if any.
        grant: Option<Grant>,
    },
}

/// A client call to the master.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Call {
    /// Executes a command of the state machine.
    Write(Vec<u8>),
    /// Executes a query.
    Read {
        /// The state machine's own encoding.
        query: Vec<u8>,
        /// The session that wants to cache the result, if any.
        keeps: Option<SessionId>,
    },
}

/// An event that a library must process and acknowledge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// The master has changed, and invalidations may have been lost.
    FailOver,
    /// An invalidation: the file is about to change.
    Invalid(File),
}

/// Permission to cache a result until one of its files is invalidated or the session lease expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The session that may cache it.
    pub session: SessionId,
    /// The last event before the read. A library that has seen a later event must not cache the result, since that
    /// event may have invalidated it.
    pub after: EventNumber,
}
