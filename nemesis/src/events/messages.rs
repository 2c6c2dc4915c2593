//! Messages as events, and the rules by which their packets are held.

use std::os::unix::net::UnixDatagram;
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::{Armed, Events};
use crate::node::Node;
use crate::schedule::EventKind;

/// The owner of the rule that holds the message which fired the trigger. Other rules belong to faults.
const TRIGGER: u32 = u32::MAX;

/// One direction of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Flow {
    pub(crate) from: Node,
    pub(crate) to: Node,
    /// The sender's port and the receiver's.
    pub(crate) ports: (u16, u16),
}

/// A packet that can be held.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Packet {
    /// The first packet of a message, and for how long the sender had sent the receiver no message.
    Message { bytes: u64, idle: Duration },
    /// A later packet of a message, a retransmission, or one that opens or closes a connection.
    Other,
    /// A probe of the harness. It stands for every connection of its link.
    Probe,
}

/// The connections of a link that a rule applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Connections {
    All,
    /// The one that carries the next message.
    Next,
    One((u16, u16)),
}

#[derive(Debug)]
struct Rule {
    owner: u32,
    /// Senders and receivers.
    links: Vec<(Node, Node)>,
    connections: Connections,
    packets: u64,
    probes: u64,
}

impl Rule {
    fn applies(&self, flow: Flow, packet: Packet) -> bool {
        let on_connection = match self.connections {
            _ if packet == Packet::Probe => self.owner != TRIGGER,
            Connections::All => true,
            Connections::Next => false,
            Connections::One(ports) => ports == flow.ports,
        };
        on_connection && self.links.contains(&(flow.from, flow.to))
    }
}

#[derive(Debug, Default)]
pub(super) struct Holds {
    rules: Vec<Rule>,
    /// Each is sent a datagram when a rule has been removed.
    queues: Vec<Weak<UnixDatagram>>,
    /// The flow of the message that fired the trigger, while it is held.
    pub(super) triggering: Option<Flow>,
}

impl Holds {
    fn add(&mut self, owner: u32, links: Vec<(Node, Node)>, connections: Connections) {
        self.rules.push(Rule {
            owner,
            links,
            connections,
            packets: 0,
            probes: 0,
        });
    }

    fn remove(&mut self, owner: u32) {
        self.rules.retain(|rule| rule.owner != owner);
        for queue in self.queues.iter().filter_map(Weak::upgrade) {
            // If the socket is full, its reader will wake up anyway.
            let _ = queue.send(&[0]);
        }
    }

    pub(super) fn release_trigger(&mut self) {
        if self.triggering.take().is_some() {
            self.remove(TRIGGER);
        }
    }
}

impl Armed {
    fn matches_message(&self, peer: Node, flow: Flow, bytes: u64, idle: Duration) -> bool {
        let (trigger, (from, to)) = (&self.trigger, flow.ports);
        self.peers.contains(&peer)
            && (trigger.min_bytes.unwrap_or(0)..=trigger.max_bytes.unwrap_or(u64::MAX)).contains(&bytes)
            && idle >= Duration::from_millis(trigger.idle_ms.unwrap_or(0))
            && trigger
                .port
                .is_none_or(|port| port == u64::from(from) || port == u64::from(to))
    }
}

impl Events {
    /// Reports a packet that is about to arrive. Returns whether to hold it.
    pub(crate) fn packet(&self, flow: Flow, packet: Packet) -> bool {
        let mut state = self.state();
        let Flow { from, to, ports } = flow;
        if let Packet::Message { bytes, idle } = packet {
            let fired = if state.counts(EventKind::Send, from, |armed| {
                armed.matches_message(to, flow, bytes, idle)
            }) {
                Some((from, "after", format!("sent a message of {bytes} bytes to {to}")))
            } else if state.counts(EventKind::Receive, to, |armed| {
                armed.matches_message(from, flow, bytes, idle)
            }) {
                Some((
                    to,
                    "before",
                    format!("received a message of {bytes} bytes from {from}"),
                ))
            } else {
                None
            };
            if let Some((node, conjunction, predicate)) = fired {
                state
                    .holds
                    .add(TRIGGER, vec![(from, to)], Connections::One(ports));
                state.holds.triggering = Some(flow);
                self.fire(&mut state, node, conjunction, predicate);
            }
            let is_next =
                |rule: &&mut Rule| rule.connections == Connections::Next && rule.links.contains(&(from, to));
            state
                .holds
                .rules
                .iter_mut()
                .filter(is_next)
                .for_each(|rule| rule.connections = Connections::One(ports));
        }
        let mut is_held = false;
        for rule in state
            .holds
            .rules
            .iter_mut()
            .filter(|rule| rule.applies(flow, packet))
        {
            *(if packet == Packet::Probe {
                &mut rule.probes
            } else {
                &mut rule.packets
            }) += 1;
            is_held = true;
        }
        is_held
    }

    /// Whether a rule still holds a packet that was reported earlier.
    pub(crate) fn holds(&self, flow: Flow, packet: Packet) -> bool {
        self.state()
            .holds
            .rules
            .iter()
            .any(|rule| rule.applies(flow, packet))
    }

    /// Sends a datagram to this non-blocking socket whenever held packets may have been released.
    pub(crate) fn notify_of_releases(&self, socket: &Arc<UnixDatagram>) {
        let queues = &mut self.state().holds.queues;
        queues.retain(|queue| queue.strong_count() > 0);
        queues.push(Arc::downgrade(socket));
    }

    /// The flow of the message that fired the trigger, while it is held.
    pub(crate) fn triggering_flow(&self) -> Option<Flow> {
        self.state().holds.triggering
    }

    /// Holds the packets on these links for a fault.
    pub(crate) fn hold(&self, fault: u32, links: Vec<(Node, Node)>, connections: Connections) {
        self.state().holds.add(fault, links, connections);
    }

    /// How many packets of the nodes and how many probes have come under the rule of a fault.
    pub(crate) fn held_by(&self, fault: u32) -> (u64, u64) {
        let state = self.state();
        let rule = state.holds.rules.iter().find(|rule| rule.owner == fault);
        rule.map_or((0, 0), |rule| (rule.packets, rule.probes))
    }

    /// Removes the rule of a fault.
    pub(crate) fn deliver(&self, fault: u32) {
        self.state().holds.remove(fault);
    }
}
