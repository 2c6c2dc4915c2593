//! Holding a fault for the failover of a group without clients.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use splitbrain_nemesis::conductor::Held;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::FaultKind;

use super::failovers::Failovers;
use super::pacing::{AFTER_TAKEOVER, REPEAT_TIME};
use crate::cluster::view::View;
use crate::config::time_scale::LONG_FAULT;

/// The state of these waits during one run.
pub(super) struct GroupHolds<'a> {
    view: &'a View,
    failovers: &'a Failovers,
    /// The last fault during which a group got a new leader, and when that was first seen.
    election: Cell<Option<(u32, u64)>>,
    /// The groups, each by its first node, for which a fault of a type has been held.
    done: RefCell<BTreeSet<(Node, FaultKind)>>,
}

impl<'a> GroupHolds<'a> {
    pub(super) fn new(view: &'a View, failovers: &'a Failovers) -> Self {
        Self {
            view,
            failovers,
            election: Cell::default(),
            done: RefCell::default(),
        }
    }

    /// Whether a fault at the leader of a group without clients must stay active; `None` for any other fault. It waits up to
    /// `limit` for a successor.
    pub(super) fn awaits_successor(&self, held: Held<'_>, now_ns: u64, limit: Duration) -> Option<bool> {
        let group = self.view.group_of(*held.nodes.first()?)?;
        if !held.event.removes_own_leader() || group.nodes.len() < 2 {
            return None;
        }
        let id = held.event.id;
        let has_successor = group.leaders().iter().any(|node| !held.nodes.contains(node));
        let known = self.election.get().filter(|(fault, _)| *fault == id);
        self.election.set(known.or(has_successor.then_some((id, now_ns))));
        let (since_ns, wait) = match self.election.get() {
            None if group.fails_over => (held.start_ns, limit),
            None => (held.start_ns, LONG_FAULT.min(limit)),
            // The other groups need some time to find the new leader.
            Some((_, at_ns)) => match self.failovers.others_acknowledged(&[], at_ns) {
                Some(false) => (at_ns, REPEAT_TIME),
                _ => (at_ns, 2 * AFTER_TAKEOVER),
            },
        };
        Some(Duration::from_nanos(now_ns - since_ns) < wait)
    }

    /// In a schedule with fixed times, the first fault of each type at the leader of a group waits for a successor.
    pub(super) fn awaits_first(&self, held: Held<'_>, now_ns: u64, limit: Duration) -> bool {
        let Some(group) = held.nodes.first().and_then(|node| self.view.group_of(*node)) else {
            return false;
        };
        let key = (group.nodes[0], held.event.variant.kind());
        if self.done.borrow().contains(&key) {
            return false;
        }
        let waits = self.awaits_successor(held, now_ns, limit);
        self.done
            .borrow_mut()
            .extend((waits == Some(false)).then_some(key));
        waits == Some(true)
    }
}
