//! Time and memory limits of a search. Reaching one makes a verdict unknown, never valid.

use std::cell::Cell;
use std::fmt;
use std::time::{Duration, Instant};

/// Why a search ended without a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LimitExceeded {
    /// The time limit passed.
    Time,
    /// The memory limit was reached.
    Memory,
    /// No limit was reached, but the history has too little information for a verdict.
    Inconclusive,
}

impl fmt::Display for LimitExceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Time => "the time limit expired",
            Self::Memory => "the memory limit was reached",
            Self::Inconclusive => "the history has too little information",
        })
    }
}

impl std::error::Error for LimitExceeded {}

/// The progress of a search within one object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reached {
    /// The number of completed operations that were explained, in completion order.
    pub ops: usize,
    /// The total number of completed operations.
    pub of: usize,
}

/// What remained undecided when a limit was reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undecided {
    /// The limit.
    pub exceeded: LimitExceeded,
    /// The number of objects without a verdict.
    pub objects: usize,
    /// The total number of objects.
    pub of: usize,
    /// The undecided object with the most remaining work, if a search reported its progress. The name is omitted if it
    /// is the only object.
    pub furthest: Option<(Option<String>, Reached)>,
}

impl Undecided {
    /// Summarizes the undecided objects among `of`, each given by its limit, name and progress. Returns `None` if there
    /// are none.
    pub fn new(left: Vec<(LimitExceeded, Option<String>, Option<Reached>)>, of: usize) -> Option<Self> {
        let (exceeded, objects) = (left.first()?.0, left.len());
        let reached = left
            .into_iter()
            .filter_map(|(_, name, reached)| Some((name.filter(|_| of > 1), reached?)));
        Some(Self {
            exceeded,
            objects,
            of,
            furthest: reached.max_by_key(|(_, reached)| reached.of - reached.ops),
        })
    }
}

impl fmt::Display for Undecided {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            exceeded,
            objects,
            of,
            ..
        } = self;
        match of {
            _ if *exceeded == LimitExceeded::Inconclusive => return write!(f, "{exceeded}"),
            1 => write!(f, "{exceeded} before there was a verdict")?,
            _ => write!(f, "{exceeded} before {objects} of {of} objects were decided")?,
        }
        let Some((name, Reached { ops, of })) = &self.furthest else {
            return Ok(());
        };
        let share = 100 * ops / of.max(&1);
        write!(f, "; by then {ops} of {of} completed ops")?;
        if let Some(name) = name {
            write!(f, " on {name}")?;
        }
        write!(f, " were explained ({share} %)")
    }
}

/// The limits of one algorithm on one thread. It is cheap to call, because it reads the clock only periodically.
#[derive(Clone, Debug)]
pub struct Budget {
    deadline: Option<Instant>,
    memory_bytes: usize,
    steps: Cell<usize>,
    reached: Cell<Option<Reached>>,
}

/// The number of steps between two clock reads, which is about 100 µs of work.
const STEPS_PER_CLOCK_READ: usize = 1024;

impl Budget {
    /// A budget with an optional deadline and a memory limit.
    #[must_use]
    pub fn new(deadline: Option<Instant>, memory_bytes: usize) -> Self {
        Self {
            deadline,
            memory_bytes,
            steps: Cell::new(0),
            reached: Cell::new(None),
        }
    }

    /// Records the progress of a search that has reached a limit.
    pub fn reach(&self, ops: usize, of: usize) {
        self.reached.set(Some(Reached { ops, of }));
    }

    /// The progress of the last search that reached a limit.
    pub fn reached(&self) -> Option<Reached> {
        self.reached.get()
    }

    /// Counts one step of work. `bytes` is the memory currently in use.
    ///
    /// # Errors
    /// The limit that was reached.
    #[inline]
    pub fn spend(&self, bytes: usize) -> Result<(), LimitExceeded> {
        self.spend_steps(1, bytes)
    }

