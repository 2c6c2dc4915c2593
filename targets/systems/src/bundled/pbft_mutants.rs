//! The faults and options that detect the planted bugs of Practical Byzantine Fault Tolerance.

use splitbrain_pbft::Mutant;

use crate::system::{MutantInfo, Venue};

/// The smallest cluster that tolerates a Byzantine node, so that every node matters.
const FOUR_NODES: &[&str] = &["--nodes=4"];

const fn simulator(mutant: Mutant, nemesis: &'static str) -> MutantInfo {
    MutantInfo::of(mutant.info(), Venue::Simulator, nemesis, FOUR_NODES)
}

pub(crate) const MUTANTS: &[MutantInfo] = &[
    simulator(Mutant::PreparedByTwoF, "partition,traitor"),
    simulator(Mutant::QuorumOfFPlusOne, "partition,traitor"),
    simulator(Mutant::VotesCountedTwice, "partition,traitor"),
    simulator(Mutant::PreparedLeftOut, "partition,kill"),
    simulator(Mutant::PreparedForgotten, "kill"),
    simulator(Mutant::FirstAnswerBelieved, "traitor"),
    simulator(Mutant::RequestNotChecked, "traitor"),
    simulator(Mutant::StateNotChecked, "partition,kill,traitor"),
    simulator(Mutant::LocalReadAfterRestart, "kill"),
];
