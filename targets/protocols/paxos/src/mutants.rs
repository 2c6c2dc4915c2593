//! Mutants: deliberate bugs that are enabled at run time. Each violates one rule that Paxos depends on. A
//! harness that misses a mutant would miss the same bug in a real system.

use splitbrain_consensus::{MutantDescription, describe_mutants};

/// A deliberate bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// An acceptor's promise to another node is lost on restart.
    PromiseForgotten,
    /// An acceptor's accepted values are lost on restart.
    AcceptanceForgotten,
    /// `Accepted` is sent before the value is durable.
    AcceptedBeforeSync,
    /// An acceptor accepts proposals with a lower ballot than it has promised.
    AcceptsBelowPromise,
    /// Two proposers may choose the same ballot.
    BallotsShared,
    /// A new leader ignores the accepted values that phase 1 reported.
    AcceptedIgnored,
    /// A new leader uses the first reported value instead of the one with the highest ballot.
    FirstAcceptedTaken,
    /// A new leader does not fill gaps with no-ops.
    GapNotFilled,
    /// Half of the members count as a majority.
    MajorityAsHalf,
    /// The leader applies a value and responds to the client before the value is chosen.
    AnswerBeforeChosen,
    /// A learner treats its accepted value as the chosen one, regardless of its ballot.
    AnyBallotChosen,
    /// A chosen slot is applied even if an earlier slot is not yet chosen.
    AppliedOutOfOrder,
    /// A snapshot lacks the last slot that it claims to contain.
    SnapshotForgetsLast,
    /// A restarted node serves local reads before it has reapplied its log.
    LocalReadAfterRestart,
}

/// All mutants.
pub const MUTANTS: &[MutantDescription<Mutant>] = &[
    MutantDescription {
        mutant: Mutant::PromiseForgotten,
        name: "promise-forgotten",
        breaks: "an acceptor remembers its promise even if it fails and restarts (Paxos Made Simple, §2.2)",
        anomaly: "two values chosen in one slot: divergent replicas, lost write",
    },
    MutantDescription {
        mutant: Mutant::AcceptanceForgotten,
        name: "acceptance-forgotten",
        breaks: "an acceptor remembers what it accepted even if it fails and restarts (Paxos Made Simple, §2.2)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::AcceptedBeforeSync,
        name: "accepted-before-sync",
        breaks: "an acceptor records its response in stable storage before it sends it (Paxos Made Simple, §2.5)",
        anomaly: "lost write after power failure",
    },
    MutantDescription {
        mutant: Mutant::AcceptsBelowPromise,
        name: "accepts-below-promise",
        breaks: "an acceptor that has promised a ballot rejects proposals from earlier ballots (Paxos Made \
             Simple, §2.2)",
        anomaly: "two values chosen in one slot: divergent replicas, lost write",
    },
    MutantDescription {
        mutant: Mutant::BallotsShared,
        name: "ballots-shared",
        breaks: "proposers choose their numbers from disjoint sets (Paxos Made Simple, §2.5)",
        anomaly: "two leaders in one ballot",
    },
    MutantDescription {
        mutant: Mutant::AcceptedIgnored,
        name: "accepted-ignored",
        breaks: "if a majority reports an accepted value, no other value is proposed (Paxos Made Simple, §2.2)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::FirstAcceptedTaken,
        name: "first-accepted-taken",
        breaks: "the proposer picks the reported value with the highest ballot (Paxos Made Simple, §2.2)",
        anomaly: "two values chosen in one slot: divergent replicas, lost write",
    },
    MutantDescription {
        mutant: Mutant::GapNotFilled,
        name: "gap-not-filled",
        breaks: "a new leader fills gaps with no-ops so that later slots can be applied (Paxos Made Simple, §3)",
        anomaly: "the state machine stalls",
    },
    MutantDescription {
        mutant: Mutant::MajorityAsHalf,
        name: "majority-as-half",
        breaks: "any two majorities share an acceptor (Paxos Made Simple, §2.2)",
        anomaly: "two leaders that both decide: stale read, lost write",
    },
    MutantDescription {
        mutant: Mutant::AnswerBeforeChosen,
        name: "answer-before-chosen",
        breaks: "a value is chosen only when a majority has accepted it (Paxos Made Simple, §2.1)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::AnyBallotChosen,
        name: "any-ballot-chosen",
        breaks: "a learner never learns that a value is chosen unless it is (Paxos Made Simple, §2.1)",
        anomaly: "read of an uncommitted write, divergent replicas",
    },
    MutantDescription {
        mutant: Mutant::AppliedOutOfOrder,
        name: "applied-out-of-order",
        breaks: "all servers execute the same commands in slot order (Paxos Made Simple, §3)",
        anomaly: "divergent replicas",
    },
    MutantDescription {
        mutant: Mutant::SnapshotForgetsLast,
        name: "snapshot-forgets-last",
        breaks: "a snapshot covers every slot up to its own (Paxos Made Live)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::LocalReadAfterRestart,
        name: "local-read-after-restart",
        breaks: "local reads are monotonic at each node, even across restarts (the claim of local)",
        anomaly: "non-monotonic reads at a node",
    },
];

describe_mutants!(Mutant, MUTANTS);
