//! The groups of a cluster. Each has its own role in the system, and its own leader and quorum.

use crate::node::Node;

/// The nodes of one tier or shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeGroup {
    /// Its name in scopes, triggers and reports.
    pub name: String,
    /// Its nodes, in order.
    pub nodes: Vec<Node>,
    /// Whether its nodes report a leader.
    pub has_leader: bool,
    /// The names of the processes that its nodes run.
    pub processes: Vec<String>,
}

impl NodeGroup {
    /// A group without a leader or named processes.
    #[must_use]
    pub fn new(name: &str, nodes: Vec<Node>) -> Self {
        Self {
            name: name.to_owned(),
            nodes,
            has_leader: false,
            processes: Vec::new(),
        }
    }
}

/// The group with this name.
///
/// # Errors
/// A message with the valid names.
pub fn find<'a>(groups: &'a [NodeGroup], name: &str) -> Result<&'a NodeGroup, String> {
    groups.iter().find(|group| group.name == name).ok_or_else(|| {
        let names = Vec::from_iter(groups.iter().map(|group| group.name.as_str()));
        format!(
            "`{name}` is not a group that faults can affect; use one of {}",
            names.join(", ")
        )
    })
}
