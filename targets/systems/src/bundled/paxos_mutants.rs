//! The faults and options that detect the planted bugs of Paxos.

use splitbrain_paxos::Mutant;

use crate::system::{MutantInfo, Venue};

/// With a quorum of two, a fault on a single node is visible.
const THREE_NODES: &[&str] = &["--nodes=3"];

const fn simulator(mutant: Mutant, nemesis: &'static str) -> MutantInfo {
    MutantInfo::of(mutant.info(), Venue::Simulator, nemesis, THREE_NODES)
}

pub(crate) const MUTANTS: &[MutantInfo] = &[
    simulator(Mutant::PromiseForgotten, "partition,kill,pause"),
    simulator(Mutant::AcceptanceForgotten, "kill"),
    simulator(Mutant::AcceptedBeforeSync, "kill"),
    simulator(Mutant::AcceptsBelowPromise, "partition,kill,pause"),
    simulator(Mutant::BallotsShared, "partition,kill"),
    simulator(Mutant::AcceptedIgnored, "partition,kill"),
    simulator(Mutant::FirstAcceptedTaken, "partition,kill"),
    simulator(Mutant::GapNotFilled, "partition"),
    simulator(Mutant::MajorityAsHalf, "partition"),
    simulator(Mutant::AnswerBeforeChosen, "partition"),
    simulator(Mutant::AnyBallotChosen, "partition,kill"),
    simulator(Mutant::AppliedOutOfOrder, "partition"),
    simulator(Mutant::SnapshotForgetsLast, "kill"),
    simulator(Mutant::LocalReadAfterRestart, "kill"),
];
