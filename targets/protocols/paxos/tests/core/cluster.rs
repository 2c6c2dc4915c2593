//! The test cluster for Paxos. A ballot is written `b2`, and a value with its slot `3 x=1`.

use std::collections::BTreeMap;
use std::str::FromStr;

use splitbrain_consensus::{Incarnation, NodeId, RequestId, Status, Version};
use splitbrain_paxos::message::{Message, Record, Slot, Value, Vote};
use splitbrain_paxos::{Ballot, Mutant, Options, Paxos};
pub(crate) use splitbrain_stage::n;
use splitbrain_stage::{MessageFilter, Node, TestAdapter, TestCluster, TextStore};

use crate::story;

pub(crate) type Cluster = TestCluster<PaxosAct>;

pub(crate) struct PaxosAct;

/// An accepted value as scripts write it: `3@2`, in slot 3 and ballot 2, or `3@chosen`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Accepted(u64, u64);

impl FromStr for Accepted {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.split_once('@').and_then(|(slot, ballot)| {
            let ballot = match ballot {
                "chosen" => Ballot::CHOSEN.0,
                number => number.parse().ok()?,
            };
            Some(Self(slot.parse().ok()?, ballot))
        });
        parts.ok_or_else(|| format!("`{text}` is no accepted value"))
    }
}

/// The script commands that are specific to Paxos.
#[derive(goldenscript::Command)]
pub(crate) enum ScriptCommand {
    /// Restarts a node from a disk with these records: `disk n1 promised=2 1@1 3@2`.
    Disk {
        node: Node,
        #[arg(optional)]
        accepted: Vec<Accepted>,
        #[arg(key)]
        promised: u64,
    },
    /// Lets all nodes lose contact with the leader, times out this node, and delivers all messages.
    Elect(Node),
    /// Shows the contents of each disk.
    Log,
}

impl TestAdapter for PaxosAct {
    type Core = Paxos;
    type Machine = TextStore;
    type ScriptCommand = ScriptCommand;

    fn message(message: &Message) -> Option<String> {
        story::message(message)
    }

    fn format_position(version: Version) -> String {
        format!("slot {}", version.0)
    }

    fn format_role(status: &Status) -> String {
        story::format_role(status)
    }

    fn execute(cluster: &mut Cluster, order: &ScriptCommand) {
        match order {
            ScriptCommand::Disk {
                node,
                accepted,
                promised,
            } => {
                let accepted: Vec<_> = accepted
                    .iter()
                    .map(|Accepted(slot, ballot)| (*slot, *ballot))
                    .collect();
                start_with(cluster, node.0, *promised, &accepted);
            }
            ScriptCommand::Elect(node) => elect(cluster, node.0),
            ScriptCommand::Log => {
                for id in cluster.ids() {
                    let line = format!("{id}: {}", story::list(&on_disk(cluster, id)));
                    cluster.trace(line);
                }
            }
        }
    }
}

/// Three members led by `n1`, with an optional mutant.
pub(crate) fn led(mutant: Option<Mutant>) -> Cluster {
    let options = Options {
        mutant,
        ..Options::default()
    };
    let mut cluster = Cluster::new(3, 0, options);
    elect(&mut cluster, n(1));
    cluster
}

/// Lets the other nodes lose contact with the leader, times out this node, and delivers all messages.
pub(crate) fn elect(cluster: &mut Cluster, id: NodeId) {
    let patience_ms = cluster.options().election_timeout_us / 1_000;
    for other in cluster.ids() {
        cluster.pass_ms(patience_ms, other);
    }
    cluster.time_out(id);
    cluster.deliver(&MessageFilter::default());
}

/// The accepted proposals on the node's disk, after its snapshot.
pub(crate) fn on_disk(cluster: &Cluster, id: NodeId) -> Vec<(Slot, Vote)> {
    let mut votes = BTreeMap::new();
    for record in cluster.synced(id) {
        match record {
            Record::Accepted { slot, vote } => drop(votes.insert(*slot, vote.clone())),
            Record::Snapshot(snapshot) => votes.retain(|slot, _| *slot > snapshot.slot),
            Record::Promised(_) => {}
        }
    }
    votes.into_iter().collect()
}

/// Restarts the node from a disk with these records. The value accepted in slot 3 and ballot 2 is `v=3@b2`.
pub(crate) fn start_with(cluster: &mut Cluster, id: NodeId, promised: u64, accepted: &[(u64, u64)]) {
    let origin = RequestId {
        node: id,
        incarnation: Incarnation(0),
        seq: 0,
    };
    let accepted = accepted.iter().map(|(slot, ballot)| {
        let command = format!("v={slot}@{}", story::ballot(Ballot(*ballot))).into_bytes();
        let value = Value::Command { id: origin, command };
        let vote = Vote {
            ballot: Ballot(*ballot),
            value,
        };
        Record::Accepted {
            slot: Slot(*slot),
            vote,
        }
    });
    let records = [Record::Promised(Ballot(promised))].into_iter().chain(accepted);
    cluster.start_with(id, records.collect());
}
