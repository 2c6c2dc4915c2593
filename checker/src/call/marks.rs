//! Annotations of events, in addition to their standard fields.

use super::Call;

/// Smaller shifts result from equal timestamps, and are below the resolution of a lease.
const SHIFT_MIN_NS: u64 = 1_000_000;

/// The annotated events of a file, by index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Marks {
    /// Those with `:final? true`: reads made after recovery.
    finals: Vec<u64>,
    /// Those with `:seek-to-beginning? true`: assignments of logs that are then read from their beginning.
    seeks: Vec<u64>,
    /// See [`Self::shift_ns`].
    shift_ns: u64,
}

impl Marks {
    /// Records the annotations of `event`. Events must be given in order.
    pub(crate) fn note(&mut self, event: u64, is_final: bool, seeks_to_beginning: bool) {
        self.finals.extend(is_final.then_some(event));
        self.seeks.extend(seeks_to_beginning.then_some(event));
    }

    /// Records how far the time of an event was advanced to follow the order of the file.
    pub(crate) fn note_shift(&mut self, shift_ns: u64) {
        if shift_ns > SHIFT_MIN_NS {
            self.shift_ns = self.shift_ns.max(shift_ns);
        }
    }

    /// Records that the events have their recorded times again.
    pub(crate) fn forget_shift(&mut self) {
        self.shift_ns = 0;
    }

    /// The greatest such shift, which bounds the error of a measured duration.
    pub(crate) fn shift_ns(&self) -> u64 {
        self.shift_ns
    }

    /// Whether any call is marked as final.
    #[must_use]
    pub fn has_finals(&self) -> bool {
        !self.finals.is_empty()
    }

    /// Whether `call` is marked as final, at its invocation or its completion.
    #[must_use]
    pub fn is_final(&self, call: &Call) -> bool {
        is_marked(&self.finals, call)
    }

    /// Whether `call` makes its process read logs from their beginning.
    #[must_use]
    pub fn seeks_to_beginning(&self, call: &Call) -> bool {
        is_marked(&self.seeks, call)
    }
}

fn is_marked(events: &[u64], call: &Call) -> bool {
    let (invoked, completed) = call.events;
    let is_in = |event: &u64| events.binary_search(event).is_ok();
    is_in(&invoked) || completed.as_ref().is_some_and(is_in)
}
