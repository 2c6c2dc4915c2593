//! ZAB's messages and persistent records.

use std::fmt;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{NodeId, RequestId};

use crate::channel::{Connection, Frame};

/// An epoch number. At most one leader is established in each epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Epoch(pub u32);

impl Epoch {
    /// The next epoch.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

/// A transaction ID, which defines the total order. The high 32 bits are the epoch of the leader that
/// broadcast the transaction, and the low 32 bits are a counter that starts at 1 in each epoch. 0 precedes
/// all transactions.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Zxid(pub u64);

impl Zxid {
    /// The zxid of the `counter`-th transaction of `epoch`.
    #[must_use]
    pub fn new(epoch: Epoch, counter: u32) -> Self {
        Self(u64::from(epoch.0) << 32 | u64::from(counter))
    }

    /// The epoch in which the transaction was broadcast.
    #[must_use]
    pub fn epoch(self) -> Epoch {
        Epoch(u32::try_from(self.0 >> 32).expect("32 bits"))
    }

    /// The transaction's counter within its epoch.
    #[must_use]
    pub fn counter(self) -> u32 {
        u32::try_from(self.0 & 0xffff_ffff).expect("32 bits")
    }
}

impl fmt::Display for Zxid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.epoch().0, self.counter())
    }
}

impl fmt::Debug for Zxid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The content of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Payload {
    /// A state machine command.
    Command {
        /// The originating client request.
        id: RequestId,
        /// The command, as encoded by the state machine.
        command: Vec<u8>,
    },
    /// A read that is ordered by atomic broadcast (read mode `quorum`). It does not change the state.
    Read {
        /// The originating client request.
        id: RequestId,
        /// The query, as encoded by the state machine.
        query: Vec<u8>,
    },
    /// Replaces the set of observers.
    Observers {
        /// An ID that the leader generates. No client request uses it.
        id: RequestId,
        /// The observers in ascending order.
        observers: Vec<NodeId>,
    },
}

impl Payload {
    /// The originating request.
    #[must_use]
    pub fn id(&self) -> RequestId {
        let (Self::Command { id, .. } | Self::Read { id, .. } | Self::Observers { id, .. }) = self;
        *id
    }

    /// The size in bytes, excluding fixed overhead.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Command { command: bytes, .. } | Self::Read { query: bytes, .. } => bytes.len(),
            Self::Observers { observers, .. } => 2 * observers.len(),
        }
    }
}

/// The non-voting members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Observers {
    /// The observers in ascending order.
    pub ids: Vec<NodeId>,
    /// The transaction that configured this set, or 0 for the initial set.
    pub since: Zxid,
}

/// A transaction in the history.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Txn {
    /// The transaction's ID.
    pub zxid: Zxid,
    /// The transaction's content.
    pub payload: Payload,
}

/// A snapshot of the state machine, which replaces the history up to and including `zxid`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The last included transaction.
    pub zxid: Zxid,
    /// The number of transactions included.
    pub position: u64,
    /// The observers as of `zxid`.
    pub observers: Observers,
    /// The state, as encoded by the state machine.
    pub data: Vec<u8>,
}

/// A record in the write-ahead log. Recovery replays the records in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// ZooKeeper's `acceptedEpoch`. The server has promised not to follow the leader of an earlier epoch.
    AcceptedEpoch(Epoch),
    /// ZooKeeper's `currentEpoch`: the latest epoch that this server led, or whose leader's history it
    /// adopted.
    CurrentEpoch(Epoch),
    /// A logged proposal.
    Txn(Txn),
    /// The end of synchronization. Atomically adopts the leader's history and sets the current epoch.
    Synchronized {
        /// The log is truncated after this zxid.
        keep: Zxid,
        /// The transactions to append.
        txns: Vec<Txn>,
        /// The leader's epoch.
        epoch: Epoch,
    },
    /// A snapshot, which replaces the log up to its last transaction.
    Snapshot(Snapshot),
}

/// A server's state, as reported in notifications.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ServerState {
    /// In leader election.
    Looking,
    /// Following a leader.
    Following,
    /// Elected, but not necessarily established.
    Leading,
    /// Following a leader as a non-voting member.
    Observing,
}

/// A vote in fast leader election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Vote {
    /// The proposed leader.
    pub leader: NodeId,
    /// The last zxid in the proposed leader's log.
    pub zxid: Zxid,
    /// The proposed leader's current epoch.
    pub peer_epoch: Epoch,
}

