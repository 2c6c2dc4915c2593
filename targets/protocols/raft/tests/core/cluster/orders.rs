//! The script commands that are specific to Raft.

use splitbrain_consensus::NodeId;
use splitbrain_stage::{Node, which};

use super::{Cluster, RaftCluster, describe, story};

#[derive(goldenscript::Command)]
pub(crate) enum Order {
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

pub(super) fn carry_out(cluster: &mut Cluster, order: &Order) {
    let ids = |nodes: &[Node]| nodes.iter().map(|node| node.0).collect::<Vec<_>>();
    let rejected = |accepted: bool| (!accepted).then(|| "  not taken up".to_owned());
    let mut lines = Vec::new();
    match order {
        Order::Disk {
            node,
            entries,
            term,
            vote,
        } => cluster.start_with_log(node.0, *term, vote.map(|node| node.0), entries),
        Order::DisksAtOnce => cluster.sync_by_hand = false,
        Order::Elect(node) => cluster.elect(node.0),
        Order::Step {
            from,
            to,
            kind,
            count,
        } => cluster.step(&which(*from, *to, kind.as_ref(), *count)),
        Order::Reverse { to } => cluster.reverse(&which(None, Some(*to), None, None)),
        Order::Hold { from, to, kind } => cluster.hold(which(*from, *to, kind.as_ref(), None)),
        Order::Release => cluster.release(),
        Order::Network => lines.extend(cluster.on_their_way().iter().map(describe)),
        Order::Members { node, voters } => {
            lines.extend(rejected(cluster.change_members(node.0, &ids(voters))));
        }
        Order::Transfer { node, to } => lines.extend(rejected(cluster.transfer(node.0, to.0))),
        Order::Log(nodes) => {
            let ids = if nodes.is_empty() {
                cluster.ids()
            } else {
                ids(nodes)
            };
            lines.extend(ids.into_iter().map(|id| log_line(cluster, id)));
        }
        Order::Terms => {
            for id in cluster.ids() {
                let terms: Vec<_> = cluster.terms(id).iter().map(u64::to_string).collect();
                lines.push(format!("{id}: {}", terms.join(" ")));
            }
        }
    }
    lines.into_iter().for_each(|line| cluster.tell(line));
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
