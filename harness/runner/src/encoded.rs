//! Typed values for what `results.json` records only as text.
//!
//! Other processes and later releases read that file, and it has no fields for these values. Their wording is therefore
//! part of the stored format, and only this module decodes it.

use splitbrain_reports::results::{CounterexampleOp, Results};

/// Part of the reason of a run that a signal ended early.
pub const INTERRUPTED: &str = "the run was interrupted";
/// Part of the evidence of a run whose cluster did not recover on a busy host.
pub const OVERLOADED: &str = "the host may be overloaded";

/// A reason for a missing verdict that lies outside the tested system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Disturbance {
    /// A signal ended the run early.
    Interrupted,
    /// The cluster did not recover, but the host may have been overloaded.
    HostOverloaded,
}

impl Disturbance {
    /// Whether the results record it.
    #[must_use]
    pub fn affected(self, results: &Results) -> bool {
        match self {
            Self::Interrupted => results.reason.contains(INTERRUPTED),
            Self::HostOverloaded => {
                (results.evidence.iter()).any(|it| !it.met && it.detail.contains(OVERLOADED))
            }
        }
    }
}

/// The kinds of notes that help to diagnose a cluster that did not start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoteKind {
    /// Which nodes run an image.
    Image,
    /// A likely cause, and its fix.
    Hint,
}

impl NoteKind {
    fn prefix(self) -> &'static str {
        match self {
            Self::Image => "image ",
            Self::Hint => "hint: ",
        }
    }

    /// A note of this kind, as it is stored.
    pub(crate) fn note(self, text: &str) -> String {
        format!("{}{text}", self.prefix())
    }

    /// The kind of a stored note.
    pub(crate) fn of(note: &str) -> Option<Self> {
        [Self::Image, Self::Hint]
            .into_iter()
            .find(|kind| note.starts_with(kind.prefix()))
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
    use crate::verdict::decision::{Stakes, run_verdict};

    #[test]
    fn an_interruption_is_decoded_from_the_verdict() {
        for is_interrupted in [false, true] {
            let results = Results {
                reason: run_verdict(&[], &[], &[], Stakes::Faults(1), is_interrupted).1,
                ..Results::default()
            };
            assert_eq!(Disturbance::Interrupted.affected(&results), is_interrupted);
        }
    }

    #[test]
    fn the_kind_of_a_note_is_decoded() {
        for kind in [NoteKind::Image, NoteKind::Hint] {
            assert_eq!(NoteKind::of(&kind.note("text")), Some(kind));
        }
        assert_eq!(NoteKind::of("n1 crashed"), None);
    }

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
