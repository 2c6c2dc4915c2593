//! How the planted bugs of the stores without a leader are best caught.

use splitbrain_quorum::Mutant;

use crate::system::{MutantInfo, Venue};

const fn simulator(mutant: Mutant, nemesis: &'static str) -> MutantInfo {
    MutantInfo::of(mutant.info(), Venue::Simulator, nemesis, &[])
}

pub(crate) const MUTANTS: &[MutantInfo] = &[
    simulator(Mutant::AckBeforeQuorum, "partition"),
    simulator(Mutant::VersionWithoutAsking, "partition"),
    simulator(Mutant::AtomicWithoutWaiting, "partition"),
    simulator(Mutant::FirstInsteadOfLatest, "partition"),
    simulator(Mutant::OlderReplacesNewer, "partition"),
    simulator(Mutant::VersionReused, "partition,kill"),
    simulator(Mutant::AckBeforeSync, "kill"),
];

/// Those that break what writing all and reading one promises.
pub(crate) const MUTANTS_OF_WARO: &[MutantInfo] = &[
    simulator(Mutant::AckBeforeQuorum, "partition"),
    simulator(Mutant::OlderReplacesNewer, "partition"),
    simulator(Mutant::AckBeforeSync, "kill"),
];
