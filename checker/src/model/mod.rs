//! Models: what an object is that calls act on, and whether a history of it is linearizable.
//!
//! [`BuiltIn`] lists those that have a name; some of them are no objects, but rules over a whole history ([`check_rule`]). One's
//! own is a [`Model`]: a state, and what each op does to it. Here is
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
//! // Written and then read, one after the other; the second write was still under way.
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
mod subject;
mod suggest;
mod tied;
mod validate;
mod why;

pub use built_in::{BuiltIn, UnknownModel, check_calls, decide_calls};
pub use check::{ModelVerdict, Stuck, check_model};
pub use drain::expand_drains;
pub use lower::BadCall;
pub use renumbered::check_registers;
pub use report::{CallReport, CallVerdict, CallsCounterexample, DeadConfiguration};
pub use rules::{
    RuleReport, RuleVerdict, Violation, check_eventual, check_rule, check_sequential, check_sessions,
};
pub use validate::{Flaw, validate};

use std::fmt::Debug;
use std::hash::Hash;

use crate::budget::{Budget, Spent};

/// A sequential specification: what an object answers that is used by one client at a time.
pub trait Model {
    /// What the object is at one moment.
    type State: Clone + Eq + Hash;
    /// An op together with its answer. For an op whose answer nobody knows, whatever is known of it.
    type Op: Clone + Eq + Hash;

    /// The state before all ops.
    fn initial(&self) -> Self::State;

    /// Every state that the object may be in after `op`, where it was in `state`: none if it would not answer so.
    /// Mostly there is one; an op of unknown answer may leave several.
    fn step(&self, state: &Self::State, op: &Self::Op) -> Vec<Self::State>;

    /// The same where it leaves one state at most, which then takes the place of `state`. Returns whether the object answers so, or `None`
    /// where this is not known to be such an op, as by default. Worth telling where states grow with the history.
    fn advance(&self, state: &mut Self::State, op: &Self::Op) -> Option<bool> {
        let _ = (state, op);
        None
    }

    /// Whether `op` never changes any state. The more ops are known to be pure, the faster the search.
    fn is_pure(&self, op: &Self::Op) -> bool {
        let _ = op;
        false
    }

    /// Whether `op` answers so in every state. Worth telling only where some op overwrites, or there is a sink.
    fn is_blind(&self, op: &Self::Op) -> bool {
        self.overwrites(op)
    }

    /// Whether `op` answers so in every state, and leaves the same one whatever was before: a write. The search does
    /// not branch on what is overwritten before anybody saw it.
    fn overwrites(&self, op: &Self::Op) -> bool {
        let _ = op;
        false
    }

    /// A state that no op changes but one that overwrites, and in which no op answers but those that answer in every
    /// state ([`is_blind`](Self::is_blind)), if there is such a state.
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

    /// Decides about `ops` without a search, where an exact and faster way is known. Their ends are never before their
    /// starts.
    ///
    /// # Errors
    /// The limit of `budget` that was reached before it was decided.
    fn shortcut(&self, ops: &[TimedOp<Self::Op>], budget: &Budget) -> Result<Option<Shortcut>, Spent> {
        let _ = (ops, budget);
        Ok(None)
    }

    /// Ops that share a group can be left out of any history together, all of them at once, and what stays is still
    /// linearizable if the whole was. Counterexamples are shrunk by it. Pure ops need none.
    fn group(&self, op: &Self::Op) -> Option<u32> {
        let _ = op;
        None
    }

    /// The model, and the ops that are `kept`, as they would be if nobody had ever called for the ops that are `gone` nor seen
    /// anything of what they did; `None` where that cannot be told, as by default. Every linearization of all of them
    /// must be one of what is left then. Counterexamples are shrunk by it, op by op.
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

    /// How many ops like `op`, if none of them returns, can take effect at most in a linearization of `ops`; `None` where that is not
    /// known, as by default. Those of them that began first can then do whatever the others could, so that a counterexample needs no
    /// more.
    fn effects_max(&self, op: &Self::Op, ops: &[TimedOp<Self::Op>]) -> Option<usize> {
        let _ = (op, ops);
        None
    }

    /// What a state takes, in bytes, for the memory limit.
    fn state_bytes(&self, state: &Self::State) -> usize {
        size_of_val(state)
    }
}

/// What [`Model::shortcut`] found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shortcut {
    /// There is a linearization: these ops in this order, by their positions.
    Linearizable(Vec<u32>),
    /// There is none. These few ops are why, by their positions, as far as is known: if those of their groups
    /// ([`Model::group`]) are kept with them, and those without a group. It is looked at again, so it may be wrong, or
    /// empty.
    NotLinearizable(Vec<u32>),
}

/// An op with its closed interval.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimedOp<O> {
    /// The op.
    pub op: O,
    /// When it was invoked, nanoseconds.
    pub start_ns: u64,
    /// When it returned; `None` for an op that may have happened at any time after its invocation, or not at all.
    pub end_ns: Option<u64>,
}
