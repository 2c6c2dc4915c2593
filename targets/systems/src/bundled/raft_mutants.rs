//! The faults and options that detect Raft's planted bugs.

use splitbrain_raft::Mutant;

use crate::system::{MutantInfo, Venue};

/// Frequent snapshots, so that restarted nodes and slow followers use them. Many keys, so that lost data is not
/// overwritten immediately.
const FREQUENT_SNAPSHOTS: &[&str] = &[
    "--option=snapshot-threshold-entries=200",
    "--option=snapshot-trailing-entries=20",
    "--keys=1000",
];
/// Many elections while a node still lags. Many keys, so that a lost write is not overwritten immediately.
const SHORT_FAULTS: &[&str] = &["--fault-time=300ms-1s", "--fault-gap=100ms-400ms", "--keys=1000"];
/// Frequent power failures in the smallest cluster, so that a majority loses power at once. Many keys, so that a lost
/// write is not overwritten immediately.
const SHORT_POWER_FAILURES: &[&str] = &[
    "--nodes=3",
    "--fault-time=300ms-1s",
    "--fault-gap=100ms-400ms",
    "--keys=1000",
];
/// A partitioned follower catches up from the log instead of a snapshot. Many keys, so that its stale entries are not
/// overwritten immediately.
const NO_SNAPSHOTS: &[&str] = &["--option=snapshot-threshold-entries=4000000000", "--keys=1000"];
/// Mostly read-index reads and few writes, so that a new leader has no entry from its own term for some time.
const MOSTLY_READ_INDEX: &[&str] = &[
    "--read-mode=read-index,follower-read-index",
    "--concurrency=60",
    "--mix=read=90,write=10",
    "--keys=3",
];

const fn processes(mutant: Mutant, nemesis: &'static str, args: &'static [&'static str]) -> MutantInfo {
    MutantInfo::of(mutant.info(), Venue::Processes, nemesis, args)
}

const fn simulator(mutant: Mutant, nemesis: &'static str) -> MutantInfo {
    MutantInfo::of(mutant.info(), Venue::Simulator, nemesis, &[])
}

pub(crate) const MUTANTS: &[MutantInfo] = &[
    simulator(Mutant::VoteNotPersisted, "kill"),
    simulator(Mutant::TermNotPersisted, "kill"),
    processes(Mutant::VoteWithoutLogCheck, "partition,kill", SHORT_FAULTS),
    simulator(Mutant::CommitOlderTerm, "partition,clock,reconfigure"),
    processes(Mutant::ConflictNotTruncated, "partition", NO_SNAPSHOTS),
    processes(Mutant::MajorityAsHalf, "partition", &[]),
    processes(Mutant::AnswerBeforeCommit, "partition", &[]),
    processes(Mutant::ApplyBeforeCommit, "partition", &[]),
    processes(Mutant::ReadIndexWithoutHeartbeat, "partition", &[]),
    processes(
        Mutant::ReadIndexWithoutOwnTerm,
        "partition,kill",
        MOSTLY_READ_INDEX,
    ),
    processes(Mutant::FollowerReadWithoutWait, "partition", &[]),
    processes(Mutant::SnapshotForgetsLast, "kill", FREQUENT_SNAPSHOTS),
    processes(Mutant::SnapshotNotRestored, "partition", FREQUENT_SNAPSHOTS),
    processes(Mutant::LocalReadAfterRestart, "kill", &[]),
    simulator(Mutant::LeaseIgnoresDrift, "partition,clock"),
    processes(Mutant::AckBeforeSync, "power", SHORT_POWER_FAILURES),
    simulator(Mutant::ChangeWithoutJoint, "partition,reconfigure"),
    processes(Mutant::ConflictNotProbed, "partition", NO_SNAPSHOTS),
    simulator(Mutant::PreVoteCounted, "partition,kill"),
    simulator(Mutant::ReadIndexOfOldRound, "partition,pause"),
    simulator(Mutant::OverwriteNotReplayed, "partition,kill"),
];
