//! What can be asked of the state machine, and what it answers.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::Version;

use crate::changes::Change;
use crate::tree::Stat;

/// Every version of a node's data, where one is asked for.
pub const ANY_VERSION: i32 = -1;

/// What changes something. It goes through the protocol.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Begins a session, which ends when nothing is heard of it for so long.
    Begin {
        /// Milliseconds.
        timeout_ms: u32,
    },
    /// Something was heard of a session.
    Touch(u64),
    /// Ends a session, and deletes its ephemeral nodes.
    Close(u64),
    /// The same, unless something was heard of it after this version: of the node whose clock says that its time is over.
    Expire {
        /// The session.
        session: u64,
        /// When something was last heard of it, as far as that node knew.
        heard: Version,
    },
    /// Steps of a session: all happen, or none.
    Do {
        /// Whose.
        session: u64,
        /// What the clock showed at the node that took them, milliseconds since 1970.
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
        /// Of which version its data must be, or [`ANY_VERSION`].
        version: i32,
    },
    /// Replaces a node's data.
    Set {
        /// Which.
        path: String,
        /// What it holds from now on.
        data: Vec<u8>,
        /// Of which version its data must be, or [`ANY_VERSION`].
        version: i32,
    },
    /// Changes nothing, and fails where the node is not of this version.
    Check {
        /// Which.
        path: String,
        /// Of which version its data must be, or [`ANY_VERSION`].
        version: i32,
    },
}

/// A node to make.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Create {
    /// Its path; of a sequential one, without its number.
    pub path: String,
    /// What it holds.
    pub data: Vec<u8>,
    /// Whether it goes when the session ends.
    pub is_ephemeral: bool,
    /// Whether a number is put behind its path that no other child of the same node gets.
    pub is_sequential: bool,
}

/// What only reads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// What is known of a node beside its data.
    Exists(String),
    /// Its data, and the same.
    Data(String),
    /// The names of its children, and the same.
    Children(String),
    /// Several at one moment.
    All(Vec<Query>),
    /// What has changed after a version.
    Changes(Version),
    /// Nothing but the version of the state.
    Nothing,
}

/// What a command or query came to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The version of the state when it was done.
    pub zxid: Version,
    /// What it brought.
    pub told: Result<Told, Error>,
}

/// What something brought.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Told {
    /// Nothing more than that it is done.
    Done,
    /// The session that began, or goes on.
    Session(u64),
    /// A node was made at this path.
    Created(String, Stat),
    /// What is known of a node.
    Stat(Stat),
    /// The data of a node.
    Data(Vec<u8>, Stat),
    /// The names of a node's children.
    Children(Vec<String>, Stat),
    /// What several brought. Of steps all are there, or every one has failed: the one to blame with its reason.
    All(Vec<Result<Told, Error>>),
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
    /// What was sent cannot be understood.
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

/// What travels through a protocol as bytes.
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

travels!(Command, Query, Answer);
