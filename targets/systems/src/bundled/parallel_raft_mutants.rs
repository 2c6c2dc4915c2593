//! How the planted bugs of ParallelRaft are best caught.

use splitbrain_parallel_raft::Mutant;

use crate::system::{MutantInfo, Venue};

/// Where two nodes decide, what befalls one of them shows.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_planted_bug_has_a_way_to_be_caught() {
        let here: Vec<_> = MUTANTS.iter().map(|mutant| mutant.name).collect();
        let planted = splitbrain_parallel_raft::MUTANTS.iter();
        let planted: Vec<_> = planted.map(|info| info.name).collect();
        assert_eq!(here, planted);
    }
}
