//! The limits of a check.

use std::time::Duration;

/// The resource limits of a check.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of threads. `None` is one per core.
    pub threads: Option<usize>,
    /// The time limit for all keys, including the explanation. `None` is unlimited.
    pub time_limit: Option<Duration>,
    /// The memory limit of the search over all threads, in bytes.
    pub memory_limit_bytes: usize,
    /// The time limit for minimizing counterexamples, within the overall one. It affects only the explanation, not the
    /// verdict.
    pub shrink_time_limit: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            threads: None,
            time_limit: None,
            memory_limit_bytes: 4 << 30,
            shrink_time_limit: Duration::from_secs(10),
        }
    }
}
