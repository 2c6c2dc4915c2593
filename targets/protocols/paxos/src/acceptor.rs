//! The acceptor. It persists each promise and accepted value before it responds (§2.5).

use splitbrain_consensus::NodeId;

use crate::log::Log;
use crate::message::{Message, Record, Slot, Value, Vote};
use crate::paxos::RoleState;
use crate::{Ballot, Mutant, Paxos};

/// An acceptor's persistent state.
#[derive(Debug, Default)]
pub(crate) struct Acceptor {
    /// Lower ballots are rejected.
    pub(crate) promised: Ballot,
    /// The accepted proposals. The learner marks those that it knows are chosen.
    pub(crate) log: Log,
}

impl Paxos {
    /// Promises to reject ballots lower than `ballot`.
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

    /// Phase 1b. A higher ballot preempts this node's own proposer.
    pub(crate) fn on_prepare(&mut self, from: NodeId, ballot: Ballot, first: Slot) {
        if ballot < self.acceptor.promised {
            self.refuse_ballot(from, ballot);
            return;
        }
        if ballot > self.acceptor.promised {
            self.promise(ballot);
            self.become_follower(None);
        }
        self.send_promise(from, ballot, first);
    }

    /// Sends a `Promise` with the previously accepted proposals, once it is durable.
    pub(crate) fn send_promise(&mut self, to: NodeId, ballot: Ballot, first: Slot) {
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
        self.send_accepted(from, ballot, first, count);
        self.on_chosen(ballot, chosen);
    }

    /// Accepts a value, unless the slot is compacted, known to be chosen, or already accepted in this ballot.
    pub(crate) fn accept(&mut self, slot: Slot, vote: Vote) {
        let log = &mut self.acceptor.log;
        let accepted_in = log.get(slot).map(|entry| entry.vote.ballot);
        if slot <= log.base()
            || accepted_in
                .is_some_and(|accepted_in| accepted_in == vote.ballot || accepted_in == Ballot::CHOSEN)
        {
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

    /// Sends `Accepted` once the values are durable.
    pub(crate) fn send_accepted(&mut self, to: NodeId, ballot: Ballot, first: Slot, count: usize) {
        let accepted = Message::Accepted { ballot, first, count };
        if self.is(Mutant::AcceptedBeforeSync) {
            self.out.send_without_disk(to, accepted);
        } else {
            self.out.send_after(to, accepted);
        }
    }

    /// Informs a proposer of a higher ballot, so that it abandons its own immediately (§2.5).
    pub(crate) fn refuse_ballot(&mut self, to: NodeId, ballot: Ballot) {
        let promised = self.acceptor.promised;
        self.out.send(to, Message::Refused { ballot, promised });
    }
}
