//! The events that a recorder logs. An invocation and its completion form an [`Op`].
//!
//! [`Op`]: super::Op

use serde::{Deserialize, Serialize};

use super::{Action, Key, NodeName, ProcessId, ReadModeId, Value, Version};

/// The header of a history: its data model, and the names that its events refer to by ID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The data type of each key.
    pub model: DataModel,
    /// The names of the nodes, indexed by [`NodeName`].
    #[serde(default)]
    pub nodes: Vec<String>,
    /// The names of the read modes, indexed by [`ReadModeId`].
    #[serde(default)]
    pub read_modes: Vec<String>,
}

/// The data type that the ops of a history act on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DataModel {
    /// Read and write.
    Register,
    /// Read, write, and compare-and-set.
    #[default]
    CasRegister,
}

impl DataModel {
    /// Its name in files and on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Register => "register",
            Self::CasRegister => "cas-register",
        }
    }
}

/// One event. Times are nanoseconds on the recorder's single monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event {
    /// When it was recorded: before the request was sent, or after the response arrived.
    pub time_ns: u64,
    /// The client process, which has at most one open operation.
    pub process: ProcessId,
    /// The register.
    pub key: Key,
    /// The request, in both the invocation and the completion.
    pub action: Action,
    /// The type of the event.
    pub kind: EventKind,
}

/// The type of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// The operation begins.
    Invoke {
        /// The read mode of the process, if the system has several.
        read_mode: Option<ReadModeId>,
        /// The node that the client is connected to.
        node: Option<NodeName>,
    },
    /// The operation took effect. A read must include its value.
    Ok(CompletionDetails),
    /// The operation definitely had no effect.
    Fail(CompletionDetails),
    /// The outcome is indeterminate. The process must not be used again.
    Info(CompletionDetails),
}

/// The details of a completion.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CompletionDetails {
    /// What an ok read returned, or the value that a failed cas found; the inner `None` is nil.
    pub observed: Option<Option<Value>>,
    /// The version of the write, or of the value observed.
    pub version: Option<Version>,
    /// The node that served the op.
    pub served_by: Option<NodeName>,
    /// The term or epoch of that node.
    pub term: Option<u64>,
    /// The error code.
    pub error: Option<u16>,
}
