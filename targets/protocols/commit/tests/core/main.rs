//! Black-box tests of the core: golden scripts and user-facing names. The scripts drive complete cores through the
//! `Protocol` trait, in a [`cluster`] whose clock and network advance only on command.

mod cluster;
mod golden;
mod names;
mod simulation;
