//! Tests of the Chubby core from outside: golden scripts that read as storyboards, and the names that users give. They drive whole cores
//! through the contract, on a [`splitbrain_stage::Stage`] whose clocks, network and disks stand still until they are told to move.

mod act;
mod golden;
mod locks;
mod names;
mod simulation;
