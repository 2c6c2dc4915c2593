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
pub struct TakenRequests(BTreeMap<(NodeId, Incarnation), Taken>);

#[derive(Debug, Default)]
struct Taken {
    /// Sequence numbers up to this one have been evicted and are rejected, because they may be duplicates.
    forgotten: u64,
    seqs: BTreeSet<u64>,
}

impl TakenRequests {
    /// Accepts the request, unless it is a duplicate or too old to check.
    pub fn take(&mut self, id: RequestId) -> bool {
        let taken = self.0.entry((id.node, id.incarnation)).or_default();
        if id.seq <= taken.forgotten || !taken.seqs.insert(id.seq) {
            return false;
        }
        if taken.seqs.len() > REMEMBERED_MAX {
            taken.forgotten = taken.seqs.pop_first().unwrap_or_default();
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
    fn a_request_is_taken_once_in_whatever_order_copies_arrive() {
        let mut requests = TakenRequests::default();
        assert!(requests.take(id(7)));
        assert!(requests.take(id(5)), "overtaken, not repeated");
        assert!(!requests.take(id(7)) && !requests.take(id(5)));
    }

    #[test]
    fn what_is_too_old_to_be_remembered_is_never_taken() {
        let mut requests = TakenRequests::default();
        let many = 2 + REMEMBERED_MAX as u64;
        assert!((2..=many).all(|seq| requests.take(id(seq))));
        assert!(!requests.take(id(2)), "its memory is gone, and so is its chance");
        assert!(!requests.take(id(1)), "the same, though it never came");
        assert!(requests.take(id(many + 1)));
    }
}
