//! The mutants of `scripts/hunt-benchmark`, each modeled on a published bug. Half of them are held out, so do not read
//! this file while you work on the search.
//!
//! The released `Mutant` and `Options` cannot grow, so a node selects these when it starts.

use splitbrain_consensus::{MutantDescription, Setup, Time, UnknownMutant, describe_mutants};

use crate::message::Record;
use crate::{Options, Zab};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BenchmarkMutant {
    /// A server omits the transactions of the last `Diff` that it received from those that it sends as a leader
    /// (ZOOKEEPER-4925).
    DiffNotForwarded,
    /// A learner adopts the zxid of a `Diff` before its transactions arrive, and reports it after an interrupted
    /// synchronization (ZOOKEEPER-2355).
    ZxidAdvancedBeforeDiff,
    /// A leader keeps its epoch although a learner has accepted a later one in failed attempts to lead (ZOOKEEPER-335).
    LaterEpochLockedOut,
    /// A learner stores the leader's snapshot before the current epoch, and cannot start after a crash in between
    /// (ZOOKEEPER-2354).
    SnapBeforeEpoch,
    /// A learner forgets at `NewLeader` which proposals of a `Diff` are outstanding, and crashes if one of them is
    /// committed before `UpToDate` (ZOOKEEPER-4394).
    CommitBeforeUpToDate,
    /// A learner loads a snapshot when it arrives, and stores it at `NewLeader`. After an interruption in between, it
    /// receives a `Diff` and never stores the snapshot (ZOOKEEPER-3642).
    InterruptedSnapKept,
}

const MUTANTS: &[MutantDescription<BenchmarkMutant>] = &[
    MutantDescription {
        mutant: BenchmarkMutant::DiffNotForwarded,
        name: "diff-not-forwarded",
        breaks: "a Diff contains every transaction that the learner lacks (DSN paper, phase 2)",
        anomaly: "divergent replicas, lost write",
    },
    MutantDescription {
        mutant: BenchmarkMutant::ZxidAdvancedBeforeDiff,
        name: "zxid-advanced-before-diff",
        breaks: "a learner reports the last zxid of its own history (DSN paper, phase 1)",
        anomaly: "divergent replicas, lost write",
    },
    MutantDescription {
        mutant: BenchmarkMutant::LaterEpochLockedOut,
        name: "later-epoch-locked-out",
        breaks: "a new epoch is later than any that its followers have accepted (DSN paper, phase 1)",
        anomaly: "a server that never rejoins",
    },
    MutantDescription {
        mutant: BenchmarkMutant::SnapBeforeEpoch,
        name: "snap-before-epoch",
        breaks: "the current epoch and the history are persisted atomically (DSN paper, phase 2)",
        anomaly: "a server that never starts again",
    },
    MutantDescription {
        mutant: BenchmarkMutant::CommitBeforeUpToDate,
        name: "commit-before-up-to-date",
        breaks: "a leader continues to commit while a learner synchronizes (DSN paper, phase 3)",
        anomaly: "a server that crashes when it rejoins",
    },
    MutantDescription {
        mutant: BenchmarkMutant::InterruptedSnapKept,
        name: "interrupted-snap-kept",
        breaks: "a learner reports only a history that is on stable storage (DSN paper, phase 1)",
        anomaly: "divergent replicas, lost write",
    },
];

describe_mutants!(BenchmarkMutant, MUTANTS);

impl Zab {
    /// Starts a node with a mutant of the benchmark for `splitbrain hunt`. The names can change in any release.
    ///
    /// # Errors
    /// If the benchmark has no mutant of this name.
    pub fn start_benchmark(
        mutant: &str,
        setup: Setup<Options>,
        records: Vec<Record>,
        now: Time,
    ) -> Result<Self, UnknownMutant> {
        Ok(Self::restore(setup, records, now, Some(mutant.parse()?)))
    }

    pub(crate) fn has(&self, mutant: BenchmarkMutant) -> bool {
        self.benchmark_mutant == Some(mutant)
    }

    /// Whether any mutant is enabled, so that invariants need not hold.
    pub(crate) fn is_mutated(&self) -> bool {
        self.options.mutant.is_some() || self.benchmark_mutant.is_some()
    }
}
