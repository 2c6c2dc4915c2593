//! What the faults of a run could reach. `assess/rules/reach.rs` decides whether they did.

use splitbrain_consensus::NodeId;
use splitbrain_nemesis::node::Node;

use super::container::layer;
use super::nodes::Cluster;
use super::supervisor;
use crate::config::plan::Plan;
use crate::failure::{Result, host};
use crate::recording::Reach;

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
            let data = files
                .iter()
                .filter(|(path, file)| !layer::is_diagnostic(path, file));
            off_disk.extend(data.map(|(path, _)| (*node, path.display().to_string())));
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
pub(super) fn nodes_with_clients(plan: &Plan, follow_leader: bool) -> Vec<Node> {
    let (layout, mut nodes) = (plan.layout(), Vec::new());
    if plan.is_driverless() || follow_leader {
        return nodes;
    }
    // The spare node may never join.
    for place in plan
        .placements()
        .into_iter()
        .filter(|place| !plan.is_spare(place.node))
    {
        let indexes = match plan.options.move_every {
            Some(_) => layout.nodes_asked(place.read_mode),
            None => place.node..place.node + 1,
        };
        nodes.extend(indexes.map(|index| Node(index as u16 + 1)));
    }
    nodes
}
