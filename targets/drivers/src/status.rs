//! What a node reports about itself.

use std::io;

use splitbrain_consensus::{CatchUp, Incarnation, NodeId, Role, Version};
use splitbrain_service::wire::Digest;

use crate::connector::rejection;

/// The status that a node reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    /// Its role.
    pub role: Role,
    /// Its term or epoch; 0 if the system reports none.
    pub term: u64,
    /// The leader that it knows, which may be itself.
    pub leader: Option<NodeId>,
    /// The highest version that it knows to be committed.
    pub committed: Version,
    /// The highest version applied to its state machine.
    pub applied: Version,
    /// The highest version in its log.
    pub last: Version,
    /// How it is catching up with its leader.
    pub catch_up: CatchUp,
    /// Which start of the node this is, if it reports that.
    pub incarnation: Option<Incarnation>,
    /// A digest of its applied state, if it reports one.
    pub digest: Option<Digest>,
    /// For how long its oldest in-doubt transaction has held locks, in milliseconds.
    pub in_doubt_ms: Option<u64>,
}

impl NodeStatus {
    /// The status of a node that reports only its role and term.
    #[must_use]
    pub fn new(role: Role, term: u64) -> Self {
        Self {
            role,
            term,
            leader: None,
            committed: Version(0),
            applied: Version(0),
            last: Version(0),
            catch_up: CatchUp::None,
            incarnation: None,
            digest: None,
            in_doubt_ms: None,
        }
    }

    /// The same, for a node whose log ends at `position` and is applied up to there.
    #[must_use]
    pub fn at(self, position: u64) -> Self {
        Self {
            committed: Version(position),
            applied: Version(position),
            last: Version(position),
            ..self
        }
    }
}

/// Why a node did not report its status.
#[derive(Debug, thiserror::Error)]
pub enum StatusError {
    /// There is no connection.
    #[error("cannot connect: {0}")]
    Unreachable(#[source] io::Error),
    /// There is no response, or it contains no status.
    #[error("{0}")]
    NoAnswer(String),
    /// The server rejects the credentials or speaks another protocol. Unless it is still starting, waiting does not help.
    #[error("{0}")]
    Rejected(String),
}

impl From<io::Error> for StatusError {
    fn from(error: io::Error) -> Self {
        rejection(&error).map_or(Self::Unreachable(error), Self::Rejected)
    }
}

impl StatusError {
    pub(crate) fn login_timed_out() -> Self {
        Self::NoAnswer(
            "the login timed out; the server may be unreachable or speak another protocol".to_owned(),
        )
    }
}
