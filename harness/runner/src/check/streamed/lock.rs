//! Screens leased locks. They are correct if tokens increase in the order of the responses, no value is written twice,
//! and no lock is granted before the previous lease has expired or its release has begun.

use std::collections::BTreeMap;

use super::lines::Entry;
use super::screen::{Kept, Screen, Suspects};

/// Each lock remembers this many of its greatest values.
const VALUES_MAX: usize = 1024;

#[derive(Default)]
struct Lock {
    token: Option<i64>,
    /// The token under which each recent value was written.
    written: BTreeMap<i64, i64>,
    /// The latest token of each process.
    tokens: BTreeMap<u64, i64>,
    held_until_ns: u64,
}

pub(super) struct Locks {
    locks: BTreeMap<Option<i64>, Lock>,
    /// Under clock faults, a lease may expire at any time.
    has_leases: bool,
}

impl Locks {
    pub(super) fn new(has_leases: bool) -> Self {
        Self {
            locks: BTreeMap::new(),
            has_leases,
        }
    }
}

impl Screen for Locks {
    fn invoke(&mut self, entry: &Entry) -> Option<()> {
        let lock = self.locks.entry(entry.start.key).or_default();
        if entry.start.f() == "release" && lock.token == Some(entry.start.value().parse().ok()?) {
            lock.held_until_ns = 0;
        }
        Some(())
    }

    /// The suspects are tokens, and the bitwise complements of values.
    fn end(&mut self, entry: &Entry, suspects: &mut Suspects) -> Option<()> {
        let (start, lock) = (&entry.start, self.locks.entry(entry.start.key).or_default());
        match (start.f(), entry.ok()) {
            ("write", Some(_)) => {
                let value: i64 = start.value().parse().ok()?;
                let token = lock.tokens.get(&start.process).copied().unwrap_or_default();
                if let Some(first) = lock.written.insert(value, token) {
                    suspects.add("lost-update", &[!value, first, token]);
                } else if lock.written.len() > VALUES_MAX && lock.written.pop_first()?.0 == value {
                    return None;
                }
            }
            ("acquire", Some(end)) => {
                let token = end.value().parse().ok()?;
                lock.tokens.insert(start.process, token);
                if lock.token >= Some(token) {
                    suspects.add("token", &[lock.token?, token]);
                    return Some(());
                }
                if self.has_leases && end.time_ns < lock.held_until_ns {
                    suspects.add("held-twice", &[lock.token?, token]);
                }
                let lease_ns = u64::from(start.value().parse::<u32>().ok()?) * 1_000_000;
                (lock.token, lock.held_until_ns) = (Some(token), start.time_ns.saturating_add(lease_ns));
            }
            _ => {}
        }
        Some(())
    }

    fn finish(&mut self, suspects: &mut Suspects) -> Option<()> {
        suspects.unchecked = (!self.has_leases)
            .then_some("overlapping leases were not checked, because their duration is unknown");
        Some(())
    }

    /// Every acquisition is kept together with its releases.
    fn excerpt(&self, entry: &Entry, suspects: &Suspects) -> Kept {
        let suspect = match (entry.start.f(), entry.ok()) {
            ("acquire", Some(end)) => end.value().parse(),
            ("release", _) => entry.start.value().parse(),
            ("write", Some(_)) => entry.start.value().parse().map(|value: i64| !value),
            _ => return Kept::Nothing,
        };
        Kept::whole_if(suspect.is_ok_and(|suspect| suspects.contains(suspect)))
    }
}
