//! The test cluster for ZAB. A zxid is written `2.7`.

use std::str::FromStr;

use splitbrain_consensus::{Incarnation, NodeId, Protocol as _, RequestId, Status, Version};
pub(crate) use splitbrain_stage::n;
use splitbrain_stage::{Node, TestAdapter, TestCluster, TextStore};
use splitbrain_zab::message::{Epoch, Message, Payload, Record, Txn, Zxid};
use splitbrain_zab::{Mutant, Options, Zab};

use crate::story;

pub(crate) type Cluster = TestCluster<ZabAct>;

pub(crate) struct ZabAct;

/// A zxid as scripts write it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct At(u32, u32);

impl FromStr for At {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.split_once('.').and_then(|(epoch, counter)| {
            let (epoch, counter) = (epoch.parse().ok()?, counter.parse().ok()?);
            Some(Self(epoch, counter))
        });
        parts.ok_or_else(|| format!("`{text}` is no zxid"))
    }
}

/// The script commands that are specific to ZAB.
#[derive(goldenscript::Command)]
pub(crate) enum ScriptCommand {
    /// Restarts a node from a disk with this history: `disk n1 accepted=2 current=1 1.1 1.2`.
    Disk {
        node: Node,
        #[arg(optional)]
        history: Vec<At>,
        #[arg(key)]
        accepted: u32,
        #[arg(key)]
        current: u32,
    },
    /// Connects a client with this last seen zxid to the node.
    Connect { node: Node, last_seen: At },
    /// Shows the history on each disk.
    Log,
}

impl TestAdapter for ZabAct {
    type Core = Zab;
    type Machine = TextStore;
    type ScriptCommand = ScriptCommand;

    fn message(message: &Message) -> Option<String> {
        story::message(message)
    }

    fn format_position(version: Version) -> String {
        Zxid(version.0).to_string()
    }

    fn format_role(status: &Status) -> String {
        story::format_role(status)
    }

    fn execute(cluster: &mut Cluster, order: &ScriptCommand) {
        match order {
            ScriptCommand::Disk {
                node,
                history,
                accepted,
                current,
            } => {
                let history = history.iter().map(|At(epoch, counter)| (*epoch, *counter));
                let history: Vec<_> = history.collect();
                start_with(cluster, node.0, *accepted, *current, &history);
            }
            ScriptCommand::Connect { node, last_seen } => {
                let zxid = Zxid::new(Epoch(last_seen.0), last_seen.1);
                let told = if admits(cluster, node.0, zxid) {
                    "  let in"
                } else {
                    "  refused"
                };
                cluster.trace(told.to_owned());
            }
            ScriptCommand::Log => {
                for id in cluster.ids() {
                    let log = written(cluster, id);
                    let log: Vec<_> = log.iter().map(story::txn).collect();
                    cluster.trace(format!("{id}: {}", log.join(", ")));
                }
            }
        }
    }
}

/// A cluster, with an optional mutant, that has run until it has a leader.
pub(crate) fn settled(voters: u16, observers: u16, mutant: Option<Mutant>) -> Cluster {
    let options = Options {
        mutant,
        ..Options::default()
    };
    let mut cluster = Cluster::new(voters, observers, options);
    cluster.run_ms(1_000);
    cluster
}

/// The transactions on the node's disk, synced or not, after its snapshot.
pub(crate) fn written(cluster: &Cluster, id: NodeId) -> Vec<Txn> {
    let mut log: Vec<Txn> = Vec::new();
    for record in cluster.synced(id).iter().chain(cluster.unsynced(id)) {
        match record {
            Record::Txn(txn) => log.push(txn.clone()),
            Record::Synchronized { keep, txns, .. } => {
                while log.pop_if(|txn| txn.zxid > *keep).is_some() {}
                log.extend(txns.iter().cloned());
            }
            Record::Snapshot(_) => log.clear(),
            Record::AcceptedEpoch(_) | Record::CurrentEpoch(_) => {}
        }
    }
    log
}

/// Restarts the node from a disk with this history. The command of 2.4 is `v=2.4`.
pub(crate) fn start_with(
    cluster: &mut Cluster,
    id: NodeId,
    accepted: u32,
    current: u32,
    history: &[(u32, u32)],
) {
    let origin = RequestId {
        node: id,
        incarnation: Incarnation(0),
        seq: 0,
    };
    let txns = history.iter().map(|(epoch, counter)| {
        let zxid = Zxid::new(Epoch(*epoch), *counter);
        let payload = Payload::Command {
            id: origin,
            command: format!("v={zxid}").into_bytes(),
        };
        Record::Txn(Txn { zxid, payload })
    });
    let epochs = [
        Record::AcceptedEpoch(Epoch(accepted)),
        Record::CurrentEpoch(Epoch(current)),
    ];
    cluster.start_with(id, epochs.into_iter().chain(txns).collect());
}

/// Requests a membership change, and returns whether the node accepted it.
pub(crate) fn change_members(cluster: &mut Cluster, id: NodeId, members: &[u16]) -> bool {
    let mut taken = false;
    let members: Vec<_> = members.iter().copied().map(NodeId).collect();
    cluster.input(id, |core| taken = core.change_members(members));
    taken
}

/// Whether the node admits a client with this last seen zxid.
pub(crate) fn admits(cluster: &Cluster, id: NodeId, last_seen: Zxid) -> bool {
    cluster
        .core(id)
        .is_some_and(|core| core.admits(Version(last_seen.0)))
}
