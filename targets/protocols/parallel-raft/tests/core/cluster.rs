//! The test adapter for ParallelRaft.

use std::collections::BTreeMap;
use std::error::Error;

use splitbrain_consensus::{NodeId, Version};
use splitbrain_parallel_raft::message::{Entry, Index, Message, Record};
use splitbrain_parallel_raft::{Mutant, Options, ParallelRaft};
pub(crate) use splitbrain_stage::n;
use splitbrain_stage::{MessageFilter, Node, TestAdapter, TestCluster};

use crate::cells::{Cells, keys_of};
use crate::trace;

pub(crate) type Cluster = TestCluster<ParallelRaftAct>;

pub(crate) struct ParallelRaftAct;

/// Script commands specific to ParallelRaft.
#[derive(goldenscript::Command)]
pub(crate) enum ScriptCommand {
    /// Expires this node's election timeout and delivers all messages.
    Elect(Node),
    /// Prints the durable log of every node.
    Log,
}

impl TestAdapter for ParallelRaftAct {
    type Core = ParallelRaft;
    type Machine = Cells;
    type ScriptCommand = ScriptCommand;

    fn options(mutant: Option<&str>, settings: &[(String, String)]) -> Result<Options, Box<dyn Error>> {
        let mut options = options(mutant.map(str::parse).transpose()?);
        for (name, value) in settings {
            options.set(name, value)?;
        }
        Ok(options)
    }

    fn message(message: &Message) -> Option<String> {
        trace::message(message)
    }

    fn format_position(version: Version) -> String {
        format!("index {}", version.0)
    }

    fn execute(cluster: &mut Cluster, order: &ScriptCommand) {
        match order {
            ScriptCommand::Elect(node) => elect(cluster, node.0),
            ScriptCommand::Log => {
                for id in cluster.ids() {
                    let held = on_disk(cluster, id);
                    let held = held.iter().map(|(index, entry)| (*index, entry));
                    let line = format!("{id}: {}", trace::list(held));
                    cluster.trace(line);
                }
            }
        }
    }
}

/// The default options, with an optional mutant.
pub(crate) fn options(mutant: Option<Mutant>) -> Options {
    Options {
        command_keys: keys_of,
        query_keys: keys_of,
        mutant,
        ..Options::default()
    }
}

/// Three members led by `n1`.
pub(crate) fn led(mutant: Option<Mutant>, settings: &[(&str, &str)]) -> Cluster {
    let mut options = options(mutant);
    for (name, value) in settings {
        options.set(name, value).expect("a known option");
    }
    let mut cluster = Cluster::new(3, 0, options);
    elect(&mut cluster, n(1));
    cluster
}

/// Advances all clocks so that no node has a recent leader, expires this node's election timeout, and delivers all
/// messages.
pub(crate) fn elect(cluster: &mut Cluster, id: NodeId) {
    let timeout_ms = cluster.options().election_timeout_us / 1_000;
    for other in cluster.ids() {
        cluster.pass_ms(timeout_ms, other);
    }
    cluster.time_out(id);
    cluster.deliver(&MessageFilter::default());
}

/// The node's durable entries after its snapshot.
fn on_disk(cluster: &Cluster, id: NodeId) -> Vec<(Index, Entry)> {
    let mut entries = BTreeMap::new();
    for record in cluster.synced(id) {
        match record {
            Record::Entry { index, entry } => drop(entries.insert(*index, entry.clone())),
            Record::Snapshot(snapshot) => entries.retain(|index, _| *index > snapshot.index),
            Record::Began(began) => {
                entries.retain(|index, entry| *index <= began.last || entry.term >= began.term);
            }
            Record::Vote { .. } => {}
        }
    }
    entries.into_iter().collect()
}
