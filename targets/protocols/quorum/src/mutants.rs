//! Mutants: deliberate bugs, selected at run time, that each break one rule of the protocol.

use splitbrain_consensus::{MutantDescription, describe_mutants};

/// A deliberate bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// A write is acknowledged when one replica has it.
    AckBeforeQuorum,
    /// A write skips the query phase and derives its version from the coordinator's own copy.
    VersionWithoutAsking,
    /// An atomic read returns before its write-back completes.
    AtomicWithoutWaiting,
    /// A read returns the first of R responses instead of the latest.
    FirstInsteadOfLatest,
    /// A replica keeps the value that arrived last instead of the highest version.
    OlderReplacesNewer,
    /// Versions omit the writer's incarnation.
    VersionReused,
    /// A replica acknowledges and exposes a value before it is durable.
    AckBeforeSync,
}

/// All mutants.
pub const MUTANTS: &[MutantDescription<Mutant>] = &[
    MutantDescription {
        mutant: Mutant::AckBeforeQuorum,
        name: "ack-before-quorum",
        breaks: "a write returns when W replicas have it (Gifford 1979)",
        anomaly: "stale read, or a write lost with the one node that has it",
    },
    MutantDescription {
        mutant: Mutant::VersionWithoutAsking,
        name: "version-without-asking",
        breaks: "a writer asks R replicas for their versions and picks a higher one (Gifford 1979)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::AtomicWithoutWaiting,
        name: "atomic-without-waiting",
        breaks: "a reader returns a value when W replicas have it (ABD 1995)",
        anomaly: "a read of the new value, then a read of the old one",
    },
    MutantDescription {
        mutant: Mutant::FirstInsteadOfLatest,
        name: "first-instead-of-latest",
        breaks: "a reader returns the latest of the R responses (Gifford 1979)",
        anomaly: "stale read",
    },
    MutantDescription {
        mutant: Mutant::OlderReplacesNewer,
        name: "older-replaces-newer",
        breaks: "a replica keeps the higher version, regardless of arrival order (ABD 1995)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: Mutant::VersionReused,
        name: "version-reused",
        breaks: "no two writes to a key share a version, even across restarts of a node",
        anomaly: "two values with one version, on which replicas never converge",
    },
    MutantDescription {
        mutant: Mutant::AckBeforeSync,
        name: "ack-before-sync",
        breaks: "a replica acknowledges a write only once it is on disk",
        anomaly: "lost write after power failure",
    },
];

describe_mutants!(Mutant, MUTANTS);
