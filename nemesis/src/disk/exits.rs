//! Which exits of a node a disk fault explains.

use std::path::PathBuf;
use std::time::SystemTime;

use super::content::Content;
use super::{DATA, Disk, ROOT};
use crate::process::{Cause, LogMark, UnexpectedExit, matches_log};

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

    /// Calls `visit` with the path, the content and the modification time of each file that one of these patterns names.
    pub(crate) fn visit_logs(
        &self,
        patterns: &[PathBuf],
        mut visit: impl FnMut(PathBuf, &Content, SystemTime),
    ) {
        if patterns.is_empty() {
            return;
        }
        let (directory, state) = (self.data(), self.state());
        let data = state.image.find(ROOT, DATA.as_ref());
        for (ino, path) in data.into_iter().flat_map(|data| state.image.files_below(data)) {
            let path = directory.join(path);
            if let (Ok(file), Ok(inode)) = (state.image.file(ino), state.image.get(ino))
                && patterns.iter().any(|pattern| matches_log(pattern, &path))
            {
                visit(path, &file.now, inode.attributes.modified);
            }
        }
    }

    /// Whether it has rejected requests, and its node has logged nothing since that fault began.
    pub(crate) fn has_silent_node(&self) -> bool {
        let mark = self.state().logs.clone();
        self.exit_cause() == Some(Cause::DiskError)
            && mark.is_some_and(|mark| mark.lines(Some(self)).is_empty())
    }

    /// Whether the message of an exit names that condition.
    pub(crate) fn explains_exit(&self, exit: &UnexpectedExit) -> bool {
        self.exit_cause().is_some_and(|cause| {
            let mark = self.state().logs.clone();
            let recent = mark.map_or_else(|| exit.last_lines.clone(), |mark| mark.lines(Some(self)));
            cause.is_named_by(&exit.message(&recent))
        })
    }
}
