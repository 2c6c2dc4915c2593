//! A test cluster whose clock and network advance only on command. Disks sync immediately.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use splitbrain_commit::message::{Message, Prepare, Record, TxnId, Vote};
use splitbrain_commit::{AtomicCommit, Options, Part, ReadMode};
use splitbrain_consensus::{Effect, Incarnation, NodeId, Protocol, Refusal, RequestId, Setup, Time};
use splitbrain_service::objects::{Content, Kind, Object, Step};
use splitbrain_service::{Command, Query, Response};

/// The script operations on a 2PC or 3PC cluster.
pub(crate) trait ScriptTarget {
    /// Submits these writes as one transaction.
    fn write(&mut self, node: NodeId, writes: &[(String, i64)]);
    /// Submits a read of these keys.
    fn read(&mut self, node: NodeId, keys: &[String], mode: ReadMode);
    /// Runs for `ms` milliseconds.
    fn run(&mut self, ms: u64);
    /// Drops all messages of this kind from now on. `None` stops dropping messages.
    fn lose(&mut self, kind: Option<&str>);
    /// Partitions these nodes from the others.
    fn partition(&mut self, nodes: &[NodeId]);
    fn crash(&mut self, node: NodeId);
    fn start(&mut self, node: NodeId);
    /// Takes the trace recorded since the last call.
    fn take_trace(&mut self) -> String;
}

struct Node<const PHASES: u8> {
    core: Option<AtomicCommit<PHASES>>,
    disk: Vec<Record>,
    incarnation: u64,
    requests: u64,
}

pub(crate) struct Cluster<const PHASES: u8> {
    options: Options,
    now_ms: u64,
    nodes: BTreeMap<NodeId, Node<PHASES>>,
    in_flight: VecDeque<(NodeId, NodeId, Message)>,
    lost: Option<String>,
    partitioned: BTreeSet<NodeId>,
    trace: Vec<String>,
}

/// The message latency.
const STEP_MS: u64 = 5;

impl<const PHASES: u8> Cluster<PHASES> {
    pub(crate) fn new(size: u16, options: Options) -> Self {
        let node = |id| {
            let node = Node {
                core: None,
                disk: Vec::new(),
                incarnation: 0,
                requests: 0,
            };
            (NodeId(id), node)
        };
        let mut cluster = Self {
            options,
            now_ms: 0,
            nodes: (1..=size).map(node).collect(),
            in_flight: VecDeque::new(),
            lost: None,
            partitioned: BTreeSet::new(),
            trace: Vec::new(),
        };
        for id in 1..=size {
            cluster.start(NodeId(id));
        }
        cluster.trace.clear();
        cluster
    }

    fn step(&mut self, id: NodeId, input: impl FnOnce(&mut AtomicCommit<PHASES>, &mut u64)) {
        let now = Time(self.now_ms * 1000);
        let Some(node) = self.nodes.get_mut(&id) else {
            return;
        };
        let Some(core) = &mut node.core else { return };
        core.tick(now);
        input(core, &mut node.requests);
        loop {
            let ready = core.ready();
            if ready.is_empty() {
                break;
            }
            if ready.replace_log {
                node.disk.clear();
            }
            node.disk.extend(ready.records);
            let messages = ready.messages.into_iter().chain(ready.messages_after);
            self.in_flight
                .extend(messages.map(|(to, message)| (id, to, message)));
            self.trace
                .extend(ready.effects.into_iter().map(|effect| format_effect(id, effect)));
            core.persisted(ready.position);
        }
    }

    fn request(&mut self, id: NodeId, ask: impl FnOnce(&mut AtomicCommit<PHASES>, RequestId)) {
        let incarnation = Incarnation(self.nodes[&id].incarnation);
        self.step(id, |core, requests| {
            *requests += 1;
            let (node, seq) = (id, *requests);
            ask(
                core,
                RequestId {
                    node,
                    incarnation,
                    seq,
                },
            );
        });
    }

    /// Delivers the messages that are in flight now.
    fn deliver(&mut self) {
        for (from, to, message) in std::mem::take(&mut self.in_flight) {
            let (kind, text) = describe(&message);
            let is_cut = self.partitioned.contains(&from) != self.partitioned.contains(&to);
            let is_lost = is_cut || self.lost.as_deref() == Some(kind) || self.nodes[&to].core.is_none();
            let how = if is_lost { ", which is lost" } else { "" };
            self.trace.push(format!("{from} -> {to} {text}{how}"));
            if !is_lost {
                self.step(to, |core, _| core.receive(from, message));
            }
        }
    }
}

impl<const PHASES: u8> ScriptTarget for Cluster<PHASES> {
    fn write(&mut self, node: NodeId, writes: &[(String, i64)]) {
        let steps = writes.iter().map(|(name, value)| Step::Write(key(name), *value));
        let command = Command::Steps(steps.collect());
        self.request(node, |core, id| core.propose(id, command.encode()));
    }

