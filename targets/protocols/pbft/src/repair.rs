//! Recovery from message loss. Replicas broadcast their status periodically, and peers retransmit what a stalled
//! replica is missing.

use std::collections::BTreeMap;

use splitbrain_consensus::{NodeId, Time};

use crate::Pbft;
use crate::digest::Digest;
use crate::message::{Message, Seq, StatusMessage, Value, View, Vote};
use crate::pbft::MESSAGE_BYTES_MAX;

/// A pending request expires after this many retransmission intervals without a retransmission.
const EXPIRY_INTERVALS: u64 = 5;
/// The maximum number of committed values sent to a lagging replica at once.
const LEARNED_MAX: usize = 256;

#[derive(Debug)]
pub(crate) struct Repair {
    /// When to send the next status message.
    pub(crate) next_heartbeat: Time,
    /// The latest status of each peer.
    others: BTreeMap<NodeId, StatusMessage>,
}

impl Repair {
    pub(crate) fn new(now: Time) -> Self {
        Self {
            next_heartbeat: now,
            others: BTreeMap::new(),
        }
    }

    /// The peers that suspect the primary of `view`.
    pub(crate) fn suspecting(&self, view: View) -> Vec<NodeId> {
        let others = self.others.iter();
        let suspecting = others.filter(|(_, status)| status.view == view && status.suspects);
        suspecting.map(|(id, _)| *id).collect()
    }

    /// The number of peers that are active in `view` with this new-view message.
    pub(crate) fn count_with_new_view(&self, view: View, new_view: Digest) -> usize {
        let is_in = |status: &&StatusMessage| {
            status.view == view && status.active && status.new_view == Some(new_view)
        };
        self.others.values().filter(is_in).count()
    }
}

impl Pbft {
    /// Runs the periodic tasks.
    pub(crate) fn heartbeat(&mut self) {
        let interval_us = self.options.heartbeat_interval_us;
        self.repair.next_heartbeat = self.now.plus_micros(interval_us);
        let expiry_us = EXPIRY_INTERVALS * self.options.retransmit_timeout_us;
        self.retransmit_requests();
        self.waiting.drop_expired(self.now, expiry_us);
        self.change_view_if_suspected();
        self.send_view_change_after_restart();
        self.check_new_view_timeout();
        self.fetch_if_stuck();
        self.propose_nulls_up_to(self.execution.floor);
        if !self.active && self.has_sent_view_change() {
            self.send_view_change();
            self.send_view_change_ack();
        }
        self.broadcast(&Message::Status(self.status_message()));
    }

    fn status_message(&self) -> StatusMessage {
        let Self {
            execution,
            view_change,
            ..
        } = self;
        let new_view = view_change.new_view.as_ref().filter(|_| self.active);
        StatusMessage {
            view: self.view,
            active: self.active,
            new_view: new_view.map(|(digest, _)| *digest),
            suspects: self.suspects(),
            executed: execution.executed,
            stable: self.log.stable,
            needs: match execution.executed < execution.floor {
                true => execution.floor,
                false => Seq(0),
            },
        }
    }

    pub(crate) fn on_status(&mut self, from: NodeId, status: StatusMessage) {
        let before = self.repair.others.insert(from, status);
        if status.view < self.view {
            self.discard_acks_of(from);
        }
        self.change_view_if_suspected();
        self.try_start_view();
        self.propose_nulls_up_to(status.needs);
        // A small lag may only be messages in flight.
        let is_stuck = before.is_some_and(|before| before.executed == status.executed);
        let lag = self.execution.executed.0.saturating_sub(status.executed.0);
        if is_stuck || lag > LEARNED_MAX as u64 {
            self.retransmit_to(from, &status);
        }
    }

    /// Retransmits what a lagging replica is missing.
    fn retransmit_to(&mut self, to: NodeId, status: &StatusMessage) {
        let is_outside = status.view < self.view || status.view == self.view && !status.active;
        if is_outside
            && self.active
            && let Some((_, new_view)) = &self.view_change.new_view
        {
            self.out.send(to, Message::NewView(new_view.clone()));
        }
        let first = status.executed.next();
        let executed = self.execution.executed;
        if first > self.log.stable && first <= executed {
            let values = self
                .log
                .committed(first, executed, LEARNED_MAX, MESSAGE_BYTES_MAX);
            self.out.send(to, Message::Learned { first, values });
        }
        for (seq, own) in self.checkpoints.own.range(status.stable.next()..) {
            let (seq, digest) = (*seq, own.digest);
            self.out.send_after(to, Message::Checkpoint { seq, digest });
        }
        if self.active && status.view == self.view && status.active {
            self.retransmit_votes(to, first);
        }
    }

    /// Retransmits this replica's pre-prepares and votes in the current view, starting at `first`.
    fn retransmit_votes(&mut self, to: NodeId, first: Seq) {
        let (view, most) = (self.view, self.options.message_values_max);
        let first = first.max(self.log.stable.next());
        let slots = || self.log.slots.range(first..).take(most);
        if self.is_designated_primary() {
            let accepted = |seq| {
                let slot = self.log.get(Seq(seq))?;
                slot.value(slot.accepted?).cloned()
            };
            let values: Vec<Value> = (first.0..).take(most).map_while(accepted).collect();
            if !values.is_empty() {
                self.out
                    .send_after(to, Message::PrePrepare { view, first, values });
            }
        }
        let prepares: Vec<Vote> = slots()
            .filter_map(|(seq, slot)| Some((*seq, slot.accepted?)))
            .collect();
        let commits: Vec<Vote> = slots()
            .filter_map(|(seq, slot)| {
                let (prepared_in, digest) = slot.prepared?;
                (prepared_in == view).then_some((*seq, digest))
            })
            .collect();
        if !prepares.is_empty() {
            self.out.send_after(
                to,
                Message::Prepare {
                    view,
                    votes: prepares,
                },
            );
        }
        if !commits.is_empty() {
            self.out.send_after(to, Message::Commit { view, votes: commits });
        }
    }

    /// Handles values that a peer reports as committed. A value commits with f + 1 matching reports.
    pub(crate) fn on_learned(&mut self, from: NodeId, first: Seq, values: Vec<Value>) {
        let end = self.execution.executed.max(self.log.stable).plus(self.window());
        if first > end {
            return;
        }
        for (seq, value) in (first.0..=end.0).map(Seq).zip(values) {
            let threshold = self.size.weak();
            let Some(slot) = self.log.slot(seq).filter(|slot| slot.committed.is_none()) else {
                continue;
            };
            let digest = slot.store(value);
            slot.learned.add(from, digest);
            if slot.learned.count(digest) >= threshold {
                self.commit(seq, digest);
            }
        }
        self.advance();
    }
}
