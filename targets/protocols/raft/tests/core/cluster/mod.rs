//! The test cluster for Raft.
//!
//! Without a mutant, every step is also checked against the node's disk: the core's memory must equal its
//! records, and a message may only depend on durable state.

mod orders;
mod promises;
mod replay;
mod story;

pub(crate) use replay::Replayed;
use splitbrain_consensus::{Incarnation, NodeId, RequestId, Status};
use splitbrain_raft::message::{Entry, Index, Message, Payload, Record, Term};
use splitbrain_raft::{Mutant, Options, Raft};
pub(crate) use splitbrain_stage::n;
use splitbrain_stage::{Envelope, Event, TestAdapter, TestCluster, TextStore};

pub(crate) type Cluster = TestCluster<RaftAct>;

pub(crate) struct RaftAct;

impl TestAdapter for RaftAct {
    type Core = Raft;
    type Machine = TextStore;
    type ScriptCommand = orders::ScriptCommand;

    const DROPS_WHEN_SENT: bool = true;
    const IS_STRICT: bool = true;

    fn message(message: &Message) -> Option<String> {
        Some(story::message(message))
    }

    fn format_role(status: &Status) -> String {
        story::role(status)
    }

    fn seed(id: NodeId, incarnation: u64) -> u64 {
        u64::from(id.0) * 1_000 + incarnation
    }

    fn observe(cluster: &mut Cluster, id: NodeId, event: Event<'_, Raft>) {
        let is_clean = cluster.options().mutant.is_none();
        match event {
            Event::Sends(envelope) => {
                if is_clean {
                    let synced = Replayed::of(cluster.synced(id));
                    promises::assert_durable(
                        id,
                        envelope.to,
                        &envelope.message,
                        &synced,
                        &cluster.replayed(id),
                    );
                }
                if cluster.is_cut(id, envelope.to) {
                    cluster.trace(format!("  {}, but the link is cut", describe(envelope)));
                }
            }
            Event::Drops(envelope) => cluster.trace(format!("{} is lost", describe(envelope))),
            Event::Writes(records, replace) if cluster.manual_sync => {
                let verb = if replace {
                    "replaces its records by"
                } else {
                    "writes"
                };
                cluster.trace(format!(
                    "  {id} {verb} {}",
                    story::list(records.iter().map(story::record))
                ));
            }
            Event::Synced if cluster.manual_sync => cluster.trace(format!("  {id} synced")),
            Event::Stepped(before) => {
                let committed = cluster.status(id).committed;
                assert!(committed >= before.committed, "the commit index decreased");
                if committed != before.committed {
                    cluster.trace(format!("  {id} commits up to {}", committed.0));
                }
            }
            Event::Settled if is_clean => cluster
                .replayed(id)
                .assert_equals(cluster.core(id).expect("it runs")),
            Event::Writes(..) | Event::Synced | Event::Settled => {}
        }
    }

    fn execute(cluster: &mut Cluster, order: &orders::ScriptCommand) {
        orders::execute(cluster, order);
    }
}

fn describe(Envelope { from, to, message }: &Envelope<Message>) -> String {
    format!("{from} to {to}: {}", story::message(message))
}

/// Raft-specific operations on a test cluster.
pub(crate) trait RaftCluster {
    /// A new cluster with default options.
    fn with_mutant(voters: u16, mutant: Option<Mutant>) -> Self;
    /// Advances all clocks by the minimum election timeout, starts an election on this node, and delivers all
    /// messages.
    fn elect(&mut self, id: NodeId);
    /// The state in the node's records, synced or not.
    fn replayed(&self, id: NodeId) -> Replayed;
    /// The term of each entry, as in the paper's figures.
    fn terms(&self, id: NodeId) -> Vec<u64>;
    /// Restarts the node at `term`, with entries of these terms. The command at index 4 of term 2 is `v=4@2`.
    fn start_with_log(&mut self, id: NodeId, term: u64, vote: Option<NodeId>, terms: &[u64]);
}

impl RaftCluster for Cluster {
    fn with_mutant(voters: u16, mutant: Option<Mutant>) -> Self {
        Self::new(
            voters,
            0,
            Options {
                mutant,
                ..Options::default()
            },
        )
    }

    fn elect(&mut self, id: NodeId) {
        self.advance_us(self.options().election_timeout_us, &self.ids());
        self.time_out(id);
        self.deliver_all();
    }

    fn replayed(&self, id: NodeId) -> Replayed {
        Replayed::of(&self.written(id))
    }

    fn terms(&self, id: NodeId) -> Vec<u64> {
        self.replayed(id)
            .entries
            .values()
            .map(|entry| entry.term.0)
            .collect()
    }

    fn start_with_log(&mut self, id: NodeId, term: u64, vote: Option<NodeId>, terms: &[u64]) {
        let mut records = vec![Record::Vote {
            term: Term(term),
            voted_for: vote,
        }];
        for (index, term) in (1..).zip(terms) {
            let payload = Payload::Command {
                id: RequestId {
                    node: id,
                    incarnation: Incarnation(0),
                    seq: 0,
                },
                command: format!("v={index}@{term}").into_bytes(),
            };
            records.push(Record::Entry(Entry {
                index: Index(index),
                term: Term(*term),
                payload,
            }));
        }
        self.start_with(id, records);
    }
}
