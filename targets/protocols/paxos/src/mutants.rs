//! The planted bugs. Each breaks one rule that Paxos rests on, and is chosen at run time. A harness that misses one of them
//! would miss the same mistake in a real system.

use splitbrain_consensus::{Planted, describe_mutants};

/// A planted bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// What an acceptor promised to another node is forgotten by a restart.
    PromiseForgotten,
    /// What an acceptor accepted is forgotten by a restart.
    AcceptanceForgotten,
    /// An acceptance is told before it is on disk.
    AcceptedBeforeSync,
    /// An acceptor accepts values of earlier ballots than it has promised.
    AcceptsBelowPromise,
    /// Two proposers may choose the same ballot.
    BallotsShared,
    /// A new leader proposes what it likes where something was accepted.
    AcceptedIgnored,
    /// A new leader takes the first accepted value that it hears of, and not that of the highest ballot.
    FirstAcceptedTaken,
    /// A new leader leaves slots empty in which nothing was accepted.
    GapNotFilled,
    /// Half of the members counts as a majority.
    MajorityAsHalf,
    /// The leader applies and answers what it has proposed, before it is chosen.
    AnswerBeforeChosen,
    /// A learner takes for chosen whatever it has accepted, of whatever ballot.
    AnyBallotChosen,
    /// A slot is applied when it is chosen, though one before it is not.
    AppliedOutOfOrder,
    /// A snapshot lacks the last slot that it claims to contain.
    SnapshotForgetsLast,
    /// A restarted node answers local reads before it has applied again what it had applied.
    LocalReadAfterRestart,
}

/// All planted bugs.
pub const MUTANTS: &[Planted<Mutant>] = &[
    Planted {
        mutant: Mutant::PromiseForgotten,
        name: "promise-forgotten",
        breaks: "an acceptor remembers its promise even if it fails and restarts (Paxos Made Simple, §2.2)",
        anomaly: "two values chosen in one slot: divergent replicas, lost write",
    },
    Planted {
        mutant: Mutant::AcceptanceForgotten,
        name: "acceptance-forgotten",
        breaks: "an acceptor remembers what it accepted even if it fails and restarts (Paxos Made Simple, §2.2)",
        anomaly: "lost write",
    },
    Planted {
        mutant: Mutant::AcceptedBeforeSync,
        name: "accepted-before-sync",
        breaks: "an acceptor records its response in stable storage before it sends it (Paxos Made Simple, §2.5)",
        anomaly: "lost write after power failure",
    },
    Planted {
        mutant: Mutant::AcceptsBelowPromise,
        name: "accepts-below-promise",
        breaks: "an acceptor that has promised a ballot rejects proposals from earlier ballots (Paxos Made \
             Simple, §2.2)",
        anomaly: "two values chosen in one slot: divergent replicas, lost write",
    },
    Planted {
        mutant: Mutant::BallotsShared,
        name: "ballots-shared",
        breaks: "proposers choose their numbers from disjoint sets (Paxos Made Simple, §2.5)",
        anomaly: "two leaders in one ballot",
    },
    Planted {
        mutant: Mutant::AcceptedIgnored,
        name: "accepted-ignored",
        breaks: "if a majority reports an accepted value, no other value is proposed (Paxos Made Simple, §2.2)",
        anomaly: "lost write",
    },
    Planted {
        mutant: Mutant::FirstAcceptedTaken,
        name: "first-accepted-taken",
        breaks: "the proposer picks the reported value with the highest ballot (Paxos Made Simple, §2.2)",
        anomaly: "two values chosen in one slot: divergent replicas, lost write",
    },
    Planted {
        mutant: Mutant::GapNotFilled,
        name: "gap-not-filled",
        breaks: "a new leader fills gaps with no-ops so that later slots can be applied (Paxos Made Simple, §3)",
        anomaly: "the state machine stalls",
    },
    Planted {
        mutant: Mutant::MajorityAsHalf,
        name: "majority-as-half",
        breaks: "any two majorities share an acceptor (Paxos Made Simple, §2.2)",
        anomaly: "two leaders that both decide: stale read, lost write",
    },
    Planted {
        mutant: Mutant::AnswerBeforeChosen,
        name: "answer-before-chosen",
        breaks: "a value is chosen only when a majority has accepted it (Paxos Made Simple, §2.1)",
        anomaly: "lost write",
    },
    Planted {
        mutant: Mutant::AnyBallotChosen,
        name: "any-ballot-chosen",
        breaks: "a learner never learns that a value is chosen unless it is (Paxos Made Simple, §2.1)",
        anomaly: "read of an uncommitted write, divergent replicas",
    },
    Planted {
        mutant: Mutant::AppliedOutOfOrder,
        name: "applied-out-of-order",
        breaks: "all servers execute the same commands in slot order (Paxos Made Simple, §3)",
        anomaly: "divergent replicas",
    },
    Planted {
        mutant: Mutant::SnapshotForgetsLast,
        name: "snapshot-forgets-last",
        breaks: "a snapshot covers every slot up to its own (Paxos Made Live)",
        anomaly: "lost write",
    },
    Planted {
        mutant: Mutant::LocalReadAfterRestart,
        name: "local-read-after-restart",
        breaks: "local reads are monotonic at each node, even across restarts (the claim of local)",
        anomaly: "non-monotonic reads at a node",
    },
];

describe_mutants!(Mutant, MUTANTS);
