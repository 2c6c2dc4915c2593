//! The two ways to read, by name.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// How a read is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadMode {
    /// As any transaction: it waits until nobody is changing what it reads, and keeps others from it until it has read all.
    Locked,
    /// Each object's home tells at once what was committed there last.
    Committed,
}

impl ReadMode {
    /// All modes with their names.
    pub const ALL: [(Self, &'static str); 2] = [(Self::Locked, "locked"), (Self::Committed, "committed")];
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
#[error("unknown read mode `{0}`; known: locked, committed")]
pub struct UnknownReadMode(pub String);
