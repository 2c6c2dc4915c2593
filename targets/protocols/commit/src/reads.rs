//! The two ways to read, by name.

use serde::{Deserialize, Serialize};

/// How a read is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadMode {
    /// As any transaction: it waits until nobody is changing what it reads, and keeps others from it until it has read all.
    Locked,
    /// Each object's home tells at once what was committed there last.
    Committed,
}

splitbrain_consensus::read_modes!(ReadMode: Locked = "locked", Committed = "committed");
