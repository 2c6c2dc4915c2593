//! Checks numbers that must increase from call to call, such as lock tokens and revisions.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::call::Call;

/// The number that a call received.
#[derive(Clone, Copy)]
pub(super) struct Given {
    pub(super) number: i64,
    pub(super) at: u32,
    start_ns: u64,
    pub(super) end_ns: u64,
}

impl Given {
    pub(super) fn to(at: u32, call: &Call, number: i64) -> Self {
        Self {
            number,
            start_ns: call.invoked_ns,
            end_ns: call.end_ns().unwrap_or(u64::MAX),
            at,
        }
    }
}

/// Compares each number with those of the calls that completed before its call began.
#[derive(Default)]
pub(super) struct Growing {
    /// The end, the position and the number of each call that may overlap the next one.
    open: BinaryHeap<Reverse<(u64, u32, i64)>>,
    /// Of the earlier calls, the first with the greatest number.
    greatest: Option<(u64, u32, i64)>,
}

impl Growing {
    /// Takes the calls in invocation order. If the number did not increase, returns the position and the number of the
    /// earlier call.
    pub(super) fn note(&mut self, given: &Given) -> Option<(u32, i64)> {
        while let Some(&Reverse(ended @ (end_ns, _, number))) = self.open.peek()
            && end_ns < given.start_ns
        {
            self.open.pop();
            self.greatest = self.greatest.filter(|known| known.2 >= number).or(Some(ended));
        }
        if given.end_ns < u64::MAX {
            self.open.push(Reverse((given.end_ns, given.at, given.number)));
        }
        let (end_ns, at, number) = self.greatest?;
        (end_ns < given.start_ns && number >= given.number).then_some((at, number))
    }
}
