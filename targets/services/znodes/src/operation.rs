//! The state machine's commands, queries and responses.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::Version;

use crate::changes::Change;
use crate::tree::Stat;

/// An expected version that matches any version of a node's data.
pub const ANY_VERSION: i32 = -1;

/// An update, which the protocol replicates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Starts a session, which expires after this period of inactivity.
    Begin {
        /// Milliseconds.
        timeout_ms: u32,
    },
    /// Records activity of a session.
    Touch(u64),
    /// Ends a session, and deletes its ephemeral nodes.
    Close(u64),
    /// The same, unless the session was active after this version. It is proposed by the node on whose clock the
    /// session has expired.
    Expire {
        /// The session.
        session: u64,
        /// The version of the session's last activity, as far as that node knew.
        heard: Version,
    },
    /// Steps of a session, which are executed atomically.
    Do {
        /// The session.
        session: u64,
        /// The time at the node that received them, in milliseconds since 1970.
        at_ms: u64,
        /// The steps, in order.
        steps: Vec<Step>,
    },
}

/// One step at a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Creates a node.
    Create(Create),
    /// Deletes a node without children.
    Delete {
        /// The node's path.
        path: String,
        /// The expected version of its data, or [`ANY_VERSION`].
        version: i32,
    },
    /// Replaces a node's data.
    Set {
        /// The node's path.
        path: String,
        /// The new data.
        data: Vec<u8>,
        /// The expected version of its data, or [`ANY_VERSION`].
        version: i32,
    },
    /// Fails unless the node has this version. It changes nothing.
    Check {
        /// The node's path.
        path: String,
        /// The expected version of its data, or [`ANY_VERSION`].
        version: i32,
    },
}

/// A node to create.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Create {
    /// Its path, without the sequence number.
    pub path: String,
    /// Its data.
    pub data: Vec<u8>,
    /// Whether it is deleted when the session ends.
    pub is_ephemeral: bool,
    /// Whether its path gets a sequence number that is unique among its siblings.
    pub is_sequential: bool,
}

/// A read-only request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// A node's metadata.
    Exists(String),
    /// A node's data and metadata.
    Data(String),
    /// The names of a node's children, and its metadata.
    Children(String),
    /// Several queries of the same state.
    All(Vec<Query>),
    /// The changes after a version.
    Changes(Version),
    /// Nothing but the version of the state.
    Nothing,
}

/// The response to a command or query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    /// The version of the state when it was done.
    pub zxid: Version,
    /// The result.
    pub output: Result<Output, Error>,
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Output {
    /// The operation succeeded, and has no result.
    Done,
    /// The session that was started or resumed.
    Session(u64),
    /// A node was created at this path.
    Created(String, Stat),
    /// A node's metadata.
    Stat(Stat),
    /// The data of a node.
    Data(Vec<u8>, Stat),
    /// The names of a node's children.
    Children(Vec<String>, Stat),
    /// The results of several operations. Either all steps succeed, or all fail and the one that caused the failure has
    /// its reason.
    All(Vec<Result<Output, Error>>),
    /// Changes, ascending.
    Changes(Vec<(Version, Change)>),
}

/// Why a request failed, numbered as in `KeeperException.Code`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[repr(i32)]
pub enum Error {
    /// The step precedes the one that failed.
    None = 0,
    /// The step follows the one that failed.
    NotTried = -2,
    /// The request cannot be decoded.
    Malformed = -5,
    /// The request is not supported.
    Unimplemented = -6,
    /// The path or another argument is invalid.
    BadArguments = -8,
    /// There is no such node.
    NoNode = -101,
    /// The node does not have the expected version.
    BadVersion = -103,
    /// An ephemeral node cannot have children.
    NoChildrenForEphemerals = -108,
    /// There is such a node already.
    NodeExists = -110,
    /// The node has children.
    NotEmpty = -111,
    /// The session has ended.
    SessionExpired = -112,
    /// Only the open ACL is supported.
    InvalidAcl = -114,
}

/// Implements the encoding of a type that the protocol carries as bytes.
macro_rules! travels {
    ($($what:ty),*) => {$(
        impl $what {
            /// Encodes the value.
            #[must_use]
            pub fn encode(&self) -> Vec<u8> {
                postcard::to_vec(self).expect("plain data always encodes into a vector")
            }

            /// Decodes a value, or returns `None` if the bytes are invalid.
            #[must_use]
            pub fn decode(bytes: &[u8]) -> Option<Self> {
                postcard::from_bytes(bytes).ok()
            }
        }
    )*};
}

travels!(Command, Query, Response);
