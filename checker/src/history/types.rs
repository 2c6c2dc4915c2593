//! The types of a register history. An [`Op`] is a whole operation: an invocation with its completion, if any.

use std::fmt;

use super::Event;

/// The key of a register. By locality, each key can be checked separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(pub u64);

/// The value of a register. `None` in `Option<Value>` is nil: the register was never written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Value(pub i64);

/// A logical client, which has at most one open operation. After an indeterminate operation, the process is retired
/// and its thread continues as `process + concurrency`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProcessId(pub u64);

/// The index of an operation among the invocations of its history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OpIndex(pub u32);

/// The position of a write in the system's own order, such as a Raft index or a zxid. 0 means "never written".
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version(pub u64);

/// An index into [`History::read_modes`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReadModeId(pub u8);

/// An index into [`History::nodes`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeName(pub u16);

/// A request to a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// Read the value.
    Read,
    /// Store `value`.
    Write {
        /// The value to store.
        value: Value,
    },
    /// Store `to` if the register holds `from`.
    Cas {
        /// The value expected.
        from: Value,
        /// The value to store.
        to: Value,
    },
}

/// The outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Outcome {
    /// It took effect at some point of its interval.
    Ok,
    /// It definitely had no effect. A failed cas that reports the value it found counts as a read.
    Fail,
    /// Indeterminate: it may have taken effect, may do so later, or never. Its interval has no end.
    Info,
}

/// One operation with its interval. Times are nanoseconds on the recorder's single monotonic clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Op {
    /// The client process.
    pub process: ProcessId,
    /// The register.
    pub key: Key,
    /// The request.
    pub action: Action,
    /// The outcome.
    pub outcome: Outcome,
    /// The invocation time, which is before the request was sent.
    pub invoked_ns: u64,
    /// The completion time, which is after the response arrived. For `Info`, it is when the client gave up, and
    /// bounds nothing. `None` if no completion was recorded.
    pub completed_ns: Option<u64>,
    /// The observed value of a successful read, or of a failed cas that reported one. The inner `None` is nil.
    pub observed: Option<Option<Value>>,
    /// The version that it wrote or observed, if the system reported one.
    pub version: Option<Version>,
    /// The read mode of its process. It is set on writes too.
    pub read_mode: Option<ReadModeId>,
    /// The node that the client is connected to.
    pub node: Option<NodeName>,
    /// The node that served the op, which differs from `node` when it was forwarded.
    pub served_by: Option<NodeName>,
    /// The term (Raft) or epoch (ZAB) that the serving node was in.
    pub term: Option<u64>,
    /// The error code of the response, as defined by the client protocol.
    pub error: Option<u16>,
}

/// A register history, with its operations in order of invocation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The operations.
    pub ops: Vec<Op>,
    /// If this is part of another history, the index of each operation there. Otherwise it is empty.
    pub origin: Vec<OpIndex>,
    /// The names of the read modes, indexed by [`Op::read_mode`].
    pub read_modes: Vec<String>,
    /// The names of the nodes, indexed by [`Op::node`].
    pub nodes: Vec<String>,
    /// Whether the times are only event numbers, which give an order but no durations.
    pub is_untimed: bool,
}

pub(crate) use splitbrain_search::time::sane_interval;

impl Op {
    /// The open operation of an invocation event.
    pub(crate) fn invoked(
        event: &Event,
        invoked_ns: u64,
        read_mode: Option<ReadModeId>,
        node: Option<NodeName>,
    ) -> Self {
        Self {
            process: event.process,
            key: event.key,
            action: event.action,
            outcome: Outcome::Info,
            invoked_ns,
            completed_ns: None,
            observed: None,
            version: None,
            read_mode,
            node,
            served_by: None,
            term: None,
            error: None,
        }
    }

    /// The end of its interval: the completion time, or `u64::MAX` if it is indeterminate.
    #[must_use]
    pub fn end_ns(&self) -> u64 {
        match self.outcome {
            Outcome::Info => u64::MAX,
            Outcome::Ok | Outcome::Fail => self.completed_ns.unwrap_or(u64::MAX),
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read => f.write_str("read"),
            Self::Write { value } => write!(f, "write {value}"),
            Self::Cas { from, to } => write!(f, "cas {from} -> {to}"),
        }
    }
}

impl fmt::Display for OpIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for ProcessId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}
