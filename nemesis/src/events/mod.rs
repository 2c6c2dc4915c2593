//! Delivers the events of a run to the trigger that waits for one.
//!
//! Disks report file operations, packet queues report messages, and the caller reports roles and acknowledgements. At most one
//! trigger is armed at a time. The file operation or the message that fires it is held until the conductor has injected the fault.

mod files;
mod logs;
mod messages;
mod pattern;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub use files::FileEvent;
pub(crate) use logs::LogFollower;
pub(crate) use messages::{Connections, Flow, Packet};
pub(crate) use pattern::matches_path;

use crate::faults::Effects;
use crate::node::Node;
use crate::schedule::{EventKind, Trigger};

/// The events of one run. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct Events(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    fired: Condvar,
    /// How many updates each node has executed for its clients.
    updates: Mutex<BTreeMap<Node, u64>>,
    /// These flags let frequent events avoid the lock.
    awaits_ack: AtomicBool,
    watches_files: AtomicBool,
    is_injecting: AtomicBool,
}

#[derive(Debug, Default)]
struct State {
    armed: Option<Armed>,
    fired: Option<Fired>,
    files: files::Files,
    holds: messages::Holds,
    effects: BTreeMap<u32, Effects>,
    /// The nodes that acknowledged updates before the first fault, and whether they are still being collected.
    servers: BTreeSet<Node>,
    collects_servers: bool,
    /// The members at that time.
    first_members: Vec<Node>,
    has_abandoned_schedule: bool,
}

/// A trigger with its nodes resolved.
#[derive(Debug)]
struct Armed {
    trigger: Trigger,
    nodes: Vec<Node>,
    peers: Vec<Node>,
    /// The matching events so far.
    seen: u64,
    /// The nodes that have acknowledged an update, if the trigger waits for each.
    acknowledged: BTreeSet<Node>,
}

/// The event that fired a trigger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fired {
    pub(crate) node: Node,
    /// The other end of a message, or else the other nodes that the trigger watched.
    pub(crate) peers: Vec<Node>,
    /// A clause is the conjunction, the node and the predicate: `after`, `synced x`.
    conjunction: &'static str,
    predicate: String,
}

impl Fired {
    /// The event as a clause of a sentence about `subject`.
    pub(crate) fn clause(&self, subject: &[Node]) -> String {
        let node = if subject == [self.node] {
            "it".to_owned()
        } else {
            self.node.to_string()
        };
        format!("{} {node} {}", self.conjunction, self.predicate)
    }
}

impl State {
    /// How many of these nodes must acknowledge an update. In some systems only the leader does, so another node may take
    /// the place of one that did.
    fn servers_among(&self, nodes: &[Node]) -> u64 {
        nodes
            .iter()
            .filter(|node| self.servers.contains(node))
            .count()
            .max(1) as u64
    }

    /// Whether a node may take the place of one that acknowledged updates. If all members did, a new one would hide their failure.
    fn may_substitute(&self, nodes: &[Node]) -> bool {
        let is_server = |node| self.servers.contains(node);
        !self.first_members.iter().all(is_server) || !nodes.iter().any(is_server)
    }

    /// Counts an event if it matches the armed trigger. Returns whether it is the one that fires it.
    fn counts(&mut self, event: EventKind, node: Node, matches: impl FnOnce(&Armed) -> bool) -> bool {
        let is_match = |armed: &&mut Armed| armed.trigger.event == event && armed.nodes.contains(&node);
        let Some(armed) = self.armed.as_mut().filter(is_match) else {
            return false;
        };
        armed.seen += u64::from(matches(armed));
        armed.seen >= armed.trigger.count.unwrap_or(1)
    }
}

impl Events {
    pub(crate) fn record_effects(&self, fault: u32, effects: Effects) {
        self.state().effects.insert(fault, effects);
    }

    /// Takes the effects of a fault, which are known when the conductor reports that it has stopped.
    #[must_use]
    pub fn take_effects(&self, fault: u32) -> Effects {
        self.state().effects.remove(&fault).unwrap_or_default()
    }

    pub(crate) fn abandon_schedule(&self) {
        self.state().has_abandoned_schedule = true;
    }

