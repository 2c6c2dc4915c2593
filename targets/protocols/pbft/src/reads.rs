//! Read modes.

use serde::{Deserialize, Serialize};

/// How a read is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadMode {
    /// The read is ordered like a write. Linearizable, even with Byzantine replicas.
    Log,
    /// The read-only optimization: queries all replicas and needs n − f matching replies, or else falls back to
    /// ordering the read. Linearizable if no replica is Byzantine and values never recur, since replicas in different
    /// states could otherwise return matching replies.
    ReadOnly,
    /// Reads the local state, which reflects a prefix of the order and may be arbitrarily stale.
    Local,
}

splitbrain_consensus::read_modes!(ReadMode: Log = "log", ReadOnly = "read-only", Local = "local");
