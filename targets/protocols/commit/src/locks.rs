//! The locks of one participant. Whoever comes takes its place in the line of every item that it wants, at once, and has its locks when
//! nobody stands before it with whom it cannot share. So at one participant nobody ever waits in a circle.
//!
//! Between participants they may. What is done about it is `wait-die` (Rosenkrantz, Stearns and Lewis 1978): a transaction that may hold
//! locks elsewhere waits only for younger ones of that kind. In a circle each would be older than the next.

use std::collections::{BTreeMap, BTreeSet};

use crate::message::TxnId;
use crate::part::{Item, Wants};

/// Who holds and who awaits what.
#[derive(Debug, Default)]
pub(crate) struct Locks {
    /// Those who want an item, in the order in which they came.
    lines: BTreeMap<Item, Vec<TxnId>>,
    wants: BTreeMap<TxnId, Wants>,
}

impl Locks {
    /// A transaction joins the lines.
    pub(crate) fn join(&mut self, id: TxnId, wants: Wants) {
        for item in wants.keys() {
            self.lines.entry(item.clone()).or_default().push(id);
        }
        self.wants.insert(id, wants);
    }

    /// Whether it has all its locks.
    pub(crate) fn has_all(&self, id: TxnId) -> bool {
        self.blockers(id).next().is_none()
    }

    /// All that it waits for, directly or through others.
    pub(crate) fn waits_for(&self, id: TxnId) -> BTreeSet<TxnId> {
        let (mut found, mut next) = (BTreeSet::new(), vec![id]);
        while let Some(id) = next.pop() {
            next.extend(self.blockers(id).filter(|blocker| found.insert(*blocker)));
        }
        found
    }

    /// Those before it in a line that cannot share the item with it.
    fn blockers(&self, id: TxnId) -> impl Iterator<Item = TxnId> {
        let wants = self.wants.get(&id).into_iter().flatten();
        wants.flat_map(move |(item, alone)| {
            let line = self.lines[item].iter().take_while(move |other| **other != id);
            let shares = move |other: &&TxnId| !alone && !self.wants[*other][item];
            line.filter(move |other| !shares(other)).copied()
        })
    }

    /// It leaves the lines, if it is in any. Returns those that stood behind it.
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
