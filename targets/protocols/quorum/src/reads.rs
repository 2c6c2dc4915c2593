//! The ways to read, by name.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// How a read is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadMode {
    /// The latest answer of R replicas, written back to W of them before it is returned (ABD). Linearizable.
    Atomic,
    /// The latest answer of R replicas. Regular.
    Quorum,
    /// The answer of one replica: the node itself, or whichever is first.
    One,
}

impl ReadMode {
    /// All modes with their names.
    pub const ALL: [(Self, &'static str); 3] = [
        (Self::Atomic, "atomic"),
        (Self::Quorum, "quorum"),
        (Self::One, "one"),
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
#[error("unknown quorum read mode `{0}`")]
pub struct UnknownReadMode(pub String);
