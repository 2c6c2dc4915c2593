//! Mutants: deliberate bugs that are enabled at run time. Each violates one rule that Raft's correctness
//! depends on. A harness that misses a mutant would miss the same bug in a real system.

use splitbrain_consensus::{MutantDescription, describe_mutants};

/// A deliberate bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// `votedFor` is lost on restart, and the node votes immediately. (Waiting for an election timeout, as a
    /// correct node does, would usually mask the bug.)
    VoteNotPersisted,
    /// `currentTerm` and `votedFor` are lost on restart.
    TermNotPersisted,
    /// Votes are granted to candidates whose log is less up-to-date.
    VoteWithoutLogCheck,
    /// The leader commits entries of earlier terms by counting replicas, and appends no no-op.
    CommitOlderTerm,
    /// A follower keeps its own entry where it conflicts with the leader's.
    ConflictNotTruncated,
    /// Half of the voters count as a majority.
    MajorityAsHalf,
    /// The leader applies an entry and responds to the client before a quorum has stored it.
    AnswerBeforeCommit,
    /// Followers apply uncommitted entries.
    ApplyBeforeCommit,
    /// The leader issues a read index without confirming its leadership.
    ReadIndexWithoutHeartbeat,
    /// The leader issues a read index before it has committed an entry in its term, and appends no no-op.
    ReadIndexWithoutOwnTerm,
    /// A follower serves a read before it has applied the log up to the read index.
    FollowerReadWithoutWait,
    /// A snapshot lacks the last entries that it claims to contain.
    SnapshotForgetsLast,
    /// Installing the leader's snapshot replaces the log but does not restore the state machine.
    SnapshotNotRestored,
    /// A restarted node serves local reads before it has reapplied its log.
    LocalReadAfterRestart,
    /// The lease lasts a full election timeout, with no margin for clock drift.
    LeaseIgnoresDrift,
    /// Entries are acknowledged before they are synced to disk.
    AckBeforeSync,
    /// The cluster switches directly from the old configuration to the new one.
    ChangeWithoutJoint,
    /// The leader resends rejected entries instead of decrementing `nextIndex`.
    ConflictNotProbed,
    /// A candidate counts a late pre-vote as a vote, which etcd's Raft guards against.
    PreVoteCounted,
    /// A late response to an earlier heartbeat confirms a read, as a stale read index did in etcd#20418.
    ReadIndexOfOldRound,
    /// Recovery keeps the first entry of each index in the write-ahead log, instead of the last.
    OverwriteNotReplayed,
}

/// All mutants.
pub const MUTANTS: &[MutantDescription<Mutant>] = &[
    MutantDescription {
        mutant: Mutant::VoteNotPersisted,
        name: "vote-not-persisted",
        breaks: "votedFor is on stable storage before a vote is granted (§5.2, figure 2)",
        anomaly: "two leaders in one term",
    },
    MutantDescription {
        mutant: Mutant::TermNotPersisted,
        name: "term-not-persisted",
        breaks: "currentTerm is on stable storage and never decreases (§5.1, figure 2)",
        anomaly: "two leaders in one term, or a committed write lost to an older log",
    },
    MutantDescription {
        mutant: Mutant::VoteWithoutLogCheck,
        name: "vote-without-log-check",
        breaks: "a voter refuses candidates whose log is less up-to-date than its own (§5.4.1)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::CommitOlderTerm,
        name: "commit-older-term",
        breaks: "only entries of the leader's own term are committed by counting (§5.4.2, figure 8)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::ConflictNotTruncated,
        name: "conflict-not-truncated",
        breaks: "a follower deletes its entry that conflicts with the leader's, and all that follow (§5.3)",
        anomaly: "stale or phantom read, lost write",
    },
    MutantDescription {
        mutant: Mutant::MajorityAsHalf,
        name: "majority-as-half",
        breaks: "any two quorums share a node (§5.2)",
        anomaly: "two leaders that both commit: stale read, lost write",
    },
    MutantDescription {
        mutant: Mutant::AnswerBeforeCommit,
        name: "answer-before-commit",
        breaks: "a client gets a response only after its entry is committed (§5.3)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::ApplyBeforeCommit,
        name: "apply-before-commit",
        breaks: "only committed entries are applied (§5.3)",
        anomaly: "read of an uncommitted write, divergent replicas",
    },
    MutantDescription {
        mutant: Mutant::ReadIndexWithoutHeartbeat,
        name: "read-index-without-heartbeat",
        breaks: "a leader confirms its leadership before it serves a read (§8, thesis §6.4)",
        anomaly: "stale read",
    },
    MutantDescription {
        mutant: Mutant::ReadIndexWithoutOwnTerm,
        name: "read-index-without-own-term",
        breaks: "a leader knows the commit index only after committing an entry in its own term (§8, thesis \
             §6.4)",
        anomaly: "stale read after a leader change",
    },
    MutantDescription {
        mutant: Mutant::FollowerReadWithoutWait,
        name: "follower-read-without-wait",
        breaks: "a read waits until the state machine has reached the read index (thesis §6.4)",
        anomaly: "stale read",
    },
    MutantDescription {
        mutant: Mutant::SnapshotForgetsLast,
        name: "snapshot-forgets-last",
        breaks: "a snapshot contains every entry up to its last included index (§7)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::SnapshotNotRestored,
        name: "snapshot-not-restored",
        breaks: "a follower resets its state machine to the leader's snapshot (figure 13, step 8)",
        anomaly: "stale read at a follower, divergent replicas",
    },
    MutantDescription {
        mutant: Mutant::LocalReadAfterRestart,
        name: "local-read-after-restart",
        breaks: "local reads are monotonic at each node, even across restarts (the claim of follower-local)",
        anomaly: "non-monotonic reads at a node",
    },
    MutantDescription {
        mutant: Mutant::LeaseIgnoresDrift,
        name: "lease-ignores-drift",
        breaks: "a lease is shorter than the election timeout by the bound on clock drift (thesis §6.4.1)",
        anomaly: "stale lease read",
    },
    MutantDescription {
        mutant: Mutant::AckBeforeSync,
        name: "ack-before-sync",
        breaks: "entries are on stable storage before they are acknowledged (figure 2)",
        anomaly: "lost write after power failure",
    },
    MutantDescription {
        mutant: Mutant::ChangeWithoutJoint,
        name: "change-without-joint",
        breaks: "membership changes go through a joint configuration, never directly from old to new (§6, \
             figure 10)",
        anomaly: "two leaders that both commit: stale read, lost write",
    },
    MutantDescription {
        mutant: Mutant::ConflictNotProbed,
        name: "conflict-not-probed",
        breaks: "when a follower rejects entries, the leader retries with earlier ones until their logs match \
             (§5.3)",
        anomaly: "a follower that never catches up",
    },
    MutantDescription {
        mutant: Mutant::PreVoteCounted,
        name: "pre-vote-counted",
        breaks: "a pre-vote binds nobody, and is not a vote (thesis §9.6)",
        anomaly: "two leaders in one term",
    },
    MutantDescription {
        mutant: Mutant::ReadIndexOfOldRound,
        name: "read-index-of-old-round",
        breaks: "the heartbeats that confirm a read begin after it (thesis §6.4)",
        anomaly: "stale read",
    },
    MutantDescription {
        mutant: Mutant::OverwriteNotReplayed,
        name: "overwrite-not-replayed",
        breaks: "deleted entries stay deleted after a restart (§5.3)",
        anomaly: "read of an uncommitted write, divergent replicas",
    },
];

describe_mutants!(Mutant, MUTANTS);
