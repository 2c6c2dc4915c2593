//! The faults that detect the planted bugs of the quorum stores.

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

/// The bugs that violate the guarantees of write all, read one.
pub(crate) const MUTANTS_OF_WARO: &[MutantInfo] = &[
    simulator(Mutant::AckBeforeQuorum, "partition"),
    simulator(Mutant::OlderReplacesNewer, "partition"),
    simulator(Mutant::AckBeforeSync, "kill"),
];
