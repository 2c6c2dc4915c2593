//! Tests of the core from outside: golden scripts that read as storyboards, a scenario for planted bugs, and a cluster in a storm.
//! All of them drive whole cores through the contract, on a [`splitbrain_stage::Stage`] whose clocks, network and disks stand still until they
//! are told to move.

mod cluster;
mod golden;
mod late_state;
mod lost_view;
mod mutants;
mod names;
mod properties;
mod simulation;
mod story;
