//! Nodes that crashed or did not start.
//!
//! A crash has the exit code of an error, not of a violation: no consistency claim says that processes never exit, and a host that
//! is short of memory ends them too.

use std::process::ExitStatus;

use splitbrain_nemesis::node::{Node, names};
use splitbrain_nemesis::process::{Exited, Nodes as _, UnexpectedExit, reason_for_exit};
use splitbrain_reports::assessment::Limit;
use splitbrain_reports::results::EndedNode;

use super::nodes::Cluster;
use super::view::View;

/// The limit of a run in which a child process could have crashed unnoticed.
pub(crate) fn unwatched_limit(nodes: &[Node]) -> Option<Limit> {
    let detail = format!(
        "crashes of child processes on {} are detected only if a declared process exits too",
        names(nodes)
    );
    let advice = "add their crash messages to `forbidden-logs`, or use `exec` if a script starts the server"
        .to_owned();
    (!nodes.is_empty()).then(|| Limit::of_configuration("child-processes", detail, Some(advice)))
}

/// A node that crashed, and its exit status. Before Linux 6.15, a wrapper can hide the status of its server.
pub(crate) type Crash = (EndedNode, Option<ExitStatus>);

/// The nodes that crashed, as the results record them.
pub(crate) fn ended(deaths: &[UnexpectedExit]) -> Vec<EndedNode> {
    let node = |death: &UnexpectedExit| EndedNode {
        node: death.node.to_string(),
        how: death.describe_status(),
        last_lines: death.last_lines.clone(),
    };
    deaths.iter().map(node).collect()
}

/// What is known about a node at the end of a run that may explain why it did not serve.
#[derive(Clone, Debug)]
pub(crate) struct Symptoms {
    node: String,
    exited: Vec<Exited>,
    last_lines: Vec<String>,
}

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

    /// A sentence on the exits of processes other than the node's first.
    pub(crate) fn exit(&self) -> Option<String> {
        let exits: Vec<String> = self.exited.iter().map(ToString::to_string).collect();
        (!exits.is_empty()).then(|| format!("{}: {}", self.node, exits.join(", ")))
    }

    /// The crash of the node, if its server exited and was not replaced.
    pub(crate) fn as_crash(&self) -> Option<Crash> {
        let server = self.exited.iter().find(|exited| exited.was_server)?;
        let ended = EndedNode {
            how: format!("{}: {server}", self.node),
            ..self.as_unready()
        };
        Some((ended, server.status))
    }

    /// Describes the node's failure to start.
    pub(crate) fn as_unready(&self) -> EndedNode {
        EndedNode {
            node: self.node.clone(),
            how: self
                .exit()
                .unwrap_or_else(|| format!("{} was running, but the cluster was not ready", self.node)),
            last_lines: self.last_lines.clone(),
        }
    }
}

/// Summarizes the crashes in one sentence, with the panic or the last log line of each. Nodes that crashed in
/// the same way are grouped.
pub(crate) fn in_short(ended: &[EndedNode]) -> String {
    let mut groups: Vec<(String, Vec<&str>)> = Vec::new();
    for node in ended {
        let last = reason_for_exit(&node.last_lines);
        let last = last.map_or(", and logged nothing".to_owned(), |line| format!(": {line}"));
        let like = node.how.trim_start_matches(&node.node).to_owned() + &last;
        match groups.iter_mut().find(|(known, _)| *known == like) {
            Some((_, nodes)) => nodes.push(&node.node),
            None => groups.push((like, vec![&node.node])),
        }
    }
    let groups = groups.iter().map(|(how, nodes)| match &nodes[..] {
        [first, others @ ..] if !others.is_empty() => {
            format!("{first}{how}; so did {}", others.join(" and "))
        }
        nodes => format!("{}{how}", nodes.concat()),
    });
    groups.collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identical_crashes_are_grouped() {
        let node = |node: &str, status: u8, line: Option<&str>| EndedNode {
            node: node.to_owned(),
            how: format!("{node} exited with status {status}"),
            last_lines: line.into_iter().map(str::to_owned).collect(),
        };
        let nodes = [
            node("n1", 1, Some("no port")),
            node("n2", 3, None),
            node("n3", 1, Some("no port")),
        ];
        assert_eq!(
            in_short(&nodes),
            "n1 exited with status 1: no port; so did n3; n2 exited with status 3, and logged nothing"
        );
    }
}
