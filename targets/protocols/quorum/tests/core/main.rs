//! Black-box tests of the core. Golden scripts run in a [`splitbrain_stage::TestCluster`] whose clocks, network and
//! disks advance only on command.

mod cluster;
mod golden;
mod simulation;
