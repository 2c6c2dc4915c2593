//! The faults and options that detect Chubby's planted bugs.

use splitbrain_chubby::Mutant;

use crate::system::{MutantInfo, Venue};

const CACHED: &[&str] = &["--read-mode=cached"];
/// With five nodes, a node can be partitioned together with its master while a majority continues.
const CACHED_OF_FIVE: &[&str] = &["--read-mode=cached", "--nodes=5"];
const MASTER: &[&str] = &["--read-mode=master"];
/// The simulator requires at least one fault. This one has no effect, because the membership of a cell is fixed.
const HARMLESS: &str = "reconfigure";
/// A lock without sequencers. The unmodified system is checked against the same claim, and satisfies it if only
/// clients fail.
const UNFENCED: &[&str] = &["--workload=unfenced-lock", "--consistency=own-rule"];

const fn simulator(mutant: Mutant, nemesis: &'static str, args: &'static [&'static str]) -> MutantInfo {
    MutantInfo::of(mutant.info(), Venue::Simulator, nemesis, args)
}

pub(crate) const MUTANTS: &[MutantInfo] = &[
    simulator(Mutant::WriteBeforeInvalidation, "partition", CACHED),
    simulator(Mutant::CachedWhileWritten, "partition", CACHED),
    simulator(Mutant::OvertakenAnswerCached, "partition", CACHED),
    simulator(Mutant::CacheOutlivesSession, "partition", CACHED),
    simulator(Mutant::FailOverIgnored, "partition,kill", CACHED),
    simulator(Mutant::SessionsForgotten, "partition,kill", CACHED_OF_FIVE),
    simulator(Mutant::MasterOutlivesLease, "partition", MASTER),
    simulator(Mutant::LeaseIgnoresDrift, "partition,clock", CACHED),
    simulator(Mutant::NoLockDelay, HARMLESS, UNFENCED),
];
