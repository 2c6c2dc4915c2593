//! A cluster of cores, each with its host: a clock, a disk and a state machine.
//!
//! While no planted bug is at work every step is checked: one leader in each term, and one command at each place.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::options::Configurable;
use splitbrain_consensus::{
    Effect, Incarnation, NodeId, Outgoing, Protocol, Ready, Refusal, RequestId, Role, Setup, StateMachine,
    Status, Time, Version,
};

use crate::act::{Act, Event, refusal};
use crate::post::{Envelope, Post, Which};

/// More deliveries than this in one go, and the nodes talk in circles.
const DELIVERIES_MAX: usize = 10_000;
/// How long the steps are in which time passes for all.
const STEP_MS: u64 = 10;

type Message<A> = <<A as Act>::Core as Protocol>::Message;
type Record<A> = <<A as Act>::Core as Protocol>::Record;
type Options<A> = <<A as Act>::Core as Protocol>::Options;
type ReadMode<A> = <<A as Act>::Core as Protocol>::ReadMode;

/// What became of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The client was told this.
    Result(String),
    /// The client was told that there is no result.
    Refused(Refusal),
}

/// A node: what outlives a crash, and its present life.
struct Node<A: Act> {
    now: Time,
    synced: Vec<Record<A>>,
    /// By position: records, and whether they replace all before.
    unsynced: VecDeque<(u64, Vec<Record<A>>, bool)>,
    incarnation: u64,
    life: Option<Life<A>>,
}

struct Life<A: Act> {
    core: A::Core,
    machine: A::Machine,
    /// What may leave when the position before it is persisted.
    held: VecDeque<(u64, Vec<Outgoing<Message<A>>>)>,
    persisted: u64,
    last_told: Status,
}

/// The node of that number.
#[must_use]
pub fn n(number: u16) -> NodeId {
    NodeId(number)
}

/// The voters `n1`, `n2` and so on, then the observers.
pub struct Stage<A: Act> {
    options: Options<A>,
    voters: Vec<NodeId>,
    observers: Vec<NodeId>,
    nodes: BTreeMap<NodeId, Node<A>>,
    post: Post<Message<A>>,
    /// Whether records wait for [`sync`](Self::sync).
    pub sync_by_hand: bool,
    /// Whether messages are told.
    pub tells_messages: bool,
    requests: u64,
    answers: BTreeMap<u64, Answer>,
    story: Vec<String>,
    leaders: BTreeMap<u64, NodeId>,
    applied: BTreeMap<Version, Vec<u8>>,
}

/// The first word of a message when it is told.
fn kind<A: Act>(message: &Message<A>) -> String {
    let told = A::message(message).unwrap_or_else(|| format!("{message:?}"));
    told.split(' ').next().unwrap_or_default().to_owned()
}

impl<A: Act> Stage<A> {
    /// A cluster whose nodes have just started for the first time.
    #[must_use]
    pub fn new(voters: u16, observers: u16, options: Options<A>) -> Self {
        let mut stage = Self {
            options,
            voters: (1..=voters).map(NodeId).collect(),
            observers: (voters + 1..=voters + observers).map(NodeId).collect(),
            nodes: BTreeMap::new(),
            post: Post::new(kind::<A>),
            sync_by_hand: false,
            tells_messages: true,
            requests: 0,
            answers: BTreeMap::new(),
            story: Vec::new(),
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
            life: None,
        };
        self.nodes.insert(id, node);
        self.start(id);
    }

