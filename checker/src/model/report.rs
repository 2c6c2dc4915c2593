//! The results of checking a history of calls.

use crate::Verdict;
use crate::call::Calls;

/// The result of checking a history of calls. Calls are given by their positions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallReport {
    /// The verdict.
    pub verdict: Verdict<CallsCounterexample>,
    /// If the verdict is valid, an order of each object's calls that
    /// [`BuiltIn::verify_orders`](super::BuiltIn::verify_orders) accepts.
    pub orders: Vec<Vec<u32>>,
    /// The number of objects, each of which was checked separately.
    pub objects: usize,
}

impl CallReport {
    /// A report without orders.
    pub(super) fn new(verdict: Verdict<CallsCounterexample>, objects: usize) -> Self {
        Self {
            verdict,
            orders: Vec::new(),
            objects,
        }
    }
}

/// Calls that show that a history is not linearizable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallsCounterexample {
    /// The object, if there are several.
    pub object: Option<String>,
    /// The call that cannot be explained.
    pub culprit: u32,
    /// The explanation, in a sentence or two.
    pub reason: String,
    /// The calls involved, in order of invocation.
    pub calls: Vec<u32>,
    /// Whether none of them can be omitted.
    pub minimal: bool,
    /// Whether a second algorithm confirmed that these calls alone are not linearizable.
    pub verified: bool,
    /// Some of the configurations that the culprit could not extend.
    pub dead: Vec<DeadConfiguration>,
}

/// The prefix of a reason that names no cause.
pub(super) const UNSPECIFIC: &str = "no order of the ops explains";

impl CallsCounterexample {
    /// Whether a completed call counts as indeterminate, because it was still open when the culprit completed. Among
    /// simultaneous completions, later calls count as open.
    #[must_use]
    pub fn is_pending(&self, calls: &Calls, call: u32) -> bool {
        let end = |call: u32| calls.calls[call as usize].end_ns();
        end(call).is_some() && (end(call), call) > (end(self.culprit), self.culprit)
    }
}

/// A partial linearization that could not be extended by the culprit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadConfiguration {
    /// A description of the object's state at its end.
    pub state: String,
    /// The calls, in order.
    pub order: Vec<u32>,
}
