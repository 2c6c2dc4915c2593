//! Forwarding of client requests to the leader, which accepts each at most once.

use splitbrain_consensus::{Refusal, RequestId};

use crate::Raft;
use crate::message::{Message, Payload};

impl Raft {
    /// Appends a client request to the log, or forwards it to the leader.
    pub(crate) fn submit(&mut self, id: RequestId, payload: Payload) {
        if let Some(leader) = self.role.leader_state() {
            if leader.transfer.is_some() {
                self.refuse(id, Refusal::Unavailable);
            } else {
                self.append_as_leader(payload);
            }
            return;
        }
        match self.leader() {
            Some(leader) => self.send(
                leader,
                Message::Forward {
                    term: self.term,
                    payload,
                },
            ),
            None => self.refuse(id, Refusal::Unavailable),
        }
    }

    /// Handles a request that was forwarded in the current term. A request that cannot be accepted is dropped
    /// silently. A rejection would claim that it had no effect, but a duplicate may already have been
    /// accepted.
    pub(crate) fn on_forward(&mut self, payload: Payload) {
        let (Payload::Command { id, .. } | Payload::Read { id, .. }) = payload else {
            return;
        };
        let Some(leader) = self.role.leader_state_mut() else {
            return;
        };
        if leader.transfer.is_none() && leader.forwarded.accept(id) {
            self.append_as_leader(payload);
        }
    }
}
