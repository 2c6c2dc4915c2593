//! Mutants of the store, each with a bug that is specific to this kind of service.

use splitbrain_consensus::{MutantDescription, describe_mutants};

/// A mutant: a deliberately injected bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// A watch that finds several revisions leaves out the first.
    WatchSkipsRevision,
    /// A key that was deleted, and put again with another lease, stays attached to the first lease.
    LeaseKeepsKey,
    /// A transaction evaluates its conditions at the previous revision.
    CompareOlder,
    /// A put of an unchanged value creates no revision.
    EqualPutWithoutRevision,
    /// A range with an end leaves out its last key.
    RangeMissesLast,
}

/// All mutants.
pub const MUTANTS: &[MutantDescription<Mutant>] = &[
    MutantDescription {
        mutant: Mutant::WatchSkipsRevision,
        name: "watch-skips-revision",
        breaks: "a watch delivers every revision from its start revision onward",
        anomaly: "missed change",
    },
    MutantDescription {
        mutant: Mutant::LeaseKeepsKey,
        name: "lease-keeps-key",
        breaks: "an expiring lease deletes only its current keys, not keys that it once had",
        anomaly: "two holders at once",
    },
    MutantDescription {
        mutant: Mutant::CompareOlder,
        name: "compare-older",
        breaks: "a transaction compares and updates the same state atomically",
        anomaly: "lost increment",
    },
    MutantDescription {
        mutant: Mutant::EqualPutWithoutRevision,
        name: "equal-put-without-revision",
        breaks: "every put has its own revision",
        anomaly: "duplicate id",
    },
    MutantDescription {
        mutant: Mutant::RangeMissesLast,
        name: "range-misses-last",
        breaks: "a range returns every key before its end",
        anomaly: "lost element",
    },
];

describe_mutants!(Mutant, MUTANTS);
