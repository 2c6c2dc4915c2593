//! The client side of the protocol, which runs in the node that the client is connected to. It broadcasts each request
//! and waits for f + 1 matching replies, one of them from the local replica.

use std::collections::BTreeMap;

use splitbrain_consensus::{Effect, NodeId, Refusal, RequestId, Time};

use crate::execution::Purpose;
use crate::message::{Message, Op, Request};
use crate::reads::ReadMode;
use crate::{Mutant, Pbft};

/// The maximum number of pending requests. Further ones are refused.
const PENDING_MAX: usize = 1_024;
/// A request is abandoned after this many transmissions without a result.
const TRANSMISSIONS_MAX: u32 = 50;

/// How a request is served.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Mode {
    /// Ordered by the three-phase protocol.
    Ordered(Op),
    /// The read-only optimization: every replica executes the query on its current state.
    ReadOnly(Vec<u8>),
}

/// A pending request from a local client.
#[derive(Debug)]
struct PendingRequest {
    mode: Mode,
    /// The time of the last transmission; `sent` counts the transmissions.
    sent_at: Time,
    sent: u32,
    replies: BTreeMap<NodeId, Vec<u8>>,
    /// A state transfer skipped over this request, so the local replica will not reply to it.
    is_skipped: bool,
}

/// The requests of local clients.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    open: BTreeMap<RequestId, PendingRequest>,
}

impl Pbft {
    /// Submits a local client's operation for ordering.
    pub(crate) fn submit(&mut self, id: RequestId, op: Op) {
        self.open(id, Mode::Ordered(op));
    }

    pub(crate) fn start_read(&mut self, id: RequestId, mode: ReadMode, query: Vec<u8>) {
        match mode {
            ReadMode::Log => self.submit(id, Op::Read(query)),
            ReadMode::ReadOnly => self.open(id, Mode::ReadOnly(query)),
            ReadMode::Local if self.may_serve_reads() => self.query_state(id, query, Purpose::Local),
            ReadMode::Local => self.refuse(id, Refusal::Unavailable),
        }
    }

    fn open(&mut self, id: RequestId, mode: Mode) {
        if self.clients.open.len() >= PENDING_MAX {
            self.refuse(id, Refusal::Unavailable);
            return;
        }
        let open = PendingRequest {
            mode,
            sent_at: self.now,
            sent: 0,
            replies: BTreeMap::new(),
            is_skipped: false,
        };
        self.clients.open.insert(id, open);
        self.send_request(id);
    }

    /// Sends a request to all replicas, including this one.
    fn send_request(&mut self, id: RequestId) {
        let Some(open) = self.clients.open.get_mut(&id) else {
            return;
        };
        (open.sent_at, open.sent) = (self.now, open.sent + 1);
        match open.mode.clone() {
            Mode::Ordered(op) => {
                let request = Request { id, op };
                self.broadcast(&Message::Request(request.clone()));
                self.on_request(self.id, request);
            }
            Mode::ReadOnly(query) => {
                let ask = Message::Ask {
                    id,
                    query: query.clone(),
                };
                self.broadcast(&ask);
                self.on_read_only_request(self.id, id, query);
            }
        }
    }

    /// Handles a replica's reply to a local client's request.
    pub(crate) fn on_reply(&mut self, from: NodeId, id: RequestId, ordered: bool, result: Vec<u8>) {
        let accepts_first = self.is(Mutant::FirstAnswerBelieved);
        let Some(open) = self.clients.open.get_mut(&id) else {
            return;
        };
        if ordered != matches!(open.mode, Mode::Ordered(_)) {
            return;
        }
        if accepts_first {
            self.respond(id, result);
            return;
        }
        open.replies.entry(from).or_insert(result);
        self.check_replies(id);
    }

    /// Completes a request once it has enough matching replies.
    fn check_replies(&mut self, id: RequestId) {
        let Some(open) = self.clients.open.get(&id) else {
            return;
        };
        let matching = |result: &Vec<u8>| open.replies.values().filter(|other| *other == result).count();
        let own = open.replies.get(&self.id);
        let (threshold, candidate) = match &open.mode {
            Mode::Ordered(_) if open.is_skipped => {
                let threshold = self.size.weak();
                (
                    threshold,
                    open.replies.values().find(|result| matching(result) >= threshold),
                )
            }
            Mode::Ordered(_) => (self.size.weak(), own),
            Mode::ReadOnly(_) => (self.size.all_but_faulty(), own),
        };
        if let Some(result) = candidate.filter(|result| matching(result) >= threshold).cloned() {
            self.respond(id, result);
            return;
        }
        let differ = own.map_or(0, |own| open.replies.len() - matching(own));
        if differ > self.size.members().len() - threshold
            && let Mode::ReadOnly(query) = open.mode.clone()
        {
            self.resubmit_as_ordered(id, query);
        }
    }

    /// Resubmits a read-only request as an ordered one, for example when concurrent writes made the replies differ.
    fn resubmit_as_ordered(&mut self, id: RequestId, query: Vec<u8>) {
        if let Some(open) = self.clients.open.get_mut(&id) {
            open.mode = Mode::Ordered(Op::Read(query));
            open.replies.clear();
            self.send_request(id);
        }
    }

    pub(crate) fn respond(&mut self, id: RequestId, result: Vec<u8>) {
        self.clients.open.remove(&id);
        self.out.effect(Effect::Respond {
            id,
            result,
            served_by: self.id,
            term: self.view.0,
        });
    }

    /// Retransmits requests that have no result yet, and abandons those that reach the retry limit.
    pub(crate) fn retransmit_requests(&mut self) {
        let after_us = self.options.retransmit_timeout_us;
        let open = self.clients.open.iter();
        let late = open.filter(|(_, open)| self.now.micros_since(open.sent_at) >= after_us);
        for (id, mode, sent) in late
            .map(|(id, open)| (*id, open.mode.clone(), open.sent))
            .collect::<Vec<_>>()
        {
            match mode {
                _ if sent >= TRANSMISSIONS_MAX => {
                    self.clients.open.remove(&id);
                    self.refuse(id, Refusal::Unknown);
                }
                Mode::ReadOnly(query) => self.resubmit_as_ordered(id, query),
                Mode::Ordered(_) => self.send_request(id),
            }
        }
    }

    /// After a state transfer, marks the pending requests that the new state already includes.
    pub(crate) fn mark_skipped_requests(&mut self) {
        let open = self.clients.open.iter_mut();
        let skipped = open
            .filter(|(id, open)| self.execution.done.contains(**id) && !open.replies.contains_key(&self.id));
        let ids: Vec<_> = skipped
            .map(|(id, open)| {
                open.is_skipped = true;
                *id
            })
            .collect();
        ids.into_iter().for_each(|id| self.check_replies(id));
    }

    pub(crate) fn refuse(&mut self, id: RequestId, refusal: Refusal) {
        debug_assert!(self.is_local_request(id), "only the client's node responds to it");
        self.out.effect(Effect::Refuse { id, refusal });
    }
}
