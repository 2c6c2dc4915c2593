//! How the planted bugs of Paxos are best caught.

use splitbrain_paxos::Mutant;

use crate::system::{MutantInfo, Venue};

/// Where two nodes decide, what befalls one of them shows.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_planted_bug_has_a_way_to_be_caught() {
        let here: Vec<_> = MUTANTS.iter().map(|mutant| mutant.name).collect();
        let planted: Vec<_> = splitbrain_paxos::MUTANTS.iter().map(|info| info.name).collect();
        assert_eq!(here, planted);
    }
}
