//! What nodes say to each other, and what they keep.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::RequestId;

use crate::Footprint;

/// The number of an election, and of the leader that came of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Term(pub u64);

/// A place in the log, from 1; 0 is before the first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Index(pub u64);

impl Index {
    /// The place after this one.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// So many places further on.
    #[must_use]
    pub fn plus(self, places: usize) -> Self {
        Self(self.0 + places as u64)
    }
}

/// What an entry carries.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Payload {
    /// Nothing: it fills a hole of which nobody knows anything.
    Noop,
    /// A command of the state machine.
    Command {
        /// The request that it stems from.
        id: RequestId,
        /// The state machine's own encoding.
        command: Vec<u8>,
    },
    /// A read that takes its place in the log.
    Read {
        /// The request that it stems from.
        id: RequestId,
        /// The state machine's own encoding.
        query: Vec<u8>,
    },
}

impl Payload {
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

/// An entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The term whose leader has put it there, or has confirmed it when it merged the logs.
    pub term: Term,
    /// What it carries.
    pub payload: Payload,
}

/// Where a term begins: its leader has merged the logs, and they end there. Whatever else a node holds of earlier terms
/// behind that place is a ghost, which was never committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Beginning {
    /// The term.
    pub term: Term,
    /// The last entry of the merged log.
    pub last: Index,
}

/// The state of the state machine after the entry at `index`, which stands for the log up to there: PolarFS calls it a
/// checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The last entry that it contains.
    pub index: Index,
    /// The state machine's own encoding.
    pub data: Vec<u8>,
}

/// What a node must have applied before it may read a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Needed {
    /// This entry, which wrote the key last. Those of the key before it are then applied as well.
    Entry(Index),
    /// All entries up to here: the log no longer tells which of them wrote the key.
    All(Index),
}

/// What is committed, as a leader knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Committed {
    /// All entries up to here.
    pub whole: Index,
    /// Some after it, ascending.
    pub beyond: Vec<Index>,
}

/// What a voter tells the candidate of its log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The latest term whose merged log the voter has.
    pub began: Beginning,
    /// What it holds after the place that the candidate named.
    pub entries: Vec<(Index, Entry)>,
}

/// What is persisted. Replayed in order after a restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The latest term, and whom the node has voted for in it.
    Vote {
        /// The term.
        term: Term,
        /// The candidate, if any.
        voted_for: Option<splitbrain_consensus::NodeId>,
    },
    /// An entry, which replaces what was held in its place.
    Entry {
        /// Where.
        index: Index,
        /// What.
        entry: Entry,
    },
    /// The merged log of a term is complete. It follows its entries: a crash between them leaves the earlier beginning in force.
    Began(Beginning),
    /// A snapshot, which replaces the log up to its index.
    Snapshot(Snapshot),
}

/// A message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Would you vote for me in this term? Binds nobody (Ongaro's thesis, §9.6).
    PreVote {
        /// The term after the sender's.
        term: Term,
        /// The sender knows everything up to here to be committed, and has it.
        whole: Index,
    },
    /// Yes.
    PreVoteGranted {
        /// The term of the question.
        term: Term,
    },
    /// Vote for me in this term, and tell me what you hold after `whole`.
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
    /// The merged log, from a new leader. It is taken as a whole.
    Merge {
        /// The leader's term.
        term: Term,
        /// The index of the first entry; all before it are committed.
        first: Index,
        /// The entries. The log ends with them.
        entries: Vec<Payload>,
    },
    /// The merged log is on disk.
    Merged {
        /// The term.
        term: Term,
    },
    /// New entries. They may arrive in any order, once the log of this term is merged.
    Append {
        /// The leader's term.
        term: Term,
        /// The index of the first entry.
        first: Index,
        /// The entries, which follow each other.
        entries: Vec<Payload>,
        /// The look-behind buffer: what the entries just before `first` concern. Of the first entries of a term it is shorter.
        behind: Vec<Footprint>,
        /// What is committed.
        committed: Committed,
    },
    /// New entries are on disk, whatever may be missing before them.
    Appended {
        /// The term.
        term: Term,
        /// The index of the first.
        first: Index,
        /// How many.
        count: usize,
    },
    /// More is committed.
    Commit {
        /// The leader's term.
        term: Term,
        /// What.
        committed: Committed,
    },
    /// The same from time to time, with the question whether the receiver still follows.
    Heartbeat {
        /// The leader's term.
        term: Term,
        /// Counts the heartbeats of the term.
        round: u64,
        /// What is committed.
        committed: Committed,
    },
    /// The answer to `Heartbeat`.
    Alive {
        /// The term.
        term: Term,
        /// The round of the question.
        round: u64,
        /// The sender has everything up to here, and knows it to be committed.
        whole: Index,
    },
    /// The answer to whoever speaks for an earlier term.
    Deposed {
        /// The sender's term.
        term: Term,
    },
    /// What is committed, from here on?
    Learn {
        /// The first entry that the sender lacks.
        first: Index,
        /// The snapshot of which the sender has some, and how many bytes.
        part: Option<(Index, u64)>,
    },
    /// The answer to `Learn`.
    Learned {
        /// The index of the first entry.
        first: Index,
        /// Committed entries, which follow each other.
        entries: Vec<Entry>,
    },
    /// The answer to `Learn` where the log is gone: a piece of the snapshot that stands for it.
    SnapshotPiece {
        /// The last entry that the snapshot contains.
        index: Index,
        /// Where in the encoded state the piece belongs, in bytes.
        offset: u64,
        /// The piece.
        bytes: Vec<u8>,
        /// Whether it is the last one.
        done: bool,
    },
    /// A client's request that a follower passes on. Valid only in this term, whose leader takes each id once: so a copy made
    /// by the network changes nothing.
    Forward {
        /// The term that the sender believes the receiver to lead.
        term: Term,
        /// The request.
        payload: Payload,
    },
    /// Which entry must be applied before this key may be read?
    ReadIndex {
        /// The term that the sender believes the receiver to lead.
        term: Term,
        /// The request.
        id: RequestId,
        /// The key, as footprints have it.
        key: u32,
    },
    /// The answer to `ReadIndex`.
    ReadIndexReply {
        /// The request.
        id: RequestId,
        /// What has been committed of the key.
        needed: Needed,
    },
}
