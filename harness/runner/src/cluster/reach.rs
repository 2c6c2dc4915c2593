//! What the faults of a run could reach. `verdict/reach.rs` decides whether they did.

use std::path::PathBuf;

use splitbrain_consensus::NodeId;
use splitbrain_nemesis::node::Node;

use super::container::layer;
use super::nodes::Cluster;
use super::supervisor;
use crate::config::test_file::Test;
use crate::failure::{Result, host};

/// The state of a cluster at the end of the load.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reach {
    /// The nodes that are subject to faults and whose programs exited permanently, each with the time on the
    /// history's clock.
    pub(crate) exits_ns: Vec<(Node, u64)>,
    /// The nodes that no client used.
    pub(crate) without_clients: Vec<Node>,
    /// The pairs of groups that exchanged packets, if those were counted.
    pub(crate) links: Vec<(String, String)>,
    /// The files that nodes wrote outside their disks: the node, the path on it, and that in the sandbox.
    pub(crate) off_disk: Vec<(Node, PathBuf, PathBuf)>,
}

impl Reach {
    pub(crate) fn observe(cluster: &Cluster, now_ns: u64) -> Result<Self> {
        let network = cluster.network();
        let exit = |node: &Node| {
            let age = supervisor::completed_since(NodeId(node.0)).filter(|_| !cluster.is_corrupted(*node))?;
            Some((*node, now_ns.saturating_sub(age.as_nanos() as u64)))
        };
        let without_clients = network.nodes_without_clients();
        let mut off_disk = Vec::new();
        for node in network.nodes() {
            let files = layer::written(NodeId(node.0))
                .map_err(|error| host("listing the files of a node", &error))?;
            off_disk.extend(files.into_iter().map(|(path, file)| (*node, path, file)));
        }
        Ok(Self {
            off_disk,
            links: network
                .linked_groups()
                .map_err(|error| host("counting the packets of the nodes", &error))?,
            exits_ns: network.nodes().iter().filter_map(exit).collect(),
            without_clients: without_clients
                .map_err(|error| host("counting the packets of clients", &error))?,
        })
    }
}

/// The nodes to which the driver's clients are certain to send requests. If they follow the leader, the poller adds each leader.
pub(super) fn nodes_with_clients(test: &Test, follow_leader: bool) -> Vec<Node> {
    let (layout, mut nodes) = (test.layout(), Vec::new());
    if test.is_driverless() || follow_leader {
        return nodes;
    }
    // The spare node may never join.
    for place in test
        .placements()
        .into_iter()
        .filter(|place| !test.is_spare(place.node))
    {
        let indexes = match test.move_every {
            Some(_) => layout.nodes_asked(place.read_mode),
            None => place.node..place.node + 1,
        };
        nodes.extend(indexes.map(|index| Node(index as u16 + 1)));
    }
    nodes
}
