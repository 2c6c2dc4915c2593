//! The script commands that are specific to Raft.

use splitbrain_consensus::NodeId;
use splitbrain_stage::{Node, message_filter};

use super::{Cluster, RaftCluster, describe, story};

#[derive(goldenscript::Command)]
pub(crate) enum ScriptCommand {
    /// Restarts a node from a disk with entries of these terms: `disk n1 term=3 1 1 2`.
    Disk {
        node: Node,
        #[arg(optional)]
        entries: Vec<u64>,
        #[arg(key)]
        term: u64,
        #[arg(key)]
        vote: Option<Node>,
    },
    /// From now on records are synced as soon as they are written.
    DisksAtOnce,
    /// Advances all clocks by the minimum election timeout, starts an election on this node, and delivers all
    /// messages.
    Elect(Node),
    /// Delivers the messages that are in flight now, and no others.
    Step {
        #[arg(key)]
        from: Option<Node>,
        #[arg(key)]
        to: Option<Node>,
        #[arg(key)]
        kind: Option<String>,
        #[arg(key)]
        count: Option<usize>,
    },
    /// The latest message for this node arrives first.
    Reverse {
        #[arg(key)]
        to: Node,
    },
    /// Holds back messages, including later ones, until they are released.
    Hold {
        #[arg(key)]
        from: Option<Node>,
        #[arg(key)]
        to: Option<Node>,
        #[arg(key)]
        kind: Option<String>,
    },
    /// Releases the messages that were held back.
    Release,
    /// Lists the messages in flight.
    Network,
    /// An administrator asks the node to make these the voters.
    Members { node: Node, voters: Vec<Node> },
    /// An administrator asks the node to transfer leadership.
    Transfer { node: Node, to: Node },
    /// Shows the records of these nodes, or of all nodes.
    Log(#[arg(optional)] Vec<Node>),
    /// Shows the logs as the paper does, by the terms of their entries.
    Terms,
}

pub(super) fn execute(cluster: &mut Cluster, order: &ScriptCommand) {
    let ids = |nodes: &[Node]| nodes.iter().map(|node| node.0).collect::<Vec<_>>();
    let rejected = |accepted: bool| (!accepted).then(|| "  not taken up".to_owned());
    let mut lines = Vec::new();
    match order {
        ScriptCommand::Disk {
            node,
            entries,
            term,
            vote,
        } => cluster.start_with_log(node.0, *term, vote.map(|node| node.0), entries),
        ScriptCommand::DisksAtOnce => cluster.manual_sync = false,
        ScriptCommand::Elect(node) => cluster.elect(node.0),
        ScriptCommand::Step {
            from,
            to,
            kind,
            count,
        } => cluster.step(&message_filter(*from, *to, kind.as_ref(), *count)),
        ScriptCommand::Reverse { to } => cluster.reverse(&message_filter(None, Some(*to), None, None)),
        ScriptCommand::Hold { from, to, kind } => {
            cluster.hold(message_filter(*from, *to, kind.as_ref(), None));
        }
        ScriptCommand::Release => cluster.release(),
        ScriptCommand::Network => lines.extend(cluster.in_flight().iter().map(describe)),
        ScriptCommand::Members { node, voters } => {
            lines.extend(rejected(cluster.change_members(node.0, &ids(voters))));
        }
        ScriptCommand::Transfer { node, to } => lines.extend(rejected(cluster.transfer(node.0, to.0))),
        ScriptCommand::Log(nodes) => {
            let ids = if nodes.is_empty() {
                cluster.ids()
            } else {
                ids(nodes)
            };
            lines.extend(ids.into_iter().map(|id| log_line(cluster, id)));
        }
        ScriptCommand::Terms => {
            for id in cluster.ids() {
                let terms: Vec<_> = cluster.terms(id).iter().map(u64::to_string).collect();
                lines.push(format!("{id}: {}", terms.join(" ")));
            }
        }
    }
    lines.into_iter().for_each(|line| cluster.trace(line));
}

fn log_line(cluster: &Cluster, id: NodeId) -> String {
    let written = cluster.replayed(id);
    let vote = written.voted_for.map_or("none".into(), |vote| vote.to_string());
    let snapshot = written.snapshot.as_ref().map(|snapshot| {
        format!(
            "snapshot {} {}",
            story::position(snapshot.last),
            story::membership(&snapshot.membership)
        )
    });
    let entries = written.entries.values().map(story::entry);
    let mut log = story::list(snapshot.into_iter().chain(entries));
    if log.is_empty() {
        log = "no entries".into();
    }
    format!("{id}: t{} vote {vote}; {log}", written.term)
}