    fn read(&mut self, node: NodeId, keys: &[String], mode: ReadMode) {
        let query = Query::Steps(keys.iter().map(|name| Step::Read(key(name))).collect());
        self.request(node, |core, id| core.read(id, mode, query.encode()));
    }

    fn run(&mut self, ms: u64) {
        let end_ms = self.now_ms + ms;
        while self.now_ms < end_ms {
            self.deliver();
            self.now_ms += STEP_MS;
            for id in self.nodes.keys().copied().collect::<Vec<_>>() {
                self.step(id, |_, _| {});
            }
        }
    }

    fn lose(&mut self, kind: Option<&str>) {
        self.lost = kind.map(str::to_owned);
    }

    fn partition(&mut self, nodes: &[NodeId]) {
        self.partitioned = nodes.iter().copied().collect();
    }

    fn crash(&mut self, node: NodeId) {
        if let Some(node) = self.nodes.get_mut(&node) {
            node.core = None;
        }
    }

    fn start(&mut self, id: NodeId) {
        let members = self.nodes.keys().copied().collect();
        let now = Time(self.now_ms * 1000);
        let Some(node) = self.nodes.get_mut(&id) else {
            return;
        };
        node.incarnation += 1;
        let setup = Setup {
            id,
            members,
            observers: Vec::new(),
            incarnation: Incarnation(node.incarnation),
            seed: 0,
            options: self.options.clone(),
        };
        node.core = Some(AtomicCommit::start(setup, node.disk.clone(), now));
        self.step(id, |_, _| {});
    }

    fn take_trace(&mut self) -> String {
        std::mem::take(&mut self.trace).join("\n")
    }
}

fn key(name: &str) -> Object {
    let (kind, key) = (Kind::Key, name.to_owned());
    Object { kind, key }
}

fn format_effect(node: NodeId, effect: Effect) -> String {
    match effect {
        Effect::Respond { result, .. } => {
            let answer = Response::decode(&result).expect("an answer of the service");
            format!("{node} answers {}", format_result(&answer))
        }
        Effect::Refuse { refusal, .. } => {
            let why = match refusal {
                Refusal::Unavailable => "it had no effect",
                Refusal::Unknown => "it may have an effect",
                Refusal::NotSupported => "it is not supported",
            };
            format!("{node} refuses: {why}")
        }
        other => panic!("a core that has its objects itself wants {other:?}"),
    }
}

fn format_result(answer: &Response) -> String {
    let Response::Steps(contents) = answer else {
        return format!("{answer:?}");
    };
    let content = |content: &Content| match content {
        Content::Nothing => "-".to_owned(),
        Content::Number(number) => number.to_string(),
        other => format!("{other:?}"),
    };
    contents.iter().map(content).collect::<Vec<_>>().join(" ")
}

/// The kind of a message, and its text for the trace.
fn describe(message: &Message) -> (&'static str, String) {
    let of = |kind: &'static str, id: &TxnId| (kind, format!("{kind} {}", txn(id)));
    match message {
        Message::Prepare(Prepare { id, part, .. }) => {
            let (kind, text) = of("Prepare", id);
            (kind, format!("{text}: {}", steps(part)))
        }
        Message::Vote { id, vote } => {
            let vote = match vote {
                Vote::Yes(_) => "yes",
                Vote::No(_) => "no",
                Vote::Busy => "busy",
            };
            let (kind, text) = of("Vote", id);
            (kind, format!("{text}: {vote}"))
        }
        Message::PreCommit { id } => of("PreCommit", id),
        Message::PreCommitted { id } => of("PreCommitted", id),
        Message::Commit { id } => of("Commit", id),
        Message::Committed { id } => of("Committed", id),
        Message::Abort { id } => of("Abort", id),
        Message::DecisionRequest { id } => of("Ask", id),
        Message::DecisionResponse { id, status } => {
            let (kind, text) = of("Told", id);
            (kind, format!("{text}: {status:?}"))
        }
    }
}

/// Formats a transaction as its coordinator and sequence number: `n1#2`.
fn txn(id: &TxnId) -> String {
    format!("{}#{}", id.node, id.seq)
}

fn steps(part: &Part) -> String {
    let (Part::Command(Command::Steps(steps)) | Part::Query(Query::Steps(steps))) = part else {
        return format!("{part:?}");
    };
    let step = |step: &Step| match step {
        Step::Write(object, value) => format!("{}={value}", object.key),
        Step::Read(object) => format!("{}?", object.key),
        other => format!("{other:?}"),
    };
    steps.iter().map(step).collect::<Vec<_>>().join(" ")
}