/// Announces a vote (Medeiros 2012, §3.2). Notifications can be lost, so a looking server resends them
/// periodically.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notification {
    /// The sender's vote.
    pub vote: Vote,
    /// The sender's election round, the logical clock of leader election. It is unrelated to [`Epoch`].
    pub election_epoch: u64,
    /// The sender's state.
    pub state: ServerState,
}

/// A client request that a learner forwards to the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Broadcast this payload as a transaction.
    Broadcast(Payload),
    /// Flush all committed transactions to this learner (`sync`).
    Sync {
        /// The client request.
        id: RequestId,
    },
}

/// A packet between a learner and its leader. Delivery is reliable and in order while their connection lasts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Packet {
    /// Follower to leader: opens the connection and starts discovery.
    FollowerInfo {
        /// The latest epoch that the learner has accepted.
        accepted_epoch: Epoch,
    },
    /// Observer to leader: the equivalent of `FollowerInfo`.
    ObserverInfo {
        /// The latest epoch that the learner has accepted.
        accepted_epoch: Epoch,
    },
    /// Leader to learner: proposes the new epoch (the paper's `NEWEPOCH`).
    LeaderInfo {
        /// An epoch higher than any that a quorum has accepted.
        epoch: Epoch,
    },
    /// Learner to leader: the new epoch is durably accepted.
    AckEpoch {
        /// The learner's current epoch, or `None` if it had already accepted the proposed epoch. Such an
        /// acknowledgment does not count toward the quorum, because the learner may have given it to another
        /// prospective leader.
        current_epoch: Option<Epoch>,
        /// The last zxid in the learner's log.
        last_zxid: Zxid,
    },
    /// Leader to learner: the learner's log is a prefix of the leader's. The missing transactions follow.
    Diff {
        /// The last zxid in the leader's log.
        zxid: Zxid,
    },
    /// Leader to learner: truncate the log after `zxid`. The missing transactions follow.
    Trunc {
        /// The last transaction that both logs contain.
        zxid: Zxid,
    },
    /// Leader to learner: a chunk of a snapshot that replaces the learner's log. Later transactions follow.
    Snap {
        /// The last transaction in the snapshot.
        zxid: Zxid,
        /// The number of transactions in the snapshot.
        position: u64,
        /// The observers as of `zxid`.
        observers: Observers,
        /// The next chunk of the snapshot's data.
        piece: Vec<u8>,
    },
    /// Leader to learner: a transaction to log, and to acknowledge once it is durable.
    Proposal(Txn),
    /// Leader to learner: the history is complete, and the learner must adopt it.
    NewLeader {
        /// The leader's epoch.
        epoch: Epoch,
    },
    /// Learner to leader: the log is durable up to `zxid`. A zxid with the leader's epoch and counter 0
    /// acknowledges `NewLeader`.
    Ack {
        /// The last durable transaction.
        zxid: Zxid,
    },
    /// Leader to learner: a quorum is synchronized, so the learner may serve clients.
    UpToDate {
        /// The last committed transaction.
        zxid: Zxid,
    },
    /// Leader to follower: all transactions up to `zxid` are committed.
    Commit {
        /// The last committed transaction.
        zxid: Zxid,
    },
    /// Leader to observer: a committed transaction.
    Inform(Txn),
    /// A heartbeat from the leader, which the learner echoes.
    Ping,
    /// Learner to leader: a forwarded client request.
    Request(Request),
    /// Leader to learner: the response to a `sync`. It follows all transactions that were committed when the
    /// leader received the `sync`.
    Sync {
        /// The learner's request.
        id: RequestId,
    },
}

/// A network message. The network can drop, duplicate and reorder messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// A vote in leader election.
    Notification(Notification),
    /// Packets on a connection.
    Frame(Frame),
    /// The sender has closed this connection or does not know it, like a TCP reset.
    Reset {
        /// The connection.
        connection: Connection,
        /// Whether the sender is the leader's end of the connection.
        by_leader: bool,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zxids_are_ordered_by_epoch_and_then_by_counter() {
        let zxid = |epoch, counter| Zxid::new(Epoch(epoch), counter);
        assert!(zxid(1, u32::MAX) < zxid(2, 0));
        assert!(zxid(2, 1) < zxid(2, 2));
        assert_eq!((zxid(3, 7).epoch(), zxid(3, 7).counter()), (Epoch(3), 7));
        assert_eq!(zxid(3, 7).to_string(), "3.7");
    }
}
