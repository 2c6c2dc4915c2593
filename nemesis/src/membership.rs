//! The interface for membership changes. This crate knows no protocol, so the caller queries and reconfigures the
//! cluster.

use crate::node::Node;

/// The membership that the cluster last reported, among the nodes that can join and leave.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembersInForce {
    /// The members, in ascending order.
    pub members: Vec<Node>,
    /// The version at which this membership took effect. It increases with every change.
    pub since: u64,
    /// The node that reported it as committed. `None` for the initial membership, or if several nodes confirmed it.
    pub said_by: Option<Node>,
}

/// Reports and changes the membership of a cluster. No method blocks.
pub trait Membership: Sync {
    /// The nodes that can join and leave, whether or not they are members now. It is empty if the membership is fixed.
    fn can_change(&self) -> Vec<Node>;

    /// Those of them that were members when the cluster started.
    fn at_first(&self) -> Vec<Node>;

    /// Those of them that are members, according to the latest change that any node knows to be committed.
    fn in_force(&self) -> MembersInForce;

    /// Requests these of them as the members. The request is retried at the current leader until it succeeds or another
    /// replaces it.
    fn want(&self, members: &[Node]);

    /// Whether the leader has committed the requested membership, and knows of no pending change.
    fn has_what_is_wanted(&self) -> bool;

    /// The current voters, or `None` if they cannot change.
    fn voters(&self) -> Option<Vec<Node>>;

    /// Why the requested membership has not been reached, if that is known.
    fn obstacle(&self) -> Option<String> {
        None
    }
}

/// The membership of a cluster that cannot be reconfigured.
#[derive(Clone, Copy, Debug)]
pub struct FixedMembers;

impl Membership for FixedMembers {
    fn can_change(&self) -> Vec<Node> {
        Vec::new()
    }

    fn at_first(&self) -> Vec<Node> {
        Vec::new()
    }

    fn in_force(&self) -> MembersInForce {
        MembersInForce {
            members: Vec::new(),
            since: 0,
            said_by: None,
        }
    }

    fn want(&self, _members: &[Node]) {}

    fn has_what_is_wanted(&self) -> bool {
        true
    }

    fn voters(&self) -> Option<Vec<Node>> {
        None
    }
}
