//! What the host is to do, gathered until it asks. Votes that come up together leave in one message.

use splitbrain_consensus::{Effect, NodeId, Ready};

use crate::message::{Message, Record, Seq, Value, View, Vote};

#[derive(Debug)]
pub(crate) struct Output {
    ready: Ready<Message, Record>,
    /// The position up to which everything is on disk.
    persisted: u64,
    /// What is to be told to all others once it is on disk.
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

    /// The message may leave at once.
    pub(crate) fn send(&mut self, to: NodeId, message: Message) {
        self.ready.messages.push((to, message));
    }

    /// The message may leave once all that is recorded so far is on disk.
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

    /// Turns what was gathered into messages of a view to these nodes, with at most so many values in each.
    pub(crate) fn gather(&mut self, view: View, others: &[NodeId], most: usize) {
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

    /// Forgets what was gathered and has not left: it was meant for a view that is over.
    pub(crate) fn forget_votes(&mut self) {
        self.proposals.clear();
        self.prepares.clear();
        self.commits.clear();
    }

    pub(crate) fn effect(&mut self, effect: Effect) {
        self.ready.effects.push(effect);
    }

    /// Has the record persisted. Returns the position that it will have.
    pub(crate) fn record(&mut self, record: Record) -> u64 {
        self.ready.records.push(record);
        self.ready.sync = true;
        self.position_so_far()
    }

    /// Makes these records the whole of what is persisted.
    pub(crate) fn replace_records(&mut self, records: Vec<Record>) -> u64 {
        self.ready.records = records;
        self.ready.replace_log = true;
        self.ready.sync = true;
        self.position_so_far()
    }

    /// The position by which all that is recorded so far is on disk.
    fn position_so_far(&self) -> u64 {
        self.ready.position + u64::from(!self.ready.records.is_empty())
    }

    pub(crate) fn persisted(&mut self, position: u64) {
        self.persisted = self.persisted.max(position);
    }

    pub(crate) fn is_persisted(&self, position: u64) -> bool {
        position <= self.persisted
    }

    /// Hands out what is to be done.
    pub(crate) fn take(&mut self) -> Ready<Message, Record> {
        self.ready.position = self.position_so_far();
        let position = self.ready.position;
        std::mem::replace(&mut self.ready, Ready::empty(position))
    }
}
