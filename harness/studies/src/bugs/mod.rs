//! The identity of bugs: which failures of different runs are the same bug, and how many runs show that it is gone.

mod checks;
mod choice;
mod identity;
mod occurrence;
mod rate;
mod symptom;

pub(crate) use checks::Checks;
pub(crate) use choice::{choose_bug, stored_results};
pub(crate) use identity::{Identity, single_build};
pub(crate) use occurrence::{Faults, Occurrence};
pub(crate) use rate::FailureRate;
pub(crate) use symptom::{Replay, Symptom};
