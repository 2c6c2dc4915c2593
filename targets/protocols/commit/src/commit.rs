//! The state of a node, and what coordinators and participants share.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::{Effect, Incarnation, NodeId, Ready, Refusal, RequestId, Time};
use splitbrain_service::Answer;

use crate::coordinator::{Asked, Open, Untold};
use crate::locks::Locks;
use crate::message::{Message, Record, TxnId};
use crate::mutants::Mutant;
use crate::options::Options;
use crate::participant::{Ended, Taken};
use crate::store::Store;

/// A node that commits atomically in two phases, or in three: the number is `PHASES`.
#[derive(Debug)]
pub struct AtomicCommit<const PHASES: u8> {
    pub(crate) id: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) options: Options,
    /// Among whom the objects are spread. They never change.
    pub(crate) members: Vec<NodeId>,
    pub(crate) now: Time,

    /// The requests of this node's clients whose transactions gave way, and when each is tried again.
    pub(crate) later: Vec<(Time, Asked)>,
    /// The transactions that this node coordinates and has not decided.
    pub(crate) open: BTreeMap<TxnId, Open>,
    /// The commits that it decided and that some participant may not know.
    pub(crate) untold: BTreeMap<TxnId, Untold>,
    /// The last transaction that it began.
    pub(crate) seq: u64,
    /// The logical time, by which transactions have their ages.
    pub(crate) time: u64,

    pub(crate) store: Store,
    pub(crate) locks: Locks,
    /// The transactions that this node takes part in, and of which it does not know how they ended.
    pub(crate) taken: BTreeMap<TxnId, Taken>,
    /// How others ended, for as long as somebody may ask. That is for ever for the few of an earlier life of their coordinator that it did
    /// not live to see the end of.
    pub(crate) ended: BTreeMap<TxnId, Ended>,
    /// For each life of a coordinator, before which transaction all have ended everywhere.
    pub(crate) ended_before: BTreeMap<(NodeId, Incarnation), TxnId>,

    /// What this node has yet to do for itself.
    pub(crate) tasks: VecDeque<Task>,
    /// The same, once everything up to a position is on disk.
    pub(crate) held: VecDeque<(u64, Task)>,
    pub(crate) persisted: u64,
    pub(crate) records_since_checkpoint: u64,
    pub(crate) out: Ready<Message, Record>,
}

/// Something that a node does for itself, one after the other, so that nothing calls itself.
#[derive(Debug)]
pub(crate) enum Task {
    /// Takes a message that it sent to itself.
    Receive(Message),
    /// Tells everybody of a commit: the decision is on disk.
    Announce(TxnId),
    /// Looks whether a transaction has all its locks now.
    TryLocks(TxnId),
}

impl<const PHASES: u8> AtomicCommit<PHASES> {
    /// Whether there is a phase between the votes and the decision.
    pub(crate) const HAS_PRE_COMMIT: bool = PHASES == 3;

    /// Whether this bug is planted.
    pub(crate) fn is(&self, mutant: Mutant) -> bool {
        self.options.mutant == Some(mutant)
    }

    pub(crate) fn send(&mut self, to: NodeId, message: Message) {
        match to == self.id {
            true => self.tasks.push_back(Task::Receive(message)),
            false => self.out.messages.push((to, message)),
        }
    }

    pub(crate) fn send_all(&mut self, to: impl IntoIterator<Item = NodeId>, message: &Message) {
        for to in to {
            self.send(to, message.clone());
        }
    }

    /// Sends a message that vouches for what was written down so far, once that is on disk.
    pub(crate) fn send_after(&mut self, to: NodeId, message: Message) {
        match to == self.id {
            true => self.after_disk(Task::Receive(message)),
            false => self.out.messages_after.push((to, message)),
        }
    }

    /// Does something once all that was written down so far is on disk.
    pub(crate) fn after_disk(&mut self, task: Task) {
        let position = self.out.position + u64::from(!self.out.records.is_empty());
        match position <= self.persisted {
            true => self.tasks.push_back(task),
            false => self.held.push_back((position, task)),
        }
    }

    /// Does all that this node has to do for itself.
    pub(crate) fn settle(&mut self) {
        while let Some(task) = self.tasks.pop_front() {
            match task {
                Task::Receive(message) => self.take(self.id, message),
                Task::Announce(id) => self.announce(id),
                Task::TryLocks(id) => self.try_locks(id),
            }
        }
    }

    pub(crate) fn take(&mut self, from: NodeId, message: Message) {
        match message {
            Message::Prepare(prepare) => self.on_prepare(prepare),
            Message::Vote { id, vote } => self.on_vote(from, id, vote),
            Message::PreCommit { id } => self.on_pre_commit(from, id),
            Message::PreCommitted { id } => self.on_pre_committed(from, id),
            Message::Commit { id } => self.on_commit(from, id),
            Message::Committed { id } => self.on_committed(from, id),
            Message::Abort { id } => self.on_abort(id),
            Message::Ask { id } => self.on_ask(from, id),
            Message::Told { id, standing } => self.on_told(from, id, standing),
        }
    }

    pub(crate) fn answer(&mut self, id: RequestId, answer: &Answer, served_by: NodeId) {
        let result = answer.encode();
        self.out.effects.push(Effect::Answer {
            id,
            result,
            served_by,
            term: 0,
        });
    }

    pub(crate) fn refuse(&mut self, id: RequestId, refusal: Refusal) {
        self.out.effects.push(Effect::Refuse { id, refusal });
    }
}

/// The transactions before this one that its coordinator began in the same life.
pub(crate) fn before<V>(map: &BTreeMap<TxnId, V>, end: TxnId) -> impl Iterator<Item = (&TxnId, &V)> {
    map.range(TxnId { seq: 0, ..end }..end)
}
