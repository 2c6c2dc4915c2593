//! Notices during a run that an operation has missed a write. If its key is not updated again, the final reads show whether
//! that write was lost.

use std::collections::VecDeque;

use rustc_hash::FxHashMap;
use splitbrain_checker::history::{Action, Key, Value};

use crate::{Completion, Request};

/// How many updates of each key are remembered. A node that lags further has missed a write earlier.
const UPDATES_PER_KEY: usize = 16;

/// The latest updates of each register.
#[derive(Debug, Default)]
pub struct Doubts(FxHashMap<Key, VecDeque<Update>>);

#[derive(Debug)]
struct Update {
    value: Value,
    invoked_ns: u64,
    /// When a response first showed its value, or `u64::MAX`.
    known_ns: u64,
}

impl Doubts {
    /// Records an invocation.
    pub fn invoked(&mut self, request: Request, invoked_ns: u64) {
        if let Action::Write { value } | Action::Cas { to: value, .. } = request.action {
            let updates = self.0.entry(request.key).or_default();
            updates.truncate(UPDATES_PER_KEY - 1);
            updates.push_front(Update {
                value,
                invoked_ns,
                known_ns: u64::MAX,
            });
        }
    }

    /// Records a completion. Returns whether the operation found a value that had been overwritten before its invocation.
    pub fn completed(&mut self, completion: &Completion, invoked_ns: u64, completed_ns: u64) -> bool {
        let Some(updates) = self.0.get_mut(&completion.request.key) else {
            return false;
        };
        if let Some(shown) = updates.iter_mut().find(|it| Some(it.value) == completion.value()) {
            shown.known_ns = shown.known_ns.min(completed_ns);
        }
        let found_ns = completion.observed.and_then(|found| match found {
            Some(value) => Some(updates.iter().find(|it| it.value == value)?.known_ns),
            None => Some(0),
        });
        found_ns.is_some_and(|found_ns| {
            updates
                .iter()
                .any(|it| found_ns < it.invoked_ns && it.known_ns < invoked_ns)
        })
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::history::Outcome;

    use super::*;

    #[test]
    fn only_a_value_that_was_overwritten_before_the_read_raises_a_doubt() {
        let completion = |action, observed| Completion {
            request: Request { key: Key(0), action },
            outcome: Outcome::Ok,
            observed,
        };
        let is_doubted = |second_ns: u64, found: Option<i64>, read_ns: u64| {
            let mut doubts = Doubts::default();
            for (value, invoked_ns) in [(1, 10), (2, second_ns)] {
                let write = completion(Action::Write { value: Value(value) }, None);
                doubts.invoked(write.request, invoked_ns);
                assert!(!doubts.completed(&write, invoked_ns, invoked_ns + 10));
            }
            doubts.completed(&completion(Action::Read, Some(found.map(Value))), read_ns, 99)
        };
        assert!(is_doubted(30, Some(1), 50) && is_doubted(30, None, 50));
        // The read found the latest value, or one of the operations overlaps the second write.
        assert!(!is_doubted(30, Some(2), 50) && !is_doubted(30, Some(1), 35) && !is_doubted(15, Some(1), 50));
    }
}
