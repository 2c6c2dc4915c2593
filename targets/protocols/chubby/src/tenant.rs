//! A session as the master sees it (§2.8). KeepAlives are held until there is something to tell, or the lease should grow; an answer
//! brings the events that the library has not confirmed, so that none can keep its session without heeding them.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_consensus::Time;

use crate::File;
use crate::message::{Event, EventNumber, Grant, SessionId};

/// How many files one session may cache; more are read, but not kept.
const CACHED_FILES_MAX: usize = 65_536;

/// A session.
#[derive(Debug)]
pub(crate) struct Tenant {
    pub(crate) session: SessionId,
    /// From then on the library relies on nothing that it was told.
    pub(crate) lease_ends: Time,
    /// When the lease was last extended: `None` if this master has not done so yet.
    extended: Option<Time>,
    /// The KeepAlive that waits for its answer, and since when.
    pub(crate) held: Option<(u64, Time)>,
    last_event: EventNumber,
    heard: EventNumber,
    /// The files that the library may have in its cache.
    cached: BTreeSet<File>,
    /// Those that it was, or will be, told to drop, by the event that says so.
    invalid: BTreeMap<File, EventNumber>,
    /// Whether its first event tells that there is another master.
    begins_with_fail_over: bool,
}

impl Tenant {
    /// One that has just asked for its session.
    pub(crate) fn new(session: SessionId, lease_ends: Time, held: Option<(u64, Time)>) -> Self {
        Self {
            session,
            lease_ends,
            extended: None,
            held,
            last_event: EventNumber(0),
            heard: EventNumber(0),
            cached: BTreeSet::new(),
            invalid: BTreeMap::new(),
            begins_with_fail_over: false,
        }
    }

    /// One of an earlier master's. Its cache may hold anything until it has heard of the fail-over (§2.9).
    pub(crate) fn inherited(session: SessionId, lease_ends: Time) -> Self {
        Self {
            last_event: EventNumber(1),
            begins_with_fail_over: true,
            ..Self::new(session, lease_ends, None)
        }
    }

    /// Whether its cache may hold what an earlier master told it.
    pub(crate) fn is_unaware(&self) -> bool {
        self.begins_with_fail_over && self.heard < EventNumber(1)
    }

    pub(crate) fn has_heard(&self, event: EventNumber) -> bool {
        self.heard >= event
    }

    /// A KeepAlive has come: the library has dealt with all events up to `heard`.
    pub(crate) fn keep_alive(&mut self, number: u64, heard: EventNumber, since: Time) {
        self.heard = self.heard.max(heard);
        self.invalid.retain(|_, event| *event > heard);
        self.held = Some((number, since));
    }

    /// When the KeepAlive that waits is to be answered: at once if there is something to tell or the session is new.
    pub(crate) fn answers_at(&self, hold_us: u64) -> Option<Time> {
        let (_, since) = self.held?;
        let has_news = self.heard < self.last_event;
        let extended = self.extended.filter(|_| !has_news);
        Some(extended.map_or(since, |extended| extended.plus_micros(hold_us)))
    }

    /// Extends the lease. Returns the KeepAlive that waited, since when, the last event, and all that are not confirmed.
    pub(crate) fn extend(
        &mut self,
        now: Time,
        lease_us: u64,
    ) -> Option<(u64, Time, EventNumber, Vec<Event>)> {
        let (number, since) = self.held.take()?;
        self.lease_ends = now.plus_micros(lease_us);
        self.extended = Some(now);
        let fail_over = self.is_unaware().then_some(Event::FailOver);
        let invalid = self.invalid.keys().cloned().map(Event::Invalid);
        let events = fail_over.into_iter().chain(invalid).collect();
        Some((number, since, self.last_event, events))
    }

    /// Lets the library keep the answer to a read of these files.
    pub(crate) fn grant(&mut self, session: SessionId, files: Vec<File>) -> Option<Grant> {
        let after = self.last_event;
        if session != self.session || self.cached.len() + files.len() > CACHED_FILES_MAX {
            return None;
        }
        self.cached.extend(files);
        Some(Grant { session, after })
    }

    /// The file is about to change. Returns the event that the library must have heard first, if it may have the file. That can be one of
    /// an earlier write, which it has not confirmed yet.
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

    fn tenant() -> Tenant {
        let mut tenant = Tenant::new(SESSION, Time(100), Some((1, Time(0))));
        tenant.extend(Time(0), 100);
        tenant.grant(SESSION, vec![FILE]).expect("its own session");
        tenant
    }

    #[test]
    fn every_write_waits_for_a_cache_that_was_told_but_has_not_confirmed() {
        let mut tenant = tenant();
        assert_eq!(tenant.invalidate(&FILE), Some(EventNumber(1)));
        assert_eq!(tenant.invalidate(&FILE), Some(EventNumber(1)), "told once");
        tenant.keep_alive(2, EventNumber(1), Time(9));
        assert_eq!(tenant.invalidate(&FILE), None);
    }

    #[test]
    fn events_are_told_again_until_they_are_confirmed() {
        let mut tenant = tenant();
        tenant.invalidate(&FILE);
        for number in 2..4 {
            tenant.keep_alive(number, EventNumber(0), Time(9));
            assert_eq!(tenant.answers_at(50), Some(Time(9)), "at once");
            let (_, _, up_to, events) = tenant.extend(Time(9), 100).expect("it was asked");
            assert_eq!((up_to, events), (EventNumber(1), vec![Event::Invalid(FILE)]));
        }
        tenant.keep_alive(4, EventNumber(1), Time(10));
        assert_eq!(tenant.answers_at(50), Some(Time(59)), "nothing to tell");
    }
}
