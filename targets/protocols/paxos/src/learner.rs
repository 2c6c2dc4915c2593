//! The learner. It learns chosen values in any order, and applies them in slot order.

use std::collections::BTreeSet;

use splitbrain_consensus::{Effect, NodeId, Time, Version};

use crate::log::Log;
use crate::message::{Message, Slot, Value, Vote};
use crate::paxos::{MESSAGE_BYTES_MAX, RoleState};
use crate::snapshot::IncomingSnapshot;
use crate::{Ballot, Mutant, Paxos};

/// [`Message::Learn`] is retried after this many heartbeat intervals without a response.
const ASK_AGAIN_AFTER_HEARTBEATS: u64 = 2;

#[derive(Debug, Default)]
pub(crate) struct Learner {
    /// Every slot up to here is known to be chosen.
    pub(crate) chosen: Slot,
    /// Every slot up to here is applied. Only locally durable slots are applied.
    pub(crate) applied: Slot,
    /// The latest announcement from a leader: its ballot, and the end of the chosen prefix.
    told: (Ballot, Slot),
    /// Local reads are rejected until this slot is applied. It is the last slot before the first gap in the
    /// recovered log. No earlier incarnation can have applied more, so local reads stay monotonic.
    pub(crate) floor: Slot,
    /// The write-ahead log position that makes the installed snapshot durable.
    pub(crate) restored_position: u64,
    pub(crate) incoming: Option<IncomingSnapshot>,
    pub(crate) snapshot_requested: bool,
    /// When the outstanding `Learn` request was sent.
    pub(crate) asked_at: Option<Time>,
    /// Only with a mutant: the slots that were skipped.
    passed_over: BTreeSet<Slot>,
}

impl Learner {
    /// Extends the chosen prefix as far as possible.
    fn advance(&mut self, log: &mut Log, mutant: Option<Mutant>) {
        loop {
            let slot = self.chosen.next();
            let Some(held) = log.get(slot).map(|held| held.vote.ballot) else {
                break;
            };
            let (ballot, up_to) = self.told;
            // A leader proposes one value per slot, and once a value is chosen, no later leader proposes
            // another.
            let is_that = held == ballot || mutant == Some(Mutant::AnyBallotChosen);
            if slot <= up_to && is_that {
                log.mark_chosen(slot);
            } else if held != Ballot::CHOSEN {
                break;
            }
            self.chosen = slot;
        }
        let chosen = self.chosen;
        self.incoming.take_if(|incoming| incoming.slot <= chosen);
    }

    /// Whether this node needs slots beyond its chosen prefix.
    fn is_behind(&self) -> bool {
        self.chosen < self.told.1.max(self.floor)
    }

    fn note_applied(&mut self, slot: Slot) {
        self.passed_over.remove(&slot);
        self.passed_over.extend((self.applied.0 + 1..slot.0).map(Slot));
        self.applied = self.applied.max(slot);
    }

    /// For a mutant: any unapplied chosen slot, regardless of order.
    fn next_out_of_order(&self, log: &Log) -> Option<Slot> {
        let later = self.applied.next().0..=log.last().0;
        let mut slots = self.passed_over.iter().copied().chain(later.map(Slot));
        slots.find(|slot| log.chosen(*slot).is_some())
    }
}

impl Paxos {
    /// Handles a leader's announcement that all slots up to `chosen` are chosen.
    pub(crate) fn hear_chosen(&mut self, ballot: Ballot, chosen: Slot) {
        self.learner.told = self.learner.told.max((ballot, chosen));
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
        let held = self.acceptor.log.get(slot).map(|held| &held.vote.value);
        if held == Some(&value) {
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
        let held = self.acceptor.log.get(slot)?;
        self.out.is_persisted(held.position).then_some(slot)
    }

    fn apply(&mut self, slot: Slot) {
        let Some(held) = self.acceptor.log.get(slot) else {
            return;
        };
        let value = held.vote.value.clone();
        self.learner.note_applied(slot);
        self.note_decided(slot, &value);
        let wants_snapshot = self.is_snapshot_due();
        if wants_snapshot && self.is(Mutant::SnapshotForgetsLast) {
            self.request_snapshot();
        }
        match value {
            Value::Command { id, command } => {
                let origin = self.is_mine(id).then_some(id);
                let version = Version(slot.0);
                self.out.effect(Effect::Apply {
                    version,
                    origin,
                    command,
                });
            }
            Value::Read { id, query } if self.is_mine(id) => self.out.effect(Effect::Read { id, query }),
            Value::Read { .. } | Value::Noop => {}
        }
        if wants_snapshot && !self.is(Mutant::SnapshotForgetsLast) {
            self.request_snapshot();
        }
    }

    /// Requests missing chosen values from the leader.
    pub(crate) fn ask_if_behind(&mut self, leader: NodeId) {
        if self.learner.is_behind() {
            self.ask(leader);
        }
    }

    /// Sends `Learn` to another node, unless a recent one is outstanding.
    pub(crate) fn ask(&mut self, whom: NodeId) {
        let patience = ASK_AGAIN_AFTER_HEARTBEATS * self.options.heartbeat_interval_us;
        let asked_at = self.learner.asked_at;
        if asked_at.is_some_and(|at| self.now.micros_since(at) < patience) {
            return;
        }
        self.learner.asked_at = Some(self.now);
        let part = self.learner.incoming.as_ref().map(IncomingSnapshot::part);
        let (first, needs) = (self.learner.chosen.next(), self.learner.floor);
        self.out.send(whom, Message::Learn { first, needs, part });
    }

    /// Handles `Learn`. Any node can respond.
    pub(crate) fn on_learn(&mut self, from: NodeId, first: Slot, needs: Slot, part: Option<(Slot, u64)>) {
        self.fill_up_to(needs);
        let log = &self.acceptor.log;
        if first <= log.base() {
            self.send_snapshot_piece(from, part);
            return;
        }
        let most = self.options.message_slots_max;
        let values = log.values(first, self.learner.chosen.next(), most, MESSAGE_BYTES_MAX);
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
            self.learner.asked_at = None;
            self.ask_if_behind(from);
        }
    }
}