    /// Like [`spend`](Self::spend), for work that counts as `steps` steps.
    ///
    /// # Errors
    /// The limit that was reached.
    #[inline]
    pub fn spend_steps(&self, steps: usize, bytes: usize) -> Result<(), LimitExceeded> {
        if bytes > self.memory_bytes {
            return Err(LimitExceeded::Memory);
        }
        let steps = self.steps.get().saturating_add(steps);
        self.steps.set(steps % STEPS_PER_CLOCK_READ);
        if steps < STEPS_PER_CLOCK_READ {
            return Ok(());
        }
        self.check_deadline()
    }

    /// Reads the clock, and fails if the deadline has passed.
    pub fn check_deadline(&self) -> Result<(), LimitExceeded> {
        match self.deadline {
            Some(deadline) if Instant::now() >= deadline => Err(LimitExceeded::Time),
            _ => Ok(()),
        }
    }

    /// A copy whose deadline is at most `time` from now.
    pub fn within(&self, time: Duration) -> Self {
        let end = Instant::now() + time;
        Self::new(
            Some(self.deadline.map_or(end, |deadline| deadline.min(end))),
            self.memory_bytes,
        )
    }

    /// A copy whose memory limit is at most `bytes`.
    pub fn of_bytes(self, bytes: usize) -> Self {
        Self::new(self.deadline, self.memory_bytes.min(bytes))
    }

    /// A copy with the fraction `parts / of` of the remaining time.
    pub fn share(&self, parts: u32, of: u32) -> Self {
        match self.deadline {
            Some(deadline) => {
                let left = deadline.saturating_duration_since(Instant::now());
                self.within(left * parts / of)
            }
            None => self.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{Budget, LimitExceeded, Reached, Undecided};

    #[test]
    fn sub_budgets_expire_no_later_than_their_parent() {
        let parent = Budget::new(Some(Instant::now()), 10);
        for part in [parent.within(Duration::from_secs(60)), parent.share(1, 2)] {
            assert_eq!(part.check_deadline(), Err(LimitExceeded::Time));
            assert_eq!(part.of_bytes(20).spend(11), Err(LimitExceeded::Memory));
        }
        let endless = Budget::new(None, 10);
        assert_eq!(endless.share(1, 2).check_deadline(), Ok(()));
        assert_eq!(
            endless.within(Duration::ZERO).check_deadline(),
            Err(LimitExceeded::Time)
        );
        assert_eq!(endless.of_bytes(5).spend(6), Err(LimitExceeded::Memory));
    }

    #[test]
    fn undecided_objects_are_described() {
        let reached = |ops, of| Some(Reached { ops, of });
        let message = |left, of| Undecided::new(left, of).unwrap().to_string();
        let one = vec![(LimitExceeded::Time, Some("7".to_owned()), reached(812, 1_000))];
        assert_eq!(
            message(one.clone(), 1),
            "the time limit expired before there was a verdict; by then 812 of 1000 completed ops were \
             explained (81 %)"
        );
        let other = (LimitExceeded::Time, Some("8".to_owned()), reached(0, 100));
        assert_eq!(
            message([one, vec![other]].concat(), 12),
            "the time limit expired before 2 of 12 objects were decided; by then 812 of 1000 completed ops \
             on 7 were explained (81 %)"
        );
        assert_eq!(
            message(vec![(LimitExceeded::Memory, None, None)], 2),
            "the memory limit was reached before 1 of 2 objects were decided"
        );
        assert_eq!(Undecided::new(Vec::new(), 2), None);
    }

    #[test]
    fn a_long_step_triggers_an_earlier_clock_read() {
        let past = Budget::new(Some(Instant::now()), 10);
        assert_eq!(past.spend_steps(7, 0), Ok(()));
        assert_eq!(past.spend_steps(1 << 20, 0), Err(LimitExceeded::Time));
    }
}
