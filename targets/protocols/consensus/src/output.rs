//! What the host is to do, gathered until it asks; and what the node says to itself.
//!
//! Its own acceptor is to a proposer what the others' are: what it says counts when it is on disk, and no sooner.

use std::collections::VecDeque;

use crate::{Effect, NodeId, Ready};

/// The outputs of a core that is the first of its own followers, or acceptors.
#[derive(Debug)]
pub struct Output<M, R> {
    me: NodeId,
    ready: Ready<M, R>,
    /// The position up to which everything is on disk.
    persisted: u64,
    /// What the node says to itself, by the position that must be on disk first.
    to_self: VecDeque<(u64, M)>,
}

impl<M, R> Output<M, R> {
    /// The outputs of the node `me`, which wants nothing yet.
    #[must_use]
    pub fn new(me: NodeId) -> Self {
        Self {
            me,
            ready: Ready::empty(0),
            persisted: 0,
            to_self: VecDeque::new(),
        }
    }

    /// The message may leave at once.
    pub fn send(&mut self, to: NodeId, message: M) {
        self.ready.messages.push((to, message));
    }

    /// The message may leave once all that is recorded so far is on disk.
    pub fn send_after(&mut self, to: NodeId, message: M) {
        if to == self.me {
            let position = self.position_so_far();
            self.to_self.push_back((position, message));
        } else {
            self.ready.messages_after.push((to, message));
        }
    }

    /// The planted bug: nothing is waited for.
    pub fn send_without_disk(&mut self, to: NodeId, message: M) {
        if to == self.me {
            self.to_self.push_front((0, message));
        } else {
            self.send(to, message);
        }
    }

    /// What the node has said to itself and may hear now.
    pub fn next_to_self(&mut self) -> Option<M> {
        let persisted = self.persisted;
        let due = self.to_self.pop_front_if(|(position, _)| *position <= persisted);
        due.map(|(_, message)| message)
    }

    /// To be done at the state machine, or towards a client, after what was said before.
    pub fn effect(&mut self, effect: Effect) {
        self.ready.effects.push(effect);
    }

    /// Has the record persisted. Returns the position that it will have.
    pub fn record(&mut self, record: R) -> u64 {
        self.ready.records.push(record);
        self.ready.sync = true;
        self.position_so_far()
    }

    /// Makes these records the whole of what is persisted.
    pub fn replace_records(&mut self, records: Vec<R>) -> u64 {
        self.ready.records = records;
        self.ready.replace_log = true;
        self.ready.sync = true;
        self.position_so_far()
    }

    /// The position by which all that is recorded so far is on disk.
    fn position_so_far(&self) -> u64 {
        self.ready.position + u64::from(!self.ready.records.is_empty())
    }

    /// Everything up to `position` is on disk.
    pub fn persisted(&mut self, position: u64) {
        self.persisted = self.persisted.max(position);
    }

    /// Whether what has this position is on disk.
    #[must_use]
    pub fn is_persisted(&self, position: u64) -> bool {
        position <= self.persisted
    }

    /// Hands out what is to be done.
    pub fn take(&mut self) -> Ready<M, R> {
        self.ready.position = self.position_so_far();
        let position = self.ready.position;
        std::mem::replace(&mut self.ready, Ready::empty(position))
    }
}
