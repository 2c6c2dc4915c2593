//! The faults and options that detect ZAB's planted bugs.

use splitbrain_zab::Mutant;

use crate::system::{MutantInfo, Venue};

/// Each server has many pending writes when it is partitioned, and every cas reports the value that it found. A server
/// that rejoins is told to truncate its log instead of receiving a snapshot.
const MANY_CLIENTS: &[&str] = &[
    "--option=snapshot-threshold-txns=4000000000",
    "--keys=1000",
    "--concurrency=120",
    "--mix=read=40,write=30,cas=30",
];
/// With three servers, a fault on two of them lets the third decide the outcome.
const THREE_SERVERS: &[&str] = &["--nodes=3"];
/// Local reads add no log entries, and expose the writes that a server missed when it caught up without a snapshot.
const LOCAL_READS: &[&str] = &[
    "--option=snapshot-threshold-txns=4000000000",
    "--read-mode=local",
    "--keys=100",
];
/// Many keys, so that a lost write is not overwritten immediately.
const MANY_KEYS: &[&str] = &["--keys=1000"];
/// Frequent snapshots, so that slow followers use them. Many keys, so that lost data is not overwritten immediately.
const FREQUENT_SNAPSHOTS: &[&str] = &[
    "--option=snapshot-threshold-txns=200",
    "--option=snapshot-trailing-txns=20",
    "--keys=1000",
];
/// Without a leader change, `sync-local` reads are linearizable.
const STRICT_SYNC: &[&str] = &["--read-mode=sync-local", "--consistency=linearizable"];

/// Frequent elections in the smallest cluster.
const SHORT_KILLS: &[&str] = &["--nodes=3", "--fault-time=200ms-800ms", "--fault-gap=200ms-500ms"];

/// Clients move their sessions between servers.
const MOVING_CLIENTS: &[&str] = &["--move-every=200ms"];

const fn processes(mutant: Mutant, nemesis: &'static str, args: &'static [&'static str]) -> MutantInfo {
    MutantInfo::of(mutant.info(), Venue::Processes, nemesis, args)
}

const fn simulator(mutant: Mutant, nemesis: &'static str) -> MutantInfo {
    MutantInfo::of(mutant.info(), Venue::Simulator, nemesis, &[])
}

pub(crate) const MUTANTS: &[MutantInfo] = &[
    simulator(Mutant::CurrentEpochNotPersisted, "kill"),
    processes(Mutant::AcceptedEpochNotPersisted, "kill", SHORT_KILLS),
    processes(Mutant::TruncIgnored, "partition", MANY_CLIENTS),
    simulator(Mutant::ServesBeforeSynchronized, "partition,kill"),
    processes(Mutant::VotesByMyid, "partition,kill,pause", THREE_SERVERS),
    processes(Mutant::CommitWithoutQuorum, "partition", MANY_KEYS),
    processes(Mutant::CommitsOutOfOrder, "partition", &[]),
    // With real processes and power failures, 8 of 10 attempts detect it.
    simulator(Mutant::AckBeforeSync, "kill"),
    // With real processes, 2 of 3 attempts detect it: a partition rarely leaves the leader with an observer and no
    // other voter.
    simulator(Mutant::ObserversCounted, "partition"),
    processes(Mutant::DiffSkipsOne, "partition,kill", LOCAL_READS),
    processes(Mutant::SnapLosesProposals, "partition", FREQUENT_SNAPSHOTS),
    processes(Mutant::SyncWithoutFlush, "none", STRICT_SYNC),
    processes(Mutant::SessionWithoutZxidCheck, "partition", MOVING_CLIENTS),
    processes(Mutant::AnswerBeforeCommit, "partition", MANY_KEYS),
    simulator(Mutant::EpochBeforeHistory, "partition,kill"),
    simulator(Mutant::NewLeaderAckedEarly, "partition,kill"),
    simulator(Mutant::TruncNotPersisted, "partition,kill"),
    simulator(Mutant::SnapNotPersisted, "partition,kill"),
];
