//! The Byzantine behavior of a traitor. Its replica and client side run correctly, and only its outgoing messages are
//! forged:
//!
//! - As primary it equivocates, sending different values for one sequence number to different backups, or it proposes a
//!   request that no client made.
//! - It echoes each replica's own vote back to it, so that each may believe that it has a quorum.
//! - It returns stale results to reads, and omits prepared requests from its view-change messages.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::{Forgery, NodeId, RequestId};

use crate::Pbft;
use crate::digest::Digest;
use crate::message::{Message, Op, Request, Seq, Value, View, ViewChange, Vote};

/// The limit on the queries and results that a traitor retains for stale replies.
const REMEMBERED_MAX: usize = 256;
/// The number of recent log slots searched for votes to echo.
const ECHOED_MAX: usize = 64;

/// A traitor's record of past reads. It stays empty at a correct replica.
#[derive(Debug, Default)]
pub(crate) struct ByzantineState {
    is_active: bool,
    /// The queries of read-only requests.
    queries: BTreeMap<RequestId, Vec<u8>>,
    /// The last two distinct results of each query.
    results: BTreeMap<Vec<u8>, VecDeque<Vec<u8>>>,
}

impl ByzantineState {
    pub(crate) fn note_query(&mut self, id: RequestId, query: &[u8]) {
        if self.is_active {
            self.queries.insert(id, query.to_vec());
            if self.queries.len() > REMEMBERED_MAX {
                self.queries.pop_first();
            }
        }
    }

    pub(crate) fn note_result(&mut self, id: RequestId, result: &[u8]) {
        let Some(query) = self.queries.get(&id).filter(|_| self.is_active) else {
            return;
        };
        if self.results.len() > REMEMBERED_MAX {
            self.results.pop_first();
        }
        let results = self.results.entry(query.clone()).or_default();
        if results.back().is_none_or(|last| last != result) {
            results.push_back(result.to_vec());
            if results.len() > 2 {
                results.pop_front();
            }
        }
    }

    /// A different, earlier result of the same query.
    fn stale_result(&self, id: RequestId, result: &[u8]) -> Option<Vec<u8>> {
        let results = self.results.get(self.queries.get(&id)?)?;
        results.iter().find(|earlier| *earlier != result).cloned()
    }
}

/// A deterministic hash that varies by recipient and is the same at every traitor, so that traitors collude.
fn choice(to: NodeId, seq: Seq) -> u64 {
    let mixed = (u64::from(to.0) << 32 ^ seq.0).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    mixed >> 33
}

impl Pbft {
    /// Returns what a traitor sends to `to` in place of `message`.
    pub(crate) fn forge_message(&mut self, to: NodeId, message: &Message) -> Forgery<Message> {
        self.byzantine.is_active = true;
        match message {
            Message::PrePrepare { view, first, values } => {
                let numbered = (first.0..).map(Seq).zip(values);
                let values = numbered.map(|(seq, value)| self.conflicting_value(to, seq, value));
                Forgery::Instead(vec![Message::PrePrepare {
                    view: *view,
                    first: *first,
                    values: values.collect(),
                }])
            }
            Message::Prepare { view, .. } | Message::Commit { view, .. } => {
                Forgery::Instead(self.echo_votes(to, *view))
            }
            Message::Status(_) => {
                let echo = self.echo_votes(to, self.view);
                Forgery::Instead([vec![message.clone()], echo].concat())
            }
            Message::Reply { id, ordered, result } => match self.byzantine.stale_result(*id, result) {
                Some(result) => Forgery::Instead(vec![Message::Reply {
                    id: *id,
                    ordered: *ordered,
                    result,
                }]),
                None => Forgery::Unchanged,
            },
            Message::ViewChange(change) if to.0.is_multiple_of(2) => {
                Forgery::Instead(vec![Message::ViewChange(ViewChange {
                    prepared: Vec::new(),
                    ..change.clone()
                })])
            }
            // Withhold the new-view message from some replicas.
            Message::NewView(_) if to.0.is_multiple_of(2) => Forgery::Instead(Vec::new()),
            Message::Learned { first, values } => Forgery::Instead(vec![Message::Learned {
                first: *first,
                values: vec![Value::Null; values.len()],
            }]),
            Message::Checkpoint { seq, .. } if to.0.is_multiple_of(2) => {
                Forgery::Instead(vec![Message::Checkpoint {
                    seq: *seq,
                    digest: Digest::of(&(to, seq)),
                }])
            }
            Message::Piece { seq, offset, .. } => Forgery::Instead(self.stale_chunk(*seq, *offset)),
            // In particular, client requests are never forged.
            _ => Forgery::Unchanged,
        }
    }

    /// A possibly conflicting value for the same sequence number.
    fn conflicting_value(&self, to: NodeId, seq: Seq, value: &Value) -> Value {
        let Value::Request(request) = value else {
            return value.clone();
        };
        // Occasionally send all backups the same fabricated request.
        if choice(NodeId(0), seq).is_multiple_of(8)
            && let Some(op) = self.other_write(request)
        {
            return Value::Request(Request { id: request.id, op });
        }
        match choice(to, seq) % 2 {
            0 => value.clone(),
            _ => Value::Null,
        }
    }

    /// The operation of some other write request.
    fn other_write(&self, request: &Request) -> Option<Op> {
        let held = self.log.slots.values().rev().take(ECHOED_MAX);
        let values = held.filter_map(|slot| slot.value(slot.held()?));
        values
            .filter_map(|value| match value {
                Value::Request(other) if matches!(other.op, Op::Write(_)) => Some(&other.op),
                _ => None,
            })
            .find(|op| **op != request.op)
            .cloned()
    }

    /// Prepare and commit messages that echo the recipient's own votes.
    fn echo_votes(&self, to: NodeId, view: View) -> Vec<Message> {
        let slots = self.log.slots.iter().rev().take(ECHOED_MAX);
        let votes: Vec<Vote> = slots
            .filter_map(|(seq, slot)| Some((*seq, slot.prepares.of(to)?)))
            .collect();
        match votes.is_empty() || view != self.view {
            true => Vec::new(),
            false => vec![
                Message::Prepare {
                    view,
                    votes: votes.clone(),
                },
                Message::Commit { view, votes },
            ],
        }
    }

    /// The corresponding chunk of the oldest local checkpoint.
    fn stale_chunk(&self, seq: Seq, offset: u64) -> Vec<Message> {
        let oldest = self.checkpoints.own.values().next();
        let chunk = oldest.map(|own| own.chunk(seq, offset, self.options.state_piece_bytes));
        chunk.into_iter().collect()
    }
}
