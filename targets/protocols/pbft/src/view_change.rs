//! View changes, which replace a faulty primary (OSDI 1999, §4.4; TOCS 2002, §4.5).
//!
//! 1. A replica whose timer expires announces that it suspects the primary. It stays in the view until f + 1 replicas
//!    do so, so that neither a Byzantine replica nor one with a bad link can force a view change.
//! 2. A replica that leaves the view broadcasts a view-change message with what it prepared and pre-prepared.
//! 3. Each replica acknowledges the view-change messages that it receives. Acknowledgments replace signatures: a
//!    message that f + 1 replicas acknowledge is authentic, since one of them is correct.
//! 4. The new primary broadcasts a new-view message that contains a quorum of view-change messages. Each replica
//!    computes the view's initial state from them (`decision.rs`).

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_consensus::{NodeId, Time};

use crate::decision::{Decision, decide};
use crate::digest::Digest;
use crate::message::{Message, NewView, Record, Seq, Value, View, ViewChange};
use crate::{Mutant, Pbft};

/// The maximum number of times that the view-change timeout doubles.
const DOUBLINGS_MAX: u32 = 4;
/// A request that waits this many timeouts makes the primary suspect, even if it serves other requests.
const STARVATION_TIMEOUTS: u64 = 4;

#[derive(Debug)]
pub(crate) struct ViewChangeState {
    /// The number of consecutive views that executed nothing.
    pub(crate) failed: u32,
    /// When this replica entered its view, active or pending.
    began: Time,
    /// Whether this replica is the view's primary and has resigned.
    pub(crate) resigns: bool,
    /// Whether this replica has sent its view-change message for this view.
    has_sent_view_change: bool,
    /// When a quorum of view-change messages for this view or later ones was reached.
    quorum_since: Option<Time>,
    /// The latest view-change message from each replica.
    view_changes: BTreeMap<NodeId, (Digest, ViewChange)>,
    /// The view-change messages that each replica has acknowledged, and their view.
    acknowledged: BTreeMap<NodeId, (View, BTreeMap<NodeId, Digest>)>,
    /// The new-view messages for views that have not started here, by sender.
    pending_new_views: BTreeMap<NodeId, PendingNewView>,
    /// At the primary, the last set of view-change messages that did not suffice for a decision.
    undecided: Vec<(NodeId, Digest)>,
    /// The new-view message that started this view.
    pub(crate) new_view: Option<(Digest, NewView)>,
}

/// A received new-view message that is not yet verified.
#[derive(Debug)]
struct PendingNewView {
    digest: Digest,
    new_view: NewView,
    /// The digests of its view-change messages, in order.
    view_changes: Vec<Digest>,
}

impl ViewChangeState {
    pub(crate) fn new(now: Time) -> Self {
        Self {
            failed: 0,
            began: now,
            resigns: false,
            has_sent_view_change: false,
            quorum_since: None,
            view_changes: BTreeMap::new(),
            acknowledged: BTreeMap::new(),
            pending_new_views: BTreeMap::new(),
            undecided: Vec::new(),
            new_view: None,
        }
    }

    /// The number of replicas that acknowledged a view-change message.
    fn ack_count(&self, view: View, sender: NodeId, digest: Digest) -> usize {
        let acknowledges = |(of, seen): &&(View, BTreeMap<NodeId, Digest>)| {
            *of == view && seen.get(&sender) == Some(&digest)
        };
        self.acknowledged.values().filter(acknowledges).count()
    }

    /// The digests of the view-change messages received for `view`.
    fn seen(&self, view: View) -> BTreeMap<NodeId, Digest> {
        let view_changes = self
            .view_changes
            .iter()
            .filter(|(_, (_, change))| change.view == view);
        view_changes
            .map(|(sender, (digest, _))| (*sender, *digest))
            .collect()
    }
}

impl Pbft {
    pub(crate) fn has_sent_view_change(&self) -> bool {
        self.view_change.has_sent_view_change
    }

    fn timeout_us(&self) -> u64 {
        self.options.view_change_timeout_us << self.view_change.failed.min(DOUBLINGS_MAX)
    }

