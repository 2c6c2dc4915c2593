//! The recovery of a cluster in which some nodes have corrupted files. Those may refuse to serve, and the others must recover
//! without them.

use std::time::{Duration, Instant};

use splitbrain_nemesis::data::CorruptedFile;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::process::Nodes as _;

use super::nodes::Cluster;
use super::view::View;
use crate::recording::Recovery;

/// How often a corrupted node is checked for an exit while it catches up.
const EXIT_POLL: Duration = Duration::from_secs(2);
/// One missed status request does not show that a node has stopped serving.
const SILENCE: Duration = Duration::from_secs(5);

impl Cluster {
    /// Whether corrupted files can have affected this node.
    pub(crate) fn is_corrupted(&self, node: Node) -> bool {
        self.processes().is_corrupted(node)
    }

    /// The corrupted files of all nodes.
    pub(crate) fn corrupted_files(&self) -> Vec<(Node, CorruptedFile)> {
        let of_node = |node| {
            let files = self.processes().data(node).map(|data| data.corrupted_files());
            files.into_iter().flatten().map(move |file| (node, file))
        };
        self.all_nodes().into_iter().flat_map(of_node).collect()
    }

    /// The corrupted nodes that have exited or do not respond.
    pub(crate) fn out_of_service(&self, view: &View) -> Vec<Node> {
        let mut nodes = self.processes().nodes();
        nodes.retain(|node| {
            self.is_corrupted(*node) && (self.pid(*node).is_none() || view.has_been_silent(*node, SILENCE))
        });
        nodes
    }

    /// Excludes from convergence the corrupted nodes that `is_excluded` accepts, and includes all others.
    fn exclude(&self, view: &View, is_excluded: impl Fn(Node) -> bool) {
        for node in self.processes().nodes() {
            let is_optional = self.is_corrupted(node) && is_excluded(node);
            view.nodes()[node.index()].is_optional = is_optional;
        }
    }
}

/// Awaits `recovery` without the corrupted nodes. Those that still run then get `timeout` to catch up, so that the final reads
/// check their data. Only a system with majority quorums must recover while one is out of service.
pub(crate) async fn recover_without_corrupted(
    recovery: impl Future<Output = Recovery>,
    (view, members, cluster): (&View, usize, &Cluster),
    timeout: Duration,
    has_majority_quorums: bool,
) -> Recovery {
    cluster.exclude(view, |_| true);
    let mut recovery = recovery.await;
    if recovery != Recovery::default() {
        if let Some(node) = cluster
            .out_of_service(view)
            .first()
            .filter(|_| !has_majority_quorums)
        {
            recovery.failure = None;
            recovery.doubts.push(format!(
                "{node} stopped serving after its files were corrupted, and the system may depend on it"
            ));
        }
        return recovery;
    }
    let (began, mut target) = (Instant::now(), None);
    let has_corrupted = cluster
        .all_nodes()
        .into_iter()
        .any(|node| cluster.is_corrupted(node));
    while has_corrupted && began.elapsed() < timeout {
        cluster.exclude(view, |node| cluster.pid(node).is_none());
        if view.converge(members, EXIT_POLL, &mut target).await.is_empty() {
            break;
        }
    }
    recovery
}
