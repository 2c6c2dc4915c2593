//! The ways to read, by name.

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

splitbrain_consensus::read_modes!(ReadMode: Atomic = "atomic", Quorum = "quorum", One = "one");
