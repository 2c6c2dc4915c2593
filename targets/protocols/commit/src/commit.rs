//! Node state, and helpers shared by the coordinator and participant roles.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::{Effect, Incarnation, NodeId, Ready, Refusal, RequestId, Time};
use splitbrain_service::Response;

use crate::coordinator::{Coordination, Request, UnacknowledgedCommit};
use crate::locks::Locks;
use crate::message::{Message, Record, TxnId};
use crate::mutants::Mutant;
use crate::options::Options;
use crate::participant::{Ended, Participation};
use crate::store::Store;

/// A node that runs two-phase or three-phase commit, according to `PHASES`.
#[derive(Debug)]
pub struct AtomicCommit<const PHASES: u8> {
    pub(crate) id: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) options: Options,
    /// The members, across which objects are partitioned. They never change.
    pub(crate) members: Vec<NodeId>,
    pub(crate) now: Time,

    /// Local clients' requests that aborted on a lock conflict, with their retry times.
    pub(crate) retries: Vec<(Time, Request)>,
    /// The transactions that this node coordinates and has not decided.
    pub(crate) coordinating: BTreeMap<TxnId, Coordination>,
    /// The commit decisions that some participant has not acknowledged.
    pub(crate) unacknowledged: BTreeMap<TxnId, UnacknowledgedCommit>,
    /// The sequence number of the last transaction that this node began.
    pub(crate) seq: u64,
    /// The Lamport clock that timestamps transactions for wait-die.
    pub(crate) time: u64,

    pub(crate) store: Store,
    pub(crate) locks: Locks,
    /// The transactions in which this node participates and whose outcome it does not know.
    pub(crate) participating: BTreeMap<TxnId, Participation>,
    /// The outcomes of finished transactions, kept while another node may ask for them. Those that were unfinished when
    /// their coordinator crashed are kept forever.
    pub(crate) ended: BTreeMap<TxnId, Ended>,
    /// For each coordinator incarnation, the transaction before which all have finished everywhere.
    pub(crate) ended_before: BTreeMap<(NodeId, Incarnation), TxnId>,

    /// The queue of local tasks.
    pub(crate) tasks: VecDeque<Task>,
    /// Tasks deferred until a log position is durable.
    pub(crate) deferred: VecDeque<(u64, Task)>,
    pub(crate) persisted: u64,
    pub(crate) records_since_checkpoint: u64,
    pub(crate) out: Ready<Message, Record>,
}

/// A local task. Tasks are queued to avoid recursion.
#[derive(Debug)]
pub(crate) enum Task {
    /// Handles a message that this node sent to itself.
    Receive(Message),
    /// Announces a commit whose decision record is durable.
    Announce(TxnId),
    /// Checks whether a transaction now holds all its locks.
    TryLocks(TxnId),
}

impl<const PHASES: u8> AtomicCommit<PHASES> {
    /// Whether there is a pre-commit phase between the votes and the decision.
    pub(crate) const HAS_PRE_COMMIT: bool = PHASES == 3;

    /// Whether this mutant is enabled.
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

    /// Sends a message once all records written so far are durable.
    pub(crate) fn send_after(&mut self, to: NodeId, message: Message) {
        match to == self.id {
            true => self.after_sync(Task::Receive(message)),
            false => self.out.messages_after.push((to, message)),
        }
    }

    /// Runs a task once all records written so far are durable.
    pub(crate) fn after_sync(&mut self, task: Task) {
        let position = self.out.position + u64::from(!self.out.records.is_empty());
        match position <= self.persisted {
            true => self.tasks.push_back(task),
            false => self.deferred.push_back((position, task)),
        }
    }

    /// Runs the queued tasks until none is left.
    pub(crate) fn run_tasks(&mut self) {
        while let Some(task) = self.tasks.pop_front() {
            match task {
                Task::Receive(message) => self.dispatch(self.id, message),
                Task::Announce(id) => self.announce(id),
                Task::TryLocks(id) => self.try_locks(id),
            }
        }
    }

    pub(crate) fn dispatch(&mut self, from: NodeId, message: Message) {
        match message {
            Message::Prepare(prepare) => self.on_prepare(prepare),
            Message::Vote { id, vote } => self.on_vote(from, id, vote),
            Message::PreCommit { id } => self.on_pre_commit(from, id),
            Message::PreCommitted { id } => self.on_pre_committed(from, id),
            Message::Commit { id } => self.on_commit(from, id),
            Message::Committed { id } => self.on_committed(from, id),
            Message::Abort { id } => self.on_abort(id),
            Message::DecisionRequest { id } => self.on_decision_request(from, id),
            Message::DecisionResponse { id, status } => self.on_decision_response(from, id, status),
        }
    }

    pub(crate) fn answer(&mut self, id: RequestId, answer: &Response, served_by: NodeId) {
        let result = answer.encode();
        self.out.effects.push(Effect::Respond {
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

/// The entries for transactions that precede `end` in the same coordinator incarnation.
pub(crate) fn before<V>(map: &BTreeMap<TxnId, V>, end: TxnId) -> impl Iterator<Item = (&TxnId, &V)> {
    map.range(TxnId { seq: 0, ..end }..end)
}
