//! The core without a network, a disk or a clock but those that a test plays.

mod cluster;
mod golden;
mod names;
mod simulation;
