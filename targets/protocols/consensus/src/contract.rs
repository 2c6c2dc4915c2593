//! The traits that cores and state machines implement, and a core's output.
//!
//! The host (the node process or the simulator) has five obligations:
//! 1. It reads the clock *after* receiving an input, and calls `tick(now)` *before* passing the input to the
//!    core. A response, such as a lease read, is then never based on a time before its request arrived.
//! 2. After each input or batch of inputs, it calls `ready()` and executes the result before the next one.
//! 3. It persists records in `position` order. It sends a message in `messages_after` only when all records
//!    up to that `Ready`'s `position` are persisted (and synced, if `sync` is set).
//! 4. It calls `persisted(position)` once those records are persisted, and never earlier.
//! 5. It executes effects sequentially, in order, against one state machine.

use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::traitor::Forgery;
use crate::{Incarnation, Members, NodeId, Refusal, RequestId, Status, Time, Version};

/// A core's identity and initial configuration.
#[derive(Clone, Debug)]
pub struct Setup<O> {
    /// This node's ID.
    pub id: NodeId,
    /// The voting members of a new cluster. A persisted configuration takes precedence.
    pub members: Vec<NodeId>,
    /// The non-voting members of a new cluster, if the protocol has any. A node in neither list joins only
    /// through a membership change.
    pub observers: Vec<NodeId>,
    /// The node's incarnation, which is greater than all earlier ones.
    pub incarnation: Incarnation,
    /// The seed for the core's random number generator.
    pub seed: u64,
    /// Protocol-specific options, including the enabled mutant.
    pub options: O,
}

/// A message with its destination.
pub type Outgoing<M> = (NodeId, M);

/// The actions that a core requests from its host. The parts are independent, except as ordered by
/// `position`.
#[derive(Clone, Debug)]
pub struct Ready<M, R> {
    /// Messages that can be sent immediately.
    pub messages: Vec<Outgoing<M>>,
    /// Records to append to the write-ahead log.
    pub records: Vec<R>,
    /// If set, `records` atomically replace the entire write-ahead log instead of being appended.
    pub replace_log: bool,
    /// Whether the records must be synced to disk before the host calls `persisted`.
    pub sync: bool,
    /// Messages that must not be sent until everything up to `position` is persisted.
    pub messages_after: Vec<Outgoing<M>>,
    /// The number of outputs with records in this incarnation, so an output without records leaves it
    /// unchanged. The host passes it to `persisted`.
    pub position: u64,
    /// Actions on the state machine and responses to clients, in order.
    pub effects: Vec<Effect>,
}

/// An action on the state machine, or a response to a local client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Replace the entire state with a snapshot.
    Restore {
        /// The output of [`StateMachine::snapshot`], on this node or another.
        snapshot: Vec<u8>,
        /// The snapshot's version.
        version: Version,
    },
    /// Apply a command. If `origin` is a request of this incarnation, the result is the response to that
    /// client.
    Apply {
        /// The command's position in the total order.
        version: Version,
        /// The originating client request.
        origin: Option<RequestId>,
        /// The command, as encoded by the state machine.
        command: Vec<u8>,
    },
    /// Query the current state. The result goes to the client if `id` is a local request, and otherwise to
    /// [`Protocol::read_result`].
    Read {
        /// The request.
        id: RequestId,
        /// The query, as encoded by the state machine.
        query: Vec<u8>,
    },
    /// Respond to a local client with a result that the core already has, from another node or from its own
    /// data.
    Respond {
        /// The request, which always belongs to this incarnation.
        id: RequestId,
        /// The result, in the state machine's encoding.
        result: Vec<u8>,
        /// The node that served the request.
        served_by: NodeId,
        /// That node's term or epoch.
        term: u64,
    },
    /// Fail a local client's request.
    Refuse {
        /// The request, which always belongs to this incarnation.
        id: RequestId,
        /// The reason.
        refusal: Refusal,
    },
    /// Take a snapshot of the current state and pass it to [`Protocol::snapshot_taken`].
    TakeSnapshot {
        /// The version of the current state.
        version: Version,
    },
}

impl<M, R> Ready<M, R> {
    /// An output with no actions.
    #[must_use]
    pub fn empty(position: u64) -> Self {
        Self {
            messages: Vec::new(),
            records: Vec::new(),
            replace_log: false,
            sync: false,
            messages_after: Vec::new(),
            position,
            effects: Vec::new(),
        }
    }

    /// Whether there is nothing to do.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.messages.is_empty()
            && self.records.is_empty()
            && self.messages_after.is_empty()
            && self.effects.is_empty()
    }
}

