//! Tests of the Paxos core from outside: golden scripts that read as storyboards, a scenario for every planted bug, and a
//! cluster in a storm. All of them drive whole cores through the contract, on a [`splitbrain_stage::Stage`] whose clocks, network and disks
//! stand still until they are told to move.

mod cluster;
mod golden;
mod mutants;
mod names;
mod properties;
mod repair;
mod simulation;
mod story;
