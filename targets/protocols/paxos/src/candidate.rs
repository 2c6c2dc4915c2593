//! The proposer in phase 1. It collects promises and the previously accepted values.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_consensus::NodeId;

use crate::leader::Leader;
use crate::message::{Message, Slot, Value, Vote};
use crate::paxos::RoleState;
use crate::{Ballot, Mutant, Paxos};

/// A ballot in phase 1.
#[derive(Debug)]
pub(crate) struct Candidate {
    pub(crate) ballot: Ballot,
    promised_by: BTreeSet<NodeId>,
    /// The reported proposal with the highest ballot in each slot.
    accepted: BTreeMap<Slot, Vote>,
    /// The highest slot that any promising acceptor has compacted.
    base: Slot,
}

impl Candidate {
    fn new(ballot: Ballot) -> Self {
        Self {
            ballot,
            promised_by: BTreeSet::new(),
            accepted: BTreeMap::new(),
            base: Slot(0),
        }
    }

    /// Records a promise.
    fn record_promise(&mut self, from: NodeId, base: Slot, votes: Vec<(Slot, Vote)>, mutant: Option<Mutant>) {
        self.promised_by.insert(from);
        self.base = self.base.max(base);
        for (slot, vote) in votes {
            let known = self.accepted.get(&slot).map(|known| known.ballot);
            let is_later = mutant != Some(Mutant::FirstAcceptedTaken) && known < Some(vote.ballot);
            if known.is_none() || is_later {
                self.accepted.insert(slot, vote);
            }
        }
    }
}

impl Paxos {
    /// Phase 1a: starts a new ballot. `Prepare` is sent only once the ballot is durable, so that a restarted
    /// proposer never reuses it.
    pub(crate) fn campaign(&mut self) {
        let Some(member_index) = self.members.iter().position(|id| *id == self.id) else {
            return;
        };
        let ballot = match self.is(Mutant::BallotsShared) {
            true => Ballot(self.highest.0 + 1),
            false => self
                .highest
                .next_for(member_index as u64, self.members.len() as u64),
        };
        self.become_follower(None);
        self.role = RoleState::Candidate(Candidate::new(ballot));
        self.promise(ballot);
        let first = self.learner.chosen.next();
        for id in self.others() {
            self.out.send_after(id, Message::Prepare { ballot, first });
        }
        self.send_promise(self.id, ballot, first);
    }

    pub(crate) fn on_promise(&mut self, from: NodeId, ballot: Ballot, base: Slot, votes: Vec<(Slot, Vote)>) {
        let RoleState::Candidate(candidate) = &mut self.role else {
            return;
        };
        if candidate.ballot != ballot {
            return;
        }
        candidate.record_promise(from, base, votes, self.options.mutant);
        if base > self.learner.chosen {
            self.request_chosen(from);
        }
        self.lead_if_promised();
    }

    /// Becomes leader once a majority has promised, and this node has learned every slot that those acceptors
    /// have compacted.
    pub(crate) fn lead_if_promised(&mut self) {
        let RoleState::Candidate(candidate) = &self.role else {
            return;
        };
        let promised = self.is_majority(|id| candidate.promised_by.contains(&id));
        if !promised || candidate.base > self.learner.chosen {
            return;
        }
        let (ballot, mut accepted) = (candidate.ballot, candidate.accepted.clone());
        if self.is(Mutant::AcceptedIgnored) {
            accepted.clear();
        }
        // A value that is known to be chosen needs no new proposal.
        for (slot, vote) in accepted.iter().filter(|(_, vote)| vote.ballot == Ballot::CHOSEN) {
            self.learn(*slot, vote.value.clone());
        }
        self.advance();
        let first = self.learner.chosen.next();
        self.role = RoleState::Leader(Box::new(Leader::new(ballot, first, &self.members, self.now)));
        self.propose_accepted(first, accepted);
        self.send_heartbeat();
        self.advance();
    }

    /// Proposes the previously accepted values in undecided slots, and no-ops in the gaps between them (§3).
    fn propose_accepted(&mut self, first: Slot, mut accepted: BTreeMap<Slot, Vote>) {
        let reported = accepted.last_key_value().map_or(Slot(0), |(slot, _)| *slot);
        let last = reported.max(self.acceptor.log.last());
        for slot in (first.0..=last.0).map(Slot) {
            let known = self.acceptor.log.chosen(slot).cloned();
            match known.or_else(|| accepted.remove(&slot).map(|vote| vote.value)) {
                Some(value) => self.propose(value),
                None if self.is(Mutant::GapNotFilled) => self.skip_slot(),
                None => self.propose(Value::Noop),
            }
        }
    }
}