/// The core of a replication protocol. It performs no I/O.
pub trait Protocol: Sized {
    /// A message between nodes.
    type Message: Clone + Debug + Serialize + DeserializeOwned + Send + 'static;
    /// A record in the write-ahead log.
    type Record: Clone + Debug + Serialize + DeserializeOwned + Send + 'static;
    /// The supported read modes.
    type ReadMode: Copy + Debug + PartialEq + Send + 'static;
    /// Timeouts, limits and the enabled mutant.
    type Options: Clone + Debug;

    /// Whether the host passes the result of every command and read that has a request ID to
    /// [`Protocol::read_result`], instead of responding to the client. This is for protocols that cannot
    /// trust a single node's result.
    const TAKES_RESULTS: bool = false;
    /// Whether commands are applied in version order. If not, independent commands may be applied in any
    /// order, but a snapshot still contains exactly the commands up to its version.
    const APPLIES_IN_ORDER: bool = true;

    /// Starts an incarnation. `records` are those that earlier incarnations persisted, oldest first, and are
    /// empty for a new node. The first `ready` returns the effects that rebuild the state machine.
    fn start(setup: Setup<Self::Options>, records: Vec<Self::Record>, now: Time) -> Self;

    /// Advances the clock to `now`, which is monotonic.
    fn tick(&mut self, now: Time);

    /// The time by which the host must call `tick` if there is no other input.
    fn deadline(&self) -> Time;

    /// Handles a message. It may be delayed, duplicated or reordered, but `from` is authentic.
    fn receive(&mut self, from: NodeId, message: Self::Message);

    /// Whether this node can now serve a client that has seen `last_seen`. A protocol that guarantees
    /// monotonic reads per session returns false while this node is behind that version, or is not serving
    /// clients.
    fn admits(&self, last_seen: Version) -> bool {
        let _ = last_seen;
        true
    }

    /// Handles a write from a local client. `id.node` is this node, and `id.seq` increases.
    fn propose(&mut self, id: RequestId, command: Vec<u8>);

    /// Handles a read from a local client.
    fn read(&mut self, id: RequestId, mode: Self::ReadMode, query: Vec<u8>);

    /// Receives the result of an [`Effect::Read`] whose `id` belongs to another node, or every result if
    /// [`Self::TAKES_RESULTS`] is set.
    fn read_result(&mut self, id: RequestId, result: Vec<u8>);

    /// Reports that all records up to `position` are persisted.
    fn persisted(&mut self, position: u64);

    /// Receives the snapshot that [`Effect::TakeSnapshot`] requested.
    fn snapshot_taken(&mut self, version: Version, snapshot: Vec<u8>);

    /// Requests a membership change. `members` lists the voters, and also the observers if the protocol has
    /// any. Returns whether the change was accepted or is already in effect. Only a leader with no other
    /// change in progress accepts one.
    fn change_members(&mut self, members: Vec<NodeId>) -> bool;

    /// This node's view of the cluster membership.
    fn members(&self) -> Members;

    /// Requests a leadership transfer to `to`. Returns whether it was accepted.
    fn transfer_leadership(&mut self, to: NodeId) -> bool;

    /// Returns the output for the inputs so far.
    fn ready(&mut self) -> Ready<Self::Message, Self::Record>;

    /// This node's status.
    fn status(&self) -> Status;

    /// Whether nothing is applied beyond the version that [`status`](Self::status) reports. If so, nodes that
    /// report the same version have the same state.
    fn is_applied_contiguously(&self) -> bool {
        true
    }

    /// How long the oldest in-doubt transaction has held its locks in this incarnation, in microseconds, or 0
    /// if there is none. `None` for protocols without locks.
    fn in_doubt_us(&self) -> Option<u64> {
        None
    }

    /// Called on a Byzantine node before it sends `message` to `to`. Returns what to send instead. Must not
    /// change the node's own protocol state.
    fn forge(&mut self, to: NodeId, message: &Self::Message) -> Forgery<Self::Message> {
        let _ = (to, message);
        Forgery::Any
    }

    /// Parses the name of a read mode.
    fn read_mode(name: &str) -> Option<Self::ReadMode>;
}

/// A deterministic state machine: the replicated service.
pub trait StateMachine {
    /// Applies a command at `version` and returns its encoded result. A command that cannot be decoded
    /// returns an error result and changes nothing.
    fn apply(&mut self, version: Version, command: &[u8]) -> Vec<u8>;
    /// Evaluates a query against the current state.
    fn query(&self, query: &[u8]) -> Vec<u8>;
    /// Encodes the entire state.
    fn snapshot(&self) -> Vec<u8>;
    /// Replaces the entire state with a snapshot.
    ///
    /// # Errors
    /// If the bytes are not a snapshot of this service.
    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String>;
}
