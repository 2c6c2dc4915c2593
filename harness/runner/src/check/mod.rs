//! Checks the history of a run against the claims of its read modes. [`splitbrain_check::check`] decides each claim.

pub(crate) mod availability;
mod call_claims;
pub mod claim_checker;
pub mod claims;
pub(crate) mod elections;
pub mod flat;
#[cfg(test)]
mod invariance;
pub mod invariants;
pub(crate) mod leases;
pub mod long;
pub mod memory;
pub mod options;
mod partition;
mod register_claims;
pub mod results;
pub(crate) mod run_history;
mod sample;
pub mod sessions;
mod stable_latency;
mod streamed;

pub use options::{HistoryOptions, run_options};
pub use run_history::{Place, RunHistory};
