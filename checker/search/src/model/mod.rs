//! Sequential models, and checking a history for linearizability under one.

pub mod check;
pub mod culprit;
pub mod depth_first;
mod interned;
pub mod search;
mod shrink;
mod size;
pub mod subject;
mod validate;
pub mod window;

pub use validate::{OrderError, validate};

use std::fmt::Debug;
use std::hash::Hash;

use crate::budget::{Budget, LimitExceeded};

/// A sequential specification: the behavior of an object with one client at a time.
pub trait Model {
    /// The state of the object.
    type State: Clone + Eq + Hash;
    /// An operation together with its result. If the result is unknown, the operation alone.
    type Op: Clone + Eq + Hash;

    /// The state before all ops.
    fn initial(&self) -> Self::State;

    /// All possible states after `op` in `state`. The result is empty if the object could not respond that way. There
    /// is usually one; an operation with an unknown result may have several.
    fn step(&self, state: &Self::State, op: &Self::Op) -> Vec<Self::State>;

    /// An in-place `step`, for operations with at most one successor. Returns whether the response is possible, or
    /// `None` (the default) if `step` must be used. Implement it if states grow with the history.
    fn advance(&self, state: &mut Self::State, op: &Self::Op) -> Option<bool> {
        let _ = (state, op);
        None
    }

    /// Whether `op` never changes any state. The more ops are known to be pure, the faster the search.
    fn is_pure(&self, op: &Self::Op) -> bool {
        let _ = op;
        false
    }

    /// Whether the result of `op` is possible in every state. This helps only if some operation overwrites, or there is
    /// a sink.
    fn is_blind(&self, op: &Self::Op) -> bool {
        self.overwrites(op)
    }

    /// Whether `op` is possible in every state and its resulting state does not depend on the previous one, like a
    /// write. The search does not branch on values that are overwritten before being observed.
    fn overwrites(&self, op: &Self::Op) -> bool {
        let _ = op;
        false
    }

    /// A state, if there is one, that only an overwrite changes, and in which only blind operations
    /// ([`is_blind`](Self::is_blind)) are possible.
    fn sink(&self) -> Option<Self::State> {
        None
    }

    /// Whether all ops that are not pure succeed in every state and commute, as the additions to a counter do. The search then
    /// does not try their orders.
    fn commutes(&self) -> bool {
        false
    }

    /// Whether some ops may lead from `state` to a state in which `op`, which is pure, succeeds. It is asked only where ops
    /// [commute](Self::commutes), and `true` is always correct.
    fn may_reach(&self, state: &Self::State, op: &Self::Op) -> bool {
        let _ = (state, op);
        true
    }

    /// Whether it can be useful to apply the update `op` in `state` before the concurrent operation `other`. It only guides a
    /// heuristic, so no result makes a verdict wrong.
    fn may_help(&self, state: &Self::State, op: &Self::Op, other: &Self::Op) -> bool {
        let _ = (state, op, other);
        true
    }

    /// Whether the pure `op` would return a nonempty beginning of its result in `state`, or `None` (the default) if the model
    /// cannot tell for any operation. It only guides a heuristic too.
    fn approaches(&self, state: &Self::State, op: &Self::Op) -> Option<bool> {
        let _ = (state, op);
        None
    }

    /// Decides `ops` without a search, if a faster exact algorithm applies. No operation ends before it starts.
    ///
    /// # Errors
    /// If a limit of `budget` is reached.
    fn shortcut(
        &self,
        ops: &[TimedOp<Self::Op>],
        budget: &Budget,
    ) -> Result<Option<Shortcut>, LimitExceeded> {
        let _ = (ops, budget);
        Ok(None)
    }

    /// The group of an operation. Removing all operations of a group must preserve linearizability. Counterexamples are
    /// minimized by removing groups. Pure operations need none.
    fn group(&self, op: &Self::Op) -> Option<u32> {
        let _ = op;
        None
    }

    /// The model and the `kept` operations as if the `gone` ones had never been invoked or observed, or `None` (the
    /// default) if that is not supported. Every linearization of all of them must induce one of the result.
    /// Counterexamples are minimized with it, one operation at a time.
    fn without<'a>(
        &self,
        kept: &[TimedOp<Self::Op>],
        gone: &mut dyn Iterator<Item = &'a Self::Op>,
    ) -> Option<(Self, Vec<TimedOp<Self::Op>>)>
    where
        Self: Sized,
        Self::Op: 'a,
    {
        let _ = (kept, gone);
        None
    }

    /// The maximum number of indeterminate operations equal to `op` that can take effect in a linearization of `ops`,
    /// or `None` (the default) if it is unknown. The earliest ones can replace the others, so a counterexample needs no
    /// more.
    fn effects_max(&self, op: &Self::Op, ops: &[TimedOp<Self::Op>]) -> Option<usize> {
        let _ = (op, ops);
        None
    }

    /// The size of a state in bytes, for the memory limit. By default, it is estimated from the data that it hashes.
    fn state_bytes(&self, state: &Self::State) -> usize {
        size::estimate(state)
    }
}

/// The result of [`Model::shortcut`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shortcut {
    /// The positions of the operations in a linearization.
    Linearizable(Vec<u32>),
    /// There is no linearization. These positions are a hint at the cause, together with their groups
    /// ([`Model::group`]) and the operations without a group. The hint is verified, so it may be wrong or empty.
    NotLinearizable(Vec<u32>),
}

/// An operation with its closed interval.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimedOp<O> {
    /// The operation.
    pub op: O,
    /// The invocation time, in nanoseconds.
    pub start_ns: u64,
    /// The completion time. `None` if it may take effect at any time after its invocation, or never.
    pub end_ns: Option<u64>,
}
