//! Replica state, recovery, and shared helpers.

use splitbrain_consensus::{Incarnation, NodeId, RequestId, Setup, Time};

use crate::Mutant;
use crate::byzantine::ByzantineState;
use crate::checkpoints::Checkpoints;
use crate::client::Clients;
use crate::execution::Execution;
use crate::log::Log;
use crate::message::{Message, Record, Seq, Value, View};
use crate::options::Options;
use crate::output::Output;
use crate::repair::Repair;
use crate::requests::PendingRequests;
use crate::size::Size;
use crate::view_change::ViewChangeState;

/// The maximum size of the values in one message, in bytes.
pub(crate) const MESSAGE_BYTES_MAX: usize = 128 * 1024;

/// A PBFT replica, as a state machine without I/O.
#[derive(Debug)]
pub struct Pbft {
    pub(crate) id: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) size: Size,
    pub(crate) options: Options,
    pub(crate) now: Time,

    /// The current view, active or pending. The replica does not participate in earlier ones.
    pub(crate) view: View,
    /// Whether the current view has started at this replica.
    pub(crate) active: bool,
    /// The log position that makes the current view durable.
    pub(crate) view_position: u64,
    /// At the primary, the last assigned sequence number.
    pub(crate) last_assigned: Seq,
    pub(crate) log: Log,
    pub(crate) waiting: PendingRequests,
    pub(crate) execution: Execution,
    pub(crate) checkpoints: Checkpoints,
    pub(crate) view_change: ViewChangeState,
    pub(crate) repair: Repair,
    pub(crate) clients: Clients,
    pub(crate) byzantine: ByzantineState,
    pub(crate) out: Output,
}

impl Pbft {
    pub(crate) fn restore(setup: Setup<Options>, records: Vec<Record>, now: Time) -> Self {
        let mut node = Self {
            id: setup.id,
            incarnation: setup.incarnation,
            size: Size::new(setup.members),
            options: setup.options,
            now,
            view: View(1),
            active: true,
            view_position: 0,
            last_assigned: Seq(0),
            log: Log::default(),
            waiting: PendingRequests::default(),
            execution: Execution::default(),
            checkpoints: Checkpoints::default(),
            view_change: ViewChangeState::new(now),
            repair: Repair::new(now),
            clients: Clients::default(),
            byzantine: ByzantineState::default(),
            out: Output::new(),
        };
        node.execution.at = now;
        if records.is_empty() {
            // Persist the first view, so that its primary can tell a restart from a first start.
            node.view_position = node.out.record(Record::View(node.view));
            return node;
        }
        for record in records {
            node.replay(record);
        }
        node.rejoin();
        node
    }

    fn replay(&mut self, record: Record) {
        let forgets = self.is(Mutant::PreparedForgotten);
        match record {
            Record::View(view) => self.view = self.view.max(view),
            Record::PrePrepared { seq, view, value } => {
                if let Some(slot) = self.log.slot(seq) {
                    let digest = slot.store(value);
                    let last = slot.pre_prepared.entry(digest).or_default();
                    *last = view.max(*last);
                }
            }
            Record::Prepared { seq, view, digest } => {
                if let Some(slot) = self.log.slot(seq).filter(|_| !forgets) {
                    slot.prepared = slot.prepared.max(Some((view, digest)));
                }
            }
            Record::Learned { seq, value } => {
                if let Some(slot) = self.log.slot(seq) {
                    slot.committed = Some(slot.store(value));
                }
            }
            Record::Checkpoint { seq, state, stable } => self.replay_checkpoint(seq, state, stable),
        }
    }

    /// Resumes from the replayed log. View 1 is active at once, but a later view needs its new-view message again. A
    /// restarted primary resigns, because it may not remember every message that it sent.
    fn rejoin(&mut self) {
        self.active = self.view == View(1);
        self.view_change.resigns = self.is_designated_primary();
        if let Some(restored) = self.checkpoints.newest() {
            self.restore_checkpoint(restored);
        }
        let (view, executed) = (self.view, self.execution.executed);
        let me = self.id;
        for slot in self.log.slots.values_mut() {
            slot.restore_votes(view, me);
        }
        let is_prepared_or_committed = |seq: &Seq| {
            let slot = self.log.get(*seq);
            slot.is_some_and(|slot| slot.committed.is_some() || slot.prepared.is_some())
        };
        let numbers = (executed.0 + 1..).map(Seq);
        self.execution.floor = numbers
            .take_while(is_prepared_or_committed)
            .last()
            .unwrap_or(executed);
        self.advance();
    }

    pub(crate) fn is(&self, mutant: Mutant) -> bool {
        self.options.mutant == Some(mutant)
    }

    /// Whether this replica is the designated primary of the current view.
    pub(crate) fn is_designated_primary(&self) -> bool {
        self.size.primary(self.view) == self.id
    }

    /// Whether this replica is acting as primary: the view is active and it has not resigned.
    pub(crate) fn is_active_primary(&self) -> bool {
        self.active && self.is_designated_primary() && !self.view_change.resigns
    }

    /// The quorum size, which one mutant reduces.
    pub(crate) fn quorum(&self) -> usize {
        match self.is(Mutant::QuorumOfFPlusOne) {
            true => self.size.weak(),
            false => self.size.quorum(),
        }
    }

    /// The distance between the low and high water marks.
    pub(crate) fn window(&self) -> u64 {
        2 * self.options.checkpoint_interval
    }

    /// The high water mark: the highest sequence number that may be used.
    pub(crate) fn high_water_mark(&self) -> Seq {
        self.log.stable.plus(self.window())
    }

    /// Whether the request is from a client of this incarnation of this node.
    pub(crate) fn is_local_request(&self, id: RequestId) -> bool {
        id.node == self.id && id.incarnation == self.incarnation
    }

    pub(crate) fn others(&self) -> Vec<NodeId> {
        let others = self.size.members().iter().filter(|id| **id != self.id);
        others.copied().collect()
    }

    pub(crate) fn broadcast(&mut self, message: &Message) {
        for id in self.others() {
            self.out.send(id, message.clone());
        }
    }

    pub(crate) fn broadcast_after_sync(&mut self, message: &Message) {
        for id in self.others() {
            self.out.send_after(id, message.clone());
        }
    }

    /// Whether a value is safe to accept: it is null, it came directly from the client's node, or it was already
    /// executed and will be skipped.
    pub(crate) fn is_authentic(&self, value: &Value, digest: crate::Digest) -> bool {
        match value {
            Value::Null => true,
            Value::Request(request) => {
                self.waiting.was_received(request.id, digest)
                    || self.execution.done.contains(request.id)
                    || self.is(Mutant::RequestNotChecked)
            }
        }
    }
}
