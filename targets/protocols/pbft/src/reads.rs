//! The ways to read.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// How a read is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadMode {
    /// The read gets a sequence number, like a write. Linearizable, whoever lies.
    Log,
    /// All nodes are asked at once, and all but f must answer alike; else it is ordered after all. Linearizable while nobody
    /// lies, where no value comes back: nodes in different states may answer alike.
    ReadOnly,
    /// The node answers from its own state, and asks nobody: a prefix of the order, arbitrarily old.
    Local,
}

impl ReadMode {
    /// All modes with their names.
    pub const ALL: [(Self, &'static str); 3] = [
        (Self::Log, "log"),
        (Self::ReadOnly, "read-only"),
        (Self::Local, "local"),
    ];
}

impl FromStr for ReadMode {
    type Err = UnknownReadMode;

    fn from_str(name: &str) -> Result<Self, UnknownReadMode> {
        let known = Self::ALL.iter().find(|(_, known)| *known == name);
        known
            .map(|(mode, _)| *mode)
            .ok_or_else(|| UnknownReadMode(name.into()))
    }
}

/// There is no read mode of that name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown pbft read mode `{0}`; known: log, read-only, local")]
pub struct UnknownReadMode(pub String);
