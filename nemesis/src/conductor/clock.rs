//! The clock of the conductor, which tests simulate.

use std::time::Duration;

use super::StopRequest;

/// A monotonic clock. A function that returns nanoseconds is one, whose waits take real time.
pub trait Clock {
    /// The time in nanoseconds.
    fn now_ns(&self) -> u64;

    /// Lets `time` pass, unless a stop is requested first. Returns whether one was.
    fn wait(&self, time: Duration, stop: &StopRequest) -> bool {
        stop.wait(time)
    }
}

impl<F: Fn() -> u64> Clock for F {
    fn now_ns(&self) -> u64 {
        self()
    }
}
