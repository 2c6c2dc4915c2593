//! The test adapter for gossip. `7=5` writes 5 to register 7, and traces append the timestamp: `x7=5@3`.

use splitbrain_consensus::NodeId;
use splitbrain_gossip::known::{Known, Range};
use splitbrain_gossip::message::{Change, Message, News, Record, Update};
use splitbrain_gossip::{Gossip, ReadMode};
use splitbrain_service::objects::{Content, Kind, Object, Step};
use splitbrain_service::{Command, Query, Response};
use splitbrain_stage::{NoMachine, Node, TestAdapter, TestCluster};

type Cluster = TestCluster<GossipAct>;

pub(crate) struct GossipAct;

/// Script commands specific to gossip.
#[derive(goldenscript::Command)]
pub(crate) enum ScriptCommand {
    /// Clients of the node add elements to the set.
    Add { node: Node, elements: Vec<i64> },
    /// Clients of the node add to the counter.
    Count { node: Node, deltas: Vec<i64> },
    /// Requests a unique ID.
    Id(Node),
    /// Submits operations that need consensus: compare-and-set, a transaction, a dequeue and a lock operation.
    Agree(Node),
    /// Prints every node's set, counter and register 7.
    Held,
    /// Prints every node's digest.
    Known,
    /// Prints a node's durable records.
    Log(Node),
}

impl TestAdapter for GossipAct {
    type Core = Gossip;
    type Machine = NoMachine;
    type ScriptCommand = ScriptCommand;

    fn command(assignment: &str) -> Vec<u8> {
        let (key, value) = assignment.split_once('=').expect("an assignment");
        let (key, value) = (register(key), value.parse().expect("an integer"));
        Command::Write { key, value }.encode()
    }

    fn query(name: &str) -> Vec<u8> {
        Query::Read { key: register(name) }.encode()
    }

    fn result(result: &[u8]) -> String {
        match Response::decode(result).expect("the service's own answer") {
            Response::Value { value, version } => {
                let value = value.map_or_else(|| "nil".to_owned(), |value| value.to_string());
                format!("{value}@{}", version.0 >> 16)
            }
            Response::Written { version } => format!("written@{}", version.0 >> 16),
            Response::Steps(contents) => joined(contents.iter().map(|content| match content {
                Content::Nothing => "ok".to_owned(),
                Content::Number(number) => number.to_string(),
                other => format!("{other:?}"),
            })),
            other => format!("{other:?}"),
        }
    }

    fn message(message: &Message) -> Option<String> {
        Some(match message {
            Message::Rumours(updates) => format!("rumours {}", joined(updates.iter().map(format_update))),
            Message::Digest(known) => format!("digest {}", format_known(known)),
            Message::News(News {
                updates,
                known,
                is_all,
                digest,
            }) => {
                let what = joined(updates.iter().map(format_update));
                let more = if *is_all { "" } else { "; there is more" };
                let digest = digest
                    .as_ref()
                    .map(|known| format!("; digest {}", format_known(known)));
                let (known, digest) = (format_known(known), digest.unwrap_or_default());
                format!("news [{what}] up to {known}{more}{digest}")
            }
        })
    }

    fn execute(cluster: &mut Cluster, order: &ScriptCommand) {
        let append = |element: &i64| Step::Append(only(Kind::Set), *element);
        let count = |delta: &i64| Step::Add(only(Kind::Counter), *delta);
        match order {
            ScriptCommand::Add { node, elements } => each(cluster, node.0, elements.iter().map(append)),
            ScriptCommand::Count { node, deltas } => each(cluster, node.0, deltas.iter().map(count)),
            ScriptCommand::Id(node) => each(cluster, node.0, [Step::Add(only(Kind::Ids), 1)]),
            ScriptCommand::Agree(node) => submit_unsupported(cluster, node.0),
            ScriptCommand::Log(node) => {
                let lines = cluster.synced(node.0).iter().map(|record| match record {
                    Record::Update(update) => format_update(update),
                    Record::Known(known) => format!("known {}", format_known(known)),
                });
                let lines: Vec<_> = lines.collect();
                lines.into_iter().for_each(|line| cluster.trace(line));
            }
            ScriptCommand::Held | ScriptCommand::Known => {
                for id in cluster.ids() {
                    let line = match cluster.core(id) {
                        None => "down".to_owned(),
                        Some(core) if matches!(order, ScriptCommand::Known) => format_known(core.known()),
                        Some(core) => held(core),
                    };
                    cluster.trace(format!("{id}: {line}"));
                }
            }
        }
    }
}

fn register(name: &str) -> u64 {
    name.parse().expect("the number of a register")
}

/// The only object of its kind, as in the workloads.
fn only(kind: Kind) -> Object {
    let key = String::new();
    Object { kind, key }
}

/// Submits each step as a separate request, in order.
fn each(cluster: &mut Cluster, node: NodeId, steps: impl IntoIterator<Item = Step>) {
    for step in steps {
        cluster.propose(node, vec![Command::Steps(vec![step]).encode()]);
    }
}

fn submit_unsupported(cluster: &mut Cluster, node: NodeId) {
    let (key, from, to) = (7, 1, 2);
    let append = |element| Step::Append(only(Kind::Set), element);
    let commands = [
        Command::Cas { key, from, to },
        Command::Steps(vec![append(1), append(2)]),
        Command::Steps(vec![Step::Take(only(Kind::Queue))]),
        Command::Steps(vec![Step::Release(only(Kind::Lock), 1)]),
    ];
    for command in commands {
        cluster.propose(node, vec![command.encode()]);
    }
    let query = Query::Steps(vec![Step::Read(only(Kind::Account))]);
    cluster.query(node, ReadMode::Local, query.encode());
}

fn held(core: &Gossip) -> String {
    let replica = core.replica();
    let register = match replica.register(7) {
        (None, _) => "nil".to_owned(),
        (Some(value), _) => value.to_string(),
    };
    let (set, counter) = (replica.set(""), replica.counter(""));
    format!("set {set:?}, counter {counter}, register {register}")
}

fn joined(lines: impl IntoIterator<Item = String>) -> String {
    lines.into_iter().collect::<Vec<_>>().join(", ")
}

/// Formats an update with its dot: `n1.2 x7=5@3`, where 3 is the timestamp.
fn format_update(update: &Update) -> String {
    let change = match &update.change {
        Change::Write { key, value, stamp } => format!("x{key}={value}@{}", stamp.time()),
        Change::Element { element, .. } => format!("+{element}"),
        Change::Count { total, .. } => format!("total {total}"),
    };
    format!("{} {change}", update.dot)
}

/// Formats a digest as ranges per node: `{n1 1-7 9, n2 1}`.
fn format_known(known: &Known) -> String {
    let range = |range: &Range| match range.first == range.last {
        true => format!(" {}", range.first),
        false => format!(" {}-{}", range.first, range.last),
    };
    let node = |node| format!("{node}{}", known.of(node).iter().map(range).collect::<String>());
    format!("{{{}}}", joined(known.origins().map(node)))
}
