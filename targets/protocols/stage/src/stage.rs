//! A cluster of cores, each with a clock, a disk and a state machine.
//!
//! Unless a mutant is enabled, every step checks that there is at most one leader per term and one command per
//! position.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::options::Configurable;
use splitbrain_consensus::{
    Effect, Incarnation, NodeId, Outgoing, Protocol, Ready, Refusal, RequestId, Role, Setup, StateMachine,
    Status, Time, Version,
};

use crate::act::{Event, TestAdapter, refusal};
use crate::network::{Envelope, MessageFilter, Network};

/// More deliveries than this in one call indicate a message loop.
const DELIVERIES_MAX: usize = 10_000;
/// The clock step when all nodes run together.
const STEP_MS: u64 = 10;

type Message<A> = <<A as TestAdapter>::Core as Protocol>::Message;
type Record<A> = <<A as TestAdapter>::Core as Protocol>::Record;
type Options<A> = <<A as TestAdapter>::Core as Protocol>::Options;
type ReadMode<A> = <<A as TestAdapter>::Core as Protocol>::ReadMode;

/// The response to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The request returned this result.
    Result(String),
    /// The request was refused, or its outcome is unknown.
    Refused(Refusal),
}

/// A node: the state that survives a crash, and the running process, if any.
struct Node<A: TestAdapter> {
    now: Time,
    synced: Vec<Record<A>>,
    /// Unsynced writes: the log position, the records, and whether they replace the log.
    unsynced: VecDeque<(u64, Vec<Record<A>>, bool)>,
    incarnation: u64,
    process: Option<Process<A>>,
}

struct Process<A: TestAdapter> {
    core: A::Core,
    machine: A::Machine,
    /// Messages to send once the given log position is durable.
    held: VecDeque<(u64, Vec<Outgoing<Message<A>>>)>,
    persisted: u64,
    last_status: Status,
}

/// The ID of node `number`.
#[must_use]
pub fn n(number: u16) -> NodeId {
    NodeId(number)
}

/// A test cluster. Voters are numbered from `n1`, followed by the observers.
pub struct TestCluster<A: TestAdapter> {
    options: Options<A>,
    voters: Vec<NodeId>,
    observers: Vec<NodeId>,
    nodes: BTreeMap<NodeId, Node<A>>,
    network: Network<Message<A>>,
    /// Whether records wait for [`sync`](Self::sync).
    pub manual_sync: bool,
    /// Whether the trace includes messages.
    pub traces_messages: bool,
    requests: u64,
    responses: BTreeMap<u64, Response>,
    trace: Vec<String>,
    leaders: BTreeMap<u64, NodeId>,
    applied: BTreeMap<Version, Vec<u8>>,
}

/// The first word of the formatted message.
fn kind<A: TestAdapter>(message: &Message<A>) -> String {
    let formatted = A::message(message).unwrap_or_else(|| format!("{message:?}"));
    formatted.split(' ').next().unwrap_or_default().to_owned()
}

impl<A: TestAdapter> TestCluster<A> {
    /// Starts a cluster with empty disks.
    #[must_use]
    pub fn new(voters: u16, observers: u16, options: Options<A>) -> Self {
        let mut stage = Self {
            options,
            voters: (1..=voters).map(NodeId).collect(),
            observers: (voters + 1..=voters + observers).map(NodeId).collect(),
            nodes: BTreeMap::new(),
            network: Network::new(kind::<A>),
            manual_sync: false,
            traces_messages: true,
            requests: 0,
            responses: BTreeMap::new(),
            trace: Vec::new(),
            leaders: BTreeMap::new(),
            applied: BTreeMap::new(),
        };
        (1..=voters + observers).for_each(|id| stage.add(NodeId(id)));
        stage
    }

    /// Adds a running node. One that is neither a voter nor an observer knows no members, and waits to be added.
    pub fn add(&mut self, id: NodeId) {
        let node = Node {
            now: Time(0),
            synced: Vec::new(),
            unsynced: VecDeque::new(),
            incarnation: 0,
            process: None,
        };
        self.nodes.insert(id, node);
        self.start(id);
    }

    /// The options that all nodes use.
    #[must_use]
    pub fn options(&self) -> &Options<A> {
        &self.options
    }

    /// All nodes.
    #[must_use]
    pub fn ids(&self) -> Vec<NodeId> {
        self.nodes.keys().copied().collect()
    }

    fn node(&mut self, id: NodeId) -> &mut Node<A> {
        self.nodes.get_mut(&id).expect("a node of the cluster")
    }

