//! What clients ask for, until a slot is found for it. Each request is chosen in one slot at most:
//!
//! - A follower passes it on to its leader. That is valid only in the leader's ballot, in which it takes each id once.
//! - Where whoever is asked proposes itself, a rival may win the slot. The request is proposed in another one only when it is
//!   known that the first has another value.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::{Effect, Refusal, RequestId, Time};

use crate::message::{Message, Slot, Value};
use crate::options::Leadership;
use crate::paxos::RoleState;
use crate::{Ballot, Paxos};

/// How many requests may wait for a slot; further ones are refused.
const WAITING_MAX: usize = 4_096;

/// The requests that no slot is decided for.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    /// Those that are proposed nowhere, the oldest first, with the moment of their arrival.
    waiting: VecDeque<(Time, Value)>,
    /// Without a leader: by slot, what this node has proposed there for its clients.
    tried: BTreeMap<Slot, (Time, Value)>,
}

impl Paxos {
    /// A client of this node asks for something that takes a slot.
    pub(crate) fn submit(&mut self, value: Value) {
        let (Some(id), ballot) = (value.id(), self.acceptor.promised) else {
            return;
        };
        match &self.role {
            _ if self.options.leader == Leadership::None => self.take_in(value),
            RoleState::Leader(_) => self.take_in(value),
            RoleState::Follower { leader: Some(leader) } => {
                self.out.send(*leader, Message::Forward { ballot, value });
            }
            _ => self.refuse(id, Refusal::Unavailable),
        }
    }

    /// A follower passed on a request. Whatever cannot be taken is dropped without a word: "it had no effect" would be a lie
    /// if another copy of it had been taken.
    pub(crate) fn on_forward(&mut self, ballot: Ballot, value: Value) {
        let RoleState::Leader(leader) = &mut self.role else {
            return;
        };
        if leader.ballot == ballot && value.id().is_some_and(|id| leader.taken.take(id)) {
            self.take_in(value);
        }
    }

    fn take_in(&mut self, value: Value) {
        if self.requests.waiting.len() < WAITING_MAX {
            self.requests.waiting.push_back((self.now, value));
            self.propose_waiting();
        } else {
            self.give_up(&value, Refusal::Unavailable);
        }
    }

    /// Proposes what waits, as far as the window allows.
    pub(crate) fn propose_waiting(&mut self) {
        while let Some(slot) = self.next_slot()
            && let Some((since, value)) = self.requests.waiting.pop_front()
        {
            if self.options.leader == Leadership::None {
                self.requests.tried.insert(slot, (since, value.clone()));
            }
            self.propose(value);
        }
    }

    /// Without a leader: whoever has requests and lost its ballot begins another at once. That is the duel (§2.4).
    pub(crate) fn outbid_rivals(&mut self) {
        let has_requests = !self.requests.waiting.is_empty() || !self.requests.tried.is_empty();
        let is_idle = !matches!(self.role, RoleState::Candidate(_) | RoleState::Leader(_));
        if self.options.leader == Leadership::None && has_requests && is_idle {
            self.campaign();
        }
    }

    /// A slot has its value. Where that is not what this node had proposed there, the request waits again.
    pub(crate) fn note_decided(&mut self, slot: Slot, value: &Value) {
        if let Some((since, tried)) = self.requests.tried.remove(&slot)
            && tried != *value
        {
            self.requests.waiting.push_front((since, tried));
        }
    }

    /// A snapshot stands for these slots: nobody can tell any more what became of the requests.
    pub(crate) fn note_skipped(&mut self, up_to: Slot) {
        let later = self.requests.tried.split_off(&up_to.next());
        for (_, value) in std::mem::replace(&mut self.requests.tried, later).into_values() {
            self.give_up(&value, Refusal::Unknown);
        }
    }

    /// Who does not lead has nothing to propose, unless there is no leader to leave it to.
    pub(crate) fn drop_waiting(&mut self) {
        if self.options.leader == Leadership::One {
            for (_, value) in std::mem::take(&mut self.requests.waiting) {
                self.give_up(&value, Refusal::Unavailable);
            }
        }
    }

    /// Gives up requests that have waited too long, so that rivals do not fight on for clients that are gone.
    pub(crate) fn drop_overdue(&mut self) {
        let (now, patience) = (self.now, 2 * self.options.patience_us);
        let is_late = |since: Time| now.micros_since(since) >= patience;
        while let Some((_, value)) = self.requests.waiting.pop_front_if(|(since, _)| is_late(*since)) {
            self.give_up(&value, Refusal::Unavailable);
        }
        let late = self
            .requests
            .tried
            .extract_if(.., |_, (since, _)| is_late(*since));
        for (_, (_, value)) in late.collect::<Vec<_>>() {
            self.give_up(&value, Refusal::Unknown);
        }
    }

    /// Tells the client that there will be no result; that of another node is not told.
    fn give_up(&mut self, value: &Value, refusal: Refusal) {
        if let Some(id) = value.id().filter(|id| self.is_mine(*id)) {
            self.refuse(id, refusal);
        }
    }

    pub(crate) fn refuse(&mut self, id: RequestId, refusal: Refusal) {
        debug_assert!(self.is_mine(id), "the node of a client answers it");
        self.out.effect(Effect::Refuse { id, refusal });
    }
}
