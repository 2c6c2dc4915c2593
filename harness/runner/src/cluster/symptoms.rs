//! Collects what may explain why a node did not serve.

use splitbrain_nemesis::process::Nodes as _;

use super::nodes::Cluster;
use super::view::View;
use crate::recording::Symptoms;

impl Symptoms {
    /// Collects the symptoms of every node, while the nodes still run. Scripts run helpers that routinely
    /// fail, so the failure of a program counts only if it did not also fail at a node that responds.
    pub(crate) fn of(cluster: &Cluster, view: &View) -> Vec<Self> {
        let of = |node| {
            let (exited, last_lines) = cluster.processes().symptoms(node);
            Self {
                node: node.to_string(),
                exited,
                last_lines,
            }
        };
        // The nodes of an existing cluster have no logs here.
        let nodes = cluster
            .processes()
            .nodes()
            .into_iter()
            .filter(|_| cluster.kind.is_sandboxed);
        let mut all: Vec<Self> = nodes.map(of).collect();
        let statuses = view.nodes();
        let responding = all
            .iter()
            .zip(statuses.iter())
            .filter(|(_, node)| node.last_status.is_some());
        let harmless: Vec<String> = responding
            .flat_map(|(it, _)| &it.exited)
            .map(|exited| exited.name.clone())
            .collect();
        for symptoms in &mut all {
            symptoms
                .exited
                .retain(|exited| exited.was_server || !harmless.contains(&exited.name));
        }
        all
    }
}
