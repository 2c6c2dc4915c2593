//! The progress of a run's final operations, which its generator reports and its checker needs.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

#[derive(Clone, Default)]
pub(super) struct Progress {
    /// Whether the run has final operations that are not complete.
    pub(super) is_pending: bool,
    /// The names of those that are known so far.
    pub(super) names: BTreeSet<String>,
    /// How often they were begun again.
    pub(super) repetitions: u32,
}

#[derive(Default)]
pub(super) struct Finals(Mutex<Progress>);

impl Finals {
    pub(super) fn progress(&self) -> MutexGuard<'_, Progress> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
