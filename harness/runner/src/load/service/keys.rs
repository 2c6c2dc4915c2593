//! The keys for which a node serves an operation. A node that still serves other keys can have lost some of them.

use std::collections::HashMap;

use super::{Cause, FAILURES_MIN, Failure};

/// The record of served keys starts again at this size. The keys that are in use soon return to it.
const SERVED_MAX: usize = 8_192;
/// So many refused keys are followed at once.
const REFUSED_MAX: usize = 4;
/// The interval between the retries of a refused key, which leaves most requests to the workload.
const RETRY_NS: u64 = 500_000_000;

/// A key whose last requests failed, although the node had served it.
#[derive(Debug)]
pub(super) struct Refused {
    pub(super) key: u64,
    /// When the first of these requests was invoked.
    pub(super) since_ns: u64,
    pub(super) failures: u64,
    pub(super) last_failure: Failure,
}

#[derive(Debug, Default)]
pub(super) struct Keys {
    /// When the last request that was served for each key was invoked.
    served: HashMap<u64, u64>,
    /// The oldest first.
    refused: Vec<Refused>,
    /// Whether it has refused a new key since the last retry. Only a key that it has served can show a loss.
    is_suspect: bool,
    retried_ns: u64,
    retries: usize,
    /// When the first request since the last fault that it refused was invoked, and the first later one that it served.
    first_refusal_ns: Option<u64>,
    resumed_ns: Option<u64>,
    /// Whether it has refused another one after that. A failover does not explain that, but the loss of some keys does.
    is_intermittent: bool,
    /// The requests that it has served since the last fault or refusal.
    successes: u64,
    /// Whether it rejected some keys before the first fault, as a node does that has only its own shard.
    pub(super) is_shard: bool,
}

impl Keys {
    pub(super) fn served(&mut self, key: u64, invoked_ns: u64) {
        if self.served.len() == SERVED_MAX {
            self.served.clear();
        }
        let last_ns = self.served.entry(key).or_default();
        *last_ns = invoked_ns.max(*last_ns);
        self.successes += 1;
        if self.first_refusal_ns.is_some_and(|ns| ns < invoked_ns) {
            self.resumed_ns.get_or_insert(invoked_ns);
        }
        if self.refused.iter().any(|it| it.key == key) {
            self.retried_ns = 0;
        }
        self.refused.retain(|it| it.key != key);
    }

    pub(super) fn refused(&mut self, key: u64, failure: &Failure, precedes_faults: bool) {
        // A timeout completes after requests that were invoked later.
        if self.last_served_ns(key) > Some(failure.invoked_ns) {
            return;
        }
        if !(precedes_faults || self.is_shard || failure.cause == Cause::Conflict) {
            self.successes = 0;
            self.first_refusal_ns.get_or_insert(failure.invoked_ns);
            self.is_intermittent |= self.resumed_ns.is_some_and(|ns| ns < failure.invoked_ns);
        }
        if let Some(refused) = self.refused.iter_mut().find(|it| it.key == key) {
            (refused.failures, refused.last_failure) = (refused.failures + 1, failure.clone());
        } else if !self.served.contains_key(&key) {
            self.is_shard |= precedes_faults && failure.cause == Cause::Rejection;
            self.is_suspect = self.is_intermittent;
        } else if self.refused.len() < REFUSED_MAX {
            self.refused.push(Refused {
                key,
                since_ns: failure.invoked_ns,
                failures: 1,
                last_failure: failure.clone(),
            });
        }
    }

    pub(super) fn forget_refusals(&mut self) {
        self.refused.clear();
        (self.first_refusal_ns, self.resumed_ns, self.is_intermittent) = (None, None, false);
        (self.is_suspect, self.successes) = (false, 0);
    }

    /// Whether the requests since the last fault could hide the loss of some keys. A few successes may be chance.
    pub(super) fn is_doubtful(&self) -> bool {
        let is_unproven = self.successes < FAILURES_MIN && !self.served.is_empty();
        is_unproven || self.is_intermittent || !self.refused.is_empty()
    }

    pub(super) fn refusals(&self) -> impl Iterator<Item = &Refused> {
        self.refused.iter()
    }

    pub(super) fn last_served_ns(&self, key: u64) -> Option<u64> {
        self.served.get(&key).copied()
    }

    pub(super) fn is_retry_due(&self, now_ns: u64) -> bool {
        now_ns >= self.retried_ns + RETRY_NS || self.is_surveying()
    }

    fn is_surveying(&self) -> bool {
        self.is_suspect && self.refused.is_empty()
    }

    /// The key to request now, if any, because the workload may never do so again: the least recently served one if a new key
    /// was refused, or else each of the `refused` ones in turn.
    pub(super) fn next_retry(&mut self, refused: &[u64], now_ns: u64) -> Option<u64> {
        let is_surveying = self.is_surveying();
        (self.retried_ns, self.retries, self.is_suspect) = (now_ns, self.retries + 1, false);
        if is_surveying {
            let oldest = self.served.iter().min_by_key(|(key, ns)| (**ns, **key));
            return oldest.map(|(key, _)| *key);
        }
        self.retries.checked_rem(refused.len()).map(|at| refused[at])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(invoked_ns: u64) -> Failure {
        Failure {
            invoked_ns,
            ..Failure::default()
        }
    }

    #[test]
    fn only_refusals_on_both_sides_of_a_success_cause_a_retry_of_a_served_key() {
        let mut keys = Keys::default();
        keys.refused(1, &at(10), false);
        keys.served(2, 30);
        keys.refused(3, &at(20), false);
        assert!(!keys.is_intermittent && !keys.is_retry_due(50));
        keys.refused(4, &at(40), false);
        assert!(keys.is_intermittent && keys.is_retry_due(50));
        assert_eq!(keys.next_retry(&[], 50), Some(2));
        assert!(!keys.is_retry_due(50));
        keys.forget_refusals();
        assert!(!keys.is_intermittent);
    }

    #[test]
    fn only_a_series_of_successes_shows_that_every_key_is_served() {
        let mut keys = Keys::default();
        assert!(!keys.is_doubtful());
        (1..FAILURES_MIN).for_each(|key| keys.served(key, key));
        keys.refused(99, &at(10), false);
        (1..FAILURES_MIN).for_each(|key| keys.served(key, 20 + key));
        assert!(keys.is_doubtful());
        keys.served(7, 30);
        assert!(!keys.is_doubtful());
        keys.forget_refusals();
        assert!(keys.is_doubtful());
    }

    #[test]
    fn a_timeout_does_not_count_if_a_later_request_was_served() {
        let mut keys = Keys::default();
        keys.served(7, 30);
        keys.served(7, 10);
        keys.refused(7, &at(20), false);
        assert_eq!(keys.refusals().count(), 0);
        keys.refused(7, &at(40), false);
        assert_eq!(keys.refusals().count(), 1);
    }
}
