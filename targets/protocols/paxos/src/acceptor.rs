//! The acceptor: it promises, it accepts, and it tells neither before it is on disk (§2.5).

use splitbrain_consensus::NodeId;

use crate::log::Log;
use crate::message::{Message, Record, Slot, Value, Vote};
use crate::paxos::RoleState;
use crate::{Ballot, Mutant, Paxos};

/// What an acceptor remembers for ever.
#[derive(Debug, Default)]
pub(crate) struct Acceptor {
    /// No earlier ballot is heeded.
    pub(crate) promised: Ballot,
    /// What it has accepted. The learner marks there what it knows to be chosen.
    pub(crate) log: Log,
}

impl Paxos {
    /// Promises to heed no ballot before this one.
    pub(crate) fn promise(&mut self, ballot: Ballot) {
        if ballot <= self.acceptor.promised {
            return;
        }
        self.acceptor.promised = ballot;
        self.highest = self.highest.max(ballot);
        let is_own = matches!(&self.role, RoleState::Candidate(candidate) if candidate.ballot == ballot);
        if is_own || !self.is(Mutant::PromiseForgotten) {
            self.out.record(Record::Promised(ballot));
        }
    }

    /// Phase 1b. Whoever leads or campaigns here in an earlier ballot has lost.
    pub(crate) fn on_prepare(&mut self, from: NodeId, ballot: Ballot, first: Slot) {
        if ballot < self.acceptor.promised {
            self.refuse_ballot(from, ballot);
            return;
        }
        if ballot > self.acceptor.promised {
            self.promise(ballot);
            self.become_follower(None);
        }
        self.tell_promise(from, ballot, first);
    }

    /// Tells that a ballot is promised, and what was accepted before it.
    pub(crate) fn tell_promise(&mut self, to: NodeId, ballot: Ballot, first: Slot) {
        let log = &self.acceptor.log;
        let promise = Message::Promise {
            ballot,
            base: log.base(),
            votes: log.votes_from(first),
        };
        self.out.send_after(to, promise);
    }

    /// Phase 2b.
    pub(crate) fn on_accept(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        first: Slot,
        values: Vec<Value>,
        chosen: Slot,
    ) {
        if ballot >= self.acceptor.promised {
            self.follow(from, ballot);
        } else if !self.is(Mutant::AcceptsBelowPromise) {
            self.refuse_ballot(from, ballot);
            return;
        }
        let count = values.len();
        for (slot, value) in (first.0..).map(Slot).zip(values) {
            self.accept(slot, Vote { ballot, value });
        }
        self.tell_accepted(from, ballot, first, count);
        self.hear_chosen(ballot, chosen);
    }

    /// Accepts a value, unless that is done, or it is known to be chosen.
    pub(crate) fn accept(&mut self, slot: Slot, vote: Vote) {
        let log = &mut self.acceptor.log;
        let held = log.get(slot).map(|held| held.vote.ballot);
        if slot <= log.base() || held.is_some_and(|held| held == vote.ballot || held == Ballot::CHOSEN) {
            return;
        }
        let record = |vote| Record::Accepted { slot, vote };
        let position = match self.options.mutant {
            Some(Mutant::AcceptanceForgotten) => 0,
            Some(Mutant::AcceptedBeforeSync) => {
                self.out.record(record(vote.clone()));
                0
            }
            _ => self.out.record(record(vote.clone())),
        };
        log.put(slot, vote, position);
    }

    /// Tells that values are accepted, once they are on disk.
    pub(crate) fn tell_accepted(&mut self, to: NodeId, ballot: Ballot, first: Slot, count: usize) {
        let accepted = Message::Accepted { ballot, first, count };
        if self.is(Mutant::AcceptedBeforeSync) {
            self.out.send_without_disk(to, accepted);
        } else {
            self.out.send_after(to, accepted);
        }
    }

    /// Tells whoever speaks for an earlier ballot of the later one, so that it gives up at once (§2.5).
    pub(crate) fn refuse_ballot(&mut self, to: NodeId, ballot: Ballot) {
        let promised = self.acceptor.promised;
        self.out.send(to, Message::Refused { ballot, promised });
    }
}
