//! Client requests that are waiting for a slot. Each request is chosen in at most one slot:
//!
//! - A follower forwards it to the leader. It is valid only in that leader's ballot, in which the leader
//!   accepts each ID once.
//! - With `leader=none`, a competing proposer may win the slot. The request is proposed in another slot only
//!   once a different value is known to be chosen in the first.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::{Effect, Refusal, RequestId, Time};

use crate::message::{Message, Slot, Value};
use crate::options::Leadership;
use crate::paxos::RoleState;
use crate::{Ballot, Paxos};

/// The maximum number of requests waiting for a slot. Further requests are rejected.
const WAITING_MAX: usize = 4_096;

/// The requests that have not yet been chosen.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    /// Requests that are not proposed in any slot, oldest first, with their arrival times.
    waiting: VecDeque<(Time, Value)>,
    /// With `leader=none`: the local requests that this node has proposed, by slot.
    proposed: BTreeMap<Slot, (Time, Value)>,
}

impl Paxos {
    /// Submits a local client's request that needs a slot.
    pub(crate) fn submit(&mut self, value: Value) {
        let (Some(id), ballot) = (value.id(), self.acceptor.promised) else {
            return;
        };
        match &self.role {
            _ if self.options.leader == Leadership::None => self.enqueue(value),
            RoleState::Leader(_) => self.enqueue(value),
            RoleState::Follower { leader: Some(leader) } => {
                self.out.send(*leader, Message::Forward { ballot, value });
            }
            _ => self.refuse(id, Refusal::Unavailable),
        }
    }

    /// Handles a forwarded request. A request that cannot be accepted is dropped silently. A rejection would
    /// claim that it had no effect, but a duplicate may already have been accepted.
    pub(crate) fn on_forward(&mut self, ballot: Ballot, value: Value) {
        let RoleState::Leader(leader) = &mut self.role else {
            return;
        };
        if leader.ballot == ballot && value.id().is_some_and(|id| leader.forwarded.accept(id)) {
            self.enqueue(value);
        }
    }

    fn enqueue(&mut self, value: Value) {
        if self.requests.waiting.len() < WAITING_MAX {
            self.requests.waiting.push_back((self.now, value));
            self.propose_waiting();
        } else {
            self.fail_request(&value, Refusal::Unavailable);
        }
    }

    /// Proposes waiting requests, as far as the window allows.
    pub(crate) fn propose_waiting(&mut self) {
        while let Some(slot) = self.next_slot()
            && let Some((since, value)) = self.requests.waiting.pop_front()
        {
            if self.options.leader == Leadership::None {
                self.requests.proposed.insert(slot, (since, value.clone()));
            }
            self.propose(value);
        }
    }

    /// With `leader=none`: a preempted proposer with pending requests starts a new ballot immediately. This
    /// produces dueling proposers (§2.4).
    pub(crate) fn preempt_other_proposers(&mut self) {
        let has_requests = !self.requests.waiting.is_empty() || !self.requests.proposed.is_empty();
        let is_idle = !matches!(self.role, RoleState::Candidate(_) | RoleState::Leader(_));
        if self.options.leader == Leadership::None && has_requests && is_idle {
            self.campaign();
        }
    }

    /// Records a slot's chosen value. If this node had proposed another request there, that request is queued
    /// again.
    pub(crate) fn record_decided(&mut self, slot: Slot, value: &Value) {
        if let Some((since, proposed)) = self.requests.proposed.remove(&slot)
            && proposed != *value
        {
            self.requests.waiting.push_front((since, proposed));
        }
    }

    /// Fails the requests in slots that a snapshot has replaced, because their outcome is unknown.
    pub(crate) fn fail_compacted_requests(&mut self, up_to: Slot) {
        let later = self.requests.proposed.split_off(&up_to.next());
        for (_, value) in std::mem::replace(&mut self.requests.proposed, later).into_values() {
            self.fail_request(&value, Refusal::Unknown);
        }
    }

    /// Rejects the waiting requests of a node that is not the leader, except with `leader=none`.
    pub(crate) fn drop_waiting(&mut self) {
        if self.options.leader == Leadership::One {
            for (_, value) in std::mem::take(&mut self.requests.waiting) {
                self.fail_request(&value, Refusal::Unavailable);
            }
        }
    }

    /// Aborts requests that have timed out, so that proposers do not keep dueling for clients that have left.
    pub(crate) fn drop_overdue(&mut self) {
        let (now, timeout_us) = (self.now, 2 * self.options.election_timeout_us);
        let is_late = |since: Time| now.micros_since(since) >= timeout_us;
        while let Some((_, value)) = self.requests.waiting.pop_front_if(|(since, _)| is_late(*since)) {
            self.fail_request(&value, Refusal::Unavailable);
        }
        let late = self
            .requests
            .proposed
            .extract_if(.., |_, (since, _)| is_late(*since));
        for (_, (_, value)) in late.collect::<Vec<_>>() {
            self.fail_request(&value, Refusal::Unknown);
        }
    }

    /// Fails a local client's request. A forwarded request gets no response.
    fn fail_request(&mut self, value: &Value, refusal: Refusal) {
        if let Some(id) = value.id().filter(|id| self.is_local_request(*id)) {
            self.refuse(id, refusal);
        }
    }

    pub(crate) fn refuse(&mut self, id: RequestId, refusal: Refusal) {
        debug_assert!(
            self.is_local_request(id),
            "only the client's own node responds to it"
        );
        self.out.effect(Effect::Refuse { id, refusal });
    }
}
