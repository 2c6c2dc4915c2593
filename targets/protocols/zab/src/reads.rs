//! The read modes and their names.

use serde::{Deserialize, Serialize};

/// How a read is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadMode {
    /// The read is broadcast as a transaction, and the originating server serves it on delivery.
    /// Linearizable.
    Quorum,
    /// ZooKeeper's `sync`, then a local read. The leader responds to the `sync` without confirming its
    /// leadership with a quorum.
    SyncLocal,
    /// Any follower or leader serves the read from its own state machine.
    Local,
    /// Like `Local`, for clients that are connected to observers.
    ObserverLocal,
}

splitbrain_consensus::read_modes! { ReadMode:
    Quorum = "quorum",
    SyncLocal = "sync-local",
    Local = "local",
    ObserverLocal = "observer-local",
}
