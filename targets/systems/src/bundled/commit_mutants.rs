//! How the planted bugs of atomic commitment are best caught.

use splitbrain_commit::Mutant;

use crate::system::{MutantInfo, Venue};

/// Many writes are on their way whenever a node is cut off, which is often.
const MANY_WRITES: &[&str] = &[
    "--concurrency=200",
    "--fault-time=300ms-1s",
    "--fault-gap=200ms-500ms",
];
/// Clients meet at every key.
const FEW_KEYS: &[&str] = &["--keys=3"];
/// Transfers are between accounts on two nodes, and half of one is missing money.
const BANK: &[&str] = &["--workload=bank"];
/// Without partitions 3PC is as good as 2PC, and held to the same.
const AS_TWO_PHASES: &[&str] = &["--read-mode=locked", "--claim=linearizable"];

const fn processes(mutant: Mutant, nemesis: &'static str, args: &'static [&'static str]) -> MutantInfo {
    MutantInfo::of(mutant.info(), Venue::Processes, nemesis, args)
}

const fn simulator(mutant: Mutant, nemesis: &'static str, args: &'static [&'static str]) -> MutantInfo {
    MutantInfo::of(mutant.info(), Venue::Simulator, nemesis, args)
}

pub(crate) const OF_TWO_PHASES: &[MutantInfo] = &[
    simulator(Mutant::VoteBeforeRedo, "kill", &[]),
    processes(Mutant::AbortInDoubt, "partition", MANY_WRITES),
    simulator(Mutant::DecisionForgotten, "partition,kill", &[]),
    processes(Mutant::EarlyRelease, "none", FEW_KEYS),
    processes(Mutant::CommitDespiteNo, "none", BANK),
    simulator(Mutant::AnswerBeforeDecision, "kill", &[]),
    simulator(Mutant::LocksForgotten, "kill", &[]),
];

pub(crate) const OF_THREE_PHASES: &[MutantInfo] = &[
    simulator(Mutant::VoteBeforeRedo, "kill", AS_TWO_PHASES),
    simulator(Mutant::EarlyRelease, "kill", AS_TWO_PHASES),
    simulator(Mutant::RejoinsTooSoon, "kill", AS_TWO_PHASES),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_planted_bug_has_a_way_to_be_caught() {
        let here = || OF_TWO_PHASES.iter().chain(OF_THREE_PHASES);
        for planted in splitbrain_commit::MUTANTS {
            assert!(
                here().any(|mutant| mutant.name == planted.name),
                "{}",
                planted.name
            );
        }
    }
}
