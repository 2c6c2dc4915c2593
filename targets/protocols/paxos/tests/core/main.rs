//! Black-box tests of the Paxos core: golden scripts, a scenario for every mutant, and property tests under
//! random faults. They drive cores through `Protocol`, mostly on a [`splitbrain_stage::TestCluster`] whose clocks,
//! network and disks advance only on command.

mod cluster;
mod golden;
mod mutants;
mod names;
mod properties;
mod repair;
mod simulation;
mod story;
