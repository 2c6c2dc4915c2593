//! The planted bugs. Each breaks one rule that the promises of Chubby rest on, and is chosen at run time. Those of its locks' sequencers are
//! planted into the service's objects.

use splitbrain_consensus::{Planted, describe_mutants};

/// A planted bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mutant {
    /// A write takes effect while clients may still have the old file in their caches.
    WriteBeforeInvalidation,
    /// A file may be cached anew while a write of it is under way.
    CachedWhileWritten,
    /// An answer is cached though an invalidation has overtaken it.
    OvertakenAnswerCached,
    /// A library goes on with its cache when its session's lease is over.
    CacheOutlivesSession,
    /// A library keeps its cache when it hears of another master.
    FailOverIgnored,
    /// A new master does not ask who has a session.
    SessionsForgotten,
    /// A master answers, and extends sessions, when its lease is over.
    MasterOutlivesLease,
    /// Leases are relied on to their end, as if all clocks ran alike.
    LeaseIgnoresDrift,
    /// A lock is given on as soon as its holder has failed.
    NoLockDelay,
}

/// All planted bugs.
pub const MUTANTS: &[Planted<Mutant>] = &[
    Planted {
        mutant: Mutant::WriteBeforeInvalidation,
        name: "write-before-invalidation",
        breaks: "a write waits until every client that may cache the file has invalidated it (§2.7)",
        anomaly: "stale read from a cache",
    },
    Planted {
        mutant: Mutant::CachedWhileWritten,
        name: "cached-while-written",
        breaks: "no client caches a file while a write to it is in progress (§2.7)",
        anomaly: "stale read from a cache",
    },
    Planted {
        mutant: Mutant::OvertakenAnswerCached,
        name: "overtaken-answer-cached",
        breaks: "a value read before an invalidation is not cached after it (§2.7)",
        anomaly: "stale read from a cache",
    },
    Planted {
        mutant: Mutant::CacheOutlivesSession,
        name: "cache-outlives-session",
        breaks: "a client whose lease has expired empties its cache (§2.8)",
        anomaly: "stale read by a partitioned client",
    },
    Planted {
        mutant: Mutant::FailOverIgnored,
        name: "fail-over-ignored",
        breaks: "clients flush their caches when the master changes (§2.9)",
        anomaly: "stale read from a cache unknown to the master",
    },
    Planted {
        mutant: Mutant::SessionsForgotten,
        name: "sessions-forgotten",
        breaks: "a new master waits until every session has acknowledged the failover or expired (§2.9)",
        anomaly: "stale read from a cache after a failover",
    },
    Planted {
        mutant: Mutant::MasterOutlivesLease,
        name: "master-outlives-lease",
        breaks: "a master without a lease serves no reads and extends no sessions (§2.2)",
        anomaly: "stale read at a deposed master",
    },
    Planted {
        mutant: Mutant::LeaseIgnoresDrift,
        name: "lease-ignores-drift",
        breaks: "a lease holder allows for the drift of both clocks (§2.8)",
        anomaly: "stale read near the end of a lease",
    },
    Planted {
        mutant: Mutant::NoLockDelay,
        name: "no-lock-delay",
        breaks: "a lock whose holder has failed is not granted again until a delay has passed (§2.4)",
        anomaly: "lost update under the lock",
    },
];

describe_mutants!(Mutant, MUTANTS);
