//! The faults and options that detect the planted bugs of the atomic commit protocols.

use splitbrain_commit::Mutant;

use crate::system::{MutantInfo, Venue};

/// Frequent partitions, each with many writes in flight.
const MANY_WRITES: &[&str] = &[
    "--concurrency=200",
    "--fault-time=300ms-1s",
    "--fault-gap=200ms-500ms",
];
/// High contention on every key.
const FEW_KEYS: &[&str] = &["--keys=3"];
/// Transfers span accounts on two nodes, so a partial transfer changes the total.
const BANK: &[&str] = &["--workload=bank"];
/// Without partitions, 3PC has the guarantees of 2PC and is checked against the same claim.
const AS_TWO_PHASES: &[&str] = &["--read-mode=locked", "--consistency=linearizable"];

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
