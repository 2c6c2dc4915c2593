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
const DOUBLED_MAX: u32 = 4;
/// A request that waits this many timeouts makes the primary suspect, even if it serves other requests.
const NEGLECTED_AFTER: u64 = 4;

#[derive(Debug)]
pub(crate) struct Changing {
    /// The number of consecutive views that executed nothing.
    pub(crate) failed: u32,
    /// When this replica entered its view, active or pending.
    began: Time,
    /// Whether this replica is the view's primary and has resigned.
    pub(crate) resigns: bool,
    /// Whether this replica has sent its view-change message for this view.
    has_reported: bool,
    /// When a quorum of view-change messages for this view or later ones was reached.
    is_due_since: Option<Time>,
    /// The latest view-change message from each replica.
    reports: BTreeMap<NodeId, (Digest, ViewChange)>,
    /// The view-change messages that each replica has acknowledged, and their view.
    vouched: BTreeMap<NodeId, (View, BTreeMap<NodeId, Digest>)>,
    /// The new-view messages for views that have not started here, by sender.
    offers: BTreeMap<NodeId, Offer>,
    /// At the primary, the last set of view-change messages that did not suffice for a decision.
    undecided: Vec<(NodeId, Digest)>,
    /// The new-view message that started this view.
    pub(crate) new_view: Option<(Digest, NewView)>,
}

/// A received new-view message that is not yet verified.
#[derive(Debug)]
struct Offer {
    digest: Digest,
    new_view: NewView,
    /// The digests of its view-change messages, in order.
    reports: Vec<Digest>,
}

impl Changing {
    pub(crate) fn new(now: Time) -> Self {
        Self {
            failed: 0,
            began: now,
            resigns: false,
            has_reported: false,
            is_due_since: None,
            reports: BTreeMap::new(),
            vouched: BTreeMap::new(),
            offers: BTreeMap::new(),
            undecided: Vec::new(),
            new_view: None,
        }
    }

    /// The number of replicas that acknowledged a view-change message.
    fn vouchers(&self, view: View, sender: NodeId, digest: Digest) -> usize {
        let vouches = |(of, seen): &&(View, BTreeMap<NodeId, Digest>)| {
            *of == view && seen.get(&sender) == Some(&digest)
        };
        self.vouched.values().filter(vouches).count()
    }

    /// The digests of the view-change messages received for `view`.
    fn seen(&self, view: View) -> BTreeMap<NodeId, Digest> {
        let reports = self.reports.iter().filter(|(_, (_, change))| change.view == view);
        reports.map(|(sender, (digest, _))| (*sender, *digest)).collect()
    }
}

impl Pbft {
    pub(crate) fn has_reported(&self) -> bool {
        self.changing.has_reported
    }

    fn patience_us(&self) -> u64 {
        self.options.patience_us << self.changing.failed.min(DOUBLED_MAX)
    }

    /// Whether this replica suspects the primary.
    pub(crate) fn suspects(&self) -> bool {
        if !self.active {
            // A view change is already in progress, but a restarted primary will never start its view.
            return self.changing.resigns;
        }
        let (patience_us, since) = (self.patience_us(), |time| self.now.micros_since(time));
        let here_for_us = since(self.changing.began);
        let waits_us = self.waiting.oldest().map_or(0, since).min(here_for_us);
        let idle_us = since(self.execution.at);
        self.changing.resigns
            || waits_us >= patience_us && idle_us >= patience_us
            || waits_us >= NEGLECTED_AFTER * patience_us
    }

