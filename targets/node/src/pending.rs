//! Client requests that are waiting for the core's response.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::clients::Outbox;
use crate::services::Requester;

/// The maximum number of pending requests. Further ones are rejected.
const MAX_PENDING: usize = 65_536;
/// The timeout of a pending request. Clients time out much sooner; this bounds the memory of requests that a
/// protocol has dropped, for example after a leader change.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The pending requests by sequence number, so that the first is the oldest.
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

    /// Registers a request, and assigns its sequence number.
    pub(crate) fn open(&mut self, requester: Requester, now: Instant) -> u64 {
        self.last += 1;
        self.open.insert(self.last, (now, requester));
        self.last
    }

    /// Closes a request and returns its requester, unless it expired or its client disconnected.
    pub(crate) fn close(&mut self, seq: u64) -> Option<Requester> {
        self.open.remove(&seq).map(|(_, requester)| requester)
    }

    /// Removes one expired request, if there is any.
    pub(crate) fn expire(&mut self, now: Instant) -> Option<Requester> {
        let oldest = self.open.first_entry()?;
        (now >= oldest.get().0 + REQUEST_TIMEOUT).then(|| oldest.remove().1)
    }

    /// When the oldest request expires.
    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        self.open
            .first_key_value()
            .map(|(_, (since, _))| *since + REQUEST_TIMEOUT)
    }

    /// Drops the requests of a disconnected client.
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
        assert_eq!(pending.next_expiry(), Some(start + REQUEST_TIMEOUT));
        assert!(
            pending
                .expire(start + REQUEST_TIMEOUT - Duration::from_nanos(1))
                .is_none()
        );
        let expired = pending.expire(start + REQUEST_TIMEOUT).unwrap();
        assert!(expired.is_at(&first.outbox));
        assert!(pending.expire(start + REQUEST_TIMEOUT).is_none());
        assert_eq!(pending.next_expiry(), Some(later + REQUEST_TIMEOUT));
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
