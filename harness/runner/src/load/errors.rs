//! The error messages that clients received. The history of a register has only their codes.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Mutex, OnceLock, PoisonError};

use splitbrain_drivers::Completion;
use splitbrain_reports::assessment::Finding;
use splitbrain_service::wire::ErrorCode;

use super::final_reads::is_unanswered;
use crate::logs::capture::ClientErrors;
use crate::recording::{self, UpdateErrors};

/// How many different messages are counted. Later ones are dropped.
const KINDS_MAX: usize = 200;
/// How many of them are reported.
const REPORTED_MAX: usize = 20;
const MESSAGE_CHARS_MAX: usize = 300;
/// How many errors of updates are kept. Later ones are only in the event log.
const UPDATES_MAX: usize = 200_000;

#[derive(Default)]
pub(crate) struct Errors {
    /// For each kind of message, its count and its first example.
    kinds: Mutex<BTreeMap<String, (u64, String)>>,
    /// The event log, which gets every message.
    pub(crate) log: OnceLock<Option<ClientErrors>>,
    /// The errors of updates, and their number.
    of_updates: Mutex<(UpdateErrors, usize)>,
    /// The first response that cannot be decoded.
    pub(crate) corrupt_response: OnceLock<Finding>,
    /// The first response that exceeded the size limit.
    pub(super) oversized: OnceLock<String>,
    /// The first failure of a client program.
    pub(crate) client_failure: OnceLock<String>,
}

/// A request that has failed.
pub(super) struct Request {
    pub(super) process: u64,
    pub(super) invoked_ns: u64,
    pub(super) f: &'static str,
    pub(super) is_update: bool,
    pub(super) key: Option<u64>,
    /// The node that received it, if that is known.
    pub(super) node: Option<String>,
}

/// Whether it is an error that a server returned. Drivers report a failed connection as a crash, in their own words.
fn is_from_server(completion: &Completion) -> bool {
    let is_of_driver = |code| code == ErrorCode::CRASH || is_unanswered(Some(code));
    completion
        .error
        .is_some_and(|code| completion.reply.is_some() || !is_of_driver(code))
}

impl Errors {
    /// Records the error of a request.
    pub(super) fn report(&self, request: &Request, now_ns: u64, completion: &Completion) {
        match completion.error.filter(|_| completion.text.is_empty()) {
            Some(code) => self.log(request, now_ns, &code.to_string(), false),
            None => self.log(request, now_ns, &completion.text, is_from_server(completion)),
        }
        // The driver produced this message, not the server.
        if !is_unanswered(completion.error) {
            self.keep(request, || {
                format!("failed with `{:.MESSAGE_CHARS_MAX$}`", completion.text)
            });
        }
    }

    /// Records the response to a request that had timed out. The outcome in the history remains unknown.
    /// Returns the response as a phrase.
    pub(super) fn report_late(&self, request: &Request, now_ns: u64, completion: &Completion) -> String {
        let response = match completion.error {
            None => "a success".to_owned(),
            Some(_) => format!("`{:.MESSAGE_CHARS_MAX$}`", completion.text),
        };
        self.log(
            request,
            now_ns,
            &format!("late response: {response}"),
            is_from_server(completion),
        );
        self.keep(request, || {
            format!("timed out, and its late response was {response}")
        });
        response
    }

    fn log(&self, request: &Request, now_ns: u64, text: &str, is_response: bool) {
        if let Some(Some(log)) = self.log.get() {
            let text = format!("process {}: {}: {text}", request.process, request.f);
            log.report(now_ns, request.node.as_deref(), request.key, text, is_response);
        }
    }

    fn keep(&self, request: &Request, text: impl FnOnce() -> String) {
        let mut kept = self.of_updates.lock().unwrap_or_else(PoisonError::into_inner);
        if request.is_update && kept.1 < UPDATES_MAX {
            kept.0.insert(request.process, request.invoked_ns, text());
            kept.1 += 1;
        }
    }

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

    /// Takes what the rules need to know of the errors.
    pub(crate) fn take(&self) -> recording::ClientErrors {
        let kinds = self.kinds.lock().unwrap_or_else(PoisonError::into_inner);
        let mut of_updates = self.of_updates.lock().unwrap_or_else(PoisonError::into_inner);
        let caveats = splitbrain_drivers::http::limits();
        recording::ClientErrors {
            examples: kinds.values().map(|(_, example)| example.clone()).collect(),
            of_updates: std::mem::take(&mut of_updates.0),
            oversized: self.oversized.get().cloned(),
            client_failure: self.client_failure.get().cloned(),
            caveats: caveats
                .map(|(name, detail)| (name.to_owned(), detail.to_owned()))
                .collect(),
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
