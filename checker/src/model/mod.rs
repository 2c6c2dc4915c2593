//! Models of data types, and checking a history of calls for linearizability under one.
//!
//! [`BuiltIn`] lists the built-in models. Some of them are invariants over a whole history ([`check_rule`]) rather than
//! sequential objects. To define your own, implement [`Model`] with a state and a transition function. This example is
//! a register that keeps the greatest value ever written to it:
//!
//! ```
//! use splitbrain_checker::linearizable::Options;
//! use splitbrain_checker::model::{Model, TimedOp, check_model};
//!
//! struct MaxRegister;
//!
//! #[derive(Clone, PartialEq, Eq, Hash)]
//! enum Op {
//!     Write(u64),
//!     /// With the value that it returned.
//!     Read(u64),
//! }
//!
//! impl Model for MaxRegister {
//!     type State = u64;
//!     type Op = Op;
//!
//!     fn initial(&self) -> u64 {
//!         0
//!     }
//!
//!     fn step(&self, max: &u64, op: &Op) -> Vec<u64> {
//!         match op {
//!             Op::Write(value) => vec![*max.max(value)],
//!             Op::Read(value) if value == max => vec![*max],
//!             Op::Read(_) => vec![],
//!         }
//!     }
//!
//!     fn is_pure(&self, op: &Op) -> bool {
//!         matches!(op, Op::Read(_))
//!     }
//! }
//!
//! // Two writes and a read. The second write is still in progress.
//! let op = |op, start_ns, end_ns| TimedOp { op, start_ns, end_ns };
//! let mut ops = vec![
//!     op(Op::Write(7), 0, Some(10)),
//!     op(Op::Write(5), 5, None),
//!     op(Op::Read(7), 20, Some(30)),
//! ];
//! assert!(check_model(&MaxRegister, &ops, &Options::default()).is_linearizable());
//! ops[2].op = Op::Read(5);
//! let verdict = check_model(&MaxRegister, &ops, &Options::default());
//! assert_eq!(verdict.stuck().expect("5 is less than 7").culprit, 2);
//! ```

mod any_part;
mod append_order;
mod built_in;
mod certify;
mod check;
mod collection;
mod counter;
mod culprit;
mod depth_first;
mod drain;
mod grow_only;
mod initial;
mod interned;
mod kv;
mod lists;
mod lock;
mod lower;
mod multi_register;
mod occupancy;
mod parts;
mod queue;
mod register;
mod renumbered;
mod report;
mod rules;
mod search;
mod sequence;
mod set;
mod shrink;
pub mod stream;
mod subject;
mod suggest;
mod tied;
mod validate;
mod why;

pub use built_in::{BuiltIn, UnknownModel, check_calls, decide_calls};
pub use check::{ModelVerdict, Stuck, check_model};
pub use drain::{expand_drains, expand_drains_unordered};
pub use lower::BadCall;
pub use renumbered::check_registers;
pub use report::{CallReport, CallsCounterexample, DeadConfiguration};
pub use rules::{RuleReport, Violation, check_eventual, check_rule, check_sequential, check_sessions};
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

    /// The size of a state in bytes, for the memory limit.
    fn state_bytes(&self, state: &Self::State) -> usize {
        size_of_val(state)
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
