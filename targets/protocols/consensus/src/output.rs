//! Buffers a core's output until the host collects it, including messages that a node sends to itself.
//!
//! A proposer treats its own acceptor like any other: the acceptor's response counts only once it is durable.

use std::collections::VecDeque;

use crate::{Effect, NodeId, Ready};

/// The output of a core that is also one of its own followers or acceptors.
#[derive(Debug)]
pub struct Output<M, R> {
    me: NodeId,
    ready: Ready<M, R>,
    /// All records up to this position are durable.
    persisted: u64,
    /// Messages to this node, each with the position that must be durable first.
    to_self: VecDeque<(u64, M)>,
}

impl<M, R> Output<M, R> {
    /// An empty output for the node `me`.
    #[must_use]
    pub fn new(me: NodeId) -> Self {
        Self {
            me,
            ready: Ready::empty(0),
            persisted: 0,
            to_self: VecDeque::new(),
        }
    }

    /// Queues a message that can be sent immediately.
    pub fn send(&mut self, to: NodeId, message: M) {
        self.ready.messages.push((to, message));
    }

    /// Queues a message to be sent once all records so far are durable.
    pub fn send_after(&mut self, to: NodeId, message: M) {
        if to == self.me {
            let position = self.position_so_far();
            self.to_self.push_back((position, message));
        } else {
            self.ready.messages_after.push((to, message));
        }
    }

    /// For a mutant: queues a message without waiting for the disk.
    pub fn send_without_disk(&mut self, to: NodeId, message: M) {
        if to == self.me {
            self.to_self.push_front((0, message));
        } else {
            self.send(to, message);
        }
    }

    /// The next message to this node that can be delivered now.
    pub fn next_to_self(&mut self) -> Option<M> {
        let persisted = self.persisted;
        let due = self.to_self.pop_front_if(|(position, _)| *position <= persisted);
        due.map(|(_, message)| message)
    }

    /// Queues an effect after all earlier ones.
    pub fn effect(&mut self, effect: Effect) {
        self.ready.effects.push(effect);
    }

    /// Queues a record for persistence, and returns its position.
    pub fn record(&mut self, record: R) -> u64 {
        self.ready.records.push(record);
        self.ready.sync = true;
        self.position_so_far()
    }

    /// Replaces the entire write-ahead log with these records.
    pub fn replace_records(&mut self, records: Vec<R>) -> u64 {
        self.ready.records = records;
        self.ready.replace_log = true;
        self.ready.sync = true;
        self.position_so_far()
    }

    /// The position that covers all records so far.
    fn position_so_far(&self) -> u64 {
        self.ready.position + u64::from(!self.ready.records.is_empty())
    }

    /// Records that everything up to `position` is durable.
    pub fn persisted(&mut self, position: u64) {
        self.persisted = self.persisted.max(position);
    }

    /// Whether the records at `position` are durable.
    #[must_use]
    pub fn is_persisted(&self, position: u64) -> bool {
        position <= self.persisted
    }

    /// Returns the output that has accumulated since the last call.
    pub fn take(&mut self) -> Ready<M, R> {
        self.ready.position = self.position_so_far();
        let position = self.ready.position;
        std::mem::replace(&mut self.ready, Ready::empty(position))
    }
}
