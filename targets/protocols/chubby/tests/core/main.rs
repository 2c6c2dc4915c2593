//! Black-box tests of the core: golden scripts and user-facing names. They drive complete cores through the `Protocol`
//! trait, in a [`splitbrain_stage::TestCluster`] whose clocks, network and disks advance only on command.

mod act;
mod golden;
mod locks;
mod names;
mod simulation;
