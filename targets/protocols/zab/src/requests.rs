//! Client requests, including `sync`.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::{Effect, Refusal, RequestId};

use crate::Zab;
use crate::leader::Phase;
use crate::message::{Packet, Payload, Request, Zxid};
use crate::mutants::Mutant;
use crate::reads::ReadMode;
use crate::state::State;

/// The pending requests of local clients.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    /// Keyed by the request's sequence number.
    pending: BTreeMap<u64, (RequestId, Pending)>,
    /// Reads that are waiting for a zxid to be applied, in the order in which their syncs completed.
    waiting: VecDeque<(Zxid, RequestId, Vec<u8>)>,
}

#[derive(Debug)]
enum Pending {
    Write,
    Read,
    /// A query that runs after the leader responds to the `sync`.
    Sync(Vec<u8>),
}

impl Requests {
    /// Removes a completed request.
    pub(crate) fn close(&mut self, id: RequestId) {
        self.pending.remove(&id.seq);
    }
}

impl Zab {
    /// Submits a local client's request for broadcast.
    pub(crate) fn submit(&mut self, payload: Payload) {
        let id = payload.id();
        if !self.serves() {
            self.refuse(id, Refusal::Unavailable);
            return;
        }
        let pending = match payload {
            Payload::Command { .. } => Pending::Write,
            // Clients never submit an `Observers` payload.
            Payload::Read { .. } | Payload::Observers { .. } => Pending::Read,
        };
        self.requests.pending.insert(id.seq, (id, pending));
        match &self.state {
            State::Leading(_) => self.broadcast(payload),
            _ => self.send_to_leader(Packet::Request(Request::Broadcast(payload))),
        }
    }

    /// Starts a local client's read.
    pub(crate) fn start_read(&mut self, id: RequestId, mode: ReadMode, query: Vec<u8>) {
        if !self.serves() {
            self.refuse(id, Refusal::Unavailable);
            return;
        }
        match mode {
            ReadMode::Quorum => self.submit(Payload::Read { id, query }),
            ReadMode::Local | ReadMode::ObserverLocal => self.effect(Effect::Read { id, query }),
            ReadMode::SyncLocal => {
                self.requests.pending.insert(id.seq, (id, Pending::Sync(query)));
                match &self.state {
                    State::Leading(_) => self.on_sync(id),
                    _ => self.send_to_leader(Packet::Request(Request::Sync { id })),
                }
            }
        }
    }

    /// Handles a `sync` at the leader, from a learner or a local client. As in ZooKeeper, the leader responds
    /// immediately if no proposal is outstanding, and otherwise once the last one commits. It does not
    /// confirm its leadership.
    pub(crate) fn on_sync(&mut self, id: RequestId) {
        let last = self.log.last();
        let outstanding = last > self.committed && !self.is(Mutant::SyncWithoutFlush);
        let Some(leading) = self.leading() else { return };
        if leading.phase != Phase::Broadcast {
            return;
        }
        if outstanding {
            leading.pending_syncs.push_back((last, id));
        } else {
            self.respond_to_sync(id);
        }
    }

    /// Responds to the syncs whose preceding proposals have committed.
    pub(crate) fn respond_to_syncs(&mut self) {
        let committed = self.committed;
        while let Some(leading) = self.leading()
            && let Some((_, id)) = leading.pending_syncs.pop_front_if(|(zxid, _)| *zxid <= committed)
        {
            self.respond_to_sync(id);
        }
    }

    /// Responds to a `sync`, after first sending all committed transactions.
    fn respond_to_sync(&mut self, id: RequestId) {
        if id.node == self.id {
            self.on_synced(id);
            return;
        }
        if !self.is(Mutant::SyncWithoutFlush) {
            self.replicate_to_learners();
        }
        let Some(leading) = self.leading() else { return };
        if let Some(learner) = leading.learners.get_mut(&id.node) {
            learner.channel.send(Packet::Sync { id });
        }
    }

    /// Handles the response to a `sync`. The read runs once everything committed before the response is
    /// applied.
    pub(crate) fn on_synced(&mut self, id: RequestId) {
        if !self.is_local_request(id) {
            return;
        }
        let Some((id, Pending::Sync(query))) = self.requests.pending.remove(&id.seq) else {
            return;
        };
        if self.is(Mutant::SyncWithoutFlush) {
            self.effect(Effect::Read { id, query });
            return;
        }
        self.requests.waiting.push_back((self.committed, id, query));
        self.serve_waiting_reads();
    }

    pub(crate) fn serve_waiting_reads(&mut self) {
        let applied = self.applied;
        while let Some((_, id, query)) = self.requests.waiting.pop_front_if(|(zxid, ..)| *zxid <= applied) {
            self.effect(Effect::Read { id, query });
        }
    }

    /// Fails all pending requests when the leader is lost or this server steps down. The outcome of a pending
    /// write is unknown.
    pub(crate) fn fail_pending_requests(&mut self) {
        for (id, pending) in std::mem::take(&mut self.requests.pending).into_values() {
            let refusal = match pending {
                Pending::Write => Refusal::Unknown,
                // A read has no side effects.
                Pending::Read | Pending::Sync(_) => Refusal::Unavailable,
            };
            self.refuse(id, refusal);
        }
        for (_, id, _) in std::mem::take(&mut self.requests.waiting) {
            self.refuse(id, Refusal::Unavailable);
        }
    }
}
