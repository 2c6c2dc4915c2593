//! Tracks what is on stable storage. Records go to the host in numbered batches, and the host reports when
//! each is persisted. A message that depends on a batch must not be sent before then.

use std::collections::VecDeque;

use crate::message::Index;

#[derive(Debug, Default)]
pub(crate) struct Durable {
    /// The last log index that is known to be durable.
    index: Index,
    /// The batches being written: each one's position, and the last log index as of that batch.
    in_flight: VecDeque<(u64, Index)>,
    /// Whether a vote is among the records that have not yet been submitted to the host.
    vote_recorded: bool,
    /// The batch that contains the latest vote, until it is persisted.
    vote_in_flight: Option<u64>,
}

impl Durable {
    /// Marks the recovered log as durable.
    pub(crate) fn restored(&mut self, last: Index) {
        self.index = last;
    }

    pub(crate) fn index(&self) -> Index {
        self.index
    }

    /// Whether the term, the vote and the log up to `index` are durable.
    pub(crate) fn covers(&self, index: Index) -> bool {
        index <= self.index && !self.vote_recorded && self.vote_in_flight.is_none()
    }

    pub(crate) fn vote_recorded(&mut self) {
        self.vote_recorded = true;
    }

    /// Records that a batch was submitted to the host while the log ended at `last`.
    pub(crate) fn submitted(&mut self, position: u64, last: Index) {
        self.in_flight.push_back((position, last));
        if std::mem::take(&mut self.vote_recorded) {
            self.vote_in_flight = Some(position);
        }
    }

    /// Records that all batches up to `position` are durable.
    pub(crate) fn persisted(&mut self, position: u64) {
        while let Some((_, last)) = self.in_flight.pop_front_if(|(batch, _)| *batch <= position) {
            self.index = self.index.max(last);
        }
        if self.vote_in_flight.is_some_and(|batch| batch <= position) {
            self.vote_in_flight = None;
        }
    }

    /// Records a log truncation. Earlier batches no longer make the indexes from `from` on durable.
    pub(crate) fn truncated(&mut self, from: Index) {
        let last = from.previous();
        self.index = self.index.min(last);
        for (_, batch_last) in &mut self.in_flight {
            *batch_last = last.min(*batch_last);
        }
    }

    /// For a mutant: treats the log as durable before the host has synced it.
    pub(crate) fn assume_durable(&mut self, last: Index) {
        self.index = last;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_truncated_during_a_write_do_not_become_durable() {
        let mut durable = Durable::default();
        durable.submitted(1, Index(10));
        durable.truncated(Index(6));
        durable.submitted(2, Index(8));
        durable.persisted(1);
        assert_eq!(durable.index(), Index(5), "entries 6 to 8 were replaced");
        durable.persisted(2);
        assert_eq!(durable.index(), Index(8));
    }

    #[test]
    fn responses_wait_until_the_vote_is_durable() {
        let mut durable = Durable::default();
        durable.vote_recorded();
        assert!(!durable.covers(Index(0)));
        durable.submitted(1, Index(0));
        assert!(!durable.covers(Index(0)));
        durable.persisted(1);
        assert!(durable.covers(Index(0)));
    }
}
