//! The three ways to read, by name.

use serde::{Deserialize, Serialize};

/// How a read is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadMode {
    /// The read is broadcast as a transaction that changes nothing, and served where it came from when it is its
    /// turn there. Linearizable.
    Quorum,
    /// ZooKeeper's `sync`, then a local read. The leader answers the `sync` alone, without asking a quorum whether it
    /// still leads.
    SyncLocal,
    /// Any server that follows or leads answers from what it has applied.
    Local,
    /// The same, of clients that are connected to observers.
    ObserverLocal,
}

splitbrain_consensus::read_modes! { ReadMode:
    Quorum = "quorum",
    SyncLocal = "sync-local",
    Local = "local",
    ObserverLocal = "observer-local",
}
