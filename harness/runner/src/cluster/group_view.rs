//! The roles of the groups that have their own drivers. Each such group has a view of its own nodes.

use std::sync::Arc;

use splitbrain_nemesis::node::Node;

use super::nodes::{Cluster, node_of};
use super::view::View;

/// The view of one group.
#[derive(Debug)]
pub(crate) struct GroupView {
    pub(crate) name: String,
    /// Its nodes, in the order of `view`.
    pub(crate) nodes: Vec<Node>,
    pub(crate) view: Arc<View>,
    pub(crate) fails_over: bool,
}

impl GroupView {
    /// The views of the groups that have a driver and are subject to faults.
    pub(crate) fn all(cluster: &Cluster) -> Vec<Self> {
        let polled = cluster.groups().iter().filter(|group| group.driver.is_some());
        let views = polled.map(|group| {
            let nodes = Vec::from_iter(group.addrs.iter().map(node_of));
            Self {
                name: group.name.clone(),
                view: View::new(
                    &Vec::from_iter(nodes.iter().map(Node::to_string)),
                    group.has_leader,
                ),
                nodes,
                fails_over: group.fails_over,
            }
        });
        views.filter(|group| cluster.has_faults(group.nodes[0])).collect()
    }

    /// Its nodes that report that they lead, in the order of their terms.
    pub(crate) fn leaders(&self) -> Vec<Node> {
        let positions = self.view.primaries().into_iter();
        positions.map(|position| self.nodes[position.index()]).collect()
    }
}

impl View {
    /// The leaders of all groups.
    pub(crate) fn all_primaries(&self) -> Vec<Node> {
        let of_groups = self.groups.iter().flat_map(GroupView::leaders);
        self.primaries().into_iter().chain(of_groups).collect()
    }

    pub(crate) fn group_of(&self, node: Node) -> Option<&GroupView> {
        self.groups.iter().find(|group| group.nodes.contains(&node))
    }
}
