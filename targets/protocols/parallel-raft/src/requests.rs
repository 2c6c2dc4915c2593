//! What clients ask for, until the leader has a place for it. A follower passes it on; the leader takes each request once.

use std::collections::VecDeque;

use splitbrain_consensus::{Refusal, Time};

use crate::ParallelRaft;
use crate::message::{Message, Payload, Term};
use crate::node::RoleState;

/// How many requests may wait for a place; further ones are refused.
const WAITING_MAX: usize = 4_096;

/// The requests that are in no log yet, the oldest first, with the moment of their arrival.
#[derive(Debug, Default)]
pub(crate) struct Waiting(VecDeque<(Time, Payload)>);

impl ParallelRaft {
    /// A client of this node asks for something that takes a place in the log.
    pub(crate) fn submit(&mut self, payload: Payload) {
        let (Some(id), term) = (payload.id(), self.term) else {
            return;
        };
        match &self.role {
            RoleState::Leader(_) => self.take_in(payload),
            RoleState::Follower { leader: Some(leader) } => {
                self.out.send(*leader, Message::Forward { term, payload });
            }
            _ => self.refuse(id, Refusal::Unavailable),
        }
    }

    /// A follower passed on a request. Whatever cannot be taken is dropped without a word: "it had no effect" would be a lie
    /// if another copy of it had been taken.
    pub(crate) fn on_forward(&mut self, term: Term, payload: Payload) {
        if let RoleState::Leader(leader) = &mut self.role
            && term == self.term
            && payload.id().is_some_and(|id| leader.taken.take(id))
        {
            self.take_in(payload);
        }
    }

    fn take_in(&mut self, payload: Payload) {
        if self.waiting.0.len() < WAITING_MAX {
            self.waiting.0.push_back((self.now, payload));
            self.append_waiting();
        } else {
            self.give_up(&payload);
        }
    }

    /// Appends what waits, as far as there is room.
    pub(crate) fn append_waiting(&mut self) {
        while self.has_room()
            && let Some((_, payload)) = self.waiting.0.pop_front()
        {
            self.append(payload);
        }
    }

    /// Who does not lead has nothing to append.
    pub(crate) fn drop_waiting(&mut self) {
        for (_, payload) in std::mem::take(&mut self.waiting.0) {
            self.give_up(&payload);
        }
    }

    /// Gives up requests whose clients have long done so.
    pub(crate) fn drop_overdue(&mut self) {
        let (now, patience) = (self.now, 2 * self.options.election_timeout_us);
        let is_late = |(since, _): &mut (Time, Payload)| now.micros_since(*since) >= patience;
        while let Some((_, payload)) = self.waiting.0.pop_front_if(is_late) {
            self.give_up(&payload);
        }
    }

    /// Tells the client that the request had no effect; that of another node is not told.
    fn give_up(&mut self, payload: &Payload) {
        if let Some(id) = payload.id().filter(|id| self.is_mine(*id)) {
            self.refuse(id, Refusal::Unavailable);
        }
    }
}
