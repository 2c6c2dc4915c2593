//! A participant's lock manager. A transaction joins the FIFO queues of all its items atomically, and holds its locks
//! once no conflicting request is ahead of it. So there are no deadlocks within one participant.
//!
//! Wait-die (Rosenkrantz, Stearns and Lewis 1978) prevents distributed deadlocks: a transaction that may hold locks
//! elsewhere waits only for younger such transactions. A cycle would require each to be older than the next.

use std::collections::{BTreeMap, BTreeSet};

use crate::message::TxnId;
use crate::part::{Item, Wants};

/// The lock table.
#[derive(Debug, Default)]
pub(crate) struct Locks {
    /// The transactions that hold or await each item, in arrival order.
    lines: BTreeMap<Item, Vec<TxnId>>,
    wants: BTreeMap<TxnId, Wants>,
}

impl Locks {
    /// Enqueues a transaction's lock requests.
    pub(crate) fn join(&mut self, id: TxnId, wants: Wants) {
        for item in wants.keys() {
            self.lines.entry(item.clone()).or_default().push(id);
        }
        self.wants.insert(id, wants);
    }

    /// Whether the transaction holds all its locks.
    pub(crate) fn has_all(&self, id: TxnId) -> bool {
        self.blockers(id).next().is_none()
    }

    /// The transactions that it waits for, directly or transitively.
    pub(crate) fn waits_for(&self, id: TxnId) -> BTreeSet<TxnId> {
        let (mut found, mut next) = (BTreeSet::new(), vec![id]);
        while let Some(id) = next.pop() {
            next.extend(self.blockers(id).filter(|blocker| found.insert(*blocker)));
        }
        found
    }

    /// The transactions with conflicting requests ahead of it in a queue.
    fn blockers(&self, id: TxnId) -> impl Iterator<Item = TxnId> {
        let wants = self.wants.get(&id).into_iter().flatten();
        wants.flat_map(move |(item, alone)| {
            let line = self.lines[item].iter().take_while(move |other| **other != id);
            let shares = move |other: &&TxnId| !alone && !self.wants[*other][item];
            line.filter(move |other| !shares(other)).copied()
        })
    }

    /// Releases the transaction's locks and requests, if any. Returns the transactions that were queued behind it.
    pub(crate) fn leave(&mut self, id: TxnId) -> Vec<TxnId> {
        let mut behind = Vec::new();
        for item in self.wants.remove(&id).into_iter().flatten().map(|(item, _)| item) {
            let Some(line) = self.lines.get_mut(&item) else {
                continue;
            };
            if let Some(place) = line.iter().position(|other| *other == id) {
                line.remove(place);
                behind.extend_from_slice(&line[place..]);
            }
            if line.is_empty() {
                self.lines.remove(&item);
            }
        }
        behind
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_consensus::{Incarnation, NodeId};

    use super::*;

    fn txn(seq: u64) -> TxnId {
        TxnId {
            node: NodeId(1),
            incarnation: Incarnation(1),
            seq,
        }
    }

    fn wants(items: &[(u64, bool)]) -> Wants {
        let want = |(key, alone): &(u64, bool)| (Item::Register(*key), *alone);
        items.iter().map(want).collect()
    }

    #[test]
    fn readers_share_and_a_writer_waits_for_its_turn() {
        let mut locks = Locks::default();
        locks.join(txn(1), wants(&[(7, false)]));
        locks.join(txn(2), wants(&[(7, false)]));
        locks.join(txn(3), wants(&[(7, true)]));
        locks.join(txn(4), wants(&[(7, false)]));
        let has = |locks: &Locks| [1, 2, 3, 4].map(|seq| locks.has_all(txn(seq)));
        assert_eq!(
            has(&locks),
            [true, true, false, false],
            "nobody overtakes the writer"
        );
        locks.leave(txn(1));
        assert_eq!(locks.leave(txn(2)), [txn(3), txn(4)]);
        assert!(locks.has_all(txn(3)) && !locks.has_all(txn(4)));
        locks.leave(txn(3));
        assert!(locks.has_all(txn(4)));
        locks.leave(txn(4));
        assert!(locks.lines.is_empty() && locks.wants.is_empty());
    }

    #[test]
    fn who_waits_through_others_is_known_to() {
        let mut locks = Locks::default();
        locks.join(txn(1), wants(&[(1, true)]));
        locks.join(txn(2), wants(&[(1, true), (2, true)]));
        locks.join(txn(3), wants(&[(2, true)]));
        assert_eq!(locks.waits_for(txn(3)), [txn(1), txn(2)].into());
        assert_eq!(locks.waits_for(txn(1)), BTreeSet::new());
    }
}
