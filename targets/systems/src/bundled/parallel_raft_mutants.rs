//! The faults and options that detect ParallelRaft's planted bugs.

use splitbrain_parallel_raft::Mutant;

use crate::system::{MutantInfo, Venue};

/// With a quorum of two, a fault on a single node is visible.
const THREE_NODES: &[&str] = &["--nodes=3"];

const fn simulator(mutant: Mutant, nemesis: &'static str) -> MutantInfo {
    MutantInfo::of(mutant.info(), Venue::Simulator, nemesis, THREE_NODES)
}

pub(crate) const MUTANTS: &[MutantInfo] = &[
    simulator(Mutant::VoteForgotten, "partition,kill"),
    simulator(Mutant::AckBeforeSync, "kill"),
    simulator(Mutant::MajorityAsHalf, "partition"),
    simulator(Mutant::AnswerBeforeCommit, "partition"),
    simulator(Mutant::ConflictOvertaken, "partition"),
    simulator(Mutant::LookBehindTooShort, "partition"),
    simulator(Mutant::MergeForgetsTail, "partition,kill"),
    simulator(Mutant::HoleFilledBlindly, "partition,kill"),
    simulator(Mutant::GhostRevived, "partition,kill"),
    simulator(Mutant::SnapshotOvertaken, "partition,kill"),
    simulator(Mutant::ReadIndexUnconfirmed, "partition"),
    simulator(Mutant::ReadIndexIgnored, "partition"),
    simulator(Mutant::LocalReadAfterRestart, "kill"),
];
