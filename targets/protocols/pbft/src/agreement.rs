//! The three phases by which nodes agree on the value at a number (OSDI 1999, §4.2).

use splitbrain_consensus::NodeId;

use crate::digest::Digest;
use crate::log::Votes;
use crate::message::{Record, Request, Seq, Value, View, Vote};
use crate::{Mutant, Pbft};

impl Pbft {
    /// A node says what one of its clients asks for.
    pub(crate) fn on_request(&mut self, from: NodeId, request: Request) {
        let id = request.id;
        // Only the client's own node can say so.
        if id.node != from {
            return;
        }
        if self.execution.done.contains(id) {
            self.repeat_reply(id);
            return;
        }
        if self.waiting.note(request, self.now) {
            self.waiting.unnumbered.push_back(id);
            self.number_requests();
            self.accept_offers();
        }
    }

    /// The primary gives numbers to requests, as far as the water marks allow.
    pub(crate) fn number_requests(&mut self) {
        if !self.leads() {
            self.waiting.unnumbered.clear();
            return;
        }
        while self.numbered < self.high_mark()
            && let Some(id) = self.waiting.unnumbered.pop_front()
        {
            if let Some(request) = self.waiting.get(id).cloned() {
                self.number(Value::Request(request));
            }
        }
    }

    fn number(&mut self, value: Value) {
        let seq = self.numbered.next();
        self.numbered = seq;
        if let Some(slot) = self.log.slot(seq) {
            let digest = slot.keep(value.clone());
            self.accept(seq, digest);
        }
        self.out.propose(seq, value);
    }

    /// Fills numbers with nothing up to one that a restarted node needs.
    pub(crate) fn fill_up_to(&mut self, needed: Seq) {
        while self.leads() && self.numbered < needed.min(self.high_mark()) {
            self.number(Value::Null);
        }
    }

    pub(crate) fn on_pre_prepare(&mut self, from: NodeId, view: View, first: Seq, values: Vec<Value>) {
        let is_of_primary = from == self.size.primary(view) && from != self.id;
        if !self.active || view != self.view || !is_of_primary || first > self.high_mark() {
            return;
        }
        for (seq, value) in (first.0..).map(Seq).zip(values) {
            if seq > self.high_mark() {
                break;
            }
            let Some(slot) = self.log.slot(seq).filter(|slot| slot.accepted.is_none()) else {
                continue;
            };
            let digest = slot.keep(value);
            slot.offered.get_or_insert(digest);
            slot.prepares.add(from, digest);
            self.accept_offer(seq);
        }
    }

    /// Accepts what the primary offers, if a client has asked for it: its own node has said so, or f + 1 nodes vouch for it
    /// by their votes, one of which is honest.
    pub(crate) fn accept_offer(&mut self, seq: Seq) {
        let Some(slot) = self.log.get(seq).filter(|slot| slot.accepted.is_none()) else {
            return;
        };
        let Some((digest, value)) = slot
            .offered
            .and_then(|digest| Some((digest, slot.value(digest)?)))
        else {
            return;
        };
        if self.is_known(value, digest) || slot.prepares.count(digest) >= self.size.weak() {
            self.accept(seq, digest);
        }
    }

    /// Looks again at what the primary offers: more requests are known now.
    fn accept_offers(&mut self) {
        let slots = self.log.slots.iter();
        let open = slots.filter(|(_, slot)| slot.offered.is_some() && slot.accepted.is_none());
        for seq in open.map(|(seq, _)| *seq).collect::<Vec<_>>() {
            self.accept_offer(seq);
        }
    }

    /// Accepts, in this view, a value that is kept already, and says so once the disk knows. A node never accepts two values at one number of one
    /// view, also not after a restart; nor another one than it knows to be committed.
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
        if !self.leads_by_turn() {
            self.out.prepare((seq, digest));
        }
        self.look_at(seq);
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
            if seq > self.high_mark() {
                continue;
            }
            if let Some(slot) = self.log.slot(seq) {
                which(slot).add(from, digest);
                self.accept_offer(seq);
                self.look_at(seq);
            }
        }
        self.advance();
    }

    /// Goes on with a number as far as the votes allow: to prepared, and to committed.
    pub(crate) fn look_at(&mut self, seq: Seq) {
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

    /// A value is committed, if this node has it. The disk must know before it is executed.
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
