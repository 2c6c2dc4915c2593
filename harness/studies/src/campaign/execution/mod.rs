//! Executes one shard of a plan within its budget.

pub(super) mod builds;
mod comparisons;
mod estimate;
mod hunts;
mod investigation;
pub mod nightly;
mod pool;
mod progress;
pub(super) mod replay;
pub mod run;
pub(super) mod tracker;
mod units;