    /// Whether this replica suspects the primary.
    pub(crate) fn suspects(&self) -> bool {
        if !self.active {
            // A view change is already in progress, but a restarted primary will never start its view.
            return self.view_change.resigns;
        }
        let (timeout_us, since) = (self.timeout_us(), |time| self.now.micros_since(time));
        let in_view_us = since(self.view_change.began);
        let waits_us = self.waiting.oldest().map_or(0, since).min(in_view_us);
        let idle_us = since(self.execution.at);
        self.view_change.resigns
            || waits_us >= timeout_us && idle_us >= timeout_us
            || waits_us >= STARVATION_TIMEOUTS * timeout_us
    }

    /// Starts a view change if f + 1 replicas suspect the primary, or the primary resigns.
    pub(crate) fn change_view_if_suspected(&mut self) {
        let view = self.view;
        let others = self.repair.suspecting(view);
        let own = self.suspects().then_some(self.id);
        let suspecting: BTreeSet<_> = others.into_iter().chain(own).collect();
        let primary = self.size.primary(view);
        if suspecting.contains(&primary) || suspecting.len() >= self.size.weak() {
            self.change_view(view.next());
        }
    }

    /// After a restart, sends a view-change message for the recovered view if no new-view message arrives in time.
    pub(crate) fn send_view_change_after_restart(&mut self) {
        let is_handled = self.active || self.view_change.has_sent_view_change;
        if !is_handled && self.now.micros_since(self.view_change.began) >= self.timeout_us() {
            self.view_change.has_sent_view_change = true;
            self.send_view_change();
            self.send_view_change_ack();
        }
    }

    /// Moves to the next view if a quorum sent view-change messages but the new primary has not started the view in
    /// time.
    pub(crate) fn check_new_view_timeout(&mut self) {
        if self.active || !self.view_change.has_sent_view_change {
            return;
        }
        let wants = |(_, change): &&(Digest, ViewChange)| change.view >= self.view;
        if self.view_change.view_changes.values().filter(wants).count() < self.size.quorum() {
            self.view_change.quorum_since = None;
            return;
        }
        let due_since = *self.view_change.quorum_since.get_or_insert(self.now);
        if self.now.micros_since(due_since) >= self.timeout_us() {
            self.change_view(self.view.next());
        }
    }

    /// Starts a view change. The replica takes no part in agreement until `view` starts.
    fn change_view(&mut self, view: View) {
        self.enter(view);
        self.active = false;
        self.view_change.failed += 1;
        self.view_change.has_sent_view_change = true;
        self.send_view_change();
        self.send_view_change_ack();
        self.try_start_view();
    }

    fn enter(&mut self, view: View) {
        self.view = view;
        self.view_position = self.out.record(Record::View(view));
        self.out.discard_votes();
        let view_change = &mut self.view_change;
        (view_change.began, view_change.resigns) = (self.now, false);
        (view_change.has_sent_view_change, view_change.quorum_since) = (false, None);
    }

    /// Broadcasts this replica's view-change message.
    pub(crate) fn send_view_change(&mut self) {
        let change = self.own_view_change();
        let digest = Digest::of(&change);
        let message = Message::ViewChange(change.clone());
        for id in self.others() {
            // Skip replicas that have already acknowledged it.
            let has_it = |(view, seen): &(View, BTreeMap<NodeId, Digest>)| {
                *view == self.view && seen.get(&self.id) == Some(&digest)
            };
            if !self.view_change.acknowledged.get(&id).is_some_and(has_it) {
                self.out.send_after(id, message.clone());
            }
        }
        self.view_change.view_changes.insert(self.id, (digest, change));
    }

