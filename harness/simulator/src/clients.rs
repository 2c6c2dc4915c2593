//! The simulated clients. They drive the workload's generator until everything has healed and every client has been served again, and
//! then invoke the workload's last operations. A replay takes its operations from a scene instead.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;
use splitbrain_checker::history::{Action, Header, Outcome};
use splitbrain_consensus::sim::{ANSWERS_AFTER_HEALING, ClientOutcome, ClientRequest, Clients, Next};
use splitbrain_consensus::{NodeId, Refusal, Time, Version};
use splitbrain_drivers::Completion;
use splitbrain_service::forms::{Asked, Form, asked};
use splitbrain_service::objects::{Object, Refused, Step};
use splitbrain_service::wire::{Era, ErrorCode, Reply, ReplyBody, Served};
use splitbrain_service::{Answer, Command, Leases, Query};

use super::crew::{Crew, Member};
use super::recording::{Drawn, Recording, Times, Turn};
use super::scene::{Ask, Scene};
use super::workbench::Workbench;
use crate::history::{Buffer, Event, Response};
use crate::load::response::{interpret, perform};
use crate::workload::ops::{Effect, Op, OpGenerator};
use crate::workload::{Placement, Request, Thread};

/// The last ops of a client follow each other this closely: there may be much to read.
const LAST_PAUSE_US: u64 = 1_000;
/// Who reads so slowly in the end stops so long before the cluster is given up.
const MARGIN_US: u64 = 1_000_000;

/// Where ops come from.
enum Source {
    /// They are generated.
    Drawn,
    /// They are written down.
    Written { turns: Arc<[Turn]>, persists: bool },
}

/// What a client is about.
#[derive(Default)]
struct Asker {
    /// Who it is to the generator.
    thread: usize,
    /// What is written down for it.
    asks: Vec<Ask>,
    /// Where it ends in the way of the workload, if it does.
    ends: Option<Placement>,
    waiting: Option<(Op, Option<Form>)>,
    /// The highest version that it has seen.
    last_seen: u64,
    /// An op of its own, and when that acts.
    acting: Option<(Op, u64)>,
    /// How often it was answered after everything had healed.
    answers: u32,
    was_refused: bool,
    /// Whether it waits for the others to have what they need, and then for the end.
    rests: bool,
    /// What the last of its last ops completed with.
    before: Option<Value>,
    is_done: bool,
}

/// The clients of one simulated run.
pub(super) struct SimClients<M> {
    source: Source,
    generator: Box<dyn OpGenerator>,
    modes: Vec<M>,
    crew: Crew,
    askers: Vec<Asker>,
    times: Times,
    /// How long what was written may take to reach every node.
    spreads_us: u64,
    now_us: u64,
    /// When the last ops begin. Unknown until every client has what it needs.
    end_us: Option<u64>,
    /// Whether the clients stop once they have been served, for the last operations. Register clients go on to the end.
    has_last_ops: bool,
    /// Whether a session continues at another node, which needs the versions of register responses.
    has_sessions: bool,
    header: Header,
    buffer: Buffer,
    turns: Vec<Turn>,
    doubt: Option<String>,
    /// The tokens that held the locks when somebody was refused them, with their leases, and what ends these.
    held: BTreeMap<String, (i64, u64)>,
    leases: Leases,
}

impl<M> SimClients<M> {
    /// Clients that ask what the workload generates.
    pub(super) fn new(workbench: &Workbench, modes: Vec<M>, seed: u64, times: Times) -> Self {
        let crew = Crew::drawn(workbench);
        let asker = |(thread, member): (usize, &Member)| Asker {
            thread,
            ends: Some(member.place),
            ..Asker::default()
        };
        let askers = crew.members.iter().enumerate().map(asker).collect();
        let generator = workbench.workload.generator(&workbench.mix, seed);
        let nodes = workbench.nodes + workbench.observers;
        Self::with(
            (Source::Drawn, generator),
            (crew, askers),
            nodes,
            workbench,
            modes,
            times,
        )
    }

