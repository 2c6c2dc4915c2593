//! The lock-delay (§2.4). A holder that does not release its lock in time may have failed, but its requests to other
//! servers may still be in flight. So the master does not grant the lock for a period after it first learns of the
//! failure.

use std::collections::BTreeMap;

use splitbrain_consensus::Time;
use splitbrain_service::objects::{Object, Step};

/// For each lock with a failed holder, the holder's token and when the master learned of the failure. This is not
/// replicated, so a new master restarts the delay.
#[derive(Debug, Default)]
pub(crate) struct FailedHolders(BTreeMap<Object, (i64, Time)>);

impl FailedHolders {
    /// Rewrites takeovers of locks whose delay has not elapsed, so that the holder keeps the lock. Returns whether
    /// there were any.
    pub(crate) fn delay(&mut self, steps: &mut [Step], now: Time, delay_us: u64) -> bool {
        let mut is_delayed = false;
        for step in steps {
            if let Step::Acquire { lock, ended, .. } = step
                && let Some(token) = *ended
                && now.micros_since(self.failed_at(lock, token, now)) < delay_us
            {
                *ended = None;
                is_delayed = true;
            }
        }
        is_delayed
    }

    fn failed_at(&mut self, lock: &Object, token: i64, now: Time) -> Time {
        match self.0.get(lock) {
            Some((known, since)) if *known == token => *since,
            _ => {
                self.0.insert(lock.clone(), (token, now));
                now
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_service::objects::Kind;

    use super::*;

    #[test]
    fn a_failed_holders_lock_is_unavailable_during_the_delay() {
        let lock = Object {
            kind: Kind::Lock,
            key: String::new(),
        };
        let mut failed = FailedHolders::default();
        let mut is_granted = |token, now_us| {
            let mut steps = [Step::Acquire {
                lock: lock.clone(),
                lease_ms: 1,
                ended: Some(token),
            }];
            !failed.delay(&mut steps, Time(now_us), 100)
        };
        assert_eq!([10, 109, 110].map(|at| is_granted(3, at)), [false, false, true]);
        assert!(!is_granted(5, 110), "another holder, another delay");
    }
}
