//! Which exits of a node a disk fault explains.

use super::Disk;
use crate::process::{Cause, ExitClass, LogMark, UnexpectedExit};

/// Extends the excuse of a healed fault until it is dropped.
pub(crate) struct GracePeriod(Disk);

impl Drop for GracePeriod {
    fn drop(&mut self) {
        self.0.state().grace_periods -= 1;
    }
}

impl Disk {
    /// Sets the position from which a node's logs can explain its exit, unless an earlier fault still needs its own.
    pub(crate) fn mark_logs(&self, mark: LogMark) {
        let mut state = self.state();
        if state.grace_periods == 0 || state.corrupted {
            state.logs = Some(mark);
        }
    }

    /// Moves that position past the output of a process that has exited.
    pub(crate) fn advance_log_mark(&self, mark: &LogMark) {
        self.state().logs.iter_mut().for_each(|it| it.clone_from(mark));
    }

    /// Stops rejecting requests, but keeps excusing an exit.
    pub(crate) fn accept_with_grace_period(&self) -> GracePeriod {
        let mut state = self.state();
        state.refusal = None;
        state.grace_periods += 1;
        GracePeriod(self.clone())
    }

    /// Whether a fault of this disk may account for an exit. That requires a disk that is corrupted or has rejected
    /// requests. The message of the exit must name that error, or be no crash report and come with a nonzero status.
    #[must_use]
    pub fn explains_exit(&self, exit: &UnexpectedExit) -> bool {
        self.classify(exit).is_some()
    }

    pub(crate) fn classify(&self, exit: &UnexpectedExit) -> Option<ExitClass> {
        let state = self.state();
        let has_rejected = state.refusal.is_some() && state.refused > 0 || state.grace_periods > 0;
        let (is_corrupted, mark) = (state.corrupted, state.logs.clone());
        drop(state);
        let cause = match (is_corrupted, has_rejected) {
            (true, _) => Cause::Corruption,
            (false, true) => Cause::DiskError,
            (false, false) => return None,
        };
        let recent = mark
            .as_ref()
            .map_or_else(|| exit.last_lines.clone(), LogMark::lines);
        let message = exit.message(&recent);
        if cause.is_named_by(&message) {
            return Some(ExitClass::Injected);
        }
        let has_logged = !recent.is_empty() || mark.is_some_and(|mark| mark.is_partial);
        // A shell reports a signal as 128 plus its number.
        let is_deliberate = exit
            .status
            .code()
            .is_some_and(|code| !matches!(code, 0 | 132..=136));
        (has_logged && is_deliberate && !message.is_crash_report).then_some(ExitClass::Unexplained)
    }
}
