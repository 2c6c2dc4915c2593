//! From a campaign file to the plan of one nightly run, and its shards.

pub(super) mod comparisons;
pub mod file;
pub(super) mod hunts;
mod matrix;
pub mod partition;
pub mod plan;
pub mod planned_file;
mod unit;
