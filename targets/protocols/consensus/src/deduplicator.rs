//! Deduplicates requests that followers forward to their leader. The network can duplicate a message, but a
//! request must take effect at most once. So a forwarded request is valid only in one term, and that term's
//! leader accepts each ID once.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Incarnation, NodeId, RequestId};

/// The maximum number of request IDs that a leader remembers per node incarnation.
const REMEMBERED_MAX: usize = 4_096;

/// The forwarded requests that a leader has accepted in its term. They need not be persisted, because a
/// restarted node never leads the same term again.
#[derive(Debug, Default)]
pub struct RequestDeduplicator(BTreeMap<(NodeId, Incarnation), Taken>);

#[derive(Debug, Default)]
struct Taken {
    /// Sequence numbers up to this one have been evicted and are rejected, because they may be duplicates.
    evicted_up_to: u64,
    seqs: BTreeSet<u64>,
}

impl RequestDeduplicator {
    /// Accepts the request, unless it is a duplicate or too old to check.
    pub fn accept(&mut self, id: RequestId) -> bool {
        let taken = self.0.entry((id.node, id.incarnation)).or_default();
        if id.seq <= taken.evicted_up_to || !taken.seqs.insert(id.seq) {
            return false;
        }
        if taken.seqs.len() > REMEMBERED_MAX {
            taken.evicted_up_to = taken.seqs.pop_first().unwrap_or_default();
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(seq: u64) -> RequestId {
        RequestId {
            node: NodeId(2),
            incarnation: Incarnation(1),
            seq,
        }
    }

    #[test]
    fn a_request_is_accepted_once_in_any_order() {
        let mut requests = RequestDeduplicator::default();
        assert!(requests.accept(id(7)));
        assert!(requests.accept(id(5)), "reordered, not duplicated");
        assert!(!requests.accept(id(7)) && !requests.accept(id(5)));
    }

    #[test]
    fn evicted_requests_are_rejected() {
        let mut requests = RequestDeduplicator::default();
        let many = 2 + REMEMBERED_MAX as u64;
        assert!((2..=many).all(|seq| requests.accept(id(seq))));
        assert!(!requests.accept(id(2)), "it was evicted");
        assert!(!requests.accept(id(1)), "it precedes the evicted requests");
        assert!(requests.accept(id(many + 1)));
    }
}
