//! Checking histories: against the claims of a run, or as the options of `check` ask. The algorithms are in the checker crates.

mod abbreviate;
pub mod anomaly_names;
pub mod calls;
pub mod counterexample;
pub mod explanation;
pub mod flat;
pub mod invariants;
pub mod isolation;
pub mod lost;
pub mod memory;
mod observations;
pub mod ops;
pub mod options;
mod outcome;
pub mod registers;
pub mod results;
pub mod rules;
pub mod shared_versions;
pub mod together;
mod transactions;

pub use calls::judge_calls;
pub use options::JudgeOptions;
pub use outcome::{Certified, Judged, JudgedCalls, Left};
