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
mod collection;
mod counter;
mod drain;
mod grow_only;
mod initial;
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
mod sequence;
mod set;
mod stack;
pub mod stream;
mod suggest;
mod tied;
mod why;

pub use built_in::{BuiltIn, UnknownModel, check_calls, decide_calls};
pub use drain::{expand_drains, expand_drains_unordered};
pub use lower::BadCall;
pub use renumbered::check_registers;
pub use report::{CallReport, CallsCounterexample, DeadConfiguration};
pub use rules::{RuleReport, Violation, check_eventual, check_rule, check_sequential, check_sessions};
pub use splitbrain_search::model::check::{ModelVerdict, Stuck, check_model};
pub use splitbrain_search::model::{Model, OrderError, Shortcut, TimedOp, validate, window};
use splitbrain_search::model::{check, search, subject};
