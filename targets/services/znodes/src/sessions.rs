//! Sessions, and the ephemeral nodes that end with them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use splitbrain_consensus::Version;

/// A client's session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Session {
    /// Its timeout, in milliseconds.
    pub(crate) timeout_ms: u32,
    /// The version of the last command that recorded activity of the session.
    pub(crate) heard: Version,
    /// The paths of its ephemeral nodes.
    pub(crate) nodes: BTreeSet<String>,
}

/// The live sessions by id. Ids are increasing.
pub(crate) type Sessions = BTreeMap<u64, Session>;
