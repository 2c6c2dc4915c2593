//! Black-box tests of the Raft core: golden scripts, tests of the paper section by section, property tests,
//! and a scenario for every mutant. They drive cores through `Protocol`, mostly on a [`cluster`] whose
//! clocks, network and disks advance only on command.

mod changes;
mod cluster;
mod golden;
mod mutants;
mod names;
mod paper;
mod properties;
mod simulation;
