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
    /// Steps of a session: all happen, or none.
    Do {
        /// Whose.
        session: u64,
        /// The time at the node that received them, in milliseconds since 1970.
        at_ms: u64,
        /// In their order.
        steps: Vec<Step>,
    },
}

/// One step at a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Makes a node.
    Create(Create),
    /// Deletes a node without children.
    Delete {
        /// Which.
        path: String,
        /// The expected version of its data, or [`ANY_VERSION`].
        version: i32,
    },
    /// Replaces a node's data.
    Set {
        /// Which.
        path: String,
        /// The new data.
        data: Vec<u8>,
        /// The expected version of its data, or [`ANY_VERSION`].
        version: i32,
    },
    /// Changes nothing, and fails where the node is not of this version.
    Check {
        /// Which.
        path: String,
        /// The expected version of its data, or [`ANY_VERSION`].
        version: i32,
    },
}

/// A node to make.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Create {
    /// Its path; of a sequential one, without its number.
    pub path: String,
    /// Its data.
    pub data: Vec<u8>,
    /// Whether it goes when the session ends.
    pub is_ephemeral: bool,
    /// Whether a number is put behind its path that no other child of the same node gets.
    pub is_sequential: bool,
}

/// A read-only request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// A node's metadata.
    Exists(String),
    /// Its data, and the same.
    Data(String),
    /// The names of its children, and the same.
    Children(String),
    /// Several at one moment.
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
    /// Nothing more than that it is done.
    Done,
    /// The session that was started or resumed.
    Session(u64),
    /// A node was made at this path.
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

/// Why nothing was done, by the numbers in `KeeperException.Code`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[repr(i32)]
pub enum Error {
    /// A step before the one to blame.
    None = 0,
    /// A step behind the one to blame.
    NotTried = -2,
    /// The request cannot be decoded.
    Malformed = -5,
    /// It is not done here.
    Unimplemented = -6,
    /// There can be no such node.
    BadArguments = -8,
    /// There is no such node.
    NoNode = -101,
    /// Its data is of another version.
    BadVersion = -103,
    /// An ephemeral node has no children.
    NoChildrenForEphemerals = -108,
    /// There is such a node already.
    NodeExists = -110,
    /// The node has children.
    NotEmpty = -111,
    /// The session has ended.
    SessionExpired = -112,
    /// Only nodes that are open to all are made here.
    InvalidAcl = -114,
}

/// Implements the encoding of a type that the protocol carries as bytes.
macro_rules! travels {
    ($($what:ty),*) => {$(
        impl $what {
            /// As bytes.
            #[must_use]
            pub fn encode(&self) -> Vec<u8> {
                postcard::to_stdvec(self).expect("plain data always encodes into a vector")
            }

            /// From bytes; `None` where they are something else.
            #[must_use]
            pub fn decode(bytes: &[u8]) -> Option<Self> {
                postcard::from_bytes(bytes).ok()
            }
        }
    )*};
}

travels!(Command, Query, Response);
