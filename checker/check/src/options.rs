//! The limits of a check, and what it knows besides the history.

use std::time::{Duration, Instant};

use splitbrain_checker::linearizable::Options;
use splitbrain_checker::lost_writes::FaultTimes;

/// What a check needs from the program that runs it.
#[derive(Clone, Copy, Debug)]
pub struct Host {
    /// Reduces a memory limit, in bytes, to what is available now.
    pub available_memory: fn(usize) -> usize,
    /// Quotes a word of a command that a message suggests.
    pub quote: fn(&str) -> String,
}

/// The phases of a run, on the clock of its history.
#[derive(Clone, Debug, Default)]
pub struct RunTimes {
    /// When the load ended, if that is known.
    pub load_end_ns: Option<u64>,
    /// From when the reads of registers show their final state, because the run waited for it.
    pub final_state_ns: Option<u64>,
    /// When it read its keys again, after a wait for missed writes to reappear.
    pub reading_again_ns: Option<u64>,
    /// Its faults.
    pub faults: FaultTimes,
}

const EXPLANATION_TIME: Duration = Duration::from_millis(250);
const EXPLANATION_TIME_PER_OP: Duration = Duration::from_micros(10);

/// The options of a check.
#[derive(Clone, Debug)]
pub struct CheckOptions {
    /// The memory limit, in bytes.
    pub memory_limit: usize,
    /// The number of threads. `None` is one per core.
    pub threads: Option<usize>,
    /// Whether the outcome includes a certificate.
    pub certifies: bool,
    /// Set for the history of a run. Its workload defines the initial values, and its own rules decide whether it read
    /// enough.
    pub run: Option<RunTimes>,
    pub(crate) explains: bool,
    time_limit: Duration,
    deadline: Option<Instant>,
    pub(crate) host: Host,
}

impl CheckOptions {
    /// The default options, with a time limit that begins now.
    #[must_use]
    pub fn new(time_limit: Duration, host: Host) -> Self {
        Self {
            memory_limit: Options::default().memory_limit_bytes,
            threads: None,
            certifies: false,
            run: None,
            explains: true,
            time_limit,
            deadline: Instant::now().checked_add(time_limit),
            host,
        }
    }

    /// The same, for the history of a run.
    #[must_use]
    pub fn for_run(self, times: RunTimes) -> Self {
        Self {
            run: Some(times),
            ..self
        }
    }

    /// Whether an operation that was invoked at this time is part of the load, as opposed to a final read.
    #[must_use]
    pub fn is_of_load(&self, invoked_ns: u64) -> bool {
        let end_ns = self.run.as_ref().and_then(|run| run.load_end_ns);
        end_ns.is_none_or(|end_ns| invoked_ns <= end_ns)
    }

    /// The same for a quick check. Its outcome may have no reason or counterexample, and may be unknown where a full
    /// check decides.
    #[must_use]
    pub fn verdict_only(&self) -> Self {
        Self {
            explains: false,
            ..self.clone()
        }
    }

    pub(crate) fn without_certificate(&self) -> Self {
        Self {
            certifies: false,
            ..self.clone()
        }
    }

    /// The same, with one of so many parts of the remaining time.
    #[must_use]
    pub fn for_part(&self, parts: u32) -> Self {
        self.within(self.time_left() / parts)
    }

    /// The same, without one of so many parts of the remaining time.
    pub(crate) fn but_for_part(&self, parts: u32) -> Self {
        let left = self.time_left();
        self.within(left - left / parts)
    }

    /// The same for work that only improves the explanation of a known violation among so many operations. A run keeps its
    /// time, because the explanation identifies its bug.
    #[must_use]
    pub fn for_explanation(&self, ops: usize) -> Self {
        match self.run {
            Some(_) => self.clone(),
            None => self.within(
                self.time_left()
                    .min(EXPLANATION_TIME + EXPLANATION_TIME_PER_OP * ops as u32),
            ),
        }
    }

    /// The same with the whole time limit, from now on.
    #[must_use]
    pub fn renewed(&self) -> Self {
        self.within(self.time_limit)
    }

    fn within(&self, time: Duration) -> Self {
        Self {
            deadline: Instant::now().checked_add(time),
            ..self.clone()
        }
    }

    fn time_left(&self) -> Duration {
        self.deadline.map_or(self.time_limit, |deadline| {
            deadline.saturating_duration_since(Instant::now())
        })
    }

    /// The limits of the rest of the check.
    #[must_use]
    pub fn limits(&self) -> Options {
        Options {
            threads: self.threads,
            time_limit: Some(self.time_left()),
            memory_limit_bytes: (self.host.available_memory)(self.memory_limit),
            ..Options::default()
        }
    }
}
