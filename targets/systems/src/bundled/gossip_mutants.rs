//! How the planted bugs of the store without a leader are best caught: all in the simulator. There a run is over in some milliseconds, though
//! the nodes have ten seconds to tell each other everything before a set or a counter is read for the last time.

use splitbrain_gossip::Mutant;

use crate::system::{MutantInfo, Venue};

const REGISTERS: &[&str] = &[];
const SET: &[&str] = &["--workload=set"];
const COUNTER: &[&str] = &["--workload=counter"];
const IDS: &[&str] = &["--workload=unique-ids"];

const fn seen_by(mutant: Mutant, nemesis: &'static str, workload: &'static [&'static str]) -> MutantInfo {
    MutantInfo::of(mutant.info(), Venue::Simulator, nemesis, workload)
}

pub(crate) const MUTANTS: &[MutantInfo] = &[
    seen_by(Mutant::AckBeforeDisk, "kill", SET),
    seen_by(Mutant::CountsAdded, "partition", COUNTER),
    seen_by(Mutant::DigestClaimsGaps, "partition", SET),
    seen_by(Mutant::ClockNotRestored, "kill", REGISTERS),
    seen_by(Mutant::ClockNotAdvanced, "partition", REGISTERS),
    seen_by(Mutant::LastArrivalWins, "partition", REGISTERS),
    seen_by(Mutant::RewriteLosesElement, "kill", SET),
    seen_by(Mutant::IdsBeginAnew, "kill", IDS),
];
