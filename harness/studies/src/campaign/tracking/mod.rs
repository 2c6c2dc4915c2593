//! Tracks each bug of a campaign from the nightly run on which it is found until it is fixed, and afterward.
//!
//! A nightly run stores what it observes as [`Event`]s, which are only ever added. The state of the bugs is not stored:
//! a [`Ledger`] derives it from the events of all nightly runs, so shards can be merged in any order.

mod bug;
mod event;
mod investigation;
pub mod known_issues;
mod ledger;
mod legacy;
mod read_modes;
mod replay;
mod reproducer;
pub mod signature;
pub mod signature_history;
mod targets;
#[cfg(test)]
mod tests;
mod tonight;
mod unmasking;

pub(super) use bug::{Bug, State, StoredRun};
pub(super) use event::Event;
pub(super) use ledger::Ledger;
pub(super) use targets::TargetNames;
pub(super) use tonight::{BUILD_CHANGED, Tonight};
