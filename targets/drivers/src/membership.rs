//! Membership changes through a system's own protocol.

use async_trait::async_trait;

use crate::driver::Endpoint;
use crate::status::StatusError;
use splitbrain_consensus::NodeId;

/// A node that joins or leaves.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Member {
    /// The node.
    pub id: NodeId,
    /// How the system's configuration refers to it, such as a peer URL.
    pub address: String,
}

impl Member {
    /// The member with this address.
    #[must_use]
    pub fn new(id: NodeId, address: String) -> Self {
        Self { id, address }
    }
}

/// The membership requests of a protocol. Each goes to the member `at`. The harness repeats a change until
/// [`list`](Self::list) confirms it, so an error need not mean that the change had no effect.
#[async_trait]
pub trait Membership: Send + Sync {
    /// The members, each as a text that contains its node's name or IP address. A new member must not list itself
    /// before it has caught up.
    ///
    /// # Errors
    /// If the node does not respond in time, or cannot tell yet.
    async fn list(&self, at: Endpoint) -> Result<Vec<String>, StatusError>;

    /// Requests that `member` become a voter.
    ///
    /// # Errors
    /// If the system rejects the request, or does not respond in time.
    async fn add(&self, at: Endpoint, member: &Member) -> Result<(), StatusError>;

    /// Requests that `member` leave.
    ///
    /// # Errors
    /// If the system rejects the request, or does not respond in time.
    async fn remove(&self, at: Endpoint, member: &Member) -> Result<(), StatusError>;

    /// Whether [`replace`](Self::replace) is supported.
    fn can_replace(&self) -> bool {
        false
    }

    /// Requests that `new` become a voter and `old` leave, in one change.
    ///
    /// # Errors
    /// If the system rejects the request, or does not respond in time.
    async fn replace(&self, _at: Endpoint, _old: &Member, _new: &Member) -> Result<(), StatusError> {
        Err(StatusError::Rejected(
            "the driver changes one member at a time".to_owned(),
        ))
    }
}
