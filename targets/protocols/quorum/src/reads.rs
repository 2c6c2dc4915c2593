//! Read modes.

use serde::{Deserialize, Serialize};

/// How a read is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadMode {
    /// The latest of R responses, written back to W replicas before it is returned (ABD). Linearizable.
    Atomic,
    /// The latest of R responses. Regular.
    Quorum,
    /// The response of one replica: the node itself if it is one, or else the first to respond.
    One,
}

splitbrain_consensus::read_modes!(ReadMode: Atomic = "atomic", Quorum = "quorum", One = "one");
