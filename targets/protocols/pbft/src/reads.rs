//! The ways to read.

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

splitbrain_consensus::read_modes!(ReadMode: Log = "log", ReadOnly = "read-only", Local = "local");
