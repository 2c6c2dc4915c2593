//! Tracks what is on stable storage. Records go to the host in numbered batches, and the host reports when
//! each is persisted. A packet that depends on a batch must not be sent before then.

use std::collections::VecDeque;

use crate::message::{Epoch, Zxid};

/// A summary of a server's persistent state, in memory or on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Watermarks {
    /// The last zxid in the log.
    pub(crate) last: Zxid,
    pub(crate) accepted_epoch: Epoch,
    pub(crate) current_epoch: Epoch,
}

#[derive(Debug, Default)]
pub(crate) struct Durable {
    watermarks: Watermarks,
    /// The batches being written: each one's position, and the state on disk once it is persisted.
    in_flight: VecDeque<(u64, Watermarks)>,
}

impl Durable {
    /// The state that is known to be durable.
    pub(crate) fn watermarks(&self) -> Watermarks {
        self.watermarks
    }

    /// Marks the recovered state as durable. A mutant also calls this for state that the host has not synced.
    pub(crate) fn set(&mut self, watermarks: Watermarks) {
        self.watermarks = watermarks;
    }

    pub(crate) fn submitted(&mut self, position: u64, watermarks: Watermarks) {
        self.in_flight.push_back((position, watermarks));
    }

    /// Records that all batches up to `position` are durable.
    pub(crate) fn persisted(&mut self, position: u64) {
        while let Some((_, watermarks)) = self.in_flight.pop_front_if(|(batch, _)| *batch <= position) {
            self.watermarks = watermarks;
        }
    }

    /// Records that the log was replaced. Earlier batches make no part of the new log durable.
    pub(crate) fn log_replaced(&mut self) {
        self.watermarks.last = Zxid(0);
        for (_, watermarks) in &mut self.in_flight {
            watermarks.last = Zxid(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_replaced_during_a_write_does_not_become_durable() {
        let watermarks = |last, epoch| Watermarks {
            last: Zxid(last),
            accepted_epoch: Epoch(epoch),
            current_epoch: Epoch(epoch),
        };
        let mut durable = Durable::default();
        durable.submitted(1, watermarks(10, 1));
        durable.log_replaced();
        durable.submitted(2, watermarks(8, 2));
        durable.persisted(1);
        assert_eq!(
            durable.watermarks(),
            watermarks(0, 1),
            "transactions up to 8 were replaced"
        );
        durable.persisted(2);
        assert_eq!(durable.watermarks(), watermarks(8, 2));
    }
}