    fn own_view_change(&self) -> ViewChange {
        let slots = || self.log.slots.iter();
        let leaves_out = self.is(Mutant::PreparedLeftOut);
        let prepared = slots().filter_map(|(seq, slot)| {
            let (view, digest) = slot.prepared.filter(|_| !leaves_out)?;
            Some((*seq, view, slot.value(digest)?.clone()))
        });
        let pre_prepared = slots().flat_map(|(seq, slot)| {
            let all = slot.pre_prepared.iter();
            all.map(move |(digest, view)| (*seq, *view, *digest))
        });
        let stable = self.log.stable;
        let beginning = (stable == Seq(0)).then_some((stable, Digest::NOTHING));
        let own = self.checkpoints.own.iter();
        ViewChange {
            view: self.view,
            stable,
            checkpoints: beginning
                .into_iter()
                .chain(own.map(|(seq, own)| (*seq, own.digest)))
                .collect(),
            prepared: prepared.collect(),
            pre_prepared: pre_prepared.collect(),
        }
    }

    /// Acknowledges the view-change messages received for this view.
    pub(crate) fn send_view_change_ack(&mut self) {
        let (view, seen) = (self.view, self.view_change.seen(self.view));
        self.broadcast(&Message::Vouch {
            view,
            seen: seen.iter().map(|(sender, digest)| (*sender, *digest)).collect(),
        });
        self.view_change.acknowledged.insert(self.id, (view, seen));
    }

    pub(crate) fn on_view_change(&mut self, from: NodeId, change: ViewChange) {
        let known = self.view_change.view_changes.get(&from);
        if change.view < self.view || known.is_some_and(|(_, known)| known.view > change.view) {
            return;
        }
        let (view, digest) = (change.view, Digest::of(&change));
        let is_new = known.is_none_or(|(known, _)| *known != digest);
        self.view_change.view_changes.insert(from, (digest, change));
        if view > self.view && from == self.size.primary(self.view) {
            // The primary has resigned.
            self.change_view(self.view.next());
        }
        self.join_later_view();
        if is_new && view == self.view && !self.active {
            self.send_view_change_ack();
            self.try_start_view();
        }
    }

    /// Joins a view change once f + 1 replicas, at least one of them correct, have moved to later views.
    fn join_later_view(&mut self) {
        let view_changes = self.view_change.view_changes.values();
        let mut views: Vec<_> = view_changes.map(|(_, change)| change.view).collect();
        views.sort_by(|a, b| b.cmp(a));
        if let Some(view) = views.get(self.size.weak() - 1).copied()
            && view > self.view
        {
            self.change_view(view);
        }
    }

    pub(crate) fn on_view_change_ack(&mut self, from: NodeId, view: View, seen: Vec<(NodeId, Digest)>) {
        if view >= self.view {
            let seen = seen.into_iter().collect();
            self.view_change.acknowledged.insert(from, (view, seen));
            self.try_start_view();
        }
    }

    /// Discards the acknowledgments of a replica that is in an earlier view. If it sent any for this view, it has since
    /// crashed and lost the messages that it acknowledged.
    pub(crate) fn discard_acks_of(&mut self, node: NodeId) {
        self.view_change.acknowledged.remove(&node);
    }

    pub(crate) fn on_new_view(&mut self, from: NodeId, new_view: NewView) {
        if new_view.view > self.view || new_view.view == self.view && !self.active {
            let view_changes = new_view.changes.iter().map(|(_, change)| Digest::of(change));
            let pending = PendingNewView {
                digest: Digest::of(&new_view),
                view_changes: view_changes.collect(),
                new_view,
            };
            self.view_change.pending_new_views.insert(from, pending);
            self.try_start_view();
        }
    }

    /// Starts a view, as its primary or from a received new-view message, if there is a valid certificate.
    pub(crate) fn try_start_view(&mut self) {
        let begins = self.is_designated_primary() && !self.view_change.resigns;
        if !self.active && self.view_change.has_sent_view_change && begins {
            self.start_view_as_primary();
        }
        let pending_new_views = self.view_change.pending_new_views.iter();
        let mut verified = pending_new_views.filter_map(|(from, pending)| {
            let decision = self.verify_new_view(*from, pending)?;
            Some((pending.digest, pending.new_view.clone(), decision))
        });
        if let Some((digest, new_view, decision)) = verified.next() {
            self.start_view(digest, new_view, decision);
        }
    }

