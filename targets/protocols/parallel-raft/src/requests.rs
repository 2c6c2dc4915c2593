//! Client requests that are not yet in the log. Followers forward them, and the leader deduplicates them.

use std::collections::VecDeque;

use splitbrain_consensus::{Refusal, Time};

use crate::ParallelRaft;
use crate::message::{Message, Payload, Term};
use crate::node::RoleState;

/// The maximum number of queued requests. Further ones are refused.
const WAITING_MAX: usize = 4_096;

/// The queued requests with their arrival times, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Waiting(VecDeque<(Time, Payload)>);

impl ParallelRaft {
    /// Submits a local client's request for appending to the log.
    pub(crate) fn submit(&mut self, payload: Payload) {
        let (Some(id), term) = (payload.id(), self.term) else {
            return;
        };
        match &self.role {
            RoleState::Leader(_) => self.enqueue(payload),
            RoleState::Follower { leader: Some(leader) } => {
                self.out.send(*leader, Message::Forward { term, payload });
            }
            _ => self.refuse(id, Refusal::Unavailable),
        }
    }

    /// Handles a forwarded request. One that cannot be accepted is dropped silently: a refusal promises that it had no
    /// effect, but a duplicate may have been accepted.
    pub(crate) fn on_forward(&mut self, term: Term, payload: Payload) {
        if let RoleState::Leader(leader) = &mut self.role
            && term == self.term
            && payload.id().is_some_and(|id| leader.taken.accept(id))
        {
            self.enqueue(payload);
        }
    }

    fn enqueue(&mut self, payload: Payload) {
        if self.waiting.0.len() < WAITING_MAX {
            self.waiting.0.push_back((self.now, payload));
            self.append_waiting();
        } else {
            self.reject(&payload);
        }
    }

    /// Appends queued requests while the look-behind window has room.
    pub(crate) fn append_waiting(&mut self) {
        while self.has_room()
            && let Some((_, payload)) = self.waiting.0.pop_front()
        {
            self.append(payload);
        }
    }

    /// Drops the queued requests on stepping down.
    pub(crate) fn drop_waiting(&mut self) {
        for (_, payload) in std::mem::take(&mut self.waiting.0) {
            self.reject(&payload);
        }
    }

    /// Drops queued requests that have timed out.
    pub(crate) fn drop_overdue(&mut self) {
        let (now, timeout_us) = (self.now, 2 * self.options.election_timeout_us);
        let is_late = |(since, _): &mut (Time, Payload)| now.micros_since(*since) >= timeout_us;
        while let Some((_, payload)) = self.waiting.0.pop_front_if(is_late) {
            self.reject(&payload);
        }
    }

    /// Refuses the request if its client is local. Remote clients get no response.
    fn reject(&mut self, payload: &Payload) {
        if let Some(id) = payload.id().filter(|id| self.is_local_request(*id)) {
            self.refuse(id, Refusal::Unavailable);
        }
    }
}
