//! Screens leased locks. They are correct if tokens and written values increase in the order of the responses, and no lock is granted
//! before the previous lease has expired or its release has begun.

use splitbrain_collections::SortedMap;

use super::lines::Entry;
use super::screen::{Screen, Suspects};

#[derive(Default)]
struct Lock {
    token: Option<i64>,
    written: Option<i64>,
    held_until_ns: u64,
}

pub(super) struct Locks {
    locks: SortedMap<Option<i64>, Lock>,
    /// Under clock faults, a lease may expire at any time.
    has_leases: bool,
}

impl Locks {
    pub(super) fn new(has_leases: bool) -> Self {
        Self {
            locks: SortedMap::new(),
            has_leases,
        }
    }
}

/// Replaces `latest` by a greater number.
fn increase(latest: &mut Option<i64>, text: &str) -> Option<()> {
    let number = text.parse().ok()?;
    (latest.replace(number) < Some(number)).then_some(())
}

impl Screen for Locks {
    fn invoke(&mut self, entry: &Entry) -> Option<()> {
        let lock = self.locks.entry(entry.start.key).or_default();
        if entry.start.f() == "release" && lock.token == Some(entry.start.value().parse().ok()?) {
            lock.held_until_ns = 0;
        }
        Some(())
    }

    fn end(&mut self, entry: &Entry, _: &mut Suspects) -> Option<()> {
        let (start, lock) = (&entry.start, self.locks.entry(entry.start.key).or_default());
        match (start.f(), entry.ok()) {
            ("write", Some(_)) => increase(&mut lock.written, start.value()),
            ("acquire", Some(end)) if end.time_ns >= lock.held_until_ns || !self.has_leases => {
                let lease_ns = u64::from(start.value().parse::<u32>().ok()?) * 1_000_000;
                lock.held_until_ns = start.time_ns.saturating_add(lease_ns);
                increase(&mut lock.token, end.value())
            }
            ("acquire", Some(_)) => None,
            _ => Some(()),
        }
    }
}