    /// Clients that ask what a scene has kept of what was `drawn`.
    pub(super) fn of(
        (scene, drawn): (&Scene, &Drawn),
        workbench: &Workbench,
        modes: Vec<M>,
        times: Times,
    ) -> Self {
        let mut generator = workbench.workload.generator(&workbench.mix, drawn.seed);
        // What is new, and what the workload ends with, depends on what was asked for before.
        let goes_on = scene.persists || scene.asks.iter().any(|ask| ask.ends);
        for turn in drawn.turns.iter().filter(|turn| goes_on && !turn.is_last) {
            let _ = generator.next(Thread(turn.thread), turn.place.reader);
        }
        let clients = scene.asks_by_client();
        let crew = Crew::at(clients.iter().map(|asks| asks[0].place()).collect());
        let asker = |asks: Vec<Ask>| {
            let thread = asks[0].client;
            let (ends, asks): (Vec<Ask>, Vec<Ask>) = asks.into_iter().partition(|ask| ask.ends);
            Asker {
                thread,
                ends: ends.first().map(Ask::place),
                asks,
                ..Asker::default()
            }
        };
        let askers = clients.into_iter().map(asker).collect();
        let source = Source::Written {
            turns: Arc::clone(&drawn.turns),
            persists: scene.persists,
        };
        let nodes = scene.nodes + scene.observers;
        let mut clients = Self::with(
            (source, generator),
            (crew, askers),
            nodes,
            workbench,
            modes,
            times,
        );
        (0..clients.askers.len()).for_each(|thread| clients.settle(thread));
        clients
    }

    fn with(
        (source, generator): (Source, Box<dyn OpGenerator>),
        (crew, askers): (Crew, Vec<Asker>),
        nodes: u16,
        workbench: &Workbench,
        modes: Vec<M>,
        times: Times,
    ) -> Self {
        let header = Header {
            nodes: (1..=nodes).map(|id| NodeId(id).to_string()).collect(),
            read_modes: workbench.read_mode_names(),
            ..Header::default()
        };
        let has_last_ops = workbench.workload.ops.is_some();
        Self {
            source,
            generator,
            modes,
            crew,
            askers,
            times,
            spreads_us: workbench.spreads_us(),
            now_us: 0,
            end_us: None,
            has_last_ops,
            has_sessions: workbench.has_sessions && !has_last_ops,
            buffer: Buffer::new(&header),
            header,
            turns: Vec::new(),
            doubt: None,
            held: BTreeMap::new(),
            leases: Leases::default(),
        }
    }

    /// What the clients asked for and heard.
    pub(super) fn into_recording(mut self) -> Recording {
        Recording {
            turns: self.turns,
            header: self.header,
            events: self.buffer.take(),
            doubt: self.doubt,
        }
    }

    /// What a client asks for next, if anything.
    fn next_op(&mut self, at: usize) -> Option<Op> {
        let asker = &mut self.askers[at];
        let thread = Thread(asker.thread);
        if let Some(end_us) = self.end_us {
            if self.now_us < end_us || asker.is_done {
                return None;
            }
            let mut op = self.generator.last(thread, asker.before.as_ref());
            let is_late = self.now_us + MARGIN_US > self.times.give_up_us && asker.before.is_some();
            if op.is_some() && is_late {
                op = None;
                let doubt = "the time ran out before the final client operations completed";
                self.doubt.get_or_insert_with(|| doubt.to_owned());
            }
            asker.is_done = op.is_none();
            return op;
        }
        if asker.rests {
            return None;
        }
        let member = &mut self.crew.members[at];
        let Source::Written { turns, .. } = &self.source else {
            return Some(self.generator.next(thread, member.place.reader));
        };
        // A client that persists repeats its last register operation. Other operations must not write a value twice.
        let repeated = || asker.asks.last().filter(|ask| ask.drawn.is_none());
        let Some(ask) = next_ask(&asker.asks, member.ops).or_else(repeated) else {
            return Some(self.generator.next(thread, false));
        };
        member.place = ask.place();
        Some(match ask.drawn {
            Some(drawn) => self.generator.again(thread, &turns[drawn].op),
            None => Op::register(ask.request()),
        })
    }

    /// What a driver would return for this outcome.
    fn completion(&mut self, op: &Op, form: Option<&Form>, outcome: ClientOutcome) -> Completion {
        let is_read = op.effect == Effect::Reads;
        let (result, served_by, term) = match outcome {
            ClientOutcome::Refused(refusal) => {
                return Completion::without_reply(code_of(refusal), is_read, String::new());
            }
            ClientOutcome::Result {
                result,
                served_by,
                term,
            } => (result, served_by, term),
        };
        let answer = Answer::decode(&result).expect("the service's own answer");
        if let (Answer::Refused(Refused::Held(token)), Some(request)) = (&answer, &op.request) {
            let lease_ms = request["lease_ms"].as_u64().unwrap_or_default();
            self.held.insert(request["key"].to_string(), (*token, lease_ms));
        }
        let body = match (answer, form, op.action()) {
            (Answer::Steps(results), Some(form), _) => ReplyBody::Other(form.answer(results)),
            (answer @ Answer::Malformed, ..)
            | (answer @ Answer::Refused(_), Some(_), _)
            | (answer @ Answer::Value { .. }, None, Action::Read)
            | (answer @ Answer::Written { .. }, None, Action::Write { .. })
            | (
                answer @ (Answer::Swapped { .. } | Answer::Mismatch { .. } | Answer::Missing),
                None,
                Action::Cas { .. },
            ) => answer.into(),
            // A Byzantine node sent the response to another request, so the outcome is unknown.
            _ => {
                return Completion::without_reply(
                    ErrorCode::TIMEOUT,
                    is_read,
                    "the response to another request".to_owned(),
                );
            }
        };
        let served = Served {
            node: Some(served_by),
            era: Some(Era::Term(term)),
            ..Served::default()
        };
        Completion::of(
            Reply {
                in_reply_to: None,
                served,
                body,
            },
            is_read,
        )
    }

