//! The proposer in phase 1: it collects promises, and with them what was accepted before.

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
    /// By slot: of the accepted values that were reported, that of the highest ballot.
    accepted: BTreeMap<Slot, Vote>,
    /// Somebody who promised has only a snapshot of the slots up to here.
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

    /// Takes note of a promise.
    fn note(&mut self, from: NodeId, base: Slot, votes: Vec<(Slot, Vote)>, mutant: Option<Mutant>) {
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
    /// Phase 1a: asks for promises in a new ballot. The questions leave when the ballot is on disk: a restarted proposer
    /// never uses it again.
    pub(crate) fn campaign(&mut self) {
        let Some(place) = self.members.iter().position(|id| *id == self.id) else {
            return;
        };
        let ballot = match self.is(Mutant::BallotsShared) {
            true => Ballot(self.highest.0 + 1),
            false => self.highest.next_of(place as u64, self.members.len() as u64),
        };
        self.become_follower(None);
        self.role = RoleState::Candidate(Candidate::new(ballot));
        self.promise(ballot);
        let first = self.learner.chosen.next();
        for id in self.others() {
            self.out.send_after(id, Message::Prepare { ballot, first });
        }
        self.tell_promise(self.id, ballot, first);
    }

    pub(crate) fn on_promise(&mut self, from: NodeId, ballot: Ballot, base: Slot, votes: Vec<(Slot, Vote)>) {
        let RoleState::Candidate(candidate) = &mut self.role else {
            return;
        };
        if candidate.ballot != ballot {
            return;
        }
        candidate.note(from, base, votes, self.options.mutant);
        if base > self.learner.chosen {
            self.ask(from);
        }
        self.lead_if_promised();
    }

    /// Leads once a majority has promised, and no snapshot stands for what this node does not know.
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
        // What somebody knows to be chosen needs no ballot any more.
        for (slot, vote) in accepted.iter().filter(|(_, vote)| vote.ballot == Ballot::CHOSEN) {
            self.learn(*slot, vote.value.clone());
        }
        self.advance();
        let first = self.learner.chosen.next();
        self.role = RoleState::Leader(Box::new(Leader::new(ballot, first, &self.members, self.now)));
        self.propose_accepted(first, accepted);
        self.beat();
        self.advance();
    }

    /// Proposes again what was accepted in open slots, and no-ops in the gaps between (§3).
    fn propose_accepted(&mut self, first: Slot, mut accepted: BTreeMap<Slot, Vote>) {
        let reported = accepted.last_key_value().map_or(Slot(0), |(slot, _)| *slot);
        let last = reported.max(self.acceptor.log.last());
        for slot in (first.0..=last.0).map(Slot) {
            let known = self.acceptor.log.chosen(slot).cloned();
            match known.or_else(|| accepted.remove(&slot).map(|vote| vote.value)) {
                Some(value) => self.propose(value),
                None if self.is(Mutant::GapNotFilled) => self.pass_over_slot(),
                None => self.propose(Value::Noop),
            }
        }
    }
}
