//! Pending requests, and deduplication of executed ones.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{Incarnation, NodeId, RequestId, Time};

use crate::digest::Digest;
use crate::message::{Request, Value};

/// The maximum number of pending requests per client node. Further ones are dropped and later retransmitted.
const WAITING_MAX: usize = 1_024;
/// The number of executed request IDs retained per client node.
const REMEMBERED_MAX: usize = 2_048;

/// The executed requests. This is part of the replicated state, so replicas at the same sequence number agree on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Executed(BTreeMap<NodeId, Latest>);

/// The executed requests of a node's latest incarnation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Latest {
    incarnation: Incarnation,
    /// Requests up to this number are rejected, because they may already have been executed.
    forgotten: u64,
    seqs: BTreeSet<u64>,
}

impl Executed {
    /// Whether the request was executed or is too old to execute.
    pub(crate) fn contains(&self, id: RequestId) -> bool {
        let Some(latest) = self.0.get(&id.node) else {
            return false;
        };
        latest.incarnation > id.incarnation
            || latest.incarnation == id.incarnation
                && (id.seq <= latest.forgotten || latest.seqs.contains(&id.seq))
    }

    /// Marks the request as executed. Returns false if it is a duplicate or too old.
    pub(crate) fn take(&mut self, id: RequestId) -> bool {
        if self.contains(id) {
            return false;
        }
        let fresh = || Latest {
            incarnation: id.incarnation,
            forgotten: 0,
            seqs: BTreeSet::new(),
        };
        let latest = self.0.entry(id.node).or_insert_with(fresh);
        if latest.incarnation < id.incarnation {
            *latest = fresh();
        }
        latest.seqs.insert(id.seq);
        if latest.seqs.len() > REMEMBERED_MAX {
            latest.forgotten = latest.seqs.pop_first().unwrap_or_default();
        }
        true
    }
}

/// A request that was received from the client's node and is not yet executed.
#[derive(Clone, Debug)]
pub(crate) struct PendingRequest {
    pub(crate) request: Request,
    digest: Digest,
    /// When it was first received.
    pub(crate) since: Time,
    /// When it was last received.
    received_at: Time,
}

/// The requests awaiting execution.
#[derive(Debug, Default)]
pub(crate) struct PendingRequests {
    pending: BTreeMap<RequestId, PendingRequest>,
    by_node: BTreeMap<NodeId, usize>,
    /// At the primary, the requests that have no sequence number yet.
    pub(crate) unassigned: VecDeque<RequestId>,
}

impl PendingRequests {
    /// Records a request received from the client's node. Returns whether it was added.
    pub(crate) fn note(&mut self, request: Request, now: Time) -> bool {
        let id = request.id;
        if let Some(pending) = self.pending.get_mut(&id) {
            pending.received_at = now;
            return false;
        }
        let count = self.by_node.entry(id.node).or_default();
        if *count >= WAITING_MAX {
            return false;
        }
        *count += 1;
        let digest = Digest::of(&Value::Request(request.clone()));
        let pending = PendingRequest {
            request,
            digest,
            since: now,
            received_at: now,
        };
        self.pending.insert(id, pending);
        true
    }

    /// Whether exactly this request was received from the client's node.
    pub(crate) fn was_received(&self, id: RequestId, digest: Digest) -> bool {
        self.pending
            .get(&id)
            .is_some_and(|pending| pending.digest == digest)
    }

    pub(crate) fn get(&self, id: RequestId) -> Option<&Request> {
        self.pending.get(&id).map(|pending| &pending.request)
    }

    /// Removes an executed or expired request.
    pub(crate) fn remove(&mut self, id: RequestId) {
        if self.pending.remove(&id).is_some()
            && let Some(count) = self.by_node.get_mut(&id.node)
        {
            *count -= 1;
        }
    }

    /// Drops requests that were not retransmitted within `after_us`, since their clients are gone.
    pub(crate) fn drop_expired(&mut self, now: Time, after_us: u64) {
        let pending = self.pending.iter();
        let gone = pending.filter(|(_, pending)| now.micros_since(pending.received_at) > after_us);
        for id in gone.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.remove(id);
        }
    }

    /// The arrival time of the oldest pending request.
    pub(crate) fn oldest(&self) -> Option<Time> {
        self.pending.values().map(|pending| pending.since).min()
    }

    /// The IDs of all pending requests.
    pub(crate) fn ids(&self) -> impl Iterator<Item = RequestId> + '_ {
        self.pending.keys().copied()
    }

    /// Drops the requests that a restored checkpoint already includes.
    pub(crate) fn drop_executed(&mut self, executed: &Executed) {
        let done: Vec<_> = self.ids().filter(|id| executed.contains(*id)).collect();
        done.into_iter().for_each(|id| self.remove(id));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::Op;

    fn id(incarnation: u64, seq: u64) -> RequestId {
        RequestId {
            node: NodeId(2),
            incarnation: Incarnation(incarnation),
            seq,
        }
    }

    #[test]
    fn a_request_is_executed_once_and_not_after_a_later_incarnation() {
        let mut executed = Executed::default();
        assert!(executed.take(id(1, 7)) && executed.take(id(1, 5)));
        assert!(!executed.take(id(1, 7)) && !executed.take(id(1, 5)));
        assert!(executed.take(id(2, 5)), "a new incarnation");
        assert!(!executed.take(id(1, 9)), "its client is gone");
    }

    #[test]
    fn a_request_older_than_the_deduplication_window_is_rejected() {
        let mut executed = Executed::default();
        let many = 2 + REMEMBERED_MAX as u64;
        assert!((2..=many).all(|seq| executed.take(id(1, seq))));
        assert!(!executed.take(id(1, 1)) && executed.take(id(1, many + 1)));
    }

    #[test]
    fn a_pending_request_expires_unless_it_is_retransmitted() {
        let mut waiting = PendingRequests::default();
        let request = |seq| Request {
            id: id(1, seq),
            op: Op::Write(vec![1]),
        };
        assert!(waiting.note(request(1), Time(0)) && waiting.note(request(2), Time(10)));
        assert!(!waiting.note(request(1), Time(100)), "a repetition");
        waiting.drop_expired(Time(110), 50);
        assert!(waiting.get(id(1, 1)).is_some() && waiting.get(id(1, 2)).is_none());
        assert_eq!(waiting.oldest(), Some(Time(0)));
    }
}