    fn start_view_as_primary(&mut self) {
        let (view, quorum) = (self.view, self.size.quorum());
        let view_changes = self.view_change.view_changes.iter();
        let acknowledged = view_changes.filter(|(sender, (digest, change))| {
            change.view == view && self.view_change.ack_count(view, **sender, *digest) >= quorum
        });
        let acknowledged: Vec<_> = acknowledged
            .map(|(sender, (digest, _))| (*sender, *digest))
            .collect();
        if acknowledged.len() < quorum || acknowledged == self.view_change.undecided {
            return;
        }
        let with_message =
            |(sender, _): &(NodeId, Digest)| (*sender, self.view_change.view_changes[sender].1.clone());
        let changes: Vec<_> = acknowledged.iter().map(with_message).collect();
        if let Some(decision) = decide(&changes, &self.size, self.window()) {
            let new_view = NewView { view, changes };
            self.broadcast_after_sync(&Message::NewView(new_view.clone()));
            self.start_view(Digest::of(&new_view), new_view, decision);
        } else {
            self.view_change.undecided = acknowledged;
        }
    }

    /// Verifies a new-view message and returns its decision. It is valid if it comes from the view's primary and its
    /// view-change messages are authentic, or if f + 1 replicas have already accepted it.
    fn verify_new_view(&self, from: NodeId, pending: &PendingNewView) -> Option<Decision> {
        let NewView { view, changes } = &pending.new_view;
        // A primary does not resume its view after a restart.
        let waits_for_it = *view == self.view && !self.active && !self.view_change.resigns;
        let is_later = *view > self.view || waits_for_it;
        let senders: BTreeSet<_> = changes.iter().map(|(sender, _)| *sender).collect();
        if !is_later || senders.len() != changes.len() {
            return None;
        }
        let is_authentic = |((sender, change), digest): (&(NodeId, ViewChange), &Digest)| {
            let received = self.view_change.view_changes.get(sender);
            change.view == *view
                && (received.is_some_and(|(known, _)| known == digest)
                    || self.view_change.ack_count(*view, *sender, *digest) >= self.size.weak())
        };
        let is_confirmed = self.repair.count_with_new_view(*view, pending.digest) >= self.size.weak();
        let mut view_changes = changes.iter().zip(&pending.view_changes);
        let is_valid = is_confirmed || from == self.size.primary(*view) && view_changes.all(is_authentic);
        is_valid.then(|| decide(changes, &self.size, self.window()))?
    }

    /// Starts a view. The decided values count as pre-prepared by its primary.
    fn start_view(&mut self, digest: Digest, new_view: NewView, decision: Decision) {
        let Decision {
            checkpoint: (stable, state),
            values,
        } = decision;
        self.enter(new_view.view);
        self.active = false;
        self.view_change
            .pending_new_views
            .retain(|_, pending| pending.new_view.view > new_view.view);
        for (sender, change) in &new_view.changes {
            if change.checkpoints.contains(&(stable, state)) && stable > Seq(0) {
                self.on_checkpoint(*sender, stable, state);
            }
        }
        // A replica that lacks the checkpoint participates while it fetches it.
        self.log.prune(stable);
        self.view_change.new_view = Some((digest, new_view));
        let (view, me, primary) = (self.view, self.id, self.size.primary(self.view));
        for slot in self.log.slots.values_mut() {
            slot.begin_view();
            slot.restore_votes(view, me);
        }
        let first = stable.next();
        let last = stable.plus(values.len() as u64);
        let assigned: BTreeSet<_> = values.iter().filter_map(Value::id).collect();
        for (seq, value) in (first.0..).map(Seq).zip(values) {
            if let Some(slot) = self.log.slot(seq) {
                let digest = slot.store(value);
                slot.prepares.add(primary, digest);
                self.accept(seq, digest);
            }
        }
        self.active = true;
        self.last_assigned = last.max(self.log.stable);
        let ids = self.waiting.ids().filter(|id| !assigned.contains(id));
        self.waiting.unassigned = ids.collect();
        self.assign_sequence_numbers();
        self.advance();
    }
}
