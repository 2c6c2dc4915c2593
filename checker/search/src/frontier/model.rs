//! The interface between the search and a data type.

use std::hash::Hash;

/// A sequential specification with states numbered by `u32`.
pub trait Model {
    /// An operation together with its result.
    type Op: Copy + Eq + Hash;

    /// The state before all ops.
    fn initial(&self) -> u32;

    /// Calls `each` with every possible state after `op`. There is none if its result is impossible in `state`.
    fn each_step(&self, state: u32, op: Self::Op, each: impl FnMut(u32));

    /// Whether `op` never changes any state.
    fn is_pure(&self, op: Self::Op) -> bool;

    /// Whether the result of `op` is possible in every state.
    fn is_blind(&self, op: Self::Op) -> bool {
        let _ = op;
        false
    }

    /// Whether `op` is blind, and its resulting state does not depend on the previous one.
    fn overwrites(&self, op: Self::Op) -> bool {
        let _ = op;
        false
    }

    /// A state that only an overwrite changes, if there is one.
    fn sink(&self) -> Option<u32> {
        None
    }

    /// Whether all ops that are not pure fit every state, and commute.
    fn commutes(&self) -> bool {
        false
    }

    /// Whether operations can lead from `state` to one that the pure `op` fits. It is called only if operations
    /// commute.
    fn may_reach(&self, state: u32, op: Self::Op) -> bool {
        let _ = (state, op);
        true
    }

    /// Whether it can be useful to apply `op` in `state` before `other`. Only the best-first search asks.
    fn may_help(&self, state: u32, op: Self::Op, other: Self::Op) -> bool {
        let _ = (state, op, other);
        true
    }

    /// Whether the pure `op` would return the beginning of its result in `state`. Only a guided search asks.
    fn approaches(&self, state: u32, op: Self::Op) -> bool {
        let _ = (state, op);
        false
    }

    /// Whether the result of the pure `op` is possible in `state`.
    fn fits(&self, state: u32, op: Self::Op) -> bool {
        let mut fits = false;
        self.each_step(state, op, |_| fits = true);
        fits
    }

    /// The memory of the states, in bytes.
    fn bytes(&self) -> usize {
        0
    }
}

/// An op with its closed interval.
#[derive(Clone, Copy, Debug)]
pub struct TimedOp<O> {
    /// The operation.
    pub op: O,
    /// Its invocation.
    pub start: u64,
    /// [`crate::time::NEVER`] for an op that may have happened at any time after its start, or not at all.
    pub end: u64,
    /// The caller's identifier for it.
    pub tag: u32,
}
