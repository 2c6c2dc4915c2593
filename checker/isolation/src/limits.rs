//! Resource limits of a check.

use std::cell::Cell;
use std::time::{Duration, Instant};

use splitbrain_checker::linearizable;

/// The resource limits of a check.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The time after which the remaining levels are undecided.
    pub time_limit: Option<Duration>,
    /// The memory limit in bytes, excluding the calls. It is compared with estimates, before allocating.
    pub memory_limit_bytes: Option<usize>,
}

/// The limit that prevented a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LimitExceeded {
    #[error("the time limit expired before there was a verdict")]
    Time,
    #[error("the memory limit was reached before there was a verdict")]
    Memory,
    #[error("too many write orders remained to be tried")]
    Work,
    /// No limit was reached, but the search is inconclusive.
    #[error("found neither a write order that satisfies the level nor a proof that none exists")]
    Inconclusive,
}

/// The limits, and which of them was reached last.
#[derive(Debug)]
pub(crate) struct Limits {
    until: Option<Instant>,
    memory_bytes: usize,
    /// The memory that the outer levels of a recursive search hold.
    held_bytes: Cell<usize>,
    reached: Cell<Option<LimitExceeded>>,
}

/// Memory that counts toward the limit until this is dropped.
pub(crate) struct Held<'a>(&'a Cell<usize>, usize);

impl Drop for Held<'_> {
    fn drop(&mut self) {
        self.0.update(|bytes| bytes - self.1);
    }
}

impl Limits {
    pub(crate) fn new(options: &Options) -> Self {
        Self {
            until: options.time_limit.map(|limit| Instant::now() + limit),
            memory_bytes: options.memory_limit_bytes.unwrap_or(usize::MAX),
            held_bytes: Cell::new(0),
            reached: Cell::new(None),
        }
    }

    /// Fails if the time limit has expired, or `bytes` exceeds the memory limit.
    pub(crate) fn check(&self, bytes: usize) -> Result<(), LimitExceeded> {
        if bytes + self.held_bytes.get() > self.memory_bytes {
            return Err(self.stop(LimitExceeded::Memory));
        }
        match self.until {
            Some(until) if Instant::now() >= until => Err(self.stop(LimitExceeded::Time)),
            _ => Ok(()),
        }
    }

    pub(crate) fn hold(&self, bytes: usize) -> Held<'_> {
        self.held_bytes.update(|held| held + bytes);
        Held(&self.held_bytes, bytes)
    }

    /// The remaining limits, as options for a linearizability search without counterexample minimization.
    pub(crate) fn for_search(&self) -> linearizable::Options {
        let usual = linearizable::Options::default();
        linearizable::Options {
            time_limit: self
                .until
                .map(|until| until.saturating_duration_since(Instant::now())),
            memory_limit_bytes: self.memory_bytes.min(usual.memory_limit_bytes),
            shrink_time_limit: Duration::ZERO,
            ..usual
        }
    }

    /// Records that a limit was reached.
    pub(crate) fn stop(&self, exceeded: LimitExceeded) -> LimitExceeded {
        self.reached.set(Some(exceeded));
        exceeded
    }

    /// The limit that was reached last.
    pub(crate) fn reached(&self) -> Option<LimitExceeded> {
        self.reached.get()
    }
}
