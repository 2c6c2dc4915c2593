//! The client side of the protocol, which runs in the node that the client is connected to. It broadcasts each request
//! and waits for f + 1 matching replies, one of them from the local replica.

use std::collections::BTreeMap;

use splitbrain_consensus::{Effect, NodeId, Refusal, RequestId, Time};

use crate::execution::Purpose;
use crate::message::{Message, Op, Request};
use crate::reads::ReadMode;
use crate::{Mutant, Pbft};

/// The maximum number of pending requests. Further ones are refused.
const OPEN_MAX: usize = 1_024;
/// A request is abandoned after this many transmissions without a result.
const SENT_MAX: u32 = 50;

/// How a request is served.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Way {
    /// Ordered by the three-phase protocol.
    Ordered(Op),
    /// The read-only optimization: every replica executes the query on its current state.
    Asked(Vec<u8>),
}

/// A pending request from a local client.
#[derive(Debug)]
struct Open {
    way: Way,
    /// The time of the last transmission; `sent` counts the transmissions.
    sent_at: Time,
    sent: u32,
    answers: BTreeMap<NodeId, Vec<u8>>,
    /// A state transfer skipped over this request, so the local replica will not reply to it.
    is_passed: bool,
}

/// The requests of local clients.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    open: BTreeMap<RequestId, Open>,
}

impl Pbft {
    /// Submits a local client's operation for ordering.
    pub(crate) fn submit(&mut self, id: RequestId, op: Op) {
        self.open(id, Way::Ordered(op));
    }

    pub(crate) fn start_read(&mut self, id: RequestId, mode: ReadMode, query: Vec<u8>) {
        match mode {
            ReadMode::Log => self.submit(id, Op::Read(query)),
            ReadMode::ReadOnly => self.open(id, Way::Asked(query)),
            ReadMode::Local if self.may_show_state() => self.look_up(id, query, Purpose::Local),
            ReadMode::Local => self.refuse(id, Refusal::Unavailable),
        }
    }

    fn open(&mut self, id: RequestId, way: Way) {
        if self.clients.open.len() >= OPEN_MAX {
            self.refuse(id, Refusal::Unavailable);
            return;
        }
        let open = Open {
            way,
            sent_at: self.now,
            sent: 0,
            answers: BTreeMap::new(),
            is_passed: false,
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
        match open.way.clone() {
            Way::Ordered(op) => {
                let request = Request { id, op };
                self.tell_others(&Message::Request(request.clone()));
                self.on_request(self.id, request);
            }
            Way::Asked(query) => {
                let ask = Message::Ask {
                    id,
                    query: query.clone(),
                };
                self.tell_others(&ask);
                self.on_ask(self.id, id, query);
            }
        }
    }

    /// Handles a replica's reply to a local client's request.
    pub(crate) fn on_reply(&mut self, from: NodeId, id: RequestId, ordered: bool, result: Vec<u8>) {
        let believes_first = self.is(Mutant::FirstAnswerBelieved);
        let Some(open) = self.clients.open.get_mut(&id) else {
            return;
        };
        if ordered != matches!(open.way, Way::Ordered(_)) {
            return;
        }
        if believes_first {
            self.answer(id, result);
            return;
        }
        open.answers.entry(from).or_insert(result);
        self.weigh(id);
    }

    /// Completes a request once it has enough matching replies.
    fn weigh(&mut self, id: RequestId) {
        let Some(open) = self.clients.open.get(&id) else {
            return;
        };
        let alike = |result: &Vec<u8>| open.answers.values().filter(|other| *other == result).count();
        let own = open.answers.get(&self.id);
        let (enough, believed) = match &open.way {
            Way::Ordered(_) if open.is_passed => {
                let enough = self.size.weak();
                (
                    enough,
                    open.answers.values().find(|result| alike(result) >= enough),
                )
            }
            Way::Ordered(_) => (self.size.weak(), own),
            Way::Asked(_) => (self.size.present(), own),
        };
        if let Some(result) = believed.filter(|result| alike(result) >= enough).cloned() {
            self.answer(id, result);
            return;
        }
        let differ = own.map_or(0, |own| open.answers.len() - alike(own));
        if differ > self.size.members().len() - enough
            && let Way::Asked(query) = open.way.clone()
        {
            self.order_after_all(id, query);
        }
    }

    /// Resubmits a read-only request as an ordered one, for example when concurrent writes made the replies differ.
    fn order_after_all(&mut self, id: RequestId, query: Vec<u8>) {
        if let Some(open) = self.clients.open.get_mut(&id) {
            open.way = Way::Ordered(Op::Read(query));
            open.answers.clear();
            self.send_request(id);
        }
    }

    pub(crate) fn answer(&mut self, id: RequestId, result: Vec<u8>) {
        self.clients.open.remove(&id);
        self.out.effect(Effect::Answer {
            id,
            result,
            served_by: self.id,
            term: self.view.0,
        });
    }

    /// Retransmits requests that have no result yet, and abandons those that reach the retry limit.
    pub(crate) fn repeat_requests(&mut self) {
        let after_us = self.options.repeat_after_us;
        let open = self.clients.open.iter();
        let late = open.filter(|(_, open)| self.now.micros_since(open.sent_at) >= after_us);
        for (id, way, sent) in late
            .map(|(id, open)| (*id, open.way.clone(), open.sent))
            .collect::<Vec<_>>()
        {
            match way {
                _ if sent >= SENT_MAX => {
                    self.clients.open.remove(&id);
                    self.refuse(id, Refusal::Unknown);
                }
                Way::Asked(query) => self.order_after_all(id, query),
                Way::Ordered(_) => self.send_request(id),
            }
        }
    }

    /// After a state transfer, marks the pending requests that the new state already includes.
    pub(crate) fn pass_requests(&mut self) {
        let open = self.clients.open.iter_mut();
        let passed = open
            .filter(|(id, open)| self.execution.done.contains(**id) && !open.answers.contains_key(&self.id));
        let ids: Vec<_> = passed
            .map(|(id, open)| {
                open.is_passed = true;
                *id
            })
            .collect();
        ids.into_iter().for_each(|id| self.weigh(id));
    }

    pub(crate) fn refuse(&mut self, id: RequestId, refusal: Refusal) {
        debug_assert!(self.is_mine(id), "the node of a client answers it");
        self.out.effect(Effect::Refuse { id, refusal });
    }
}
