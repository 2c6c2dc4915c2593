//! Read modes.

use serde::{Deserialize, Serialize};

/// How a read is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadMode {
    /// A read-only transaction, which waits for conflicting writers and holds shared locks until it has read
    /// everything.
    Locked,
    /// Each object's home immediately returns its last committed value, without locks.
    Committed,
}

splitbrain_consensus::read_modes!(ReadMode: Locked = "locked", Committed = "committed");
