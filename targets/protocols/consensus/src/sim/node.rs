//! The state of one simulated node: its core, state machine, disk, clock and connected clients.

use std::collections::{BTreeMap, VecDeque};

use crate::sim::clock::Clock;
use crate::sim::disk::Disk;
use crate::{Incarnation, NodeId, Outgoing, Protocol, StateMachine, Traitor};

pub(super) struct Node<P: Protocol, S> {
    pub(super) id: NodeId,
    pub(super) clock: Clock,
    pub(super) disk: Disk<P::Record>,
    /// The current or most recent incarnation.
    pub(super) incarnation: Incarnation,
    /// `None` while the node is down.
    pub(super) process: Option<Process<P, S>>,
    /// The node is paused until this time.
    pub(super) paused_until_us: u64,
    /// The node is Byzantine until this time.
    pub(super) byzantine_until_us: u64,
    pub(super) traitor: Traitor<P::Message>,
}

/// The volatile state, which a crash destroys.
pub(super) struct Process<P: Protocol, S> {
    pub(super) core: P,
    pub(super) machine: S,
    /// Messages that are waiting for a disk sync, by position.
    pub(super) held: VecDeque<(u64, Vec<Outgoing<P::Message>>)>,
    /// All records up to this position are durable.
    pub(super) persisted: u64,
    /// The client threads that are waiting for a response, by request sequence number.
    pub(super) pending: BTreeMap<u64, usize>,
    pub(super) requests: u64,
    /// The virtual time of the earliest wake-up in the queue.
    pub(super) wake_at_us: u64,
    /// The term of the core's promise when it was last inspected, or `u64::MAX` before the first inspection.
    pub(super) promised: u64,
}

impl<P: Protocol, S: StateMachine + Clone> Node<P, S> {
    pub(super) fn new(id: NodeId, clock: Clock) -> Self {
        Self {
            id,
            clock,
            disk: Disk::new(),
            incarnation: Incarnation(0),
            process: None,
            paused_until_us: 0,
            byzantine_until_us: 0,
            traitor: Traitor::new(id.0.into()),
        }
    }
}
