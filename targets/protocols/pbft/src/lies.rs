//! How a traitor lies. Its own replica is honest, and so is its client's end: only what leaves it for the others is forged. It
//! lies where it hurts:
//!
//! - as the primary it gives one number to different values, for different nodes, or to a request that nobody has made;
//! - it votes for whatever each node has voted for, so that each may think that a quorum agrees with it;
//! - it answers reads by what was so before, and leaves out of its reports what was prepared.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::{Lie, NodeId, RequestId};

use crate::Pbft;
use crate::digest::Digest;
use crate::message::{Message, Op, Request, Seq, Value, View, ViewChange, Vote};

/// How much a traitor remembers, to tell it later.
const REMEMBERED_MAX: usize = 256;
/// How many numbers it looks at, for votes that others want to hear.
const ECHOED_MAX: usize = 64;

/// What a traitor remembers. An honest node remembers nothing.
#[derive(Debug, Default)]
pub(crate) struct Lies {
    lies: bool,
    /// What reads it was asked for.
    queries: BTreeMap<RequestId, Vec<u8>>,
    /// Two different answers to each query: the last, and the one before.
    results: BTreeMap<Vec<u8>, VecDeque<Vec<u8>>>,
}

impl Lies {
    pub(crate) fn note_query(&mut self, id: RequestId, query: &[u8]) {
        if self.lies {
            self.queries.insert(id, query.to_vec());
            if self.queries.len() > REMEMBERED_MAX {
                self.queries.pop_first();
            }
        }
    }

    pub(crate) fn note_result(&mut self, id: RequestId, result: &[u8]) {
        let Some(query) = self.queries.get(&id).filter(|_| self.lies) else {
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

    /// What the same read was answered by before.
    fn before(&self, id: RequestId, result: &[u8]) -> Option<Vec<u8>> {
        let results = self.results.get(self.queries.get(&id)?)?;
        results.iter().find(|before| *before != result).cloned()
    }
}

/// A number by which different nodes are told different things, and every traitor the same ones.
fn choice(to: NodeId, seq: Seq) -> u64 {
    let mixed = (u64::from(to.0) << 32 ^ seq.0).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    mixed >> 33
}

impl Pbft {
    /// What a traitor says to a node instead of this.
    pub(crate) fn forge(&mut self, to: NodeId, message: &Message) -> Lie<Message> {
        self.lies.lies = true;
        match message {
            Message::PrePrepare { view, first, values } => {
                let numbered = (first.0..).map(Seq).zip(values);
                let values = numbered.map(|(seq, value)| self.another_value(to, seq, value));
                Lie::Instead(vec![Message::PrePrepare {
                    view: *view,
                    first: *first,
                    values: values.collect(),
                }])
            }
            Message::Prepare { view, .. } | Message::Commit { view, .. } => {
                Lie::Instead(self.what_it_wants(to, *view))
            }
            Message::Standing(_) => {
                let echo = self.what_it_wants(to, self.view);
                Lie::Instead([vec![message.clone()], echo].concat())
            }
            Message::Reply { id, ordered, result } => match self.lies.before(*id, result) {
                Some(result) => Lie::Instead(vec![Message::Reply {
                    id: *id,
                    ordered: *ordered,
                    result,
                }]),
                None => Lie::Truth,
            },
            Message::ViewChange(change) if to.0.is_multiple_of(2) => {
                Lie::Instead(vec![Message::ViewChange(ViewChange {
                    prepared: Vec::new(),
                    ..change.clone()
                })])
            }
            // Some are not told that the view has begun.
            Message::NewView(_) if to.0.is_multiple_of(2) => Lie::Instead(Vec::new()),
            Message::Learned { first, values } => Lie::Instead(vec![Message::Learned {
                first: *first,
                values: vec![Value::Null; values.len()],
            }]),
            Message::Checkpoint { seq, .. } if to.0.is_multiple_of(2) => {
                Lie::Instead(vec![Message::Checkpoint {
                    seq: *seq,
                    digest: Digest::of(&(to, seq)),
                }])
            }
            Message::Piece { seq, offset, .. } => Lie::Instead(self.older_piece(*seq, *offset)),
            // What its clients ask for is not the traitor's to forge.
            _ => Lie::Truth,
        }
    }

    /// Another value for the same number.
    fn another_value(&self, to: NodeId, seq: Seq, value: &Value) -> Value {
        let Value::Request(request) = value else {
            return value.clone();
        };
        // Now and then all nodes are told the same, which nobody has asked for.
        if choice(NodeId(0), seq).is_multiple_of(8)
            && let Some(op) = self.another_op(request)
        {
            return Value::Request(Request { id: request.id, op });
        }
        match choice(to, seq) % 2 {
            0 => value.clone(),
            _ => Value::Null,
        }
    }

    /// What another request asks for.
    fn another_op(&self, request: &Request) -> Option<Op> {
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

    /// Votes for what a node itself has voted for.
    fn what_it_wants(&self, to: NodeId, view: View) -> Vec<Message> {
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

    /// The same piece of the oldest state that this node has.
    fn older_piece(&self, seq: Seq, offset: u64) -> Vec<Message> {
        let oldest = self.checkpoints.own.values().next();
        let piece = oldest.map(|own| own.piece(seq, offset, self.options.state_piece_bytes));
        piece.into_iter().collect()
    }
}
