//! A participant's lock manager. A transaction joins the FIFO queues of all its items atomically, and holds its locks
//! once no conflicting request is ahead of it. So there are no deadlocks within one participant.
//!
//! Wait-die (Rosenkrantz, Stearns and Lewis 1978) prevents distributed deadlocks: a transaction that may hold locks
//! elsewhere waits only for younger such transactions. A cycle would require each to be older than the next.

use std::collections::{BTreeMap, BTreeSet};

use crate::message::TxnId;
use crate::part::{Item, LockSet};

/// The lock table.
#[derive(Debug, Default)]
pub(crate) struct Locks {
    /// The transactions that hold or await each item, in arrival order.
    queues: BTreeMap<Item, Vec<TxnId>>,
    lock_sets: BTreeMap<TxnId, LockSet>,
}

impl Locks {
    /// Enqueues a transaction's lock requests.
    pub(crate) fn enqueue(&mut self, id: TxnId, lock_set: LockSet) {
        for item in lock_set.keys() {
            self.queues.entry(item.clone()).or_default().push(id);
        }
        self.lock_sets.insert(id, lock_set);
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
        let lock_set = self.lock_sets.get(&id).into_iter().flatten();
        lock_set.flat_map(move |(item, exclusive)| {
            let queue = self.queues[item].iter().take_while(move |other| **other != id);
            let shares = move |other: &&TxnId| !exclusive && !self.lock_sets[*other][item];
            queue.filter(move |other| !shares(other)).copied()
        })
    }

    /// Releases the transaction's locks and requests, if any. Returns the transactions that were queued behind it.
    pub(crate) fn release(&mut self, id: TxnId) -> Vec<TxnId> {
        let mut behind = Vec::new();
        for item in self
            .lock_sets
            .remove(&id)
            .into_iter()
            .flatten()
            .map(|(item, _)| item)
        {
            let Some(queue) = self.queues.get_mut(&item) else {
                continue;
            };
            if let Some(position) = queue.iter().position(|other| *other == id) {
                queue.remove(position);
                behind.extend_from_slice(&queue[position..]);
            }
            if queue.is_empty() {
                self.queues.remove(&item);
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

    fn lock_set(items: &[(u64, bool)]) -> LockSet {
        let want = |(key, exclusive): &(u64, bool)| (Item::Register(*key), *exclusive);
        items.iter().map(want).collect()
    }

    #[test]
    fn readers_share_and_a_writer_waits_for_its_turn() {
        let mut locks = Locks::default();
        locks.enqueue(txn(1), lock_set(&[(7, false)]));
        locks.enqueue(txn(2), lock_set(&[(7, false)]));
        locks.enqueue(txn(3), lock_set(&[(7, true)]));
        locks.enqueue(txn(4), lock_set(&[(7, false)]));
        let has = |locks: &Locks| [1, 2, 3, 4].map(|seq| locks.has_all(txn(seq)));
        assert_eq!(
            has(&locks),
            [true, true, false, false],
            "nobody overtakes the writer"
        );
        locks.release(txn(1));
        assert_eq!(locks.release(txn(2)), [txn(3), txn(4)]);
        assert!(locks.has_all(txn(3)) && !locks.has_all(txn(4)));
        locks.release(txn(3));
        assert!(locks.has_all(txn(4)));
        locks.release(txn(4));
        assert!(locks.queues.is_empty() && locks.lock_sets.is_empty());
    }

    #[test]
    fn waits_for_is_transitive() {
        let mut locks = Locks::default();
        locks.enqueue(txn(1), lock_set(&[(1, true)]));
        locks.enqueue(txn(2), lock_set(&[(1, true), (2, true)]));
        locks.enqueue(txn(3), lock_set(&[(2, true)]));
        assert_eq!(locks.waits_for(txn(3)), [txn(1), txn(2)].into());
        assert_eq!(locks.waits_for(txn(1)), BTreeSet::new());
    }
}
