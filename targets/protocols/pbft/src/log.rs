//! The message log: a replica's state for each sequence number above its low water mark.

use std::collections::BTreeMap;

use splitbrain_consensus::NodeId;

use crate::digest::Digest;
use crate::message::{Seq, Value, View};

/// The votes for one sequence number. Only the first vote of each replica counts.
#[derive(Clone, Debug, Default)]
pub(crate) struct Votes {
    by_node: BTreeMap<NodeId, Digest>,
    /// The number of votes received per digest, including duplicates. Only a mutant uses it.
    arrived: BTreeMap<Digest, usize>,
}

impl Votes {
    /// Records a vote.
    pub(crate) fn add(&mut self, node: NodeId, digest: Digest) {
        let first = *self.by_node.entry(node).or_insert(digest);
        if first == digest {
            *self.arrived.entry(digest).or_default() += 1;
        }
    }

    /// The number of replicas that voted for `digest`.
    pub(crate) fn count(&self, digest: Digest) -> usize {
        self.by_node.values().filter(|vote| **vote == digest).count()
    }

    /// For the mutant: the number of votes received for `digest`, including duplicates.
    pub(crate) fn count_arrived(&self, digest: Digest) -> usize {
        self.arrived.get(&digest).copied().unwrap_or_default()
    }

    /// The vote of `node`.
    pub(crate) fn of(&self, node: NodeId) -> Option<Digest> {
        self.by_node.get(&node).copied()
    }

    /// The distinct digests that have votes.
    pub(crate) fn digests(&self) -> Vec<Digest> {
        let mut digests: Vec<_> = self.by_node.values().copied().collect();
        digests.sort();
        digests.dedup();
        digests
    }
}

/// The state of one sequence number.
#[derive(Debug, Default)]
pub(crate) struct Slot {
    /// The known values, by digest.
    values: BTreeMap<Digest, Value>,
    /// The set Q: each pre-prepared digest, with the latest view in which it was pre-prepared.
    pub(crate) pre_prepared: BTreeMap<Digest, View>,
    /// The set P: the latest prepared digest and its view.
    pub(crate) prepared: Option<(View, Digest)>,
    /// The primary's pre-prepare in this view, which is not accepted until the request is known to be authentic.
    pub(crate) pending_pre_prepare: Option<Digest>,
    /// The pre-prepare that this replica accepted in this view.
    pub(crate) accepted: Option<Digest>,
    /// The prepare votes in this view.
    pub(crate) prepares: Votes,
    /// The commit votes in this view.
    pub(crate) commits: Votes,
    /// The values that other replicas report as committed.
    pub(crate) learned: Votes,
    /// The committed digest.
    pub(crate) committed: Option<Digest>,
    /// The log position that makes the committed value durable.
    pub(crate) position: u64,
}

impl Slot {
    pub(crate) fn value(&self, digest: Digest) -> Option<&Value> {
        self.values.get(&digest)
    }

    /// Stores a value and returns its digest.
    pub(crate) fn store(&mut self, value: Value) -> Digest {
        let digest = Digest::of(&value);
        self.values.entry(digest).or_insert(value);
        digest
    }

    /// The committed digest, or else the accepted one.
    pub(crate) fn held(&self) -> Option<Digest> {
        self.committed.or(self.accepted)
    }

    /// The digest that was pre-prepared in `view`.
    pub(crate) fn pre_prepared_in(&self, view: View) -> Option<Digest> {
        let mut all = self.pre_prepared.iter();
        all.find(|(_, last)| **last == view).map(|(digest, _)| *digest)
    }

    /// Restores the votes that this replica cast in `view` before a restart.
    pub(crate) fn restore_votes(&mut self, view: View, me: NodeId) {
        if let Some(digest) = self.pre_prepared_in(view) {
            self.accepted = Some(digest);
            self.prepares.add(me, digest);
            if self.prepared == Some((view, digest)) {
                self.commits.add(me, digest);
            }
        }
    }

    /// Clears the per-view state.
    pub(crate) fn begin_view(&mut self) {
        (self.pending_pre_prepare, self.accepted) = (None, None);
        (self.prepares, self.commits) = (Votes::default(), Votes::default());
    }
}

/// The sequence numbers above the low water mark.
#[derive(Debug, Default)]
pub(crate) struct Log {
    /// The low water mark h: the sequence number of the stable checkpoint.
    pub(crate) stable: Seq,
    pub(crate) slots: BTreeMap<Seq, Slot>,
}

impl Log {
    pub(crate) fn get(&self, seq: Seq) -> Option<&Slot> {
        self.slots.get(&seq)
    }

    /// Returns the slot for `seq`, creating it if needed, or `None` at or below the low water mark.
    pub(crate) fn slot(&mut self, seq: Seq) -> Option<&mut Slot> {
        (seq > self.stable).then(|| self.slots.entry(seq).or_default())
    }

    /// The highest sequence number with an accepted or committed value.
    pub(crate) fn last(&self) -> Seq {
        let mut held = self.slots.iter().rev();
        held.find(|(_, slot)| slot.held().is_some())
            .map_or(self.stable, |(seq, _)| *seq)
    }

    /// Advances the low water mark and discards the slots up to it.
    pub(crate) fn prune(&mut self, stable: Seq) {
        if stable > self.stable {
            self.slots = self.slots.split_off(&stable.next());
            self.stable = stable;
        }
    }

    /// The committed values from `first` up to `end` or the first gap. Returns at most `most` values and about `bytes`
    /// bytes, but the byte limit never excludes the first value.
    pub(crate) fn committed(&self, first: Seq, end: Seq, most: usize, mut bytes: usize) -> Vec<Value> {
        let mut values = Vec::new();
        for seq in (first.0..=end.0).map(Seq).take(most) {
            let slot = self.get(seq);
            let value = slot.and_then(|slot| slot.value(slot.committed?));
            let Some(value) = value.filter(|value| values.is_empty() || value.approximate_bytes() <= bytes)
            else {
                break;
            };
            bytes = bytes.saturating_sub(value.approximate_bytes());
            values.push(value.clone());
        }
        values
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_vote_of_a_replica_counts() {
        let [a, b] = [&b"a"[..], b"b"].map(Digest::of_bytes);
        let mut votes = Votes::default();
        votes.add(NodeId(1), a);
        votes.add(NodeId(1), a);
        votes.add(NodeId(1), b);
        votes.add(NodeId(2), b);
        assert_eq!((votes.count(a), votes.count(b)), (1, 1));
        assert_eq!(votes.count_arrived(a), 2, "duplicates count");
        assert_eq!(votes.of(NodeId(1)), Some(a));
    }

    #[test]
    fn pruning_discards_slots_up_to_the_checkpoint() {
        let mut log = Log::default();
        for seq in (1..=5).map(Seq) {
            let slot = log.slot(seq).expect("above the mark");
            let digest = slot.store(Value::Null);
            slot.committed = Some(digest);
        }
        assert_eq!(log.committed(Seq(2), Seq(9), 9, 1).len(), 1, "at least one");
        assert_eq!(log.committed(Seq(2), Seq(9), 3, 999).len(), 3);
        log.prune(Seq(4));
        assert!(log.slot(Seq(4)).is_none() && log.committed(Seq(4), Seq(9), 9, 999).is_empty());
        assert_eq!(
            (log.last(), log.committed(Seq(5), Seq(9), 9, 999).len()),
            (Seq(5), 1)
        );
    }
}
