//! The frontier search, which decides linearizability for any model with small states.
//!
//! It processes the events in time order, and keeps the set of all possible configurations of the object. This is
//! Lowe's just-in-time linearization ("Testing for linearizability", 2017, section 4), which linearizes an operation
//! only when a completion requires that. Eight rules keep the set small:
//!
//! 1. Mask slots are reused on completion, so masks are as wide as the concurrency, not the history.
//! 2. A pure operation (a read, a failed compare) that fits the state is linearized immediately, which excludes no
//!    later choice.
//! 3. When an operation completes, only the configurations that lack it are expanded, and only until they have it.
//! 4. A configuration dominates an otherwise equal one if it used fewer indeterminate operations, and has no more left
//!    to linearize.
//! 5. Identical indeterminate operations are interchangeable, so only their number counts.
//! 6. Of identical operations in flight, the first to complete goes first, and indeterminate ones last. Any other
//!    linearization can swap them.
//! 7. If some operation *overwrites* (a write or put, which fits every state and ignores the previous one), operations
//!    that fit every state are *lazy*. Every lazy operation in flight may have taken effect unobserved, right before an
//!    overwrite. It then need not be linearized, and its completion costs nothing, but it can still be taken if a later
//!    read needs its value. A configuration therefore records only those that were taken because they were observed.
//!    Being hidden is never worse than being taken or pending, so dominance extends to it. Of two consecutive
//!    overwrites, the first is thus never taken unless it was observed. A *sink* is a state that only an overwrite
//!    changes, and all lazy operations can be hidden there too.
//! 8. If all mutators commute and fit every state, like additions to a counter, one is taken before its completion only
//!    on the way to a state that a pending pure operation fits. Otherwise it can be taken later.
//!
//! Rule 7 loses no linearization, provided that the completion of a hidden operation branches both ways: it stays
//! hidden, or it is taken. In any linearization, call a lazy operation hidden if only lazy ones separate it from a
//! later overwrite. Following that linearization, each completion finds its operation linearized, pending, or hidden by
//! one that was applied since its invocation. That one comes later in the linearization, so it was not applied for an
//! operation that completed before the invocation. A lazy operation is applied only if a pending one observes it
//! immediately, another builds on it, or it completes. If it is observed later, it can be taken then, and what it would
//! have hidden is taken instead.

mod best_first;
mod dive;
mod live;
mod model;
mod paths;
mod search;
mod table;
mod widening;

pub use best_first::best_first;
pub use dive::dive;
pub(crate) use dive::guided_dive;
pub use model::{Model, TimedOp};
pub use search::{SearchResult, Stuck, Walk, walk};
pub use table::Precision;
pub use widening::search;
