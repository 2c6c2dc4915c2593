//! How the planted bugs of Chubby are best caught.

use splitbrain_chubby::Mutant;

use crate::system::{MutantInfo, Venue};

const CACHED: &[&str] = &["--read-mode=cached"];
/// A node is cut off along with its master, and a majority goes on.
const CACHED_OF_FIVE: &[&str] = &["--read-mode=cached", "--nodes=5"];
const MASTER: &[&str] = &["--read-mode=master"];
/// The simulator has no way to ask for no fault at all. This one strikes nobody: the members of a cell are fixed.
const HARMLESS: &str = "reconfigure";
/// What no sequencer guards. The clean system is held to the same, and keeps it where nothing fails but the clients.
const UNFENCED: &[&str] = &["--workload=unfenced-lock", "--claim=own-rule"];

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
