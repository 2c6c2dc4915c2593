//! The follower: accepts entries and commit notifications in any order.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_consensus::NodeId;

use crate::message::{Beginning, Committed, Entry, Index, Message, Payload, Record, Term};
use crate::node::RoleState;
use crate::{Footprint, ParallelRaft};

/// The state that a node has received from leaders.
#[derive(Debug, Default)]
pub(crate) struct Followed {
    /// The latest term whose merged log this node has.
    pub(crate) began: Beginning,
    /// The footprints of that term's missing entries, from the look-behind buffers of later ones.
    pub(crate) forerunners: BTreeMap<Index, Footprint>,
    /// The term of the latest commit notification. Its leader has committed everything up to `whole`, and the entries
    /// in `beyond`.
    told_in: Term,
    pub(crate) whole: Index,
    beyond: BTreeSet<Index>,
}

impl Followed {
    /// Whether a commit notification covers the entry with this index and term.
    fn is_told_committed(&self, index: Index, term: Term) -> bool {
        term == self.told_in && (index <= self.whole || self.beyond.contains(&index))
    }
}

impl ParallelRaft {
    /// Handles contact from the leader of the current term.
    pub(crate) fn follow(&mut self, leader: NodeId) {
        assert!(
            !matches!(self.role, RoleState::Leader(_)) || self.options.mutant.is_some(),
            "two leaders in one term (Raft §5.2, election safety)"
        );
        if !matches!(self.role, RoleState::Follower { leader: Some(known) } if known == leader) {
            self.become_follower(Some(leader));
        }
        self.heard_at = Some(self.now);
        self.reset_patience();
    }

    pub(crate) fn on_merge(&mut self, from: NodeId, first: Index, entries: Vec<Payload>) {
        self.follow(from);
        if self.followed.began.term < self.term {
            self.take_merged(self.term, first, entries);
        }
        let term = self.term;
        self.vouch(from, Message::Merged { term });
    }

    /// Installs a term's merged log. It replaces every entry from `first` on that is not known to be committed.
    pub(crate) fn take_merged(&mut self, term: Term, first: Index, entries: Vec<Payload>) {
        let last = Index(first.0 + entries.len() as u64 - 1);
        for (index, payload) in (first.0..).map(Index).zip(entries) {
            let is_committed = self.log.get(index).is_some_and(|held| held.committed);
            if !is_committed {
                self.take(index, Entry { term, payload });
            }
        }
        let began = Beginning { term, last };
        self.out.record(Record::Began(began));
        self.followed.forerunners.clear();
        self.begin(began);
        // No incarnation ever applied the dropped ghost entries, so local reads need not wait for them.
        self.applier.floor = self.applier.floor.min(self.log.last());
        self.apply_committed();
    }

    /// Stores an entry, and commits it if its commit notification arrived first.
    fn take(&mut self, index: Index, entry: Entry) {
        let committed = self.followed.is_told_committed(index, entry.term);
        self.accept(index, entry, committed);
    }

    /// Stores and acknowledges new entries, even if earlier ones are missing.
    pub(crate) fn on_append(
        &mut self,
        from: NodeId,
        first: Index,
        entries: Vec<Payload>,
        behind: Vec<Footprint>,
        committed: &Committed,
    ) {
        self.follow(from);
        // Ghost entries cannot be identified without this term's merged log. The leader will retransmit both.
        if self.followed.began.term < self.term {
            return;
        }
        let (term, count) = (self.term, entries.len());
        for (index, footprint) in (first.0 - behind.len() as u64..).map(Index).zip(behind) {
            if index > self.applier.applied && self.log.get(index).is_none() {
                self.followed.forerunners.insert(index, footprint);
            }
        }
        for (index, payload) in (first.0..).map(Index).zip(entries) {
            let held = self.log.get(index);
            if held.is_none_or(|held| held.entry.term < term && !held.committed) {
                self.take(index, Entry { term, payload });
            }
        }
        self.vouch(from, Message::Appended { term, first, count });
        self.hear_committed(committed);
        self.ask_if_late(from);
    }

    /// Handles a commit notification from the current leader.
    pub(crate) fn hear_committed(&mut self, committed: &Committed) {
        let (term, followed) = (self.term, &mut self.followed);
        if followed.told_in < term {
            followed.told_in = term;
            followed.whole = self.log.whole();
            followed.beyond.clear();
        }
        let news = followed.whole.next().0..=committed.whole.0;
        followed.whole = followed.whole.max(committed.whole);
        followed.beyond = followed.beyond.split_off(&followed.whole.next());
        let is_beyond = |index: &&Index| **index > followed.whole;
        let beyond: Vec<Index> = committed.beyond.iter().filter(is_beyond).copied().collect();
        followed.beyond.extend(&beyond);
        for index in news.map(Index).chain(beyond) {
            // An entry of an earlier term may differ from the committed one, so leave it to catch-up.
            if self.log.get(index).is_some_and(|held| held.entry.term == term) {
                self.log.commit(index);
            }
        }
        self.apply_committed();
    }
}
