//! The master's state for a session (§2.8). The master delays a KeepAlive response until there is an event or the lease
//! needs extending. Each response carries all unacknowledged events, so a library cannot keep its session without
//! processing them.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_consensus::Time;

use crate::File;
use crate::message::{Event, EventNumber, Grant, SessionId};

/// The maximum number of files that a session may cache. Reads of further files are not cached.
const CACHED_FILES_MAX: usize = 65_536;

/// A session.
#[derive(Debug)]
pub(crate) struct MasterSession {
    pub(crate) session: SessionId,
    /// When the session lease expires, after which the library no longer uses its cache.
    pub(crate) lease_ends: Time,
    /// When the lease was last extended: `None` if this master has not done so yet.
    extended: Option<Time>,
    /// The number and arrival time of the KeepAlive that awaits a response.
    pub(crate) pending_keep_alive: Option<(u64, Time)>,
    last_event: EventNumber,
    acknowledged: EventNumber,
    /// The files that the library may have in its cache.
    cached: BTreeSet<File>,
    /// The unacknowledged invalidations, with their event numbers.
    invalid: BTreeMap<File, EventNumber>,
    /// Whether the first event is a failover.
    begins_with_fail_over: bool,
}

impl MasterSession {
    /// A newly opened session.
    pub(crate) fn new(session: SessionId, lease_ends: Time, pending_keep_alive: Option<(u64, Time)>) -> Self {
        Self {
            session,
            lease_ends,
            extended: None,
            pending_keep_alive,
            last_event: EventNumber(0),
            acknowledged: EventNumber(0),
            cached: BTreeSet::new(),
            invalid: BTreeMap::new(),
            begins_with_fail_over: false,
        }
    }

    /// A session inherited from an earlier master. It may cache anything until it acknowledges the failover (§2.9).
    pub(crate) fn inherited(session: SessionId, lease_ends: Time) -> Self {
        Self {
            last_event: EventNumber(1),
            begins_with_fail_over: true,
            ..Self::new(session, lease_ends, None)
        }
    }

    /// Whether the session has yet to acknowledge the failover.
    pub(crate) fn has_pending_fail_over(&self) -> bool {
        self.begins_with_fail_over && self.acknowledged < EventNumber(1)
    }

    pub(crate) fn has_acknowledged(&self, event: EventNumber) -> bool {
        self.acknowledged >= event
    }

    /// Records a KeepAlive that acknowledges all events up to `acknowledged`.
    pub(crate) fn keep_alive(&mut self, number: u64, acknowledged: EventNumber, since: Time) {
        self.acknowledged = self.acknowledged.max(acknowledged);
        self.invalid.retain(|_, event| *event > acknowledged);
        self.pending_keep_alive = Some((number, since));
    }

    /// When to respond to the pending KeepAlive: immediately if there are unacknowledged events or the session is new.
    pub(crate) fn responds_at(&self, hold_us: u64) -> Option<Time> {
        let (_, since) = self.pending_keep_alive?;
        let has_events = self.acknowledged < self.last_event;
        let extended = self.extended.filter(|_| !has_events);
        Some(extended.map_or(since, |extended| extended.plus_micros(hold_us)))
    }

    /// Extends the lease. Returns the pending KeepAlive's number and arrival time, the last event number, and the
    /// unacknowledged events.
    pub(crate) fn extend(
        &mut self,
        now: Time,
        lease_us: u64,
    ) -> Option<(u64, Time, EventNumber, Vec<Event>)> {
        let (number, since) = self.pending_keep_alive.take()?;
        self.lease_ends = now.plus_micros(lease_us);
        self.extended = Some(now);
        let fail_over = self.has_pending_fail_over().then_some(Event::FailOver);
        let invalid = self.invalid.keys().cloned().map(Event::Invalid);
        let events = fail_over.into_iter().chain(invalid).collect();
        Some((number, since, self.last_event, events))
    }

    /// Permits the library to cache the result of a read of these files.
    pub(crate) fn grant(&mut self, session: SessionId, files: Vec<File>) -> Option<Grant> {
        let after = self.last_event;
        if session != self.session || self.cached.len() + files.len() > CACHED_FILES_MAX {
            return None;
        }
        self.cached.extend(files);
        Some(Grant { session, after })
    }

    /// Invalidates a file. If the library may cache it, returns the event that it must acknowledge before the write.
    /// That may be an earlier write's unacknowledged invalidation.
    pub(crate) fn invalidate(&mut self, file: &File) -> Option<EventNumber> {
        if self.cached.remove(file) {
            self.last_event.0 += 1;
            self.invalid.insert(file.clone(), self.last_event);
        }
        self.invalid.get(file).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: File = File::Register(7);
    const SESSION: SessionId = SessionId {
        epoch: crate::message::Epoch(1),
        number: 1,
    };

    fn session() -> MasterSession {
        let mut session = MasterSession::new(SESSION, Time(100), Some((1, Time(0))));
        session.extend(Time(0), 100);
        session.grant(SESSION, vec![FILE]).expect("its own session");
        session
    }

    #[test]
    fn every_write_waits_for_an_unacknowledged_invalidation() {
        let mut session = session();
        assert_eq!(session.invalidate(&FILE), Some(EventNumber(1)));
        assert_eq!(session.invalidate(&FILE), Some(EventNumber(1)), "one event");
        session.keep_alive(2, EventNumber(1), Time(9));
        assert_eq!(session.invalidate(&FILE), None);
    }

    #[test]
    fn events_are_resent_until_acknowledged() {
        let mut session = session();
        session.invalidate(&FILE);
        for number in 2..4 {
            session.keep_alive(number, EventNumber(0), Time(9));
            assert_eq!(session.responds_at(50), Some(Time(9)), "at once");
            let (_, _, up_to, events) = session.extend(Time(9), 100).expect("a pending KeepAlive");
            assert_eq!((up_to, events), (EventNumber(1), vec![Event::Invalid(FILE)]));
        }
        session.keep_alive(4, EventNumber(1), Time(10));
        assert_eq!(session.responds_at(50), Some(Time(59)), "no events");
    }
}