    /// The node's core; `None` while the node is down.
    #[must_use]
    pub fn core(&self, id: NodeId) -> Option<&A::Core> {
        self.nodes[&id].process.as_ref().map(|process| &process.core)
    }

    /// The status of a running node.
    #[must_use]
    pub fn status(&self, id: NodeId) -> Status {
        self.core(id).expect("a running node").status()
    }

    /// Whether the node is running and is a leader.
    #[must_use]
    pub fn leads(&self, id: NodeId) -> bool {
        self.core(id)
            .is_some_and(|core| core.status().role == Role::Leader)
    }

    /// The leader with the highest term.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        let leaders = self.ids().into_iter().filter(|id| self.leads(*id));
        leaders.max_by_key(|id| self.status(*id).term)
    }

    /// The contents of a running node's state machine.
    #[must_use]
    pub fn state(&self, id: NodeId) -> String {
        let process = self.nodes[&id].process.as_ref().expect("a running node");
        crate::text(&process.machine.snapshot())
    }

    /// The records on the node's disk.
    #[must_use]
    pub fn synced(&self, id: NodeId) -> &[Record<A>] {
        &self.nodes[&id].synced
    }

    /// The records that the node has written and not synced, in their order.
    pub fn unsynced(&self, id: NodeId) -> impl Iterator<Item = &Record<A>> {
        self.nodes[&id]
            .unsynced
            .iter()
            .flat_map(|(_, records, _)| records)
    }

    /// The records that the node would have on its disk after a sync.
    #[must_use]
    pub fn written(&self, id: NodeId) -> Vec<Record<A>> {
        let mut all = self.synced(id).to_vec();
        for (_, records, replace) in &self.nodes[&id].unsynced {
            if *replace {
                all.clear();
            }
            all.extend_from_slice(records);
        }
        all
    }

    /// The time on the node's clock.
    #[must_use]
    pub fn now(&self, id: NodeId) -> Time {
        self.nodes[&id].now
    }

    /// The response to a request, if there is one yet.
    #[must_use]
    pub fn answer(&self, request: u64) -> Option<&Response> {
        self.responses.get(&request)
    }

    /// The result of a request that must have succeeded.
    ///
    /// # Panics
    /// If it has no result.
    #[must_use]
    pub fn result(&self, request: u64) -> &str {
        match self.responses.get(&request) {
            Some(Response::Result(result)) => result,
            other => panic!("request #{request} got {other:?}"),
        }
    }

    /// Appends a line to the trace.
    pub fn trace(&mut self, line: String) {
        self.trace.push(line);
    }

    /// Takes the trace recorded since the last call.
    pub fn take_trace(&mut self) -> Vec<String> {
        std::mem::take(&mut self.trace)
    }

    // Time and messages.

    /// Runs all nodes for `ms` milliseconds, delivering messages immediately.
    pub fn run_ms(&mut self, ms: u64) {
        for _ in 0..ms / STEP_MS {
            self.advance_ms(STEP_MS, &self.ids());
            self.deliver_all();
        }
    }

    /// Advances the clocks of these nodes and ticks each once.
    pub fn advance_ms(&mut self, ms: u64, ids: &[NodeId]) {
        self.advance_us(ms * 1_000, ids);
    }

    /// Like [`advance_ms`](Self::advance_ms), in microseconds.
    pub fn advance_us(&mut self, us: u64, ids: &[NodeId]) {
        for id in ids {
            self.node(*id).now = self.now(*id).plus_micros(us);
            self.input(*id, |_| ());
        }
    }

    /// Advances a node's clock without ticking it.
    pub fn pass_ms(&mut self, ms: u64, id: NodeId) {
        let node = self.node(id);
        node.now = node.now.plus_micros(ms * 1_000);
    }

    /// Advances a node's clock to its next deadline and ticks it.
    pub fn time_out(&mut self, id: NodeId) {
        if let Some(deadline) = self.core(id).map(Protocol::deadline) {
            let node = self.node(id);
            node.now = node.now.max(deadline);
            self.input(id, |_| ());
        }
    }

    /// The messages in flight, oldest first.
    pub fn in_flight(&mut self) -> &mut VecDeque<Envelope<Message<A>>> {
        &mut self.network.in_flight
    }

    /// Delivers all messages, including those sent in response.
    pub fn deliver_all(&mut self) {
        self.deliver(&MessageFilter::default());
    }

    /// Delivers matching messages, including those sent in response.
    ///
    /// # Panics
    /// If the nodes keep exchanging messages indefinitely.
    pub fn deliver(&mut self, which: &MessageFilter) {
        for _ in 0..which.count.unwrap_or(DELIVERIES_MAX) {
            let Some(envelope) = self.network.take(which) else {
                return;
            };
            self.deliver_envelope(envelope);
        }
        assert!(which.count.is_some(), "the nodes keep exchanging messages");
    }

    /// Delivers a message, unless the link is cut.
    pub fn deliver_envelope(&mut self, envelope: Envelope<Message<A>>) {
        if self.core(envelope.to).is_none() {
            return A::observe(self, envelope.to, Event::Drops(&envelope));
        }
        let Envelope { from, to, message } = envelope;
        if !A::DROPS_WHEN_SENT && self.is_cut(from, to) {
            return;
        }
        if let Some(formatted) = A::message(&message).filter(|_| self.traces_messages) {
            self.trace(format!("{from} to {to}: {formatted}"));
        }
        self.input(to, |core| core.receive(from, message));
    }

    /// Delivers the messages that are in flight now, but not the responses to them.
    pub fn step(&mut self, which: &MessageFilter) {
        for envelope in self.network.take_all(which) {
            self.deliver_envelope(envelope);
        }
    }

    /// Drops messages.
    pub fn lose(&mut self, which: &MessageFilter) {
        for envelope in self.network.take_all(which) {
            A::observe(self, envelope.to, Event::Drops(&envelope));
        }
    }

    /// Reverses the order of these messages, and moves them behind the others.
    pub fn reverse(&mut self, which: &MessageFilter) {
        let selected = self.network.take_all(which);
        assert!(!selected.is_empty(), "there is no such message to reorder");
        self.network.in_flight.extend(selected.into_iter().rev());
    }

    /// Holds back these messages, including later ones, until [`release`](Self::release).
    pub fn hold(&mut self, which: MessageFilter) {
        self.network.hold(which);
    }

    /// Releases all messages that were held back.
    pub fn release(&mut self) {
        self.network.release();
    }

    /// Whether the link from one node to another is cut.
    #[must_use]
    pub fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.network.is_cut(from, to)
    }

    fn send(&mut self, from: NodeId, messages: Vec<Outgoing<Message<A>>>) {
        for (to, message) in messages {
            let envelope = Envelope { from, to, message };
            A::observe(self, from, Event::Sends(&envelope));
            if !(A::DROPS_WHEN_SENT && self.is_cut(from, to)) {
                self.network.send(envelope);
            }
        }
    }

    /// Queues a duplicate of each matching message, behind all others.
    pub fn duplicate(&mut self, which: &MessageFilter) {
        self.network.duplicate(which);
    }

    /// Cuts the link from `from` to `to`, in that direction only.
    pub fn cut(&mut self, from: NodeId, to: NodeId) {
        self.network.cut(from, to);
    }

    /// Partitions these nodes from the rest. Links within each side are unaffected.
    pub fn partition(&mut self, side: &[NodeId]) {
        let ids = self.ids();
        for (a, b) in ids.iter().flat_map(|a| ids.iter().map(move |b| (*a, *b))) {
            if side.contains(&a) != side.contains(&b) {
                self.cut(a, b);
            }
        }
    }

    /// Heals all links.
    pub fn heal(&mut self) {
        self.network.heal();
    }

    // Hosts.

    /// Starts the node from its disk.
    ///
    /// # Panics
    /// If it is running.
    pub fn start(&mut self, id: NodeId) {
        let (members, observers) = match self.voters.contains(&id) || self.observers.contains(&id) {
            true => (self.voters.clone(), self.observers.clone()),
            false => (Vec::new(), Vec::new()),
        };
        let options = self.options.clone();
        let node = self.node(id);
        assert!(node.process.is_none(), "{id} is running");
        node.incarnation += 1;
        let setup = Setup {
            id,
            members,
            observers,
            incarnation: Incarnation(node.incarnation),
            seed: A::seed(id, node.incarnation),
            options,
        };
        let core = A::Core::start(setup, node.synced.clone(), node.now);
        node.process = Some(Process {
            last_status: core.status(),
            core,
            machine: A::Machine::default(),
            held: VecDeque::new(),
            persisted: 0,
        });
        self.process_output(id);
    }

    /// Crashes a node. Only the first `torn` of its unsynced records survive.
    pub fn crash(&mut self, id: NodeId, torn: usize) {
        let node = self.node(id);
        node.process = None;
        let mut left = torn;
        for (_, records, replace) in std::mem::take(&mut node.unsynced) {
            if replace {
                // Log replacement is atomic.
                if left < records.len() {
                    break;
                }
                node.synced.clear();
            }
            let reached = left.min(records.len());
            left -= reached;
            node.synced.extend(records.into_iter().take(reached));
        }
    }

    /// Crashes and restarts a node, losing its unsynced records.
    pub fn restart(&mut self, id: NodeId) {
        self.crash(id, 0);
        self.start(id);
    }

    /// Replaces the node's durable records and starts it from them.
    pub fn start_with(&mut self, id: NodeId, records: Vec<Record<A>>) {
        let node = self.node(id);
        node.process = None;
        node.unsynced.clear();
        node.synced = records;
        self.start(id);
    }

    /// Syncs the node's disk and notifies its core.
    pub fn sync(&mut self, id: NodeId) {
        let node = self.node(id);
        let mut position = None;
        for (at, records, replace) in std::mem::take(&mut node.unsynced) {
            if replace {
                node.synced.clear();
            }
            node.synced.extend(records);
            position = Some(at);
        }
        let (Some(position), Some(process)) = (position, &mut node.process) else {
            return;
        };
        process.persisted = position;
        let mut released = Vec::new();
        while let Some((_, messages)) = process.held.pop_front_if(|(held, _)| *held <= position) {
            released.extend(messages);
        }
        process.core.persisted(position);
        A::observe(self, id, Event::Synced);
        self.send(id, released);
        self.process_output(id);
    }

    /// Ticks a running node, applies `input` to its core, and processes the output.
    pub fn input(&mut self, id: NodeId, input: impl FnOnce(&mut A::Core)) {
        let node = self.node(id);
        if let Some(process) = &mut node.process {
            process.core.tick(node.now);
            input(&mut process.core);
            self.process_output(id);
        }
    }

    /// Processes the core's output until there is none left.
    fn process_output(&mut self, id: NodeId) {
        while let Some(process) = &mut self.node(id).process {
            let ready = process.core.ready();
            self.trace_changes(id);
            if ready.is_empty() {
                return A::observe(self, id, Event::Settled);
            }
            self.execute(id, ready);
        }
    }

    fn execute(&mut self, id: NodeId, ready: Ready<Message<A>, Record<A>>) {
        self.send(id, ready.messages);
        let wrote = ready.replace_log || !ready.records.is_empty();
        if wrote {
            A::observe(self, id, Event::Writes(&ready.records, ready.replace_log));
            let write = (ready.position, ready.records, ready.replace_log);
            self.node(id).unsynced.push_back(write);
        }
        if let Some(process) = &mut self.node(id).process {
            if ready.position > process.persisted {
                process.held.push_back((ready.position, ready.messages_after));
            } else {
                self.send(id, ready.messages_after);
            }
        }
        for effect in ready.effects {
            self.handle_effect(id, effect);
        }
        if wrote && !self.manual_sync {
            self.sync(id);
        }
    }

    fn handle_effect(&mut self, id: NodeId, effect: Effect) {
        let Some(process) = &mut self.node(id).process else {
            return;
        };
        match effect {
            Effect::Restore { snapshot, version } => {
                process
                    .machine
                    .restore(&snapshot)
                    .expect("a snapshot of this service");
                let (place, held) = (A::format_position(version), crate::text(&snapshot));
                self.trace(format!("  {id} restores the snapshot of {place} \"{held}\""));
            }
            Effect::Apply {
                version,
                origin,
                command,
            } => {
                let result = process.machine.apply(version, &command);
                let taken = origin.filter(|_| A::Core::TAKES_RESULTS);
                if let Some(request) = taken {
                    process.core.read_result(request, result.clone());
                }
                self.record_applied(id, version, &command);
                let (origin, result) = (origin.filter(|_| taken.is_none()), A::result(&result));
                if let Some(request) = origin {
                    self.record_response(id, request, Response::Result(result));
                }
            }
            Effect::Read { id: request, query } => {
                let result = process.machine.query(&query);
                if request.node == id && !A::Core::TAKES_RESULTS {
                    self.record_response(id, request, Response::Result(A::result(&result)));
                } else {
                    process.core.read_result(request, result);
                }
            }
            Effect::Respond {
                id: request,
                result,
                served_by,
                ..
            } => {
                let mut result = A::result(&result);
                if served_by != id {
                    result += &format!(", says {served_by}");
                }
                self.record_response(id, request, Response::Result(result));
            }
            Effect::Refuse { id: request, refusal } => {
                self.record_response(id, request, Response::Refused(refusal));
            }
            Effect::TakeSnapshot { version } => {
                let snapshot = process.machine.snapshot();
                process.core.snapshot_taken(version, snapshot);
                self.trace(format!(
                    "  {id} takes a snapshot of {}",
                    A::format_position(version)
                ));
            }
        }
    }

    fn record_applied(&mut self, id: NodeId, version: Version, command: &[u8]) {
        let place = A::format_position(version);
        self.trace(format!("  {id} applies {place} {}", A::applied(command)));
        let first = self.applied.entry(version).or_insert_with(|| command.to_vec());
        assert!(
            *first == command || self.options.has_mutant(),
            "two commands were applied at {place}"
        );
    }

    fn record_response(&mut self, id: NodeId, request: RequestId, answer: Response) {
        assert_eq!(request.node, id, "answers are for clients of this node");
        let seq = request.seq;
        assert!(
            request.incarnation.0 == self.nodes[&id].incarnation || !A::IS_STRICT,
            "#{seq} predates a restart"
        );
        // A write with an unknown outcome may still take effect after its client has gone.
        if !A::IS_STRICT && self.responses.get(&seq) == Some(&Response::Refused(Refusal::Unknown)) {
            return;
        }
        self.trace(match &answer {
            Response::Result(result) => format!("  {id} answers #{seq} {result}"),
            Response::Refused(why) => format!("  {id} refuses #{seq}: {}", refusal(*why)),
        });
        let earlier = self.responses.insert(seq, answer);
        assert_eq!(earlier, None, "request #{seq} was answered twice");
    }

    fn trace_changes(&mut self, id: NodeId) {
        let Some(process) = &mut self.node(id).process else {
            return;
        };
        let after = process.core.status();
        let before = std::mem::replace(&mut process.last_status, after);
        if after.role == Role::Leader {
            let first = *self.leaders.entry(after.term).or_insert(id);
            assert!(
                first == id || self.options.has_mutant(),
                "{first} and {id} both lead in term {}",
                after.term
            );
        }
        let role_of = |status: &Status| (status.role, status.term, status.leader);
        if role_of(&before) != role_of(&after) {
            self.trace(format!("  {id} is {}", A::format_role(&after)));
        }
        A::observe(self, id, Event::Stepped(before));
    }

    // Clients.

    fn request(&mut self, id: NodeId) -> RequestId {
        self.requests += 1;
        RequestId {
            node: id,
            incarnation: Incarnation(self.nodes[&id].incarnation),
            seq: self.requests,
        }
    }

    /// Requests a membership change. Returns whether the node accepts it.
    pub fn change_members(&mut self, id: NodeId, members: &[NodeId]) -> bool {
        let mut accepted = false;
        self.input(id, |core| accepted = core.change_members(members.to_vec()));
        accepted
    }

    /// Requests a leadership transfer. Returns whether the node accepts it.
    pub fn transfer(&mut self, id: NodeId, to: NodeId) -> bool {
        let mut accepted = false;
        self.input(id, |core| accepted = core.transfer_leadership(to));
        accepted
    }

    /// Submits a batch of commands. Returns the last request's number.
    pub fn propose(&mut self, id: NodeId, commands: Vec<Vec<u8>>) -> u64 {
        let requests: Vec<_> = commands.iter().map(|_| self.request(id)).collect();
        self.input(id, |core| {
            for (request, command) in requests.into_iter().zip(commands) {
                core.propose(request, command);
            }
        });
        self.requests
    }

    /// Submits a batch of writes such as `x=1`. Returns the last request's number.
    pub fn write_all(&mut self, id: NodeId, assignments: &[&str]) -> u64 {
        self.propose(id, assignments.iter().map(|text| A::command(text)).collect())
    }

    /// Submits a write such as `x=1`. Returns the request's number.
    pub fn write(&mut self, id: NodeId, assignment: &str) -> u64 {
        self.propose(id, vec![A::command(assignment)])
    }

    /// Submits a query. Returns the request's number.
    pub fn query(&mut self, id: NodeId, mode: ReadMode<A>, query: Vec<u8>) -> u64 {
        let request = self.request(id);
        self.input(id, |core| core.read(request, mode, query));
        request.seq
    }

    /// Submits a read of `name`. Returns the request's number.
    pub fn read(&mut self, id: NodeId, mode: ReadMode<A>, name: &str) -> u64 {
        self.query(id, mode, A::query(name))
    }
}
