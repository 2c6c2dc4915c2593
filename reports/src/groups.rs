//! The groups of a run's cluster, and the names of nodes by their groups.

use serde::{Deserialize, Serialize};

use crate::results::RunResults;

/// One tier or shard of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupRecord {
    /// Its name in the system file.
    pub name: String,
    /// The names of its nodes.
    pub nodes: Vec<String>,
    /// The groups with which it exchanged packets, including itself, if the run observed that.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub peers: Vec<String>,
}

impl GroupRecord {
    /// A group of these nodes.
    #[must_use]
    pub fn new(name: String, nodes: Vec<String>) -> Self {
        Self {
            name,
            nodes,
            peers: Vec::new(),
        }
    }
}

impl RunResults {
    /// The group of a node, if the cluster has several.
    #[must_use]
    pub fn group_of(&self, node: &str) -> Option<&GroupRecord> {
        self.groups
            .iter()
            .find(|group| group.nodes.iter().any(|it| it == node))
    }

    /// A list of nodes with their groups: `n1 (app)`, `app (n1, n2)` for a whole group. Without groups, it has only the nodes.
    #[must_use]
    pub fn node_names(&self, nodes: &[String]) -> String {
        let name = |nodes: &[String]| match (self.group_of(&nodes[0]), nodes.join(", ")) {
            (None, list) => list,
            (Some(group), list) if group.nodes == nodes => format!("{} ({list})", group.name),
            (Some(group), list) => format!("{list} ({})", group.name),
        };
        let by_group = nodes.chunk_by(|a, b| self.group_of(a) == self.group_of(b));
        Vec::from_iter(by_group.map(name)).join(", ")
    }

    /// The number of initial nodes, including those that are exempt from faults.
    #[must_use]
    pub fn node_count(&self) -> usize {
        self.nodes
            .len()
            .max(self.groups.iter().map(|group| group.nodes.len()).sum())
    }

    /// The size of each group, as in `3 app, 1 db`; `None` for a cluster of one group.
    #[must_use]
    pub fn group_sizes(&self) -> Option<String> {
        let sizes = self
            .groups
            .iter()
            .map(|group| format!("{} {}", group.nodes.len(), group.name));
        Some(Vec::from_iter(sizes).join(", ")).filter(|sizes| !sizes.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_named_with_their_groups() {
        let nodes = |text: &str| Vec::from_iter(text.split(' ').map(str::to_owned));
        let mut results = RunResults::default();
        assert_eq!(results.node_names(&nodes("n1 n3")), "n1, n3");
        results.groups = vec![
            GroupRecord::new("app".to_owned(), nodes("n1 n2")),
            GroupRecord::new("db".to_owned(), nodes("n3")),
        ];
        assert_eq!(results.node_names(&nodes("n1 n3")), "n1 (app), db (n3)");
        assert_eq!(results.group_sizes().unwrap(), "2 app, 1 db");
    }
}
