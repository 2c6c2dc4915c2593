//! The mutants of `scripts/hunt-benchmark`, each modeled on a published bug. Half of them are held out, so do not read
//! this file while you work on the search.
//!
//! The released `Mutant` and `Options` cannot grow, so a node selects these when it starts.

use splitbrain_consensus::{MutantDescription, Setup, Time, UnknownMutant, describe_mutants};

use crate::message::Record;
use crate::{Options, Raft};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BenchmarkMutant {
    /// A transfer waits for its target without a timeout. If the leader is deposed meanwhile, the transfer is still in
    /// progress when it leads again (hashicorp/raft#696).
    TransferOutlivesTerm,
    /// In elections, a log without entries after its snapshot has the last term 0 (eBay/NuRaft#668, RedisLabs/raft#14).
    CompactedLogHasNoTerm,
    /// A leader keeps its lease after it has sent `TimeoutNow` (tikv/tikv#1593).
    LeaseSurvivesTransfer,
    /// A follower keeps its own configuration when it installs the leader's snapshot (scylladb/scylladb#9551,
    /// databendlabs/openraft#1808).
    SnapshotKeepsOldMembers,
    /// A leader that loses its quorum reports its uncommitted writes as definite failures (RedisLabs/redisraft#23).
    PendingWritesRejected,
    /// A node does not respond to the leader of an earlier term. With pre-vote, nothing else makes its term known
    /// (etcd-io/etcd#8501).
    OlderLeaderIgnored,
    /// A follower resets its log on disk before it stores the leader's snapshot, and cannot start after a crash in
    /// between (RedisLabs/redisraft#43).
    LogResetBeforeSnapshot,
    /// Learners count toward the quorum that confirms a lease or a read (hashicorp/raft#308).
    LearnersConfirmReads,
    /// A leader does not notice that a transfer of a snapshot has failed, and sends that follower only heartbeats from
    /// then on (etcd-io/etcd#10225, dgraph-io/dgraph#2707).
    SnapshotNotRetried,
    /// A leader that has been removed commits its pending entries without a quorum (hashicorp/raft#79).
    RemovedLeaderCommits,
    /// A node retries its pending writes when the leader's snapshot replaces their entries, although the snapshot can
    /// contain them (databendlabs/openraft#2095).
    PurgedWritesRetried,
    /// A leader resumes its term after a restart, although it can have lost entries that it has already replicated
    /// (databendlabs/openraft#1385).
    LeaderResumesTerm,
}

const MUTANTS: &[MutantDescription<BenchmarkMutant>] = &[
    MutantDescription {
        mutant: BenchmarkMutant::TransferOutlivesTerm,
        name: "transfer-outlives-term",
        breaks: "a leadership transfer ends with the term (thesis §3.10)",
        anomaly: "a leader that rejects all writes",
    },
    MutantDescription {
        mutant: BenchmarkMutant::CompactedLogHasNoTerm,
        name: "compacted-log-has-no-term",
        breaks: "a snapshot's last term stands for the entries that it replaces (§7)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: BenchmarkMutant::LeaseSurvivesTransfer,
        name: "lease-survives-transfer",
        breaks: "a leader gives up its lease before it transfers leadership (thesis §6.4.1)",
        anomaly: "stale lease read",
    },
    MutantDescription {
        mutant: BenchmarkMutant::SnapshotKeepsOldMembers,
        name: "snapshot-keeps-old-members",
        breaks: "a follower loads the configuration of a snapshot (figure 13, step 8)",
        anomaly: "two leaders that both commit: stale read, lost write",
    },
    MutantDescription {
        mutant: BenchmarkMutant::PendingWritesRejected,
        name: "pending-writes-rejected",
        breaks: "an uncommitted entry can still be committed in a later term (§5.4.2)",
        anomaly: "read of a failed write",
    },
    MutantDescription {
        mutant: BenchmarkMutant::OlderLeaderIgnored,
        name: "older-leader-ignored",
        breaks: "a request of an earlier term is rejected with the current term (§5.1)",
        anomaly: "a node that never rejoins",
    },
    MutantDescription {
        mutant: BenchmarkMutant::LogResetBeforeSnapshot,
        name: "log-reset-before-snapshot",
        breaks: "a snapshot is on stable storage before the log is discarded (figure 13, steps 5 and 7)",
        anomaly: "a node that never starts again",
    },
    MutantDescription {
        mutant: BenchmarkMutant::LearnersConfirmReads,
        name: "learners-confirm-reads",
        breaks: "only a majority of voters confirms leadership (thesis §4.2.1, §6.4)",
        anomaly: "stale read",
    },
    MutantDescription {
        mutant: BenchmarkMutant::SnapshotNotRetried,
        name: "snapshot-not-retried",
        breaks: "a leader retries a request until the follower responds (§5.5)",
        anomaly: "a follower that never catches up",
    },
    MutantDescription {
        mutant: BenchmarkMutant::RemovedLeaderCommits,
        name: "removed-leader-commits",
        breaks: "a leader that is being removed needs a majority of the new configuration (§6)",
        anomaly: "lost write",
    },
    MutantDescription {
        mutant: BenchmarkMutant::PurgedWritesRetried,
        name: "purged-writes-retried",
        breaks: "a command is applied at most once (§8)",
        anomaly: "a write that takes effect twice",
    },
    MutantDescription {
        mutant: BenchmarkMutant::LeaderResumesTerm,
        name: "leader-resumes-term",
        breaks: "a node starts as a follower (§5.2, figure 4)",
        anomaly: "divergent replicas, lost write",
    },
];

describe_mutants!(BenchmarkMutant, MUTANTS);

impl Raft {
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
