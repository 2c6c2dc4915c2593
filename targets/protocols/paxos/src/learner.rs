//! The learner. It learns chosen values in any order, and applies them in slot order.

use std::collections::BTreeSet;

use splitbrain_consensus::{Effect, NodeId, Time, Version};

use crate::log::Log;
use crate::message::{Message, Slot, Value, Vote};
use crate::paxos::{MESSAGE_BYTES_MAX, RoleState};
use crate::snapshot::IncomingSnapshot;
use crate::{Ballot, Mutant, Paxos};

/// [`Message::Learn`] is retried after this many heartbeat intervals without a response.
const RETRY_AFTER_HEARTBEATS: u64 = 2;

#[derive(Debug, Default)]
pub(crate) struct Learner {
    /// Every slot up to here is known to be chosen.
    pub(crate) chosen: Slot,
    /// Every slot up to here is applied. Only locally durable slots are applied.
    pub(crate) applied: Slot,
    /// The latest announcement from a leader: its ballot, and the end of the chosen prefix.
    announced: (Ballot, Slot),
    /// Local reads are rejected until this slot is applied. It is the last slot before the first gap in the
    /// recovered log. No earlier incarnation can have applied more, so local reads stay monotonic.
    pub(crate) floor: Slot,
    /// The write-ahead log position that makes the installed snapshot durable.
    pub(crate) restored_position: u64,
    pub(crate) incoming: Option<IncomingSnapshot>,
    pub(crate) snapshot_requested: bool,
    /// When the outstanding `Learn` request was sent.
    pub(crate) requested_at: Option<Time>,
    /// Only with a mutant: the slots that were skipped.
    skipped: BTreeSet<Slot>,
}

impl Learner {
    /// Extends the chosen prefix as far as possible.
    fn advance(&mut self, log: &mut Log, mutant: Option<Mutant>) {
        loop {
            let slot = self.chosen.next();
            let Some(accepted_in) = log.get(slot).map(|entry| entry.vote.ballot) else {
                break;
            };
            let (ballot, up_to) = self.announced;
            // A leader proposes one value per slot, and once a value is chosen, no later leader proposes
            // another.
            let is_chosen_value = accepted_in == ballot || mutant == Some(Mutant::AnyBallotChosen);
            if slot <= up_to && is_chosen_value {
                log.mark_chosen(slot);
            } else if accepted_in != Ballot::CHOSEN {
                break;
            }
            self.chosen = slot;
        }
        let chosen = self.chosen;
        self.incoming.take_if(|incoming| incoming.slot <= chosen);
    }

    /// Whether this node needs slots beyond its chosen prefix.
    fn is_behind(&self) -> bool {
        self.chosen < self.announced.1.max(self.floor)
    }

    fn record_applied(&mut self, slot: Slot) {
        self.skipped.remove(&slot);
        self.skipped.extend((self.applied.0 + 1..slot.0).map(Slot));
        self.applied = self.applied.max(slot);
    }

    /// For a mutant: any unapplied chosen slot, regardless of order.
    fn next_out_of_order(&self, log: &Log) -> Option<Slot> {
        let later = self.applied.next().0..=log.last().0;
        let mut slots = self.skipped.iter().copied().chain(later.map(Slot));
        slots.find(|slot| log.chosen(*slot).is_some())
    }
}

impl Paxos {
    /// Handles a leader's announcement that all slots up to `chosen` are chosen.
    pub(crate) fn on_chosen(&mut self, ballot: Ballot, chosen: Slot) {
        self.learner.announced = self.learner.announced.max((ballot, chosen));
        self.advance();
    }

    /// Applies newly chosen slots, and proposes the waiting requests that now fit in the window.
    pub(crate) fn advance(&mut self) {
        self.learner.advance(&mut self.acceptor.log, self.options.mutant);
        self.apply_chosen();
        self.propose_waiting();
    }

