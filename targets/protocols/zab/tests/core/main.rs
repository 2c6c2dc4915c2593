//! Black-box tests of the ZAB core: golden scripts, tests of the papers section by section, and tests that
//! expose each mutant. They drive cores through `Protocol`, mostly on a [`splitbrain_stage::TestCluster`] whose
//! clocks, network and disks advance only on command.

mod cluster;
mod golden;
mod membership;
mod mutants;
mod names;
mod paper;
mod simulation;
mod story;
