//! The follower: accepts entries and commit notifications in any order.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_consensus::NodeId;

use crate::message::{Beginning, Committed, Entry, Index, Message, Payload, Record, Term};
use crate::node::RoleState;
use crate::{Footprint, ParallelRaft};

/// The state that a node has received from leaders.
#[derive(Debug, Default)]
pub(crate) struct FollowerState {
    /// The latest term whose merged log this node has.
    pub(crate) began: Beginning,
    /// The footprints of that term's missing entries, from the look-behind buffers of later ones.
    pub(crate) look_behind: BTreeMap<Index, Footprint>,
    /// The term of the latest commit notification. Its leader has committed everything up to `whole`, and the entries
    /// in `beyond`.
    notified_term: Term,
    pub(crate) whole: Index,
    beyond: BTreeSet<Index>,
}

impl FollowerState {
    /// Whether a commit notification covers the entry with this index and term.
    fn is_notified_committed(&self, index: Index, term: Term) -> bool {
        term == self.notified_term && (index <= self.whole || self.beyond.contains(&index))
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
        self.last_contact = Some(self.now);
        self.reset_election_timer();
    }

    pub(crate) fn on_merge(&mut self, from: NodeId, first: Index, entries: Vec<Payload>) {
        self.follow(from);
        if self.follower.began.term < self.term {
            self.install_merged(self.term, first, entries);
        }
        let term = self.term;
        self.acknowledge(from, Message::Merged { term });
    }

    /// Installs a term's merged log. It replaces every entry from `first` on that is not known to be committed.
    pub(crate) fn install_merged(&mut self, term: Term, first: Index, entries: Vec<Payload>) {
        let last = Index(first.0 + entries.len() as u64 - 1);
        for (index, payload) in (first.0..).map(Index).zip(entries) {
            let is_committed = self.log.get(index).is_some_and(|stored| stored.committed);
            if !is_committed {
                self.store_entry(index, Entry { term, payload });
            }
        }
        let began = Beginning { term, last };
        self.out.record(Record::Began(began));
        self.follower.look_behind.clear();
        self.begin(began);
        // No incarnation ever applied the dropped ghost entries, so local reads need not wait for them.
        self.applier.floor = self.applier.floor.min(self.log.last());
        self.apply_committed();
    }

    /// Stores an entry, and commits it if its commit notification arrived first.
    fn store_entry(&mut self, index: Index, entry: Entry) {
        let committed = self.follower.is_notified_committed(index, entry.term);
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
        if self.follower.began.term < self.term {
            return;
        }
        let (term, count) = (self.term, entries.len());
        for (index, footprint) in (first.0 - behind.len() as u64..).map(Index).zip(behind) {
            if index > self.applier.applied && self.log.get(index).is_none() {
                self.follower.look_behind.insert(index, footprint);
            }
        }
        for (index, payload) in (first.0..).map(Index).zip(entries) {
            let stored = self.log.get(index);
            if stored.is_none_or(|stored| stored.entry.term < term && !stored.committed) {
                self.store_entry(index, Entry { term, payload });
            }
        }
        self.acknowledge(from, Message::Appended { term, first, count });
        self.on_commit_notification(committed);
        self.catch_up_if_overdue(from);
    }

    /// Handles a commit notification from the current leader.
    pub(crate) fn on_commit_notification(&mut self, committed: &Committed) {
        let (term, follower) = (self.term, &mut self.follower);
        if follower.notified_term < term {
            follower.notified_term = term;
            follower.whole = self.log.committed_prefix();
            follower.beyond.clear();
        }
        let newly_committed = follower.whole.next().0..=committed.whole.0;
        follower.whole = follower.whole.max(committed.whole);
        follower.beyond = follower.beyond.split_off(&follower.whole.next());
        let is_beyond = |index: &&Index| **index > follower.whole;
        let beyond: Vec<Index> = committed.beyond.iter().filter(is_beyond).copied().collect();
        follower.beyond.extend(&beyond);
        for index in newly_committed.map(Index).chain(beyond) {
            // An entry of an earlier term may differ from the committed one, so leave it to catch-up.
            if self
                .log
                .get(index)
                .is_some_and(|stored| stored.entry.term == term)
            {
                self.log.commit(index);
            }
        }
        self.apply_committed();
    }
}
