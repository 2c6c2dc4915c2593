//! From a campaign file to the plan of one nightly run, and its shards.

pub mod file;
pub(super) mod hunts;
mod matrix;
pub mod partition;
pub mod plan;
pub mod planned_file;
