//! The verdict of a run: its findings, the evidence that it could have failed, and its limits.

pub mod acceleration;
pub(crate) mod corruption;
pub(crate) mod crashes;
pub mod decision;
pub(crate) mod disk_errors;
pub(crate) mod early;
pub(crate) mod elections;
pub mod evidence;
pub(crate) mod exits;
pub(crate) mod findings;
pub(crate) mod group_failovers;
pub(crate) mod known_bugs;
pub(crate) mod limits;
pub(crate) mod one_way;
pub(crate) mod reach;
pub(crate) mod service;
pub(crate) mod suite;
pub(crate) mod upgrades;
