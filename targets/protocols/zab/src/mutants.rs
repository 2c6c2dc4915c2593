//! Mutants: deliberate bugs that are enabled at run time. Each violates one rule that ZAB's guarantees depend
//! on. A harness that misses a mutant would miss the same bug in a real system.

use splitbrain_consensus::{MutantDescription, describe_mutants};

/// A deliberate bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// The current epoch is lost on restart.
    CurrentEpochNotPersisted,
    /// The accepted epoch is lost on restart.
    AcceptedEpochNotPersisted,
    /// A follower ignores `Trunc`.
    TruncIgnored,
    /// A leader serves clients before a quorum has acknowledged `NewLeader`.
    ServesBeforeSynchronized,
    /// The highest server ID wins the election, and the leader does not check whether a follower is ahead of
    /// it.
    VotesByMyid,
    /// The leader commits a proposal as soon as it has logged it locally.
    CommitWithoutQuorum,
    /// Two consecutive committed transactions are applied in reverse order.
    CommitsOutOfOrder,
    /// Proposals are acknowledged before they are synced to disk.
    AckBeforeSync,
    /// Observers log and acknowledge proposals, and count toward the quorum.
    ObserversCounted,
    /// A `Diff` omits the first write that the learner lacks.
    DiffSkipsOne,
    /// The transactions after a snapshot are not sent with it.
    SnapLosesProposals,
    /// A `sync` returns before the committed transactions have been flushed and applied.
    SyncWithoutFlush,
    /// A server accepts a client that has seen a later zxid than it has applied.
    SessionWithoutZxidCheck,
    /// The leader applies a proposal and responds to the client before a quorum has logged it.
    AnswerBeforeCommit,
    /// A learner persists the new current epoch before the leader's history (ZOOKEEPER-4643).
    EpochBeforeHistory,
    /// A learner acknowledges `NewLeader` before the history is on its disk (ZOOKEEPER-3911).
    NewLeaderAckedEarly,
    /// A learner truncates its log only in memory.
    TruncNotPersisted,
    /// A learner keeps the leader's snapshot only in memory, and continues its old log.
    SnapNotPersisted,
}

/// All mutants.
pub const MUTANTS: &[MutantDescription<Mutant>] = &[
    MutantDescription {
        mutant: Mutant::CurrentEpochNotPersisted,
        name: "current-epoch-not-persisted",
        breaks: "a new current epoch is on stable storage before NewLeader is acknowledged (DSN paper, phase 2)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::AcceptedEpochNotPersisted,
        name: "accepted-epoch-not-persisted",
        breaks: "an accepted epoch is on stable storage before it is acknowledged (DSN paper, phase 1)",
        anomaly: "two leaders in one epoch, decreasing zxids",
    },
    MutantDescription {
        mutant: Mutant::TruncIgnored,
        name: "trunc-ignored",
        breaks: "a follower deletes transactions that are not in the leader's history (DSN paper, phase 2; \
             ZooKeeper's TRUNC)",
        anomaly: "read of an uncommitted write, divergent replicas",
    },
    MutantDescription {
        mutant: Mutant::ServesBeforeSynchronized,
        name: "serves-before-synchronized",
        breaks: "a leader is established once a quorum has acknowledged NewLeader (DSN paper, phase 2)",
        anomaly: "lost write, read of an uncommitted write",
    },
    MutantDescription {
        mutant: Mutant::VotesByMyid,
        name: "votes-by-myid",
        breaks: "votes are ordered by peer epoch and zxid before myid (Medeiros 2012, §3.2), and a leader that is \
                 behind steps down",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::CommitWithoutQuorum,
        name: "commit-without-quorum",
        breaks: "a proposal is committed when a quorum has acknowledged it (DSN paper, phase 3)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::CommitsOutOfOrder,
        name: "commits-out-of-order",
        breaks: "transactions are delivered in zxid order (DSN paper, total order)",
        anomaly: "divergent replicas",
    },
    MutantDescription {
        mutant: Mutant::AckBeforeSync,
        name: "ack-before-sync",
        breaks: "a proposal is on stable storage before it is acknowledged (DSN paper, phase 3)",
        anomaly: "lost write after power failure",
    },
    MutantDescription {
        mutant: Mutant::ObserversCounted,
        name: "observers-counted",
        breaks: "observers do not count toward quorums (ZooKeeper's observers)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::DiffSkipsOne,
        name: "diff-skips-one",
        breaks: "a Diff contains every transaction that the learner lacks (DSN paper, phase 2)",
        anomaly: "divergent replicas, lost write",
    },
    MutantDescription {
        mutant: Mutant::SnapLosesProposals,
        name: "snap-loses-proposals",
        breaks: "transactions logged after a snapshot are sent after it (DSN paper, phase 2)",
        anomaly: "divergent replicas, lost write",
    },
    MutantDescription {
        mutant: Mutant::SyncWithoutFlush,
        name: "sync-without-flush",
        breaks: "a sync returns only after all previously committed transactions (ZooKeeper's sync)",
        anomaly: "stale read without a leader change",
    },
    MutantDescription {
        mutant: Mutant::SessionWithoutZxidCheck,
        name: "session-without-zxid-check",
        breaks: "a server refuses a client that has seen a later zxid than it has applied (ZooKeeper's sessions)",
        anomaly: "non-monotonic reads in a session",
    },
    MutantDescription {
        mutant: Mutant::AnswerBeforeCommit,
        name: "answer-before-commit",
        breaks: "a leader delivers a proposal once a quorum has acknowledged it (DSN paper, phase 3)",
        anomaly: "lost write, divergent replicas",
    },
    MutantDescription {
        mutant: Mutant::EpochBeforeHistory,
        name: "epoch-before-history",
        breaks: "the current epoch and the history are persisted atomically (DSN paper, phase 2)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::NewLeaderAckedEarly,
        name: "new-leader-acked-early",
        breaks: "the history is on stable storage before NewLeader is acknowledged (DSN paper, phase 2)",
        anomaly: "lost write after power failure",
    },
    MutantDescription {
        mutant: Mutant::TruncNotPersisted,
        name: "trunc-not-persisted",
        breaks: "deleted transactions stay deleted after a restart (ZooKeeper's TRUNC)",
        anomaly: "read of an uncommitted write, divergent replicas",
    },
    MutantDescription {
        mutant: Mutant::SnapNotPersisted,
        name: "snap-not-persisted",
        breaks: "a snapshot is on stable storage before NewLeader is acknowledged (ZooKeeper's SNAP)",
        anomaly: "divergent replicas, lost write",
    },
];

describe_mutants!(Mutant, MUTANTS);
