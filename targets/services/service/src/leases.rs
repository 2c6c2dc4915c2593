//! Lease expiry. The replicated state has no clock. It stores the holder's token, and reassigns the lock only to a
//! command that names that token as expired. Each node times the lease with its own clock, from when it first saw the
//! token, so a lease never expires early unless a clock runs fast. A resource that the lock protects must still check
//! the fencing token.

use std::collections::BTreeMap;

use splitbrain_consensus::Time;

use crate::objects::{Object, Step};

/// The locks that were requested at a node, each with its holder and the local time at which that was first seen.
#[derive(Clone, Debug, Default)]
pub struct Leases {
    seen: BTreeMap<Object, (i64, Time)>,
}

impl Leases {
    /// Completes a client's command: if it acquires a lock whose lease has expired, that is recorded in the command.
    /// `holder` returns the token that holds a lock and its lease in milliseconds, as far as the node knows.
    pub fn complete(
        &mut self,
        steps: &mut [Step],
        holder: impl Fn(&Object) -> Option<(i64, u64)>,
        now: Time,
    ) {
        for step in steps {
            if let Step::Acquire { lock, ended, .. } = step {
                let held = holder(lock);
                let over = held.filter(|(token, lease_ms)| {
                    self.age_us(lock, *token, now) >= lease_ms.saturating_mul(1000)
                });
                *ended = over.map(|(token, _)| token);
            }
        }
    }

    /// How long ago this node first saw the token hold the lock.
    fn age_us(&mut self, lock: &Object, token: i64, now: Time) -> u64 {
        match self.seen.get(lock) {
            Some((held, since)) if *held == token => now.0.saturating_sub(since.0),
            _ => {
                self.seen.insert(lock.clone(), (token, now));
                0
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_consensus::Version;

    use super::*;
    use crate::objects::{Content, Kind};
    use crate::{Command, Registers, Response};

    #[test]
    fn a_lock_is_reassigned_only_after_its_lease_expires() {
        let (mut state, mut leases, mut version) = (Registers::new(), Leases::default(), 0);
        let mut acquire = |now_ms: u64| {
            version += 1;
            let lock = Object {
                kind: Kind::Lock,
                key: String::new(),
            };
            let mut steps = vec![Step::Acquire {
                lock,
                lease_ms: 100,
                ended: None,
            }];
            leases.complete(&mut steps, |lock| state.holder(lock), Time(now_ms * 1000));
            match state.execute(Version(version), Command::Steps(steps)) {
                Response::Steps(results) => results == [Content::Number(version as i64)],
                _ => false,
            }
        };
        let got = [0, 50, 149, 150, 151, 260].map(&mut acquire);
        assert_eq!(got, [true, false, false, true, false, true]);
    }
}
