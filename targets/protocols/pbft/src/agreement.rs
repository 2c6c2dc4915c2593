//! Normal-case operation: the pre-prepare, prepare and commit phases (OSDI 1999, §4.2).

use splitbrain_consensus::NodeId;

use crate::digest::Digest;
use crate::log::Votes;
use crate::message::{Record, Request, Seq, Value, View, Vote};
use crate::{Mutant, Pbft};

impl Pbft {
    /// Handles a client request, broadcast by the client's node.
    pub(crate) fn on_request(&mut self, from: NodeId, request: Request) {
        let id = request.id;
        // A request is authentic only if it comes from the client's own node.
        if id.node != from {
            return;
        }
        if self.execution.done.contains(id) {
            self.resend_reply(id);
            return;
        }
        if self.waiting.note(request, self.now) {
            self.waiting.unassigned.push_back(id);
            self.assign_sequence_numbers();
            self.retry_pre_prepares();
        }
    }

    /// At the primary, assigns sequence numbers to pending requests, up to the high water mark.
    pub(crate) fn assign_sequence_numbers(&mut self) {
        if !self.is_active_primary() {
            self.waiting.unassigned.clear();
            return;
        }
        while self.last_assigned < self.high_water_mark()
            && let Some(id) = self.waiting.unassigned.pop_front()
        {
            if let Some(request) = self.waiting.get(id).cloned() {
                self.assign_next(Value::Request(request));
            }
        }
    }

    fn assign_next(&mut self, value: Value) {
        let seq = self.last_assigned.next();
        self.last_assigned = seq;
        if let Some(slot) = self.log.slot(seq) {
            let digest = slot.store(value.clone());
            self.accept(seq, digest);
        }
        self.out.propose(seq, value);
    }

    /// Proposes null requests up to the sequence number that a restarted replica needs.
    pub(crate) fn propose_nulls_up_to(&mut self, needed: Seq) {
        while self.is_active_primary() && self.last_assigned < needed.min(self.high_water_mark()) {
            self.assign_next(Value::Null);
        }
    }

    pub(crate) fn on_pre_prepare(&mut self, from: NodeId, view: View, first: Seq, values: Vec<Value>) {
        let is_of_primary = from == self.size.primary(view) && from != self.id;
        if !self.active || view != self.view || !is_of_primary || first > self.high_water_mark() {
            return;
        }
        for (seq, value) in (first.0..).map(Seq).zip(values) {
            if seq > self.high_water_mark() {
                break;
            }
            let Some(slot) = self.log.slot(seq).filter(|slot| slot.accepted.is_none()) else {
                continue;
            };
            let digest = slot.store(value);
            slot.pending_pre_prepare.get_or_insert(digest);
            slot.prepares.add(from, digest);
            self.try_accept_pre_prepare(seq);
        }
    }

    /// Accepts the primary's pre-prepare if the request is authentic: it came from the client's node, or f + 1 replicas
    /// voted for it, at least one of which is correct.
    pub(crate) fn try_accept_pre_prepare(&mut self, seq: Seq) {
        let Some(slot) = self.log.get(seq).filter(|slot| slot.accepted.is_none()) else {
            return;
        };
        let Some((digest, value)) = slot
            .pending_pre_prepare
            .and_then(|digest| Some((digest, slot.value(digest)?)))
        else {
            return;
        };
        if self.is_authentic(value, digest) || slot.prepares.count(digest) >= self.size.weak() {
            self.accept(seq, digest);
        }
    }

    /// Retries the pending pre-prepares after a new request has arrived.
    fn retry_pre_prepares(&mut self) {
        let slots = self.log.slots.iter();
        let open = slots.filter(|(_, slot)| slot.pending_pre_prepare.is_some() && slot.accepted.is_none());
        for seq in open.map(|(seq, _)| *seq).collect::<Vec<_>>() {
            self.try_accept_pre_prepare(seq);
        }
    }

    /// Pre-prepares a stored value in this view, and sends the prepare once that is durable. A replica never accepts
    /// two values for one sequence number and view, even across restarts, nor a value that differs from one it knows to
    /// be committed.
    pub(crate) fn accept(&mut self, seq: Seq, digest: Digest) {
        let (view, me) = (self.view, self.id);
        let Some(slot) = self.log.slot(seq) else { return };
        let Some(value) = slot.value(digest).cloned() else {
            return;
        };
        let known = slot.pre_prepared_in(view).or(slot.committed);
        if known.is_some_and(|known| known != digest) {
            return;
        }
        slot.pre_prepared.insert(digest, view);
        slot.accepted = Some(digest);
        slot.prepares.add(me, digest);
        self.out.record(Record::PrePrepared { seq, view, value });
        if !self.is_designated_primary() {
            self.out.prepare((seq, digest));
        }
        self.check_certificates(seq);
    }

    pub(crate) fn on_prepare(&mut self, from: NodeId, view: View, votes: Vec<Vote>) {
        self.on_votes(from, view, votes, |slot| &mut slot.prepares);
    }

    pub(crate) fn on_commit(&mut self, from: NodeId, view: View, votes: Vec<Vote>) {
        self.on_votes(from, view, votes, |slot| &mut slot.commits);
    }

    fn on_votes(
        &mut self,
        from: NodeId,
        view: View,
        votes: Vec<Vote>,
        which: fn(&mut crate::log::Slot) -> &mut Votes,
    ) {
        if !self.active || view != self.view {
            return;
        }
        for (seq, digest) in votes {
            if seq > self.high_water_mark() {
                continue;
            }
            if let Some(slot) = self.log.slot(seq) {
                which(slot).add(from, digest);
                self.try_accept_pre_prepare(seq);
                self.check_certificates(seq);
            }
        }
        self.advance();
    }

    /// Advances a sequence number to prepared, and then to committed, if it has enough votes.
    pub(crate) fn check_certificates(&mut self, seq: Seq) {
        let (view, me) = (self.view, self.id);
        let (quorum, counts_all) = (self.quorum(), self.is(Mutant::VotesCountedTwice));
        let to_prepare = quorum - usize::from(self.is(Mutant::PreparedByTwoF) && quorum > 1);
        let count = |votes: &Votes, digest| match counts_all {
            true => votes.count_arrived(digest),
            false => votes.count(digest),
        };
        let Some(slot) = self.log.slot(seq) else { return };
        if let Some(digest) = slot.accepted
            && slot.prepared != Some((view, digest))
            && count(&slot.prepares, digest) >= to_prepare
        {
            slot.prepared = Some((view, digest));
            slot.commits.add(me, digest);
            let position = self.out.record(Record::Prepared { seq, view, digest });
            if slot.committed.is_none() {
                slot.position = position;
            }
            self.out.commit((seq, digest));
        }
        if slot.committed.is_none() {
            let mut digests = slot.commits.digests().into_iter();
            if let Some(digest) = digests.find(|digest| count(&slot.commits, *digest) >= quorum) {
                self.commit(seq, digest);
            }
        }
    }

    /// Marks a value as committed, if this replica stores it. It must be durable before it is executed.
    pub(crate) fn commit(&mut self, seq: Seq, digest: Digest) {
        let Some(slot) = self.log.slot(seq).filter(|slot| slot.committed.is_none()) else {
            return;
        };
        let Some(value) = slot.value(digest).cloned() else {
            return;
        };
        slot.committed = Some(digest);
        if slot.prepared.is_none_or(|(_, prepared)| prepared != digest) {
            slot.position = self.out.record(Record::Learned { seq, value });
        }
    }
}
