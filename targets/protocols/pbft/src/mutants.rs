//! Mutants: deliberate bugs, selected at run time, that each break one rule of the protocol. A harness that misses one
//! would miss the same bug in a real system.

use splitbrain_consensus::{MutantDescription, describe_mutants};

/// A deliberate bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// A value is prepared with 2f votes, including the primary's.
    PreparedByTwoF,
    /// A quorum is f + 1 replicas.
    QuorumOfFPlusOne,
    /// Duplicate votes are counted.
    VotesCountedTwice,
    /// View-change messages omit the prepared requests.
    PreparedLeftOut,
    /// A restart loses the set of prepared requests.
    PreparedForgotten,
    /// The client accepts the first reply.
    FirstAnswerBelieved,
    /// Backups accept a pre-prepare without authenticating its request.
    RequestNotChecked,
    /// State transfer trusts a single replica.
    StateNotChecked,
    /// A restarted replica serves local reads before it has caught up.
    LocalReadAfterRestart,
}

/// All mutants.
pub const MUTANTS: &[MutantDescription<Mutant>] = &[
    MutantDescription {
        mutant: Mutant::PreparedByTwoF,
        name: "prepared-by-2f",
        breaks: "a request is prepared when 2f backups agree with the pre-prepare: 2f + 1 nodes in all (OSDI 1999, §4.2)",
        anomaly: "different values prepared at one sequence number: no later view can start",
    },
    MutantDescription {
        mutant: Mutant::QuorumOfFPlusOne,
        name: "quorum-of-f-plus-1",
        breaks: "any two quorums share an honest node, so a quorum has 2f + 1 (OSDI 1999, §4.2)",
        anomaly: "two values at one sequence number: divergent replicas, lost write",
    },
    MutantDescription {
        mutant: Mutant::VotesCountedTwice,
        name: "votes-counted-twice",
        breaks: "the messages of a quorum come from different replicas (OSDI 1999, §4.2)",
        anomaly: "two values at one sequence number: divergent replicas, lost write",
    },
    MutantDescription {
        mutant: Mutant::PreparedLeftOut,
        name: "prepared-left-out",
        breaks: "a view-change message has everything that was prepared since the last stable checkpoint (OSDI 1999, §4.4)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::PreparedForgotten,
        name: "prepared-forgotten",
        breaks: "a replica that restarts is honest only if it remembers the messages that it has sent (TOCS \
             2002, §4)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::FirstAnswerBelieved,
        name: "first-answer-believed",
        breaks: "a client waits for f + 1 matching replies, since f may be forged (OSDI 1999, §4.1)",
        anomaly: "stale read, or the response to another request",
    },
    MutantDescription {
        mutant: Mutant::RequestNotChecked,
        name: "request-not-checked",
        breaks: "a backup accepts only requests that a client has made (OSDI 1999, §4.2)",
        anomaly: "read of a value that no client wrote",
    },
    MutantDescription {
        mutant: Mutant::StateNotChecked,
        name: "state-not-checked",
        breaks: "a replica that is too far behind fetches a state that f + 1 others vouch for (OSDI 1999, §4.3)",
        anomaly: "divergent replicas, lost write",
    },
    MutantDescription {
        mutant: Mutant::LocalReadAfterRestart,
        name: "local-read-after-restart",
        breaks: "local reads are monotonic at each node, even across restarts (the claim of local)",
        anomaly: "non-monotonic reads at a node",
    },
];

describe_mutants!(Mutant, MUTANTS);
