//! Runs whose cluster never recovered on a busy machine.
//!
//! That is a violation only if no node had to wait for a CPU, which is rare beside other runs. Such a run is therefore repeated alone.

use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::assessment::ClosedBy;
use splitbrain_reports::results::RunResults;

use super::Stored;
use crate::failure::Result;
use crate::output;

/// How many runs are repeated at most. The rest of the machine is idle meanwhile.
const REPEATS_MAX: u32 = 3;

/// Repeats a run once if it stalled on a busy host, and returns the run that counts. That has the warnings of both.
///
/// A run is repeated only if it has nothing but gaps that another run can close.
pub(crate) fn repeat_if_stalled(first: Stored, repeat: impl FnOnce() -> Result<Stored>) -> Stored {
    let (results, observed) = (&first.results, &first.results.assessment);
    let is_closable = observed.gaps.iter().all(|it| it.closed_by() != ClosedBy::Nothing);
    let has_only_gaps = observed.findings.is_empty() && observed.errors.is_empty() && is_closable;
    if !results.stalled_on_busy_host || results.interrupted || !has_only_gaps {
        return first;
    }
    output::note(&format!(
        "repeating {}, whose cluster did not recover on a busy host",
        first.directory.display()
    ));
    match repeat() {
        Ok(mut second) => {
            second.results.assessment.absorb(observed, &first.directory);
            second
        }
        Err(failure) => {
            output::note(&format!("error: {failure}"));
            first
        }
    }
}

/// Whether a system has worked. If it fails before that, it may only be misconfigured.
pub(crate) fn has_worked(results: &RunResults) -> bool {
    results.ops.ok > 0 || results.is_only_suite() && !results.faults.is_empty()
}

/// Whether a run ended without showing either that its cluster recovered, or that it never does.
pub(crate) fn is_stalled(results: &RunResults) -> bool {
    let is_late = results
        .evidence
        .iter()
        .any(|it| it.prevents_pass() && ClosedBy::of(&it.name) == ClosedBy::Repetition);
    // A system may refuse to serve once its files are corrupted.
    let is_refusing = results
        .assessment
        .gaps
        .iter()
        .any(|it| it.closed_by() == ClosedBy::Repetition)
        && results
            .faults
            .iter()
            .all(|it| it.kind != FaultKind::CorruptFile.name());
    let is_explained = results.interrupted || !results.assessment.findings.is_empty() || !has_worked(results);
    results.stalled_on_busy_host || (is_late || is_refusing) && !is_explained
}

/// The run of a hunt that waits to be repeated, or is being repeated.
#[derive(Default)]
pub(crate) struct Stalls<T> {
    waiting: Option<T>,
    is_running: bool,
    repeats: u32,
}

impl<T: Clone> Stalls<T> {
    /// Takes a finished run into account.
    pub(crate) fn learn(&mut self, run: &T, results: &RunResults) {
        if is_stalled(results) && !self.is_exclusive() && self.repeats < REPEATS_MAX {
            (self.waiting, self.repeats) = (Some(run.clone()), self.repeats + 1);
        }
    }

    /// Whether a run may begin only when all others have ended.
    pub(crate) fn is_exclusive(&self) -> bool {
        self.is_running || self.waiting.is_some()
    }

    /// Whether a stalled run is being repeated.
    pub(crate) fn is_running(&self) -> bool {
        self.is_running
    }

    /// The run to repeat, if one begins now.
    pub(crate) fn next(&mut self) -> Option<T> {
        self.is_running = self.waiting.is_some();
        self.waiting.take()
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::assessment::Gap;

    use super::*;
    use crate::failure::Failure;
    use crate::samples;

    fn stored(directory: &str, stalled_on_busy_host: bool, results: RunResults) -> Stored {
        Stored {
            results: RunResults {
                stalled_on_busy_host,
                ..results
            },
            directory: directory.into(),
            acceleration: None,
            faster_run: None,
        }
    }

    #[test]
    fn a_repetition_removes_no_finding_and_no_warning() {
        let pass = || Ok(stored("second", false, samples::run(&[])));
        let is_repeated = |first| repeat_if_stalled(first, pass).directory.ends_with("second");
        assert!(!is_repeated(stored("first", false, samples::run(&[]))));
        for finding in samples::findings() {
            assert!(!is_repeated(stored("first", true, samples::run(&[finding]))));
        }
        let mut unchecked = samples::run(&[]);
        unchecked
            .assessment
            .gaps
            .push(Gap::new("history-checked", "", None));
        assert!(!is_repeated(stored("first", true, unchecked)));
        let warned = || stored("first", true, samples::warned());
        let repeated = repeat_if_stalled(warned(), pass);
        assert!(repeated.directory.ends_with("second"));
        assert_eq!(repeated.results.assessment.warnings[0].run, Some("first".into()));
        let failed = repeat_if_stalled(warned(), || Err(Failure::host("cannot start")));
        assert!(failed.directory.ends_with("first"));
    }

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
            assert_eq!((stalls.next(), stalls.is_exclusive()), (Some(run.clone()), true));
            stalls.learn(&run, &stalled);
            assert_eq!((stalls.next(), stalls.is_exclusive()), (None, false));
        }
        stalls.learn(&run, &stalled);
        assert!(!stalls.is_exclusive());
    }
}
