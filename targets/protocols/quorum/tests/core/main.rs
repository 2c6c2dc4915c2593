//! Tests of the core from outside: golden scripts that read as storyboards, on a [`splitbrain_stage::Stage`] whose clocks, network and disks
//! stand still until they are told to move.

mod cluster;
mod golden;
mod simulation;
