//! The error messages that clients received. The history of a register has only their codes.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Mutex, OnceLock, PoisonError};

use crate::logs::capture::ClientErrors;

/// How many different messages are counted. Later ones are dropped.
const KINDS_MAX: usize = 200;
/// How many of them are reported.
const REPORTED_MAX: usize = 20;
const MESSAGE_CHARS_MAX: usize = 300;

#[derive(Default)]
pub(crate) struct Errors {
    /// For each kind of message, its count and its first example.
    kinds: Mutex<BTreeMap<String, (u64, String)>>,
    /// The event log, which gets every message.
    pub(crate) log: OnceLock<Option<ClientErrors>>,
}

impl Errors {
    pub(crate) fn count(&self, message: &str) {
        let chars = || message.chars().take(MESSAGE_CHARS_MAX);
        // Messages of one kind often differ in keys, addresses and request IDs.
        let kind: String = chars().filter(|c| !c.is_ascii_hexdigit()).collect();
        let mut kinds = self.kinds.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((count, _)) = kinds.get_mut(&kind) {
            *count += 1;
        } else if kinds.len() < KINDS_MAX {
            let example = chars().map(|c| if c.is_control() { ' ' } else { c });
            kinds.insert(kind, (1, example.collect()));
        }
    }

    /// Log lines for the most frequent messages.
    pub(crate) fn lines(&self) -> Vec<String> {
        let kinds = self.kinds.lock().unwrap_or_else(PoisonError::into_inner);
        let mut kinds: Vec<_> = kinds.values().collect();
        kinds.sort_by_key(|(count, _)| Reverse(*count));
        let line = |(count, example): &(u64, String)| format!("client errors: {count} like: {example}");
        kinds.into_iter().take(REPORTED_MAX).map(line).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_messages_are_counted_together_and_the_most_frequent_come_first() {
        let errors = Errors::default();
        for message in ["locked\n", "no quorum for 1f", "no quorum for 20"] {
            errors.count(message);
        }
        assert_eq!(
            errors.lines(),
            [
                "client errors: 2 like: no quorum for 1f",
                "client errors: 1 like: locked "
            ]
        );
    }
}