    /// The settings of all nodes.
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
        self.nodes[&id].life.as_ref().map(|life| &life.core)
    }

    /// Where a running node stands.
    #[must_use]
    pub fn status(&self, id: NodeId) -> Status {
        self.core(id).expect("a running node").status()
    }

    /// Whether the node runs, and leads.
    #[must_use]
    pub fn leads(&self, id: NodeId) -> bool {
        self.core(id)
            .is_some_and(|core| core.status().role == Role::Leader)
    }

    /// Who leads in the latest term in which anybody does.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        let leaders = self.ids().into_iter().filter(|id| self.leads(*id));
        leaders.max_by_key(|id| self.status(*id).term)
    }

    /// What the state machine of a running node holds.
    #[must_use]
    pub fn state(&self, id: NodeId) -> String {
        let life = self.nodes[&id].life.as_ref().expect("a running node");
        crate::text(&life.machine.snapshot())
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

    /// What became of a request, if anything has yet.
    #[must_use]
    pub fn answer(&self, request: u64) -> Option<&Answer> {
        self.answers.get(&request)
    }

    /// The answer to a request that must have got a result.
    ///
    /// # Panics
    /// If it has none.
    #[must_use]
    pub fn result(&self, request: u64) -> &str {
        match self.answers.get(&request) {
            Some(Answer::Result(result)) => result,
            other => panic!("request #{request} got {other:?}"),
        }
    }

    /// Adds a line to the story.
    pub fn tell(&mut self, line: String) {
        self.story.push(line);
    }

    /// What happened since this was last asked.
    pub fn take_story(&mut self) -> Vec<String> {
        std::mem::take(&mut self.story)
    }

    // Time and messages.

    /// Time passes for all, and what is sent arrives at once.
    pub fn run_ms(&mut self, ms: u64) {
        for _ in 0..ms / STEP_MS {
            self.advance_ms(STEP_MS, &self.ids());
            self.deliver_all();
        }
    }

    /// Time passes for these nodes, and each wakes once.
    pub fn advance_ms(&mut self, ms: u64, ids: &[NodeId]) {
        self.advance_us(ms * 1_000, ids);
    }

    /// The same in microseconds.
    pub fn advance_us(&mut self, us: u64, ids: &[NodeId]) {
        for id in ids {
            self.node(*id).now = self.now(*id).plus_micros(us);
            self.input(*id, |_| ());
        }
    }

    /// Time passes for a node, which does not wake.
    pub fn pass_ms(&mut self, ms: u64, id: NodeId) {
        let node = self.node(id);
        node.now = node.now.plus_micros(ms * 1_000);
    }

    /// Time passes for a node until it wants to wake.
    pub fn time_out(&mut self, id: NodeId) {
        if let Some(deadline) = self.core(id).map(Protocol::deadline) {
            let node = self.node(id);
            node.now = node.now.max(deadline);
            self.input(id, |_| ());
        }
    }

    /// What is on its way, the oldest first.
    pub fn on_their_way(&mut self) -> &mut VecDeque<Envelope<Message<A>>> {
        &mut self.post.on_their_way
    }

    /// Delivers all messages, and those that come of them.
    pub fn deliver_all(&mut self) {
        self.deliver(&Which::default());
    }

    /// Delivers messages, and those that come of them.
    ///
    /// # Panics
    /// If they come to no end.
    pub fn deliver(&mut self, which: &Which) {
        for _ in 0..which.count.unwrap_or(DELIVERIES_MAX) {
            let Some(envelope) = self.post.take(which) else {
                return;
            };
            self.hand_over(envelope);
        }
        assert!(which.count.is_some(), "the nodes talk in circles");
    }

    /// Delivers a message, unless the link is cut.
    pub fn hand_over(&mut self, envelope: Envelope<Message<A>>) {
        if self.core(envelope.to).is_none() {
            return A::observe(self, envelope.to, Event::Misses(&envelope));
        }
        let Envelope { from, to, message } = envelope;
        if !A::DROPS_WHEN_SENT && self.is_cut(from, to) {
            return;
        }
        if let Some(told) = A::message(&message).filter(|_| self.tells_messages) {
            self.tell(format!("{from} to {to}: {told}"));
        }
        self.input(to, |core| core.receive(from, message));
    }

    /// Delivers the messages that are in flight now, but not the responses to them.
    pub fn step(&mut self, which: &Which) {
        for envelope in self.post.take_all(which) {
            self.hand_over(envelope);
        }
    }

    /// Loses messages.
    pub fn lose(&mut self, which: &Which) {
        for envelope in self.post.take_all(which) {
            A::observe(self, envelope.to, Event::Misses(&envelope));
        }
    }

    /// Reverses the order of these messages, and moves them behind the others.
    pub fn reverse(&mut self, which: &Which) {
        let meant = self.post.take_all(which);
        assert!(!meant.is_empty(), "there is no such message to reorder");
        self.post.on_their_way.extend(meant.into_iter().rev());
    }

    /// Holds back these messages, including later ones, until [`release`](Self::release).
    pub fn hold(&mut self, which: Which) {
        self.post.hold(which);
    }

    /// Releases all messages that were held back.
    pub fn release(&mut self) {
        self.post.release();
    }

    /// Whether the link from one node to another is cut.
    #[must_use]
    pub fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.post.is_cut(from, to)
    }

    fn send(&mut self, from: NodeId, messages: Vec<Outgoing<Message<A>>>) {
        for (to, message) in messages {
            let envelope = Envelope { from, to, message };
            A::observe(self, from, Event::Sends(&envelope));
            if !(A::DROPS_WHEN_SENT && self.is_cut(from, to)) {
                self.post.send(envelope);
            }
        }
    }

    /// The network makes a copy of these messages, which comes last.
    pub fn duplicate(&mut self, which: &Which) {
        self.post.duplicate(which);
    }

    /// From now on nothing that `from` sends reaches `to`.
    pub fn cut(&mut self, from: NodeId, to: NodeId) {
        self.post.cut(from, to);
    }

    /// Cuts these nodes off from the rest; within both sides all can talk.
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
        self.post.heal();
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
        assert!(node.life.is_none(), "{id} is running");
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
        node.life = Some(Life {
            last_told: core.status(),
            core,
            machine: A::Machine::default(),
            held: VecDeque::new(),
            persisted: 0,
        });
        self.settle(id);
    }

    /// The node loses its memory, and of its unsynced records all but the first `torn`.
    pub fn crash(&mut self, id: NodeId, torn: usize) {
        let node = self.node(id);
        node.life = None;
        let mut left = torn;
        for (_, records, replace) in std::mem::take(&mut node.unsynced) {
            if replace {
                // A log is replaced whole or not at all.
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

    /// The node crashes and starts again, without what it had not synced.
    pub fn restart(&mut self, id: NodeId) {
        self.crash(id, 0);
        self.start(id);
    }

    /// Replaces what the node has on its disk, and starts it from that.
    pub fn start_with(&mut self, id: NodeId, records: Vec<Record<A>>) {
        let node = self.node(id);
        node.life = None;
        node.unsynced.clear();
        node.synced = records;
        self.start(id);
    }

    /// The node's disk syncs what was written, and the node hears of it.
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
        let (Some(position), Some(life)) = (position, &mut node.life) else {
            return;
        };
        life.persisted = position;
        let mut released = Vec::new();
        while let Some((_, messages)) = life.held.pop_front_if(|(held, _)| *held <= position) {
            released.extend(messages);
        }
        life.core.persisted(position);
        A::observe(self, id, Event::Synced);
        self.send(id, released);
        self.settle(id);
    }

    /// Gives a running node some input at its present time, and carries out what comes of it.
    pub fn input(&mut self, id: NodeId, input: impl FnOnce(&mut A::Core)) {
        let node = self.node(id);
        if let Some(life) = &mut node.life {
            life.core.tick(node.now);
            input(&mut life.core);
            self.settle(id);
        }
    }

    /// Carries out what the core wants, until it wants nothing.
    fn settle(&mut self, id: NodeId) {
        while let Some(life) = &mut self.node(id).life {
            let ready = life.core.ready();
            self.tell_changes(id);
            if ready.is_empty() {
                return A::observe(self, id, Event::Settled);
            }
            self.carry_out(id, ready);
        }
    }

    fn carry_out(&mut self, id: NodeId, ready: Ready<Message<A>, Record<A>>) {
        self.send(id, ready.messages);
        let wrote = ready.replace_log || !ready.records.is_empty();
        if wrote {
            A::observe(self, id, Event::Writes(&ready.records, ready.replace_log));
            let write = (ready.position, ready.records, ready.replace_log);
            self.node(id).unsynced.push_back(write);
        }
        if let Some(life) = &mut self.node(id).life {
            if ready.position > life.persisted {
                life.held.push_back((ready.position, ready.messages_after));
            } else {
                self.send(id, ready.messages_after);
            }
        }
        for effect in ready.effects {
            self.carry_out_effect(id, effect);
        }
        if wrote && !self.sync_by_hand {
            self.sync(id);
        }
    }

    fn carry_out_effect(&mut self, id: NodeId, effect: Effect) {
        let Some(life) = &mut self.node(id).life else {
            return;
        };
        match effect {
            Effect::Restore { snapshot, version } => {
                life.machine
                    .restore(&snapshot)
                    .expect("a snapshot of this service");
                let (place, held) = (A::place(version), crate::text(&snapshot));
                self.tell(format!("  {id} restores the snapshot of {place} \"{held}\""));
            }
            Effect::Apply {
                version,
                origin,
                command,
            } => {
                let result = life.machine.apply(version, &command);
                let taken = origin.filter(|_| A::Core::TAKES_RESULTS);
                if let Some(request) = taken {
                    life.core.read_result(request, result.clone());
                }
                self.note_applied(id, version, &command);
                let (origin, result) = (origin.filter(|_| taken.is_none()), A::result(&result));
                if let Some(request) = origin {
                    self.note_answer(id, request, Answer::Result(result));
                }
            }
            Effect::Read { id: request, query } => {
                let result = life.machine.query(&query);
                if request.node == id && !A::Core::TAKES_RESULTS {
                    self.note_answer(id, request, Answer::Result(A::result(&result)));
                } else {
                    life.core.read_result(request, result);
                }
            }
            Effect::Answer {
                id: request,
                result,
                served_by,
                ..
            } => {
                let mut result = A::result(&result);
                if served_by != id {
                    result += &format!(", says {served_by}");
                }
                self.note_answer(id, request, Answer::Result(result));
            }
            Effect::Refuse { id: request, refusal } => {
                self.note_answer(id, request, Answer::Refused(refusal));
            }
            Effect::TakeSnapshot { version } => {
                let snapshot = life.machine.snapshot();
                life.core.snapshot_taken(version, snapshot);
                self.tell(format!("  {id} takes a snapshot of {}", A::place(version)));
            }
        }
    }

    fn note_applied(&mut self, id: NodeId, version: Version, command: &[u8]) {
        let place = A::place(version);
        self.tell(format!("  {id} applies {place} {}", A::applied(command)));
        let first = self.applied.entry(version).or_insert_with(|| command.to_vec());
        assert!(
            *first == command || self.options.has_mutant(),
            "two commands were applied at {place}"
        );
    }

    fn note_answer(&mut self, id: NodeId, request: RequestId, answer: Answer) {
        assert_eq!(request.node, id, "answers are for clients of this node");
        let seq = request.seq;
        assert!(
            request.incarnation.0 == self.nodes[&id].incarnation || !A::IS_STRICT,
            "#{seq} predates a restart"
        );
        // A write of unknown outcome may still take effect; its client is gone by then.
        if !A::IS_STRICT && self.answers.get(&seq) == Some(&Answer::Refused(Refusal::Unknown)) {
            return;
        }
        self.tell(match &answer {
            Answer::Result(result) => format!("  {id} answers #{seq} {result}"),
            Answer::Refused(why) => format!("  {id} refuses #{seq}: {}", refusal(*why)),
        });
        let earlier = self.answers.insert(seq, answer);
        assert_eq!(earlier, None, "request #{seq} was answered twice");
    }

    fn tell_changes(&mut self, id: NodeId) {
        let Some(life) = &mut self.node(id).life else {
            return;
        };
        let after = life.core.status();
        let before = std::mem::replace(&mut life.last_told, after);
        if after.role == Role::Leader {
            let first = *self.leaders.entry(after.term).or_insert(id);
            assert!(
                first == id || self.options.has_mutant(),
                "{first} and {id} both lead in term {}",
                after.term
            );
        }
        let stance = |status: &Status| (status.role, status.term, status.leader);
        if stance(&before) != stance(&after) {
            self.tell(format!("  {id} is {}", A::stance(&after)));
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

    /// An administrator asks the node to change the voters. Returns whether it accepts.
    pub fn change_members(&mut self, id: NodeId, members: &[NodeId]) -> bool {
        let mut accepted = false;
        self.input(id, |core| accepted = core.change_members(members.to_vec()));
        accepted
    }

    /// An administrator asks the node to transfer leadership. Returns whether it accepts.
    pub fn transfer(&mut self, id: NodeId, to: NodeId) -> bool {
        let mut accepted = false;
        self.input(id, |core| accepted = core.transfer_leadership(to));
        accepted
    }

    /// Clients of the node ask for these commands at once. Returns the last request's number.
    pub fn propose(&mut self, id: NodeId, commands: Vec<Vec<u8>>) -> u64 {
        let requests: Vec<_> = commands.iter().map(|_| self.request(id)).collect();
        self.input(id, |core| {
            for (request, command) in requests.into_iter().zip(commands) {
                core.propose(request, command);
            }
        });
        self.requests
    }

    /// Clients of the node write these at once, each `x=1`. Returns the last request's number.
    pub fn write_all(&mut self, id: NodeId, assignments: &[&str]) -> u64 {
        self.propose(id, assignments.iter().map(|text| A::command(text)).collect())
    }

    /// A client of the node writes `x=1`. Returns the request's number.
    pub fn write(&mut self, id: NodeId, assignment: &str) -> u64 {
        self.propose(id, vec![A::command(assignment)])
    }

    /// A client of the node asks for a query. Returns the request's number.
    pub fn ask(&mut self, id: NodeId, mode: ReadMode<A>, query: Vec<u8>) -> u64 {
        let request = self.request(id);
        self.input(id, |core| core.read(request, mode, query));
        request.seq
    }

    /// A client of the node reads `name`. Returns the request's number.
    pub fn read(&mut self, id: NodeId, mode: ReadMode<A>, name: &str) -> u64 {
        self.ask(id, mode, A::query(name))
    }
}
