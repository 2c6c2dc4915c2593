//! Which exits of a node a disk fault explains.

use super::Disk;
use crate::process::{Cause, Death, LogMark};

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

    /// Stops rejecting requests, but keeps excusing an exit.
    pub(crate) fn accept_with_grace_period(&self) -> GracePeriod {
        let mut state = self.state();
        state.refusal = None;
        state.grace_periods += 1;
        GracePeriod(self.clone())
    }

    /// Whether a fault of this disk explains an exit. That requires a disk that is corrupted or has rejected requests,
    /// and a process that then logged a message and exited with a nonzero status, or aborted and named the fault. Any
    /// other signal, a runtime error or a silent exit is a crash.
    #[must_use]
    pub fn excuses(&self, death: &Death) -> bool {
        let state = self.state();
        let has_rejected = state.refusal.is_some() && state.refused > 0 || state.grace_periods > 0;
        let (is_corrupted, mark) = (state.corrupted, state.logs.clone());
        drop(state);
        let cause = match (is_corrupted, has_rejected) {
            (true, _) => Cause::Corruption,
            (false, true) => Cause::DiskError,
            (false, false) => return false,
        };
        match mark {
            Some(mark) => cause.explains(death.status, &mark.lines(), mark.is_partial),
            None => cause.explains(death.status, &death.last_lines, false),
        }
    }
}
