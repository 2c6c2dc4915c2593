//! The learner: it finds out what was chosen, in whatever order, and applies it in the order of the slots.

use std::collections::BTreeSet;

use splitbrain_consensus::{Effect, NodeId, Time, Version};

use crate::log::Log;
use crate::message::{Message, Slot, Value, Vote};
use crate::paxos::{MESSAGE_BYTES_MAX, RoleState};
use crate::snapshot::IncomingSnapshot;
use crate::{Ballot, Mutant, Paxos};

/// Who gets no answer to [`Message::Learn`] asks again after so many heartbeats.
const ASK_AGAIN_AFTER_HEARTBEATS: u64 = 2;

#[derive(Debug, Default)]
pub(crate) struct Learner {
    /// Every slot up to here is known to be chosen.
    pub(crate) chosen: Slot,
    /// Every slot up to here is applied. Only what is on the disk of this node is.
    pub(crate) applied: Slot,
    /// What the leader of a ballot said last: all slots up to here are chosen.
    told: (Ballot, Slot),
    /// Reads of local state wait until this slot is applied. It is the last before the first gap of what this life found on
    /// the disk: so the node cannot have been further in an earlier life, and a client never sees it go back.
    pub(crate) floor: Slot,
    /// The position of the records that hold the snapshot from which the state stems.
    pub(crate) restored_position: u64,
    pub(crate) incoming: Option<IncomingSnapshot>,
    pub(crate) snapshot_requested: bool,
    /// When another node was asked what was chosen, if it has not answered yet.
    pub(crate) asked_at: Option<Time>,
    /// The slots that the planted bug has passed over.
    passed_over: BTreeSet<Slot>,
}

impl Learner {
    /// Goes on to the first slot that is not known to be chosen.
    fn advance(&mut self, log: &mut Log, mutant: Option<Mutant>) {
        loop {
            let slot = self.chosen.next();
            let Some(held) = log.get(slot).map(|held| held.vote.ballot) else {
                break;
            };
            let (ballot, up_to) = self.told;
            // A leader proposes one value in each slot, and once a value is chosen no later leader proposes another.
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

    /// Whether there is more to know than this node does.
    fn is_behind(&self) -> bool {
        self.chosen < self.told.1.max(self.floor)
    }

    fn note_applied(&mut self, slot: Slot) {
        self.passed_over.remove(&slot);
        self.passed_over.extend((self.applied.0 + 1..slot.0).map(Slot));
        self.applied = self.applied.max(slot);
    }

    /// The planted bug: any chosen slot will do.
    fn next_out_of_order(&self, log: &Log) -> Option<Slot> {
        let later = self.applied.next().0..=log.last().0;
        let mut slots = self.passed_over.iter().copied().chain(later.map(Slot));
        slots.find(|slot| log.chosen(*slot).is_some())
    }
}

impl Paxos {
    /// The leader of a ballot says that all slots up to `chosen` are.
    pub(crate) fn hear_chosen(&mut self, ballot: Ballot, chosen: Slot) {
        self.learner.told = self.learner.told.max((ballot, chosen));
        self.advance();
    }

    /// More may be known to be chosen: applies it, and lets waiting requests into the window.
    pub(crate) fn advance(&mut self) {
        self.learner.advance(&mut self.acceptor.log, self.options.mutant);
        self.apply_chosen();
        self.propose_waiting();
    }

    /// A value is chosen in this slot.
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

    /// Asks the leader for what this node should know by now.
    pub(crate) fn ask_if_behind(&mut self, leader: NodeId) {
        if self.learner.is_behind() {
            self.ask(leader);
        }
    }

    /// Asks another node what was chosen, unless it was just asked.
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

    /// Another node asks what was chosen. Any node can tell.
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
        // A copy that the network has made brings nothing new, and is no reason to ask.
        if self.learner.chosen > before {
            self.learner.asked_at = None;
            self.ask_if_behind(from);
        }
    }
}