    fn record(&mut self, at: usize, op: &Op, response: Option<&Response>) {
        let time_ns = self.crew.moment(self.now_us);
        let Member { process, place, .. } = self.crew.members[at];
        let event = Event {
            process,
            op,
            node: place.node,
            read_mode: place.read_mode,
            response,
        };
        self.buffer.push(time_ns, &event);
    }

    /// Records how an operation ended, and lets its client go on.
    fn finish(&mut self, at: usize, op: &Op, response: Response) {
        self.record(at, op, Some(&response));
        let has_moved = self.crew.ended(at, response.outcome);
        if has_moved && response.outcome != Outcome::Info && op.as_register().is_none() {
            // The response has no version, so the session cannot continue at another node.
            self.crew.members[at].process.0 += self.crew.members.len() as u64;
        }
        let asker = &mut self.askers[at];
        asker.last_seen = asker
            .last_seen
            .max(response.answer.version.map_or(0, |version| version.0));
        asker.was_refused = response.outcome != Outcome::Ok;
        if let (Ok(value), true) = (response.value, self.end_us.is_some()) {
            asker.before = Some(value);
        }
        self.settle(at);
    }

    /// Lets a client rest that has what it needs. When all do and everything has healed, the end comes.
    fn settle(&mut self, at: usize) {
        if !self.has_last_ops {
            return;
        }
        let asker = &mut self.askers[at];
        let was_served = asker.answers >= ANSWERS_AFTER_HEALING;
        asker.rests |= match self.source {
            Source::Drawn => was_served,
            Source::Written { persists, .. } => {
                next_ask(&asker.asks, self.crew.members[at].ops).is_none() && (was_served || !persists)
            }
        };
        if self.end_us.is_none() && self.askers.iter().all(|asker| asker.rests) {
            self.end_us = Some(self.now_us.max(self.times.heal_us) + self.spreads_us);
            self.begin_end();
        }
    }

    /// Everybody goes where it ends, and stays there: so every node is asked.
    fn begin_end(&mut self) {
        let others = self.crew.members.len() as u64;
        self.crew.moves = false;
        for (asker, member) in self.askers.iter_mut().zip(&mut self.crew.members) {
            asker.is_done = asker.ends.is_none();
            if let Some(place) = asker.ends.filter(|place| place.node != member.place.node) {
                member.place = place;
                member.process.0 += others;
            }
        }
    }
}

/// The next request of a client that has completed so many.
fn next_ask(asks: &[Ask], ops: u64) -> Option<&Ask> {
    asks.get(usize::try_from(ops).ok()?)
}

/// The code that a node sends for a refusal.
fn code_of(refusal: Refusal) -> ErrorCode {
    match refusal {
        Refusal::Unknown => ErrorCode::TIMEOUT,
        Refusal::Unavailable => ErrorCode::TEMPORARILY_UNAVAILABLE,
        Refusal::NotSupported => ErrorCode::NOT_SUPPORTED,
    }
}

/// The simulator's request for a register operation.
fn register_request<M>(Request { key, action }: Request, mode: M) -> ClientRequest<M> {
    let key = key.0;
    let command = match action {
        Action::Read => {
            return ClientRequest::Read {
                mode,
                query: Query::Read { key }.encode(),
            };
        }
        Action::Write { value } => Command::Write { key, value: value.0 },
        Action::Cas { from, to } => Command::Cas {
            key,
            from: from.0,
            to: to.0,
        },
    };
    ClientRequest::Write(command.encode())
}

impl<M: Copy> Clients<M> for SimClients<M> {
    fn threads(&self) -> usize {
        self.askers.len()
    }

    fn node(&self, thread: usize, _nodes: usize) -> usize {
        self.crew.members[thread].place.node
    }

    fn last_seen(&self, thread: usize) -> Option<Version> {
        self.has_sessions
            .then_some(Version(self.askers[thread].last_seen))
    }

