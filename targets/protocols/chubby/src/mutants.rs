//! Mutants: deliberate bugs, selected at run time, that each break one rule of Chubby. The mutants for sequencers are
//! in the service's objects.

use splitbrain_consensus::{MutantDescription, describe_mutants};

/// A deliberate bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// A write does not wait for its invalidations to be acknowledged.
    WriteBeforeInvalidation,
    /// A file may be cached while a write to it is in progress.
    CachedWhileWritten,
    /// A read result is cached although a later invalidation arrived before it.
    OvertakenAnswerCached,
    /// A library keeps using its cache after its session lease expires.
    CacheOutlivesSession,
    /// A library does not flush its cache on failover.
    FailOverIgnored,
    /// A new master ignores the existing sessions.
    SessionsForgotten,
    /// A master serves reads and extends sessions after its lease expires.
    MasterOutlivesLease,
    /// Leases are not shortened for clock drift.
    LeaseIgnoresDrift,
    /// A lock is granted again as soon as its holder has failed.
    NoLockDelay,
}

/// All mutants.
pub const MUTANTS: &[MutantDescription<Mutant>] = &[
    MutantDescription {
        mutant: Mutant::WriteBeforeInvalidation,
        name: "write-before-invalidation",
        breaks: "a write waits until every client that may cache the file has invalidated it (§2.7)",
        anomaly: "stale read from a cache",
    },
    MutantDescription {
        mutant: Mutant::CachedWhileWritten,
        name: "cached-while-written",
        breaks: "no client caches a file while a write to it is in progress (§2.7)",
        anomaly: "stale read from a cache",
    },
    MutantDescription {
        mutant: Mutant::OvertakenAnswerCached,
        name: "overtaken-answer-cached",
        breaks: "a value read before an invalidation is not cached after it (§2.7)",
        anomaly: "stale read from a cache",
    },
    MutantDescription {
        mutant: Mutant::CacheOutlivesSession,
        name: "cache-outlives-session",
        breaks: "a client whose lease has expired empties its cache (§2.8)",
        anomaly: "stale read by a partitioned client",
    },
    MutantDescription {
        mutant: Mutant::FailOverIgnored,
        name: "fail-over-ignored",
        breaks: "clients flush their caches when the master changes (§2.9)",
        anomaly: "stale read from a cache unknown to the master",
    },
    MutantDescription {
        mutant: Mutant::SessionsForgotten,
        name: "sessions-forgotten",
        breaks: "a new master waits until every session has acknowledged the failover or expired (§2.9)",
        anomaly: "stale read from a cache after a failover",
    },
    MutantDescription {
        mutant: Mutant::MasterOutlivesLease,
        name: "master-outlives-lease",
        breaks: "a master without a lease serves no reads and extends no sessions (§2.2)",
        anomaly: "stale read at a deposed master",
    },
    MutantDescription {
        mutant: Mutant::LeaseIgnoresDrift,
        name: "lease-ignores-drift",
        breaks: "a lease holder allows for the drift of both clocks (§2.8)",
        anomaly: "stale read near the end of a lease",
    },
    MutantDescription {
        mutant: Mutant::NoLockDelay,
        name: "no-lock-delay",
        breaks: "a lock whose holder has failed is not granted again until a delay has passed (§2.4)",
        anomaly: "lost update under the lock",
    },
];

describe_mutants!(Mutant, MUTANTS);