    /// Whether the conductor has skipped the remaining faults, because a trigger with `each` did not fire.
    #[must_use]
    pub fn has_abandoned_schedule(&self) -> bool {
        self.state().has_abandoned_schedule
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set_armed(&self, state: &mut State, armed: Option<Armed>) {
        let event = armed.as_ref().map(|armed| armed.trigger.event);
        let watches_files = state.files.is_recording() || event.is_some_and(EventKind::is_file);
        self.0.awaits_ack.store(
            state.collects_servers || event == Some(EventKind::Ack),
            Ordering::Relaxed,
        );
        self.0.watches_files.store(watches_files, Ordering::Relaxed);
        state.armed = armed;
    }

    fn fire(&self, state: &mut State, node: Node, conjunction: &'static str, predicate: String) {
        let mut peers = match state.holds.triggering {
            Some(flow) => vec![flow.from, flow.to],
            None => state.armed.take().map_or_else(Vec::new, |armed| armed.nodes),
        };
        peers.retain(|peer| *peer != node);
        self.set_armed(state, None);
        state.fired = Some(Fired {
            node,
            peers,
            conjunction,
            predicate,
        });
        self.0.fired.notify_all();
    }

    /// Counts the events of `trigger` at `nodes` from now on; for messages, those exchanged with `peers`.
    pub(crate) fn arm(&self, trigger: &Trigger, nodes: Vec<Node>, peers: Vec<Node>) {
        let (mut state, mut trigger) = (self.state(), trigger.clone());
        if trigger.awaits_each() {
            trigger.count = Some(state.servers_among(&nodes));
        }
        state.files.forget_last();
        self.set_armed(
            &mut state,
            Some(Armed {
                trigger,
                nodes,
                peers,
                seen: 0,
                acknowledged: BTreeSet::new(),
            }),
        );
    }

    /// Stops waiting for the nodes that have left the cluster, if the armed trigger waits for each.
    pub(crate) fn await_only(&self, members: &[Node]) {
        let mut state = self.state();
        if let Some(mut armed) = state.armed.take_if(|armed| armed.trigger.awaits_each()) {
            let is_new = |node: &Node| !state.first_members.contains(node) && !state.servers.contains(node);
            armed.nodes.retain(|node| members.contains(node) || is_new(node));
            armed.acknowledged.retain(|node| armed.nodes.contains(node));
            armed.seen = armed.acknowledged.len() as u64;
            armed.trigger.count = Some(state.servers_among(&armed.nodes));
            state.armed = Some(armed);
        }
    }

    /// Waits for the armed trigger, but no longer than `limit`.
    pub(crate) fn wait(&self, limit: Duration) -> Option<Fired> {
        let waited = self
            .0
            .fired
            .wait_timeout_while(self.state(), limit, |state| state.fired.is_none());
        waited.unwrap_or_else(PoisonError::into_inner).0.fired.take()
    }

    /// Disarms the trigger. Returns its event if it has just fired, or else the number of matching events.
    pub(crate) fn disarm(&self) -> Result<Fired, u64> {
        let mut state = self.state();
        let seen = state.armed.as_ref().map_or(0, |armed| armed.seen);
        self.set_armed(&mut state, None);
        state.fired.take().ok_or(seen)
    }

    /// Lets the operation that fired the trigger continue. Returns `false` if it had already been held for too long.
    pub(crate) fn release(&self) -> bool {
        let mut state = self.state();
        state.holds.release_trigger();
        state.files.release()
    }

    /// Records which nodes acknowledge updates until a fault is injected, unless that is known.
    pub(crate) fn collect_servers(&self, members: Vec<Node>) {
        let mut state = self.state();
        state.collects_servers = state.servers.is_empty();
        if state.collects_servers {
            state.first_members = members;
        }
        self.0
            .awaits_ack
            .fetch_or(state.collects_servers, Ordering::Relaxed);
    }

    pub(crate) fn set_injecting(&self, is_injecting: bool) {
        self.state().collects_servers = false;
        self.0.is_injecting.store(is_injecting, Ordering::SeqCst);
    }

    /// Whether the armed trigger waits for something that may take many writes.
    #[must_use]
    pub fn needs_writes(&self) -> bool {
        const MANY: u64 = 100;
        self.state().armed.as_ref().is_some_and(|Armed { trigger, .. }| {
            trigger.event.is_file()
                || trigger.event == EventKind::Ack && trigger.count >= Some(MANY) && !trigger.awaits_each()
        })
    }

    /// Whether a fault is being injected. It may already be in effect, but its nodes have not been reported yet.
    #[must_use]
    pub fn is_injecting(&self) -> bool {
        self.0.is_injecting.load(Ordering::SeqCst)
    }

    /// Reports that a node has a new role, or a new term.
    pub fn role(&self, node: Node, role: &str) {
        let mut state = self.state();
        if state.counts(EventKind::Role, node, |armed| {
            armed.trigger.role.as_ref().is_none_or(|it| it == role)
        }) {
            self.fire(&mut state, node, "when", format!("became {role}"));
        }
    }

    /// Counts a successful update whose request `node` is known to have received.
    pub fn count_update(&self, node: Node) {
        let mut updates = self.0.updates.lock().unwrap_or_else(PoisonError::into_inner);
        *updates.entry(node).or_default() += 1;
    }

    pub(crate) fn updates(&self, node: Node) -> u64 {
        let updates = self.0.updates.lock().unwrap_or_else(PoisonError::into_inner);
        updates.get(&node).copied().unwrap_or(0)
    }

    /// Reports that a client of `node` has received the acknowledgement of an update.
    pub fn acknowledged(&self, node: Node) {
        if !self.0.awaits_ack.load(Ordering::Relaxed) {
            return;
        }
        let mut state = self.state();
        if state.collects_servers {
            state.servers.insert(node);
        }
        let is_awaited = state.servers.contains(&node)
            || state
                .armed
                .as_ref()
                .is_some_and(|it| state.may_substitute(&it.nodes));
        let each = state.armed.as_mut().filter(|armed| armed.trigger.awaits_each());
        let is_new = each.is_none_or(|armed| is_awaited && armed.acknowledged.insert(node));
        if state.counts(EventKind::Ack, node, |_| is_new) {
            self.fire(&mut state, node, "after", "acknowledged an update".to_owned());
        }
    }

    fn logged(&self, node: Node, line: &[u8]) {
        let mut state = self.state();
        let text = state.armed.as_ref().and_then(|armed| armed.trigger.text.clone());
        if let Some(text) = text
            && state.counts(EventKind::Log, node, |_| pattern::matches_line(&text, line))
        {
            self.fire(&mut state, node, "after", format!("logged `{text}`"));
        }
    }
}

#[cfg(test)]
mod tests;
