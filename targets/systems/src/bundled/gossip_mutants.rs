//! The faults and options that detect the planted bugs of the gossip store. All use the simulator, where a run takes
//! milliseconds although the nodes have ten seconds to converge before the final read of a set or counter.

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
    seen_by(Mutant::IdsRestart, "kill", IDS),
];
