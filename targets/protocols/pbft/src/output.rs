//! Buffers output until the host collects it, and batches votes into messages.

use splitbrain_consensus::{Effect, NodeId, Ready};

use crate::message::{Message, Record, Seq, Value, View, Vote};

#[derive(Debug)]
pub(crate) struct Output {
    ready: Ready<Message, Record>,
    /// The log position up to which records are durable.
    persisted: u64,
    /// Pre-prepares and votes to broadcast once their records are durable.
    proposals: Vec<(Seq, Value)>,
    prepares: Vec<Vote>,
    commits: Vec<Vote>,
}

impl Output {
    pub(crate) fn new() -> Self {
        Self {
            ready: Ready::empty(0),
            persisted: 0,
            proposals: Vec::new(),
            prepares: Vec::new(),
            commits: Vec::new(),
        }
    }

    /// Sends a message immediately.
    pub(crate) fn send(&mut self, to: NodeId, message: Message) {
        self.ready.messages.push((to, message));
    }

    /// Sends a message once all records written so far are durable.
    pub(crate) fn send_after(&mut self, to: NodeId, message: Message) {
        self.ready.messages_after.push((to, message));
    }

    pub(crate) fn propose(&mut self, seq: Seq, value: Value) {
        self.proposals.push((seq, value));
    }

    pub(crate) fn prepare(&mut self, vote: Vote) {
        self.prepares.push(vote);
    }

    pub(crate) fn commit(&mut self, vote: Vote) {
        self.commits.push(vote);
    }

    /// Batches the buffered pre-prepares and votes into messages to `others`, with at most `most` values in each.
    pub(crate) fn batch_votes(&mut self, view: View, others: &[NodeId], most: usize) {
        let mut messages = Vec::new();
        let mut proposals = std::mem::take(&mut self.proposals).into_iter().peekable();
        while let Some((first, value)) = proposals.next() {
            let mut values = vec![value];
            while values.len() < most
                && let Some((_, value)) =
                    proposals.next_if(|(seq, _)| *seq == first.plus(values.len() as u64))
            {
                values.push(value);
            }
            messages.push(Message::PrePrepare { view, first, values });
        }
        let (prepares, commits) = (
            std::mem::take(&mut self.prepares),
            std::mem::take(&mut self.commits),
        );
        let prepares = prepares.chunks(most).map(<[Vote]>::to_vec);
        messages.extend(prepares.map(|votes| Message::Prepare { view, votes }));
        let commits = commits.chunks(most).map(<[Vote]>::to_vec);
        messages.extend(commits.map(|votes| Message::Commit { view, votes }));
        for message in messages {
            for id in others {
                self.send_after(*id, message.clone());
            }
        }
    }

    /// Discards the unsent pre-prepares and votes of a view that has ended.
    pub(crate) fn discard_votes(&mut self) {
        self.proposals.clear();
        self.prepares.clear();
        self.commits.clear();
    }

    pub(crate) fn effect(&mut self, effect: Effect) {
        self.ready.effects.push(effect);
    }

    /// Appends a record and returns its log position.
    pub(crate) fn record(&mut self, record: Record) -> u64 {
        self.ready.records.push(record);
        self.ready.sync = true;
        self.position_so_far()
    }

    /// Replaces the durable log with these records.
    pub(crate) fn replace_records(&mut self, records: Vec<Record>) -> u64 {
        self.ready.records = records;
        self.ready.replace_log = true;
        self.ready.sync = true;
        self.position_so_far()
    }

    /// The log position that covers all records written so far.
    fn position_so_far(&self) -> u64 {
        self.ready.position + u64::from(!self.ready.records.is_empty())
    }

    pub(crate) fn persisted(&mut self, position: u64) {
        self.persisted = self.persisted.max(position);
    }

    pub(crate) fn is_persisted(&self, position: u64) -> bool {
        position <= self.persisted
    }

    /// Takes the buffered output.
    pub(crate) fn take(&mut self) -> Ready<Message, Record> {
        self.ready.position = self.position_so_far();
        let position = self.ready.position;
        std::mem::replace(&mut self.ready, Ready::empty(position))
    }
}
