//! The groups of a network, the traffic between them, and the part of the network that a scoped fault can affect.

use std::collections::BTreeSet;

use super::{Network, address};
use crate::firewall::{Firewall, FirewallError, GROUP_METER};
use crate::groups::NodeGroup;
use crate::node::Node;

/// The links between `targets` and `peers`. Both are the same for the links within a group.
#[derive(Clone, Debug)]
pub(super) struct Part {
    targets: Vec<Node>,
    peers: Vec<Node>,
}

impl Network {
    /// The same network with these groups. The first has the nodes with clients.
    #[must_use]
    pub fn with_groups(mut self, groups: Vec<NodeGroup>) -> Self {
        self.groups = groups.into();
        self
    }

    /// Its groups, if it was [given any](Self::with_groups).
    #[must_use]
    pub fn groups(&self) -> &[NodeGroup] {
        &self.groups
    }

    /// The same network for a fault that selects among `targets`, and affects only their links to `peers`.
    pub(crate) fn within(&self, targets: &[Node], peers: &[Node]) -> Self {
        Self {
            part: Some(Part {
                targets: targets.to_vec(),
                peers: peers.to_vec(),
            }),
            ..self.clone()
        }
    }

    pub(crate) fn is_scoped(&self) -> bool {
        self.part.is_some()
    }

    /// Whether the scope is the links between two groups.
    pub(crate) fn spans_groups(&self) -> bool {
        self.part.as_ref().is_some_and(|part| part.targets != part.peers)
    }

    /// Whether a fault may select this node.
    pub(crate) fn may_target(&self, node: Node) -> bool {
        self.part.as_ref().is_none_or(|part| part.targets.contains(&node))
    }

    /// The nodes that a fault may select.
    pub(crate) fn targets(&self) -> &[Node] {
        self.part.as_ref().map_or(&self.nodes, |part| &part.targets)
    }

    /// The nodes at either end of the links that a fault may affect.
    pub(crate) fn ends(&self) -> Vec<Node> {
        let is_end =
            |node: &Node| self.may_target(*node) || self.targets().iter().any(|it| self.covers(*it, *node));
        self.nodes.iter().copied().filter(is_end).collect()
    }

    /// Whether a fault may affect the link between two nodes.
    pub(crate) fn covers(&self, a: Node, b: Node) -> bool {
        let is_in = |part: &Part| {
            let joins = |target, peer| part.targets.contains(target) && part.peers.contains(peer);
            joins(&a, &b) || joins(&b, &a)
        };
        a != b && self.part.as_ref().is_none_or(is_in)
    }

    /// Whether a fault of the links of `selected` affects the one between two nodes.
    pub(crate) fn affects(&self, selected: &[Node], a: Node, b: Node) -> bool {
        self.covers(a, b) && (selected.contains(&a) || selected.contains(&b))
    }

    /// Starts counting the packets between the nodes, for [`linked_groups`](Self::linked_groups).
    ///
    /// # Errors
    /// If iptables fails.
    pub fn count_packets(&mut self) -> Result<(), FirewallError> {
        let firewall = Firewall::find()?;
        for node in &self.nodes {
            let peers = self.nodes.iter().filter(|peer| *peer != node);
            let sources = Vec::from_iter(peers.map(|peer| address(*peer)));
            firewall.add_meter(self.namespace(*node), GROUP_METER, &sources)?;
        }
        self.is_counting = true;
        Ok(())
    }

    /// The pairs of groups that have exchanged [counted](Self::count_packets) packets, in the order of the groups. A group
    /// whose nodes communicate with each other is paired with itself.
    ///
    /// # Errors
    /// If iptables fails.
    pub fn linked_groups(&self) -> Result<Vec<(String, String)>, FirewallError> {
        if !self.is_counting {
            return Ok(Vec::new());
        }
        let (firewall, mut pairs) = (Firewall::find()?, BTreeSet::new());
        for (receiver, group) in self.groups.iter().enumerate() {
            for node in &group.nodes {
                let sources = firewall.metered(self.namespace(*node), GROUP_METER)?;
                let has_sent = |it: &NodeGroup| it.nodes.iter().any(|node| sources.contains(&address(*node)));
                let senders = (0..self.groups.len()).filter(|index| has_sent(&self.groups[*index]));
                pairs.extend(senders.map(|sender| (sender.min(receiver), sender.max(receiver))));
            }
        }
        let name = |index: usize| self.groups[index].name.clone();
        Ok(pairs
            .into_iter()
            .map(|(first, second)| (name(first), name(second)))
            .collect())
    }
}
