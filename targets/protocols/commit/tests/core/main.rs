//! Tests of the core from outside: golden scripts that read as storyboards, and the names that users give. The scripts drive whole cores
//! through the contract, on a [`cluster`] whose clock and network stand still until they are told to move.

mod cluster;
mod golden;
mod names;
mod simulation;
