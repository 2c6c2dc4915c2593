//! Runs whose cluster never recovered on a busy machine.
//!
//! That is a violation only if no node had to wait for a CPU, which is rare beside other runs. Such a run is therefore repeated alone.

use std::time::Duration;

use splitbrain_reports::results::RunResults;

/// How many runs are repeated at most. The rest of the machine is idle meanwhile.
const REPEATS_MAX: u32 = 3;

/// The run that waits to be repeated, or is being repeated.
#[derive(Default)]
pub(crate) struct Stalls<T> {
    /// With the duration of its load and of the wait for its recovery, in seconds.
    waiting: Option<(T, f64)>,
    is_running: bool,
    repeats: u32,
}

impl<T: Clone> Stalls<T> {
    /// Takes a finished run into account.
    pub(crate) fn learn(&mut self, run: &T, results: &RunResults) {
        if results.stalled_on_busy_host && !self.is_exclusive() && self.repeats < REPEATS_MAX {
            (self.waiting, self.repeats) = (Some((run.clone(), results.load_seconds)), self.repeats + 1);
        }
    }

    /// Whether a run may begin only when all others have ended.
    pub(crate) fn is_exclusive(&self) -> bool {
        self.is_running || self.waiting.is_some()
    }

    /// The run to repeat, if one begins now and fits into the time that is `left`.
    pub(crate) fn next(&mut self, left: Duration) -> Option<T> {
        let fitting = self
            .waiting
            .take()
            .filter(|(_, seconds)| *seconds <= left.as_secs_f64());
        self.is_running = fitting.is_some();
        fitting.map(|(run, _)| run)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stalled_run_is_repeated_once_and_alone() {
        let stalled = RunResults {
            stalled_on_busy_host: true,
            ..RunResults::default()
        };
        let (mut stalls, run) = (Stalls::default(), "run".to_owned());
        stalls.learn(&run, &RunResults::default());
        assert!(!stalls.is_exclusive());
        for _ in 0..REPEATS_MAX {
            stalls.learn(&run, &stalled);
            assert_eq!(
                (stalls.next(Duration::MAX), stalls.is_exclusive()),
                (Some(run.clone()), true)
            );
            stalls.learn(&run, &stalled);
            assert_eq!((stalls.next(Duration::MAX), stalls.is_exclusive()), (None, false));
        }
        stalls.learn(&run, &stalled);
        assert!(!stalls.is_exclusive());
    }
}
