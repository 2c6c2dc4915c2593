//! How the nodes of a run exited, and what they left.

use std::process::ExitStatus;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splitbrain_nemesis::events::FileEvent;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::process::{Exited, RecordedExit, UnexpectedExit, reason_for_exit};
use splitbrain_reports::results::EndedNode;

/// What is known once the nodes have stopped.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Teardown {
    /// How long it took to stop them; `None` if no cluster was built.
    pub(crate) duration: Option<Duration>,
    /// All crashes, with their complete output. They replace those that were recorded earlier.
    pub(crate) crashes: Vec<UnexpectedExit>,
    /// The exits that were not crashes.
    pub(crate) exits: Vec<RecordedExit>,
    /// The likely causes of crashes that the supervisors reported.
    pub(crate) hints: Vec<String>,
    /// The error for a cluster that did not start because files of its system are missing.
    pub(crate) missing_files: Option<String>,
    /// The names of the nodes that ran with corrupted files.
    pub(crate) corrupted: Vec<String>,
    pub(crate) corrupted_files: Vec<CorruptedFile>,
    /// The file operations on FUSE disks.
    pub(crate) file_events: Vec<FileEvent>,
    /// A node that reached the limits of its FUSE disk.
    pub(crate) out_of_space: Option<Node>,
    /// Whether the remaining faults were skipped, because a node did not serve again in time for a trigger.
    pub(crate) has_abandoned_schedule: bool,
    /// Why the programs could not use virtual clocks.
    pub(crate) clock_bypass: Option<String>,
    /// The programs that were refused an `io_uring`.
    pub(crate) without_io_uring: Vec<String>,
    /// Whether a secret is a short word or a number.
    pub(crate) has_plain_secret: bool,
}

/// A file that a fault corrupted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct CorruptedFile {
    pub(crate) node: Node,
    pub(crate) path: String,
    /// The name of the fault's variant.
    pub(crate) variant: String,
    pub(crate) was_read: bool,
}

/// A node that crashed, and its exit status. Before Linux 6.15, a wrapper can hide the status of its server.
pub(crate) type Crash = (EndedNode, Option<ExitStatus>);

/// The nodes that crashed, as the results record them.
pub(crate) fn ended(deaths: &[UnexpectedExit]) -> Vec<EndedNode> {
    let node = |death: &UnexpectedExit| EndedNode {
        node: death.node.to_string(),
        how: match death.is_silent && !death.last_lines.is_empty() {
            true => death.describe_status() + ", some time after its last output",
            false => death.describe_status(),
        },
        last_lines: death.last_lines.clone(),
    };
    deaths.iter().map(node).collect()
}

/// Summarizes the crashes in one sentence, with the panic or the last log line of each. Nodes that crashed in
/// the same way are grouped.
pub(crate) fn describe_crashes(ended: &[EndedNode]) -> String {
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

/// What is known about a node at the end of a run that may explain why it did not serve.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Symptoms {
    pub(crate) node: String,
    pub(crate) exited: Vec<Exited>,
    pub(crate) last_lines: Vec<String>,
}

impl Symptoms {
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
            describe_crashes(&nodes),
            "n1 exited with status 1: no port; so did n3; n2 exited with status 3, and logged nothing"
        );
    }
}
