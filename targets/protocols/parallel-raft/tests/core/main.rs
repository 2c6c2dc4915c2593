//! Black-box tests of the core: golden scripts, a scenario for every mutant, and randomized fault injection. They drive
//! complete cores through the `Protocol` trait, in a [`splitbrain_stage::TestCluster`] whose clocks, network and disks
//! advance only on command.

mod cells;
mod cluster;
mod golden;
mod latency;
mod mutants;
mod names;
mod properties;
mod simulation;
mod trace;
