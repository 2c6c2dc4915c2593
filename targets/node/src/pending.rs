//! Client requests that are waiting for the core's response.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::clients::Outbox;
use crate::services::Requester;

/// How many requests may be open. Those beyond are refused.
const MAX_PENDING: usize = 65_536;
/// A request older than this is given up. A client gives up much sooner; this bounds the memory of requests that
/// a protocol forgot, as it may when leadership changes.
const GIVE_UP_AFTER: Duration = Duration::from_secs(10);

/// Open requests by their number, which grows, so that the first is the oldest.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    open: BTreeMap<u64, (Instant, Requester)>,
    last: u64,
}

impl Pending {
    /// Whether no more requests may be opened.
    pub(crate) fn is_full(&self) -> bool {
        self.open.len() >= MAX_PENDING
    }

    /// Notes a request and numbers it.
    pub(crate) fn open(&mut self, requester: Requester, now: Instant) -> u64 {
        self.last += 1;
        self.open.insert(self.last, (now, requester));
        self.last
    }

    /// Closes a request and returns its requester, unless it expired or its client disconnected.
    pub(crate) fn close(&mut self, seq: u64) -> Option<Requester> {
        self.open.remove(&seq).map(|(_, requester)| requester)
    }

    /// Ends a request that is too old, if there is one.
    pub(crate) fn expire(&mut self, now: Instant) -> Option<Requester> {
        let oldest = self.open.first_entry()?;
        (now >= oldest.get().0 + GIVE_UP_AFTER).then(|| oldest.remove().1)
    }

    /// When the oldest request becomes too old.
    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        self.open
            .first_key_value()
            .map(|(_, (since, _))| *since + GIVE_UP_AFTER)
    }

    /// Forgets the requests of a client that left.
    pub(crate) fn forget(&mut self, gone: &Outbox) {
        self.open.retain(|_, (_, requester)| !requester.is_at(gone));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::ReplyTo;

    #[test]
    fn a_request_is_closed_once() {
        let mut pending = Pending::default();
        let seq = pending.open(Requester::Internal, Instant::now());
        assert!(pending.close(seq).is_some());
        assert!(pending.close(seq).is_none());
    }

    #[test]
    fn only_old_requests_expire_oldest_first() {
        let (mut pending, start) = (Pending::default(), Instant::now());
        let later = start + Duration::from_secs(1);
        let (first, second) = (ReplyTo::detached(), ReplyTo::detached());
        pending.open(Requester::Line(first.clone()), start);
        pending.open(Requester::Line(second), later);
        assert_eq!(pending.next_expiry(), Some(start + GIVE_UP_AFTER));
        assert!(
            pending
                .expire(start + GIVE_UP_AFTER - Duration::from_nanos(1))
                .is_none()
        );
        let expired = pending.expire(start + GIVE_UP_AFTER).unwrap();
        assert!(expired.is_at(&first.outbox));
        assert!(pending.expire(start + GIVE_UP_AFTER).is_none());
        assert_eq!(pending.next_expiry(), Some(later + GIVE_UP_AFTER));
    }

    #[test]
    fn only_the_requests_of_a_disconnected_client_are_dropped() {
        let (mut pending, now) = (Pending::default(), Instant::now());
        let (gone, remaining) = (ReplyTo::detached(), ReplyTo::detached());
        let forgotten = [(); 2].map(|()| pending.open(Requester::Line(gone.clone()), now));
        let kept = pending.open(Requester::Line(remaining), now);
        pending.forget(&gone.outbox);
        assert!(forgotten.iter().all(|&seq| pending.close(seq).is_none()));
        assert!(pending.close(kept).is_some());
    }

    #[test]
    fn pending_requests_are_bounded() {
        let (mut pending, now) = (Pending::default(), Instant::now());
        while !pending.is_full() {
            pending.open(Requester::Internal, now);
        }
        assert_eq!(pending.open.len(), MAX_PENDING);
    }
}
