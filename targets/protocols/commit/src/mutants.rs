//! The planted bugs. Each breaks one rule that atomic commitment rests on, and is chosen at run time. A harness that misses one of them
//! would miss the same mistake in a real system.

use splitbrain_consensus::{Planted, describe_mutants};

/// A planted bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// A participant votes yes before its redo record is on disk.
    VoteBeforeRedo,
    /// A participant in doubt that hears nothing aborts.
    AbortInDoubt,
    /// A coordinator that restarts does not know what it had decided.
    DecisionForgotten,
    /// A participant gives its locks back when it has voted.
    EarlyRelease,
    /// The coordinator counts the votes, and does not read them.
    CommitDespiteNo,
    /// The client is told before the decision is on disk.
    AnswerBeforeDecision,
    /// A participant that restarts knows of what it is in doubt, and does not lock it again.
    LocksForgotten,
    /// A participant that restarts in doubt decides with whoever answers, as if it had been there all the time.
    RejoinsTooSoon,
}

/// All planted bugs.
pub const MUTANTS: &[Planted<Mutant>] = &[
    Planted {
        mutant: Mutant::VoteBeforeRedo,
        name: "vote-before-redo",
        breaks: "a participant's redo record is on disk before it votes yes (Bernstein et al. 1987, chapter 7)",
        anomaly: "lost write after power failure",
    },
    Planted {
        mutant: Mutant::AbortInDoubt,
        name: "abort-in-doubt",
        breaks: "a participant that voted yes waits indefinitely for the decision (Bernstein et al. 1987, \
             chapter 7)",
        anomaly: "lost write, partial transaction",
    },
    Planted {
        mutant: Mutant::DecisionForgotten,
        name: "decision-forgotten",
        breaks: "a coordinator remembers a commit until all participants know of it (Bernstein et al. 1987, \
             chapter 7)",
        anomaly: "lost write",
    },
    Planted {
        mutant: Mutant::EarlyRelease,
        name: "early-release",
        breaks: "locks are held until the transaction is decided (strict two-phase locking)",
        anomaly: "stale read, lost update",
    },
    Planted {
        mutant: Mutant::CommitDespiteNo,
        name: "commit-despite-no",
        breaks: "a single no vote aborts the transaction (Bernstein et al. 1987, chapter 7, AC3)",
        anomaly: "partial transaction",
    },
    Planted {
        mutant: Mutant::AnswerBeforeDecision,
        name: "answer-before-decision",
        breaks: "the commit decision is on disk before it is announced (Gray 1978)",
        anomaly: "lost write",
    },
    Planted {
        mutant: Mutant::LocksForgotten,
        name: "locks-forgotten",
        breaks: "a participant that restarts in doubt reacquires its locks (Gray 1978)",
        anomaly: "stale read, lost update",
    },
    Planted {
        mutant: Mutant::RejoinsTooSoon,
        name: "rejoins-too-soon",
        breaks: "a recovering 3PC participant asks for the decision and never decides alone (Skeen 1981)",
        anomaly: "lost write without any partition",
    },
];

describe_mutants!(Mutant, MUTANTS);
