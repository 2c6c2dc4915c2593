//! Tracks each bug of a campaign from the nightly run that finds it until it is fixed, and afterward.
//!
//! The state of the bugs is not stored: a [`Ledger`] derives it from the events of all nightly runs.

mod attribution;
mod bug;
mod closing;
mod evidence;
mod history;
pub mod known_issues;
mod ledger;
mod reproducer;
pub mod signature;
pub mod signature_history;
mod targets;
#[cfg(test)]
mod tests;

pub(super) use attribution::Clues;
pub(super) use bug::{Bug, State, StoredRun};
pub use closing::close;
pub(super) use evidence::RISK;
pub(super) use ledger::Ledger;
pub(super) use reproducer::{Reproducer, stored_options};
pub(super) use targets::{TargetId, TargetNames};
