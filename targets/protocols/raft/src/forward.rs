//! Requests that followers pass on to their leader, which takes each at most once.

use splitbrain_consensus::{Refusal, RequestId};

use crate::Raft;
use crate::message::{Message, Payload};

impl Raft {
    /// Puts a client's request into the log, or passes it on to the node that can.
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

    /// A follower passed on a request in this node's own term. Whatever cannot be taken is dropped without a
    /// word: "it had no effect" would be a lie if another copy of the request had been taken.
    pub(crate) fn on_forward(&mut self, payload: Payload) {
        let (Payload::Command { id, .. } | Payload::Read { id, .. }) = payload else {
            return;
        };
        let Some(leader) = self.role.leader_state_mut() else {
            return;
        };
        if leader.transfer.is_none() && leader.forwarded.take(id) {
            self.append_as_leader(payload);
        }
    }
}