    fn next(&self, thread: usize) -> Next {
        let asker = &self.askers[thread];
        if let Some((_, until_us)) = asker.acting {
            return Next::At(until_us);
        }
        let is_asking = self.end_us.is_none() && !asker.rests && !asker.was_refused;
        if is_asking && self.generator.goes_on(Thread(asker.thread)) {
            return Next::At(self.now_us);
        }
        match self.end_us {
            _ if asker.is_done => Next::Never,
            Some(end_us) if self.now_us < end_us => Next::At(end_us),
            Some(_) if !asker.was_refused => Next::At(self.now_us + LAST_PAUSE_US),
            None if !asker.rests => {
                match (next_ask(&asker.asks, self.crew.members[thread].ops), &self.source) {
                    (Some(ask), _) => Next::At(ask.at_us),
                    (None, Source::Written { persists: false, .. }) => Next::Never,
                    (None, _) => Next::AfterAPause,
                }
            }
            _ => Next::AfterAPause,
        }
    }

    /// Before the end, who rests has all that it needs, though the run is not over.
    fn is_served(&self, thread: usize, answers_after_healing: u32) -> bool {
        let asker = &self.askers[thread];
        match (self.end_us, &self.source) {
            (Some(_), _) => asker.is_done,
            (None, _) if self.has_last_ops => asker.rests,
            (None, Source::Written { persists: false, .. }) => self.next(thread) == Next::Never,
            (None, _) => answers_after_healing >= ANSWERS_AFTER_HEALING,
        }
    }

    fn needs(&self) -> String {
        match self.end_us {
            Some(_) => "a response to the workload's final operations".to_owned(),
            None => format!("{ANSWERS_AFTER_HEALING} responses"),
        }
    }

    fn invoke(&mut self, thread: usize, now_us: u64) -> Option<ClientRequest<M>> {
        self.now_us = now_us;
        if let Some((op, _)) = self.askers[thread].acting.take() {
            let response = perform(&mut *self.generator, Thread(self.askers[thread].thread), &op);
            self.finish(thread, &op, response);
            return None;
        }
        let op = self.next_op(thread)?;
        let place = self.crew.members[thread].place;
        self.record(thread, &op, None);
        if let Some(request) = op.as_register() {
            self.askers[thread].waiting = Some((op, None));
            return Some(register_request(request, self.modes[place.read_mode]));
        }
        self.turns.push(Turn {
            at_us: now_us,
            thread,
            place,
            op: op.clone(),
            is_last: self.end_us.is_some(),
        });
        let Some(request) = &op.request else {
            // It is the client's own affair.
            let takes_us = self.generator.takes(&op).as_micros() as u64;
            self.askers[thread].acting = Some((op, now_us + takes_us));
            return None;
        };
        let Ok(Asked { mut steps, form }) = asked(request) else {
            let problem = format!(
                "the bundled systems do not serve `{}`; correct the workload's `requests_of`",
                op.f
            );
            let response = Response {
                outcome: Outcome::Fail,
                answer: Default::default(),
                value: Err(problem.clone()),
            };
            self.doubt.get_or_insert(problem);
            self.askers[thread].rests = true;
            self.askers[thread].ends = None;
            self.askers[thread].is_done = self.end_us.is_some();
            self.finish(thread, &op, response);
            return None;
        };
        let holder = |lock: &Object| self.held.get(&lock.key).copied();
        self.leases.complete(&mut steps, holder, Time(now_us));
        self.askers[thread].waiting = Some((op, Some(form)));
        Some(match steps.iter().all(Step::is_read) {
            true => ClientRequest::Read {
                mode: self.modes[place.read_mode],
                query: Query::Steps(steps).encode(),
            },
            false => ClientRequest::Write(Command::Steps(steps).encode()),
        })
    }

    fn complete(&mut self, thread: usize, now_us: u64, outcome: ClientOutcome) {
        let Some((op, form)) = self.askers[thread].waiting.take() else {
            return;
        };
        self.now_us = now_us;
        let is_answer = matches!(outcome, ClientOutcome::Result { .. });
        self.askers[thread].answers += u32::from(is_answer && now_us >= self.times.heal_us);
        let completion = self.completion(&op, form.as_ref(), outcome);
        let invoked = (Thread(self.askers[thread].thread), &op);
        let (response, malformed) =
            interpret(&mut *self.generator, invoked, completion, self.header.nodes.len());
        if let Some(problem) = malformed {
            self.doubt
                .get_or_insert_with(|| format!("the response to `{}` {problem}", op.f));
        }
        self.finish(thread, &op, response);
    }
}
