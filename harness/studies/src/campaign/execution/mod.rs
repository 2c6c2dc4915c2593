//! Executes one shard of a plan within its budget.

pub(super) mod builds;
mod estimate;
pub mod nightly;
mod progress;
pub mod run;
