//! Which exits of a node a disk fault explains.

use super::Disk;
use crate::process::{Cause, LogMark, UnexpectedExit};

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

    /// The condition for which its node may exit now: the disk is corrupted, or has rejected requests.
    pub(crate) fn exit_cause(&self) -> Option<Cause> {
        let state = self.state();
        let has_rejected = state.refusal.is_some() && state.refused > 0 || state.grace_periods > 0;
        (state.corrupted.then_some(Cause::Corruption)).or(has_rejected.then_some(Cause::DiskError))
    }

    /// Whether the message of an exit names that condition.
    pub(crate) fn explains_exit(&self, exit: &UnexpectedExit) -> bool {
        self.exit_cause().is_some_and(|cause| {
            let mark = self.state().logs.clone();
            let recent = mark.map_or_else(|| exit.last_lines.clone(), |mark| mark.lines());
            cause.is_named_by(&exit.message(&recent))
        })
    }
}
