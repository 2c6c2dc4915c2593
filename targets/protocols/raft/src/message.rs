//! Raft's RPC messages and persistent records.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{NodeId, RequestId};

use crate::membership::Membership;
use crate::reads::ReadMode;

/// A term, Raft's logical clock (§5.1). At most one leader is elected in each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Term(pub u64);

/// A log index. The first entry has index 1, so 0 precedes all entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Index(pub u64);

impl Index {
    /// The next index.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// The previous index, saturating at 0.
    #[must_use]
    pub fn previous(self) -> Self {
        Self(self.0.saturating_sub(1))
    }
}

/// The term and index of an entry. The derived order is the "up-to-date" comparison of §5.4.1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LogPosition {
    /// Compared first: the log whose last entry has the later term is more up-to-date.
    pub term: Term,
    /// Breaks ties: the longer log is more up-to-date.
    pub index: Index,
}

/// The content of a log entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Payload {
    /// A no-op, which a new leader appends to commit the entries of earlier terms (§8).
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
    /// A cluster configuration (§6). It takes effect when it is appended, without waiting for commit.
    Membership(Membership),
}

/// A log entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// The entry's index in the log.
    pub index: Index,
    /// The term of the leader that created it.
    pub term: Term,
    /// The entry's content.
    pub payload: Payload,
}

impl Entry {
    /// The entry's term and index.
    #[must_use]
    pub fn position(&self) -> LogPosition {
        LogPosition {
            term: self.term,
            index: self.index,
        }
    }
}

/// A snapshot of the state machine, which replaces the log up to and including `last` (§7).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The last included entry.
    pub last: LogPosition,
    /// The membership as of `last`.
    pub membership: Membership,
    /// The state, as encoded by the state machine.
    pub data: Vec<u8>,
}

/// A record in the write-ahead log. Recovery replays the records in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The current term and the vote cast in it (§5.2).
    Vote {
        /// The paper's `currentTerm`.
        term: Term,
        /// The paper's `votedFor`.
        voted_for: Option<NodeId>,
    },
    /// A log entry. It overwrites any existing entries at or after its index.
    Entry(Entry),
    /// A snapshot, which replaces the log up to its last entry.
    Snapshot(Snapshot),
}

/// The result of the `AppendEntries` consistency check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AppendOutcome {
    /// The follower accepted the request.
    Matched {
        /// The follower's log is durable and matches the leader's up to this index.
        match_index: Index,
    },
    /// The follower's log has no entry that matches `prev`.
    Conflict {
        /// The request's `prev.index`, which lets the leader detect a stale response.
        prev_index: Index,
        /// The term of the conflicting entry, or `None` if the follower's log is too short.
        term: Option<Term>,
        /// The follower's first index in that term, or its last index plus one (end of §5.3).
        first_index: Index,
    },
}

