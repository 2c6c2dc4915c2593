//! Black-box tests of the core: golden scripts, mutant scenarios and randomized fault injection. They drive complete
//! cores through the `Protocol` trait, in a [`splitbrain_stage::TestCluster`] whose clocks, network and disks advance
//! only on command.

mod cluster;
mod golden;
mod late_state;
mod lost_view;
mod mutants;
mod names;
mod properties;
mod simulation;
mod trace;
