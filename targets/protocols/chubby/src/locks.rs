//! The lock-delay (§2.4). A holder that does not give its lock back in time has failed, or only seems to: what it has asked of others may
//! still be on its way. So the master lets nobody have the lock for a while after it has first heard of the failure.

use std::collections::BTreeMap;

use splitbrain_consensus::Time;
use splitbrain_service::objects::{Object, Step};

/// The locks whose holders have failed: by which token they were held, and since when the master knows. A new master learns it anew,
/// and begins the delay again.
#[derive(Debug, Default)]
pub(crate) struct FailedHolders(BTreeMap<Object, (i64, Time)>);

impl FailedHolders {
    /// Where somebody would take a lock over whose delay is not past, the lock stays with its holder. Returns whether that was so.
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
    fn a_lock_of_a_failed_holder_is_given_to_nobody_until_the_delay_is_past() {
        let lock = Object {
            kind: Kind::Lock,
            key: String::new(),
        };
        let mut failed = FailedHolders::default();
        let mut is_given = |token, now_us| {
            let mut steps = [Step::Acquire {
                lock: lock.clone(),
                lease_ms: 1,
                ended: Some(token),
            }];
            !failed.delay(&mut steps, Time(now_us), 100)
        };
        assert_eq!([10, 109, 110].map(|at| is_given(3, at)), [false, false, true]);
        assert!(!is_given(5, 110), "another holder, another delay");
    }
}
