//! What a check may cost.

use std::cell::Cell;
use std::time::{Duration, Instant};

use splitbrain_checker::linearizable;

/// What a check may cost.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// After which time what is not decided stays so.
    pub time_limit: Option<Duration>,
    /// How much memory the check may take beside the calls, in bytes, as far as it is known beforehand.
    pub memory_limit_bytes: Option<usize>,
}

/// The limit that was reached before there was an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Spent {
    #[error("the time limit expired before there was a verdict")]
    Time,
    #[error("the memory limit was reached before there was a verdict")]
    Memory,
    #[error("too many write orders remained to be tried")]
    Work,
    /// None: whatever was spent, it would not be found out.
    #[error("found neither a write order that satisfies the level nor a proof that none exists")]
    Untold,
}

/// The limits, and which of them was reached last.
#[derive(Debug)]
pub(crate) struct Limits {
    until: Option<Instant>,
    memory_bytes: usize,
    reached: Cell<Option<Spent>>,
}

impl Limits {
    pub(crate) fn new(options: &Options) -> Self {
        Self {
            until: options.time_limit.map(|limit| Instant::now() + limit),
            memory_bytes: options.memory_limit_bytes.unwrap_or(usize::MAX),
            reached: Cell::new(None),
        }
    }

    /// Looks at the clock, and whether so much memory may be held.
    pub(crate) fn look(&self, bytes: usize) -> Result<(), Spent> {
        if bytes > self.memory_bytes {
            return Err(self.stop(Spent::Memory));
        }
        match self.until {
            Some(until) if Instant::now() >= until => Err(self.stop(Spent::Time)),
            _ => Ok(()),
        }
    }

    /// What is left of them for a search of the checker, which is to explain nothing.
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

    /// Notes that a limit was reached.
    pub(crate) fn stop(&self, spent: Spent) -> Spent {
        self.reached.set(Some(spent));
        spent
    }

    /// The limit that was reached last.
    pub(crate) fn reached(&self) -> Option<Spent> {
        self.reached.get()
    }
}
