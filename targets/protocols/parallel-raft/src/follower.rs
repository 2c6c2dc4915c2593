//! The follower's side: it takes new entries in any order, and learns in any order what is committed.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_consensus::NodeId;

use crate::message::{Beginning, Committed, Entry, Index, Message, Payload, Record, Term};
use crate::node::RoleState;
use crate::{Footprint, ParallelRaft};

/// What a node has of its leaders.
#[derive(Debug, Default)]
pub(crate) struct Followed {
    /// The latest term whose merged log is here.
    pub(crate) began: Beginning,
    /// Of entries of that term which are missing here: what they concern, from the look-behind buffers of later ones.
    pub(crate) forerunners: BTreeMap<Index, Footprint>,
    /// The leader of this term said last what is committed: all up to `whole`, and some beyond.
    told_in: Term,
    pub(crate) whole: Index,
    beyond: BTreeSet<Index>,
}

impl Followed {
    /// Whether the leader meant this entry when it said what is committed.
    fn is_told_committed(&self, index: Index, term: Term) -> bool {
        term == self.told_in && (index <= self.whole || self.beyond.contains(&index))
    }
}

impl ParallelRaft {
    /// Heard from the leader of this term.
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

    /// Takes the merged log of a term in place of all that is held from `first` on and not known to be committed.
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
        // Ghosts were never applied, in this life or an earlier one.
        self.applier.floor = self.applier.floor.min(self.log.last());
        self.apply_committed();
    }

    /// Takes an entry, and commits it where the leader has said so before it came.
    fn take(&mut self, index: Index, entry: Entry) {
        let committed = self.followed.is_told_committed(index, entry.term);
        self.accept(index, entry, committed);
    }

    /// New entries are acknowledged whatever is missing before them.
    pub(crate) fn on_append(
        &mut self,
        from: NodeId,
        first: Index,
        entries: Vec<Payload>,
        behind: Vec<Footprint>,
        committed: &Committed,
    ) {
        self.follow(from);
        // Without the merged log of this term nobody can tell ghosts from entries. The leader will repeat both.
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

    /// The leader of this term says what is committed.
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
            // Of an earlier term it may be another: this node asks then.
            if self.log.get(index).is_some_and(|held| held.entry.term == term) {
                self.log.commit(index);
            }
        }
        self.apply_committed();
    }
}
