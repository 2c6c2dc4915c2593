//! The faults of a run: the nemesis, and the failovers that it causes.

pub(crate) mod actions;
pub(crate) mod clocks;
mod control;
pub(crate) mod failovers;
mod group_holds;
mod interruptions;
pub(crate) mod nemesis;
mod observed;
mod pacing;
pub(crate) mod quiet;