/// A message between nodes. Each carries a term, and a higher term makes the receiver a follower (§5.1). The
/// exceptions are `PreVote`, a granted `PreVoteReply`, `ForwardReadReply`, and a `RequestVote` that the
/// receiver ignores because it has a live leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Asks whether the receiver would vote for the sender (thesis §9.6). It does not change the receiver's
    /// state.
    PreVote {
        /// The term that the sender would campaign in: its current one plus one.
        term: Term,
        /// The sender's last log entry.
        last: LogPosition,
    },
    /// The response to `PreVote`.
    PreVoteReply {
        /// The requested term if granted, otherwise the voter's current term.
        term: Term,
        /// Whether the pre-vote was granted.
        granted: bool,
    },
    /// A candidate's request for a vote (§5.2).
    RequestVote {
        /// The sender's term.
        term: Term,
        /// The sender's last log entry.
        last: LogPosition,
        /// The leader initiated this election to transfer leadership, so voters take part even if they have a
        /// live leader (thesis §3.10, §4.2.3).
        transfer: bool,
    },
    /// The response to `RequestVote`.
    RequestVoteReply {
        /// The voter's term.
        term: Term,
        /// Whether the vote was granted.
        granted: bool,
    },
    /// Replicates log entries. With no entries, it is a heartbeat (§5.3).
    AppendEntries {
        /// The leader's term.
        term: Term,
        /// The entry that precedes `entries`: the paper's `prevLogIndex` and `prevLogTerm`.
        prev: LogPosition,
        /// Consecutive entries.
        entries: Vec<Entry>,
        /// The leader's commit index.
        commit_index: Index,
        /// The leader's latest heartbeat round. The response echoes it, which proves that the follower still
        /// recognized the leader after the round began.
        round: u64,
    },
    /// The response to `AppendEntries`, and to an `InstallSnapshot` that completes the transfer.
    AppendEntriesReply {
        /// The follower's term.
        term: Term,
        /// The request's heartbeat round.
        round: u64,
        /// Whether the follower accepted the request.
        outcome: AppendOutcome,
    },
    /// A snapshot chunk, for a follower whose next entry the leader has compacted (§7).
    InstallSnapshot {
        /// The leader's term.
        term: Term,
        /// The snapshot's last included entry.
        last: LogPosition,
        /// The membership as of `last`.
        membership: Membership,
        /// The chunk's byte offset in the snapshot.
        offset: u64,
        /// The chunk's data.
        piece: Vec<u8>,
        /// Whether this is the last chunk.
        done: bool,
        /// As in `AppendEntries`.
        round: u64,
    },
    /// The response to an `InstallSnapshot` that does not complete the transfer.
    InstallSnapshotReply {
        /// The follower's term.
        term: Term,
        /// The snapshot's last included entry.
        last: LogPosition,
        /// The number of bytes received, which is the offset of the next chunk.
        received: u64,
        /// As in `AppendEntriesReply`.
        round: u64,
    },
    /// A client request that a follower forwards to the leader. It is valid only in `term`, and the leader of
    /// that term accepts each request ID once, so a duplicated message has no effect.
    Forward {
        /// The term that the sender believes the receiver leads.
        term: Term,
        /// The request: a `Command` or a `Read`.
        payload: Payload,
    },
    /// A read that a follower forwards for the leader to serve from its own state machine.
    ForwardRead {
        /// The sender's term.
        term: Term,
        /// The client request.
        id: RequestId,
        /// The read mode.
        mode: ReadMode,
        /// The query, as encoded by the state machine.
        query: Vec<u8>,
    },
    /// The response to `ForwardRead`.
    ForwardReadReply {
        /// The term of the node that served the read. The receiver does not adopt it.
        term: Term,
        /// The client request.
        id: RequestId,
        /// The query result, or `None` if the responding node is not the leader.
        result: Option<Vec<u8>>,
    },
    /// Requests a read index: the index that the sender must apply before it serves a read (thesis §6.4).
    ReadIndex {
        /// The sender's term.
        term: Term,
        /// The client request.
        id: RequestId,
    },
    /// The response to `ReadIndex`.
    ReadIndexReply {
        /// The leader's term.
        term: Term,
        /// The client request.
        id: RequestId,
        /// The read index, or `None` if the responding node is not the leader.
        index: Option<Index>,
    },
    /// Makes the caught-up target of a leadership transfer start an election immediately (thesis §3.10).
    TimeoutNow {
        /// The leader's term.
        term: Term,
    },
}

impl Message {
    /// The message's term.
    #[must_use]
    pub fn term(&self) -> Term {
        match self {
            Self::PreVote { term, .. }
            | Self::PreVoteReply { term, .. }
            | Self::RequestVote { term, .. }
            | Self::RequestVoteReply { term, .. }
            | Self::AppendEntries { term, .. }
            | Self::AppendEntriesReply { term, .. }
            | Self::InstallSnapshot { term, .. }
            | Self::InstallSnapshotReply { term, .. }
            | Self::Forward { term, .. }
            | Self::ForwardRead { term, .. }
            | Self::ForwardReadReply { term, .. }
            | Self::ReadIndex { term, .. }
            | Self::ReadIndexReply { term, .. }
            | Self::TimeoutNow { term } => *term,
        }
    }
}
