//! Checking histories: against the claims of a run, or as the options of `check` ask. The algorithms are in the checker crates.

pub mod anomaly_names;
pub(crate) mod availability;
mod call_claims;
pub mod calls;
pub mod claim_checker;
pub mod claims;
pub mod counterexample;
pub(crate) mod elections;
pub mod explanation;
pub mod flat;
mod ignored;
#[cfg(test)]
mod invariance;
pub mod invariants;
pub mod isolation;
pub(crate) mod leases;
pub mod long;
pub mod memory;
mod observations;
pub mod options;
mod outcome;
mod partition;
mod register_claims;
pub mod registers;
pub mod results;
pub mod rules;
pub(crate) mod run_history;
pub mod sessions;
mod stable_latency;
mod streamed;
mod weak_models;

pub use calls::judge_calls;
pub use options::JudgeOptions;
pub use outcome::{Certified, Judged, JudgedCalls, Left};
pub use run_history::{Place, RunHistory};
