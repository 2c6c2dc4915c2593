//! Black-box tests of the core, with a simulated network, disks and clocks.

mod cluster;
mod golden;
mod names;
mod simulation;
