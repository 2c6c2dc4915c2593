//! Tracks what is on stable storage. Records go to the host in numbered batches, and the host reports when
//! each is persisted. A packet that depends on a batch must not be sent before then.

use std::collections::VecDeque;

use crate::message::{Epoch, Zxid};

/// A summary of a server's persistent state, in memory or on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Marks {
    /// The last zxid in the log.
    pub(crate) last: Zxid,
    pub(crate) accepted_epoch: Epoch,
    pub(crate) current_epoch: Epoch,
}

#[derive(Debug, Default)]
pub(crate) struct Durable {
    marks: Marks,
    /// The batches being written: each one's position, and the state on disk once it is persisted.
    on_their_way: VecDeque<(u64, Marks)>,
}

impl Durable {
    /// The state that is known to be durable.
    pub(crate) fn marks(&self) -> Marks {
        self.marks
    }

    /// Marks the recovered state as durable. A mutant also calls this for state that the host has not synced.
    pub(crate) fn set(&mut self, marks: Marks) {
        self.marks = marks;
    }

    pub(crate) fn handed_out(&mut self, position: u64, marks: Marks) {
        self.on_their_way.push_back((position, marks));
    }

    /// Records that all batches up to `position` are durable.
    pub(crate) fn persisted(&mut self, position: u64) {
        while let Some((_, marks)) = self.on_their_way.pop_front_if(|(batch, _)| *batch <= position) {
            self.marks = marks;
        }
    }

    /// Records that the log was replaced. Earlier batches make no part of the new log durable.
    pub(crate) fn log_replaced(&mut self) {
        self.marks.last = Zxid(0);
        for (_, marks) in &mut self.on_their_way {
            marks.last = Zxid(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_vouches_for_nothing_of_a_log_that_was_replaced_while_it_was_written() {
        let marks = |last, epoch| Marks {
            last: Zxid(last),
            accepted_epoch: Epoch(epoch),
            current_epoch: Epoch(epoch),
        };
        let mut durable = Durable::default();
        durable.handed_out(1, marks(10, 1));
        durable.log_replaced();
        durable.handed_out(2, marks(8, 2));
        durable.persisted(1);
        assert_eq!(
            durable.marks(),
            marks(0, 1),
            "transactions up to 8 are other ones now"
        );
        durable.persisted(2);
        assert_eq!(durable.marks(), marks(8, 2));
    }
}