    /// Records that `value` is chosen in `slot`.
    pub(crate) fn learn(&mut self, slot: Slot, value: Value) {
        let accepted = self.acceptor.log.get(slot).map(|entry| &entry.vote.value);
        if accepted == Some(&value) {
            self.acceptor.log.mark_chosen(slot);
        } else {
            let ballot = Ballot::CHOSEN;
            self.accept(slot, Vote { ballot, value });
        }
    }

    fn apply_chosen(&mut self) {
        while let Some(slot) = self.next_to_apply() {
            self.apply(slot);
        }
    }

    fn next_to_apply(&self) -> Option<Slot> {
        let next = self.learner.applied.next();
        let leads = matches!(self.role, RoleState::Leader(_));
        let slot = match self.options.mutant {
            Some(Mutant::AnswerBeforeChosen) if leads => next,
            Some(Mutant::AppliedOutOfOrder) => self.learner.next_out_of_order(&self.acceptor.log)?,
            _ => Some(next).filter(|next| *next <= self.learner.chosen)?,
        };
        let entry = self.acceptor.log.get(slot)?;
        self.out.is_persisted(entry.position).then_some(slot)
    }

    fn apply(&mut self, slot: Slot) {
        let Some(entry) = self.acceptor.log.get(slot) else {
            return;
        };
        let value = entry.vote.value.clone();
        self.learner.record_applied(slot);
        self.record_decided(slot, &value);
        let wants_snapshot = self.is_snapshot_due();
        if wants_snapshot && self.is(Mutant::SnapshotForgetsLast) {
            self.request_snapshot();
        }
        match value {
            Value::Command { id, command } => {
                let origin = self.is_local_request(id).then_some(id);
                let version = Version(slot.0);
                self.out.effect(Effect::Apply {
                    version,
                    origin,
                    command,
                });
            }
            Value::Read { id, query } if self.is_local_request(id) => {
                self.out.effect(Effect::Read { id, query });
            }
            Value::Read { .. } | Value::Noop => {}
        }
        if wants_snapshot && !self.is(Mutant::SnapshotForgetsLast) {
            self.request_snapshot();
        }
    }

    /// Requests missing chosen values from the leader.
    pub(crate) fn catch_up_if_behind(&mut self, leader: NodeId) {
        if self.learner.is_behind() {
            self.request_chosen(leader);
        }
    }

    /// Sends `Learn` to another node, unless a recent one is outstanding.
    pub(crate) fn request_chosen(&mut self, to: NodeId) {
        let timeout_us = RETRY_AFTER_HEARTBEATS * self.options.heartbeat_interval_us;
        let requested_at = self.learner.requested_at;
        if requested_at.is_some_and(|at| self.now.micros_since(at) < timeout_us) {
            return;
        }
        self.learner.requested_at = Some(self.now);
        let part = self.learner.incoming.as_ref().map(IncomingSnapshot::part);
        let (first, needs) = (self.learner.chosen.next(), self.learner.floor);
        self.out.send(to, Message::Learn { first, needs, part });
    }

    /// Handles `Learn`. Any node can respond.
    pub(crate) fn on_learn(&mut self, from: NodeId, first: Slot, needs: Slot, part: Option<(Slot, u64)>) {
        self.fill_up_to(needs);
        let log = &self.acceptor.log;
        if first <= log.base() {
            self.send_snapshot_chunk(from, part);
            return;
        }
        let max_slots = self.options.message_slots_max;
        let values = log.values(first, self.learner.chosen.next(), max_slots, MESSAGE_BYTES_MAX);
        if !values.is_empty() {
            self.out.send(from, Message::Learned { first, values });
        }
    }

    pub(crate) fn on_learned(&mut self, from: NodeId, first: Slot, values: Vec<Value>) {
        let before = self.learner.chosen;
        for (slot, value) in (first.0..).map(Slot).zip(values) {
            if slot > before {
                self.learn(slot, value);
            }
        }
        self.advance();
        // A duplicate response makes no progress, and must not trigger another request.
        if self.learner.chosen > before {
            self.learner.requested_at = None;
            self.catch_up_if_behind(from);
        }
    }
}
