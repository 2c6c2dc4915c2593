//! What the nodes say to each other, and what they keep.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{Incarnation, RequestId};
use splitbrain_paxos::message::Message as OfPaxos;

use crate::File;

/// What is persisted: all that the replica of the cell keeps, and nothing else.
pub type Record = splitbrain_paxos::message::Record;

/// The reign of one master: the ballot that it leads. A later master has a greater one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Epoch(pub u64);

/// A session, by the master that opened it, which counts them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionId {
    /// The epoch in which it began. It may live on in later ones.
    pub epoch: Epoch,
    /// Its number there, from 1.
    pub number: u64,
}

/// Counts the events of a session within an epoch, from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EventNumber(pub u64);

/// A message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// What the replicas say to agree.
    Cell(OfPaxos),
    /// The master asks a replica for a master lease.
    AskLease {
        /// The master's epoch.
        epoch: Epoch,
        /// When it asks, by its own clock: its lease begins there.
        asked_us: u64,
    },
    /// The replica lends it.
    LendLease {
        /// The epoch of the question.
        epoch: Epoch,
        /// The moment of the question.
        asked_us: u64,
    },
    /// A library asks for a session, or for a longer lease on the one that it has (§2.8).
    KeepAlive {
        /// The epoch of the master that it is for.
        epoch: Epoch,
        /// The life of the node.
        incarnation: Incarnation,
        /// Counts the KeepAlives of that life. Only the last one counts, on both sides.
        number: u64,
        /// The session, if there is one.
        session: Option<SessionId>,
        /// All events up to here are dealt with.
        heard: EventNumber,
    },
    /// The answer: the session lives on, for a lease from now.
    Kept {
        /// The master's epoch.
        epoch: Epoch,
        /// The KeepAlive that this answers.
        number: u64,
        /// The session.
        session: SessionId,
        /// For how long the master has held the KeepAlive, microseconds.
        held_us: u64,
        /// The number of the last event so far.
        up_to: EventNumber,
        /// The events that the library has not confirmed.
        events: Vec<Event>,
    },
    /// The answer to a KeepAlive of a session that is over.
    Ended {
        /// The master's epoch.
        epoch: Epoch,
        /// The KeepAlive that this answers.
        number: u64,
    },
    /// A library passes on what a client asks for. Valid only in this epoch, whose master takes each id once.
    Call {
        /// The epoch of the master that it is for.
        epoch: Epoch,
        /// The client's request.
        id: RequestId,
        /// What is asked for.
        call: Call,
    },
    /// The master answers a read.
    Answer {
        /// The master's epoch.
        epoch: Epoch,
        /// The client's request.
        id: RequestId,
        /// What the state machine there answered.
        result: Vec<u8>,
        /// Whether the library may keep that.
        grant: Option<Grant>,
    },
}

/// What a client asks the master for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Call {
    /// To carry out a command of the state machine.
    Write(Vec<u8>),
    /// To answer a query.
    Read {
        /// The state machine's own encoding.
        query: Vec<u8>,
        /// The session that would keep the answer, if one would.
        keeps: Option<SessionId>,
    },
}

/// What a library must hear of before it goes on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// There is another master. Invalidations may have been lost.
    FailOver,
    /// The file is about to change.
    Invalid(File),
}

/// That an answer may be kept until its file is invalidated or the session's lease is over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// By this session.
    pub session: SessionId,
    /// The last event before the answer. A library that has heard of a later one cannot tell whether that was about this file.
    pub after: EventNumber,
}
