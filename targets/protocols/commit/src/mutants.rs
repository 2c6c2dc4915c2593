//! Mutants: deliberate bugs, selected at run time, that each break one rule of atomic commitment. A harness that misses
//! one would miss the same bug in a real system.

use splitbrain_consensus::{MutantDescription, describe_mutants};

/// A deliberate bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// A participant votes yes before its redo record is on disk.
    VoteBeforeRedo,
    /// An in-doubt participant aborts on timeout.
    AbortInDoubt,
    /// A coordinator loses its decisions on restart.
    DecisionForgotten,
    /// A participant releases its locks when it votes.
    EarlyRelease,
    /// The coordinator counts no votes as yes votes.
    CommitDespiteNo,
    /// The coordinator responds to the client before the decision is durable.
    AnswerBeforeDecision,
    /// A restarted participant does not reacquire the locks of in-doubt transactions.
    LocksForgotten,
    /// A participant that restarts in doubt decides with whichever nodes respond, as if it had never failed.
    RejoinsTooSoon,
}

/// All mutants.
pub const MUTANTS: &[MutantDescription<Mutant>] = &[
    MutantDescription {
        mutant: Mutant::VoteBeforeRedo,
        name: "vote-before-redo",
        breaks: "a participant's redo record is on disk before it votes yes (Bernstein et al. 1987, chapter 7)",
        anomaly: "lost write after power failure",
    },
    MutantDescription {
        mutant: Mutant::AbortInDoubt,
        name: "abort-in-doubt",
        breaks: "a participant that voted yes waits indefinitely for the decision (Bernstein et al. 1987, \
             chapter 7)",
        anomaly: "lost write, partial transaction",
    },
    MutantDescription {
        mutant: Mutant::DecisionForgotten,
        name: "decision-forgotten",
        breaks: "a coordinator remembers a commit until all participants know of it (Bernstein et al. 1987, \
             chapter 7)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::EarlyRelease,
        name: "early-release",
        breaks: "locks are held until the transaction is decided (strict two-phase locking)",
        anomaly: "stale read, lost update",
    },
    MutantDescription {
        mutant: Mutant::CommitDespiteNo,
        name: "commit-despite-no",
        breaks: "a single no vote aborts the transaction (Bernstein et al. 1987, chapter 7, AC3)",
        anomaly: "partial transaction",
    },
    MutantDescription {
        mutant: Mutant::AnswerBeforeDecision,
        name: "answer-before-decision",
        breaks: "the commit decision is on disk before it is announced (Gray 1978)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::LocksForgotten,
        name: "locks-forgotten",
        breaks: "a participant that restarts in doubt reacquires its locks (Gray 1978)",
        anomaly: "stale read, lost update",
    },
    MutantDescription {
        mutant: Mutant::RejoinsTooSoon,
        name: "rejoins-too-soon",
        breaks: "a recovering 3PC participant asks for the decision and never decides alone (Skeen 1981)",
        anomaly: "lost write without any partition",
    },
];

describe_mutants!(Mutant, MUTANTS);
