//! Protocol messages and durable log records.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::RequestId;

use crate::Footprint;

/// A term number. Each term has at most one leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Term(pub u64);

/// A log index, starting at 1. Zero precedes the first entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Index(pub u64);

impl Index {
    /// The next index.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// Adds an offset.
    #[must_use]
    pub fn plus(self, places: usize) -> Self {
        Self(self.0 + places as u64)
    }
}

/// The payload of an entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Payload {
    /// A no-op, which fills a hole for which no voter has an entry.
    Noop,
    /// A command of the state machine.
    Command {
        /// The originating request.
        id: RequestId,
        /// The state machine's own encoding.
        command: Vec<u8>,
    },
    /// A read that is ordered through the log.
    Read {
        /// The originating request.
        id: RequestId,
        /// The state machine's own encoding.
        query: Vec<u8>,
    },
}

impl Payload {
    /// The originating request, or `None` for a no-op.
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

/// An entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The term of the leader that appended it, or that last included it in a merged log.
    pub term: Term,
    /// The payload.
    pub payload: Payload,
}

/// The start of a term: the index at which its merged log ends. Any entry of an earlier term beyond that index is a
/// ghost entry, which was never committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Beginning {
    /// The term.
    pub term: Term,
    /// The last entry of the merged log.
    pub last: Index,
}

/// The state after applying all entries up to `index`. PolarFS calls it a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The last entry that it contains.
    pub index: Index,
    /// The state machine's own encoding.
    pub data: Vec<u8>,
}

/// The entries that a node must apply before it may read a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Needed {
    /// The last write to the key. Once it is applied, so are all earlier writes to the key.
    Entry(Index),
    /// All entries up to this index, because compaction has discarded which of them wrote the key.
    All(Index),
}

/// A commit notification: the entries that the leader has committed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Committed {
    /// The end of the committed prefix.
    pub whole: Index,
    /// The committed entries after the prefix, in ascending order.
    pub beyond: Vec<Index>,
}

/// A voter's log, as sent to the candidate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The latest term whose merged log the voter has.
    pub began: Beginning,
    /// The voter's entries after the candidate's committed prefix.
    pub entries: Vec<(Index, Entry)>,
}

/// A durable log record. Records are replayed in order after a restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The current term and the vote cast in it.
    Vote {
        /// The term.
        term: Term,
        /// The candidate, if any.
        voted_for: Option<splitbrain_consensus::NodeId>,
    },
    /// An entry, which replaces any earlier one at its index.
    Entry {
        /// The index.
        index: Index,
        /// The entry.
        entry: Entry,
    },
    /// Marks a term's merged log as complete. It follows the merged entries, so a crash in between leaves the previous
    /// marker in effect.
    Began(Beginning),
    /// A snapshot, which replaces the log up to its index.
    Snapshot(Snapshot),
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Requests a pre-vote, which is not binding (Ongaro's thesis, §9.6).
    PreVote {
        /// The term after the sender's.
        term: Term,
        /// The end of the sender's committed prefix.
        whole: Index,
    },
    /// Grants a pre-vote.
    PreVoteGranted {
        /// The term of the request.
        term: Term,
    },
    /// Requests a vote and the voter's entries after `whole`.
    RequestVote {
        /// The sender's term.
        term: Term,
        /// As in `PreVote`.
        whole: Index,
    },
    /// The vote, and the voter's log for the merge.
    Vote {
        /// The term.
        term: Term,
        /// The log.
        report: Report,
    },
    /// A new leader's merged log, which is installed as a unit.
    Merge {
        /// The leader's term.
        term: Term,
        /// The index of the first entry; all before it are committed.
        first: Index,
        /// The entries, up to the end of the log.
        entries: Vec<Payload>,
    },
    /// Acknowledges that the merged log is durable.
    Merged {
        /// The term.
        term: Term,
    },
    /// New entries. A follower that has this term's merged log accepts them in any order.
    Append {
        /// The leader's term.
        term: Term,
        /// The index of the first entry.
        first: Index,
        /// Consecutive entries.
        entries: Vec<Payload>,
        /// The look-behind buffer: the footprints of the entries just before `first`. It is shorter at the start of a
        /// term.
        behind: Vec<Footprint>,
        /// The committed entries.
        committed: Committed,
    },
    /// Acknowledges that entries are durable, even if earlier ones are missing.
    Appended {
        /// The term.
        term: Term,
        /// The index of the first entry.
        first: Index,
        /// The number of entries.
        count: usize,
    },
    /// A commit notification.
    Commit {
        /// The leader's term.
        term: Term,
        /// The committed entries.
        committed: Committed,
    },
    /// A periodic commit notification, which also confirms leadership.
    Heartbeat {
        /// The leader's term.
        term: Term,
        /// The heartbeat round within the term.
        round: u64,
        /// The committed entries.
        committed: Committed,
    },
    /// The response to `Heartbeat`.
    Alive {
        /// The term.
        term: Term,
        /// The round being acknowledged.
        round: u64,
        /// The end of the sender's committed prefix.
        whole: Index,
    },
    /// Rejects a message from an earlier term.
    Deposed {
        /// The sender's term.
        term: Term,
    },
    /// A catch-up request for committed entries.
    Learn {
        /// The first entry that the sender lacks.
        first: Index,
        /// The index of a partially received snapshot, and the number of bytes received.
        part: Option<(Index, u64)>,
    },
    /// The response to `Learn`.
    Learned {
        /// The index of the first entry.
        first: Index,
        /// Consecutive committed entries.
        entries: Vec<Entry>,
    },
    /// The response to `Learn` if the entries were compacted: a chunk of the snapshot.
    SnapshotPiece {
        /// The last entry that the snapshot contains.
        index: Index,
        /// The byte offset of the chunk.
        offset: u64,
        /// The data.
        bytes: Vec<u8>,
        /// Whether this is the last chunk.
        done: bool,
    },
    /// A client request forwarded by a follower. It is valid only in this term, whose leader deduplicates requests by
    /// ID.
    Forward {
        /// The term that the sender believes the receiver to lead.
        term: Term,
        /// The request.
        payload: Payload,
    },
    /// Asks the leader which entries must be applied before `key` may be read.
    ReadIndex {
        /// The term that the sender believes the receiver to lead.
        term: Term,
        /// The request.
        id: RequestId,
        /// The key's hash, as in a footprint.
        key: u32,
    },
    /// The response to `ReadIndex`.
    ReadIndexReply {
        /// The request.
        id: RequestId,
        /// The entries that the read must wait for.
        needed: Needed,
    },
}
