//! Mutants: deliberate bugs, selected at run time, that each break one rule of ParallelRaft. A harness that misses one
//! would miss the same bug in a real system.

use splitbrain_consensus::{MutantDescription, describe_mutants};

/// A deliberate bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// Votes are not persisted.
    VoteForgotten,
    /// Entries are acknowledged before they are on disk.
    AckBeforeSync,
    /// Half of the members counts as a majority.
    MajorityAsHalf,
    /// The leader commits an entry without replicating it.
    AnswerBeforeCommit,
    /// An entry is applied ahead of a missing entry that writes the same key.
    ConflictOvertaken,
    /// The look-behind buffer lacks its oldest entry.
    LookBehindTooShort,
    /// The merged log is truncated to the length of the new leader's log.
    MergeForgetsTail,
    /// A new leader fills its holes with no-ops, ignoring the voters' entries.
    HoleFilledBlindly,
    /// Ghost entries stay in the log, and a later merge adopts them.
    GhostRevived,
    /// A snapshot is taken while entries after its index are already applied.
    SnapshotOvertaken,
    /// The leader serves a read index without confirming its leadership.
    ReadIndexUnconfirmed,
    /// A node serves a read before it has applied the last write of the key.
    ReadIndexIgnored,
    /// A restarted node serves local reads before it has reapplied its log.
    LocalReadAfterRestart,
}

/// All mutants.
pub const MUTANTS: &[MutantDescription<Mutant>] = &[
    MutantDescription {
        mutant: Mutant::VoteForgotten,
        name: "vote-forgotten",
        breaks: "a server votes for one candidate per term, even after a restart (Raft §5.2)",
        anomaly: "two leaders in one term",
    },
    MutantDescription {
        mutant: Mutant::AckBeforeSync,
        name: "ack-before-sync",
        breaks: "an entry is acknowledged once it is on disk, even if earlier entries are not (PolarFS, §5)",
        anomaly: "lost write after power failure",
    },
    MutantDescription {
        mutant: Mutant::MajorityAsHalf,
        name: "majority-as-half",
        breaks: "any two majorities share a member (Raft §5.2)",
        anomaly: "two leaders that both commit: stale read, lost write",
    },
    MutantDescription {
        mutant: Mutant::AnswerBeforeCommit,
        name: "answer-before-commit",
        breaks: "an entry is committed once a majority has it, even if earlier entries are not (PolarFS, §5)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::ConflictOvertaken,
        name: "conflict-overtaken",
        breaks: "an entry that conflicts with a missing one waits for it (PolarFS, §5)",
        anomaly: "a write overwritten by an earlier one, divergent replicas",
    },
    MutantDescription {
        mutant: Mutant::LookBehindTooShort,
        name: "look-behind-too-short",
        breaks: "the look-behind buffer covers the longest hole that a log can have (PolarFS, §5)",
        anomaly: "divergent replicas",
    },
    MutantDescription {
        mutant: Mutant::MergeForgetsTail,
        name: "merge-forgets-tail",
        breaks: "the merged log has every committed entry, including those that the new leader lacks (PolarFS, \
             §5)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::HoleFilledBlindly,
        name: "hole-filled-blindly",
        breaks: "a hole is skipped only if no voter has the entry (PolarFS, §5)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::GhostRevived,
        name: "ghost-revived",
        breaks: "an entry that a later term skipped stays out of the log (Gu et al. 2021)",
        anomaly: "divergent replicas",
    },
    MutantDescription {
        mutant: Mutant::SnapshotOvertaken,
        name: "snapshot-overtaken",
        breaks: "a checkpoint covers exactly the entries up to its index (PolarFS, §5)",
        anomaly: "an entry applied twice, divergent replicas",
    },
    MutantDescription {
        mutant: Mutant::ReadIndexUnconfirmed,
        name: "read-index-unconfirmed",
        breaks: "a leader confirms its leadership before it serves a read (Raft §8)",
        anomaly: "stale read",
    },
    MutantDescription {
        mutant: Mutant::ReadIndexIgnored,
        name: "read-index-ignored",
        breaks: "a read waits for the committed writes to its key (Raft §8)",
        anomaly: "stale read",
    },
    MutantDescription {
        mutant: Mutant::LocalReadAfterRestart,
        name: "local-read-after-restart",
        breaks: "reads of a key are monotonic at each node, even across restarts (the claim of local)",
        anomaly: "non-monotonic reads at a node",
    },
];

describe_mutants!(Mutant, MUTANTS);