    /// Starts a view change if f + 1 replicas suspect the primary, or the primary resigns.
    pub(crate) fn leave_if_suspected(&mut self) {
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
    pub(crate) fn report_if_left_alone(&mut self) {
        let is_told = self.active || self.changing.has_reported;
        if !is_told && self.now.micros_since(self.changing.began) >= self.patience_us() {
            self.changing.has_reported = true;
            self.report();
            self.vouch();
        }
    }

    /// Moves to the next view if a quorum sent view-change messages but the new primary has not started the view in
    /// time.
    pub(crate) fn give_up_waiting(&mut self) {
        if self.active || !self.changing.has_reported {
            return;
        }
        let wants = |(_, change): &&(Digest, ViewChange)| change.view >= self.view;
        if self.changing.reports.values().filter(wants).count() < self.size.quorum() {
            self.changing.is_due_since = None;
            return;
        }
        let due_since = *self.changing.is_due_since.get_or_insert(self.now);
        if self.now.micros_since(due_since) >= self.patience_us() {
            self.change_view(self.view.next());
        }
    }

    /// Starts a view change. The replica takes no part in agreement until `view` starts.
    fn change_view(&mut self, view: View) {
        self.enter(view);
        self.active = false;
        self.changing.failed += 1;
        self.changing.has_reported = true;
        self.report();
        self.vouch();
        self.begin_if_proven();
    }

    fn enter(&mut self, view: View) {
        self.view = view;
        self.view_position = self.out.record(Record::View(view));
        self.out.forget_votes();
        let changing = &mut self.changing;
        (changing.began, changing.resigns) = (self.now, false);
        (changing.has_reported, changing.is_due_since) = (false, None);
    }

    /// Broadcasts this replica's view-change message.
    pub(crate) fn report(&mut self) {
        let change = self.own_report();
        let digest = Digest::of(&change);
        let message = Message::ViewChange(change.clone());
        for id in self.others() {
            // Skip replicas that have already acknowledged it.
            let has_it = |(view, seen): &(View, BTreeMap<NodeId, Digest>)| {
                *view == self.view && seen.get(&self.id) == Some(&digest)
            };
            if !self.changing.vouched.get(&id).is_some_and(has_it) {
                self.out.send_after(id, message.clone());
            }
        }
        self.changing.reports.insert(self.id, (digest, change));
    }

    fn own_report(&self) -> ViewChange {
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
    pub(crate) fn vouch(&mut self) {
        let (view, seen) = (self.view, self.changing.seen(self.view));
        self.tell_others(&Message::Vouch {
            view,
            seen: seen.iter().map(|(sender, digest)| (*sender, *digest)).collect(),
        });
        self.changing.vouched.insert(self.id, (view, seen));
    }

    pub(crate) fn on_view_change(&mut self, from: NodeId, change: ViewChange) {
        let known = self.changing.reports.get(&from);
        if change.view < self.view || known.is_some_and(|(_, known)| known.view > change.view) {
            return;
        }
        let (view, digest) = (change.view, Digest::of(&change));
        let is_new = known.is_none_or(|(known, _)| *known != digest);
        self.changing.reports.insert(from, (digest, change));
        if view > self.view && from == self.size.primary(self.view) {
            // The primary has resigned.
            self.change_view(self.view.next());
        }
        self.follow_others();
        if is_new && view == self.view && !self.active {
            self.vouch();
            self.begin_if_proven();
        }
    }

    /// Joins a view change once f + 1 replicas, at least one of them correct, have moved to later views.
    fn follow_others(&mut self) {
        let reports = self.changing.reports.values();
        let mut wanted: Vec<_> = reports.map(|(_, change)| change.view).collect();
        wanted.sort_by(|a, b| b.cmp(a));
        if let Some(view) = wanted.get(self.size.weak() - 1).copied()
            && view > self.view
        {
            self.change_view(view);
        }
    }

    pub(crate) fn on_vouch(&mut self, from: NodeId, view: View, seen: Vec<(NodeId, Digest)>) {
        if view >= self.view {
            let seen = seen.into_iter().collect();
            self.changing.vouched.insert(from, (view, seen));
            self.begin_if_proven();
        }
    }

    /// Discards the acknowledgments of a replica that is in an earlier view. If it sent any for this view, it has since
    /// crashed and lost the messages that it acknowledged.
    pub(crate) fn forget_vouches_of(&mut self, node: NodeId) {
        self.changing.vouched.remove(&node);
    }

    pub(crate) fn on_new_view(&mut self, from: NodeId, new_view: NewView) {
        if new_view.view > self.view || new_view.view == self.view && !self.active {
            let reports = new_view.changes.iter().map(|(_, change)| Digest::of(change));
            let offer = Offer {
                digest: Digest::of(&new_view),
                reports: reports.collect(),
                new_view,
            };
            self.changing.offers.insert(from, offer);
            self.begin_if_proven();
        }
    }

    /// Starts a view, as its primary or from a received new-view message, if there is a valid certificate.
    pub(crate) fn begin_if_proven(&mut self) {
        let begins = self.leads_by_turn() && !self.changing.resigns;
        if !self.active && self.changing.has_reported && begins {
            self.begin_as_primary();
        }
        let offers = self.changing.offers.iter();
        let mut proven = offers.filter_map(|(from, offer)| {
            let decision = self.check(*from, offer)?;
            Some((offer.digest, offer.new_view.clone(), decision))
        });
        if let Some((digest, new_view, decision)) = proven.next() {
            self.begin(digest, new_view, decision);
        }
    }

    fn begin_as_primary(&mut self) {
        let (view, quorum) = (self.view, self.size.quorum());
        let reports = self.changing.reports.iter();
        let vouched = reports.filter(|(sender, (digest, change))| {
            change.view == view && self.changing.vouchers(view, **sender, *digest) >= quorum
        });
        let vouched: Vec<_> = vouched.map(|(sender, (digest, _))| (*sender, *digest)).collect();
        if vouched.len() < quorum || vouched == self.changing.undecided {
            return;
        }
        let report = |(sender, _): &(NodeId, Digest)| (*sender, self.changing.reports[sender].1.clone());
        let changes: Vec<_> = vouched.iter().map(report).collect();
        if let Some(decision) = decide(&changes, &self.size, self.window()) {
            let new_view = NewView { view, changes };
            self.tell_others_after(&Message::NewView(new_view.clone()));
            self.begin(Digest::of(&new_view), new_view, decision);
        } else {
            self.changing.undecided = vouched;
        }
    }

    /// Verifies a new-view message and returns its decision. It is valid if it comes from the view's primary and its
    /// view-change messages are authentic, or if f + 1 replicas have already accepted it.
    fn check(&self, from: NodeId, offer: &Offer) -> Option<Decision> {
        let NewView { view, changes } = &offer.new_view;
        // A primary does not resume its view after a restart.
        let waits_for_it = *view == self.view && !self.active && !self.changing.resigns;
        let is_later = *view > self.view || waits_for_it;
        let senders: BTreeSet<_> = changes.iter().map(|(sender, _)| *sender).collect();
        if !is_later || senders.len() != changes.len() {
            return None;
        }
        let is_real = |((sender, change), digest): (&(NodeId, ViewChange), &Digest)| {
            let came = self.changing.reports.get(sender);
            change.view == *view
                && (came.is_some_and(|(known, _)| known == digest)
                    || self.changing.vouchers(*view, *sender, *digest) >= self.size.weak())
        };
        let is_told = self.repair.began_with(*view, offer.digest) >= self.size.weak();
        let mut reports = changes.iter().zip(&offer.reports);
        let is_proven = is_told || from == self.size.primary(*view) && reports.all(is_real);
        is_proven.then(|| decide(changes, &self.size, self.window()))?
    }

    /// Starts a view. The decided values count as pre-prepared by its primary.
    fn begin(&mut self, digest: Digest, new_view: NewView, decision: Decision) {
        let Decision {
            checkpoint: (stable, state),
            values,
        } = decision;
        self.enter(new_view.view);
        self.active = false;
        self.changing
            .offers
            .retain(|_, offer| offer.new_view.view > new_view.view);
        for (sender, change) in &new_view.changes {
            if change.checkpoints.contains(&(stable, state)) && stable > Seq(0) {
                self.on_checkpoint(*sender, stable, state);
            }
        }
        // A replica that lacks the checkpoint participates while it fetches it.
        self.log.prune(stable);
        self.changing.new_view = Some((digest, new_view));
        let (view, me, primary) = (self.view, self.id, self.size.primary(self.view));
        for slot in self.log.slots.values_mut() {
            slot.begin_view();
            slot.accept_again(view, me);
        }
        let first = stable.next();
        let last = stable.plus(values.len() as u64);
        let numbered: BTreeSet<_> = values.iter().filter_map(Value::id).collect();
        for (seq, value) in (first.0..).map(Seq).zip(values) {
            if let Some(slot) = self.log.slot(seq) {
                let digest = slot.keep(value);
                slot.prepares.add(primary, digest);
                self.accept(seq, digest);
            }
        }
        self.active = true;
        self.numbered = last.max(self.log.stable);
        let ids = self.waiting.ids().filter(|id| !numbered.contains(id));
        self.waiting.unnumbered = ids.collect();
        self.number_requests();
        self.advance();
    }
}
