//! Typed values for what the released [`Results`] record only as text.

use splitbrain_reports::results::{CounterexampleOp, Results, RunResults};

pub use crate::verdict::decision::INTERRUPTED;

/// Part of the evidence of a run whose cluster did not recover on a busy host.
pub const OVERLOADED: &str = "the host may be overloaded";

/// A reason for a missing verdict that lies outside the tested system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Disturbance {
    /// See [`RunResults::interrupted`].
    Interrupted,
    /// See [`RunResults::stalled_on_busy_host`].
    HostOverloaded,
}

impl Disturbance {
    /// Whether the results record it.
    #[must_use]
    pub fn affected(self, results: &Results) -> bool {
        let results = RunResults::from(results.clone());
        match self {
            Self::Interrupted => results.interrupted,
            Self::HostOverloaded => results.stalled_on_busy_host,
        }
    }
}

/// Whether an operation is a compare-and-set. It is stored as `cas 1 -> 2`, or as `key 7: cas 1 -> 2` if its
/// counterexample has several keys.
#[must_use]
pub fn is_cas(op: &CounterexampleOp) -> bool {
    op.text.starts_with("cas ") || op.text.contains(": cas ")
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::history::{Action, Key, Op, OpIndex, Outcome, ProcessId, Value};

    use super::*;
    use crate::check::results::shown;

    #[test]
    fn a_cas_is_decoded_from_its_description() {
        let cas = Action::Cas {
            from: Value(1),
            to: Value(2),
        };
        for action in [cas, Action::Read, Action::Write { value: Value(1) }] {
            let op = Op {
                process: ProcessId(0),
                key: Key(0),
                action,
                outcome: Outcome::Info,
                invoked_ns: 0,
                completed_ns: None,
                observed: None,
                version: None,
                read_mode: None,
                node: None,
                served_by: None,
                term: None,
                error: None,
            };
            assert_eq!(
                is_cas(&shown(OpIndex(0), &op, op.describe(), true)),
                action == cas
            );
        }
    }
}
