//! Clients of workloads whose ops are data. Here the simulator drives an [`OpGenerator`], as `client/ops.rs` does in a run: it asks for
//! load until everything has healed and every client was answered again, and then for what the workload ends with.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;
use splitbrain_checker::history::Outcome;
use splitbrain_consensus::Time;
use splitbrain_consensus::sim::{ANSWERS_AFTER_HEALING, ClientOutcome, ClientRequest, Clients, Next};
use splitbrain_service::forms::{Asked, Form, asked};
use splitbrain_service::objects::{Object, Refused, Step};
use splitbrain_service::wire::{self, ErrorCode, ReplyBody, outcome_of};
use splitbrain_service::{Answer, Command, Leases, Query};

use super::clients::{code_of, node_names};
use super::crew::{Crew, Member};
use super::heard::{Drawn, Heard, Times, Turn};
use super::scene::{Ask, Scene};
use super::workbench::Workbench;
use crate::history::{Moment, OpEvent, OpWriter};
use crate::workload::ops::{Effect, Op, OpGenerator};
use crate::workload::{Ops, Placement, Thread};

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
    waiting: Option<(Op, Form)>,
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
pub(super) struct OpClients<M> {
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
    read_modes: Vec<String>,
    nodes: Vec<String>,
    writer: OpWriter<Vec<u8>>,
    turns: Vec<Turn>,
    doubt: Option<String>,
    /// The tokens that held the locks when somebody was refused them, with their leases, and what ends these.
    held: BTreeMap<String, (i64, u64)>,
    leases: Leases,
}

impl<M> OpClients<M> {
    /// Clients that ask what the workload generates.
    pub(super) fn new(workbench: &Workbench, ops: &Ops, modes: Vec<M>, seed: u64, times: Times) -> Self {
        let crew = Crew::drawn(workbench);
        let asker = |(thread, member): (usize, &Member)| Asker {
            thread,
            ends: Some(member.place),
            ..Asker::default()
        };
        let askers = crew.members.iter().enumerate().map(asker).collect();
        let generator = (ops.generator)(&workbench.mix, seed);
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
        ops: &Ops,
        modes: Vec<M>,
        times: Times,
    ) -> Self {
        let mut generator = (ops.generator)(&workbench.mix, drawn.seed);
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
            read_modes: workbench.read_mode_names(),
            nodes: node_names(nodes),
            writer: OpWriter::new(Vec::new()),
            turns: Vec::new(),
            doubt: None,
            held: BTreeMap::new(),
            leases: Leases::default(),
        }
    }

    /// What the clients asked for and heard.
    pub(super) fn into_heard(self) -> Heard {
        Heard {
            turns: self.turns,
            nodes: self.nodes,
            lines: self.writer.finish().expect("memory takes every line"),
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
        Some(match next_ask(&asker.asks, member.ops) {
            Some((ask, drawn)) => {
                member.place = ask.place();
                self.generator.again(thread, &turns[drawn].op)
            }
            // Whoever persists never asks for the same twice: no value is written twice.
            None => self.generator.next(thread, false),
        })
    }

    /// How an op ended: with what, or why not.
    fn ended(
        &mut self,
        at: usize,
        op: &Op,
        form: &Form,
        outcome: ClientOutcome,
    ) -> (Outcome, Result<Value, String>) {
        let is_read = op.effect == Effect::Reads;
        let refused = |code: ErrorCode, text: &str| {
            let outcome = match outcome_of(code, is_read) {
                wire::Outcome::Fail => Outcome::Fail,
                wire::Outcome::Ok | wire::Outcome::Info => Outcome::Info,
            };
            (outcome, Err(format!("{code}{text}")))
        };
        let result = match outcome {
            ClientOutcome::Refused(refusal) => return refused(code_of(refusal), ""),
            ClientOutcome::Result { result, .. } => result,
        };
        let brought = match Answer::decode(&result).expect("the service's own answer") {
            Answer::Steps(brought) => brought,
            other => {
                if let (Answer::Refused(Refused::Held(token)), Some(request)) = (&other, &op.request) {
                    let lease_ms = request["lease_ms"].as_u64().unwrap_or_default();
                    self.held.insert(request["key"].to_string(), (*token, lease_ms));
                }
                return match ReplyBody::from(other) {
                    ReplyBody::Error { code, text, .. } => refused(code, &format!(": {text}")),
                    _ => refused(ErrorCode::CRASH, ": this is the response to another request"),
                };
            }
        };
        let answer = form.answer(brought);
        match self
            .generator
            .complete(Thread(self.askers[at].thread), op, &answer)
        {
            Ok(value) => (Outcome::Ok, Ok(value)),
            Err(expected) => {
                let answer = Value::Object(answer);
                let said = format!("the response to `{}` is {answer}, expected {expected}", op.f);
                self.doubt.get_or_insert_with(|| said.clone());
                let outcome = if is_read { Outcome::Fail } else { Outcome::Info };
                (outcome, Err(said))
            }
        }
    }

    fn write(&mut self, at: usize, op: &Op, moment: Moment, value: &Value, error: Option<&str>) {
        let time_ns = self.crew.moment(self.now_us);
        let member = &self.crew.members[at];
        let event = OpEvent {
            process: member.process.0,
            moment,
            op,
            value,
            error,
            node: &self.nodes[member.place.node],
            read_mode: &self.read_modes[member.place.read_mode],
        };
        self.writer
            .write(time_ns, &event)
            .expect("memory takes every line");
    }

    /// Writes down how an op ended, and lets its client go on.
    fn note_end(&mut self, at: usize, op: &Op, (outcome, told): (Outcome, Result<Value, String>)) {
        let moment = match outcome {
            Outcome::Ok => Moment::Ok,
            Outcome::Fail => Moment::Fail,
            Outcome::Info => Moment::Info,
        };
        match &told {
            Ok(value) => self.write(at, op, moment, value, None),
            Err(error) => self.write(at, op, moment, &op.value, Some(error)),
        }
        let others = self.crew.members.len() as u64;
        if self.crew.ended(at, outcome) && outcome != Outcome::Info {
            // The answers to such ops do not say what a client has seen, so no session goes on at another node.
            self.crew.members[at].process.0 += others;
        }
        let asker = &mut self.askers[at];
        asker.was_refused = told.is_err();
        if let (Ok(value), true) = (told, self.end_us.is_some()) {
            asker.before = Some(value);
        }
        self.settle(at);
    }

    /// Lets a client rest that has what it needs. When all do and everything has healed, the end comes.
    fn settle(&mut self, at: usize) {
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

/// What a client asks for that was answered or refused so often, with the number of the op.
fn next_ask(asks: &[Ask], ops: u64) -> Option<(&Ask, usize)> {
    let ask = asks.get(usize::try_from(ops).ok()?)?;
    Some((ask, ask.drawn?))
}

impl<M: Copy> Clients<M> for OpClients<M> {
    fn threads(&self) -> usize {
        self.askers.len()
    }

    fn node(&self, thread: usize, _nodes: usize) -> usize {
        self.crew.members[thread].place.node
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
            None if !asker.rests => next_ask(&asker.asks, self.crew.members[thread].ops)
                .map_or(Next::AfterAPause, |(ask, _)| Next::At(ask.at_us)),
            _ => Next::AfterAPause,
        }
    }

    /// Before the end, who rests has all that it needs, though the run is not over.
    fn is_served(&self, thread: usize, _answers_after_healing: u32) -> bool {
        let asker = &self.askers[thread];
        match self.end_us {
            Some(_) => asker.is_done,
            None => asker.rests,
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
            let acted = self.generator.act(Thread(self.askers[thread].thread), &op);
            let outcome = if acted.is_ok() { Outcome::Ok } else { Outcome::Fail };
            self.note_end(thread, &op, (outcome, acted));
            return None;
        }
        let op = self.next_op(thread)?;
        let place = self.crew.members[thread].place;
        self.turns.push(Turn {
            at_us: now_us,
            thread,
            place,
            op: op.clone(),
            is_last: self.end_us.is_some(),
        });
        self.write(thread, &op, Moment::Invoke, &op.value, None);
        let Some(request) = &op.request else {
            // It is the client's own affair.
            let takes_us = self.generator.takes(&op).as_micros() as u64;
            self.askers[thread].acting = Some((op, now_us + takes_us));
            return None;
        };
        let Asked { mut steps, form } =
            asked(request).expect("the service knows what every workload asks for");
        let holder = |lock: &Object| self.held.get(&lock.key).copied();
        self.leases.complete(&mut steps, holder, Time(now_us));
        self.askers[thread].waiting = Some((op, form));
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
        let ended = self.ended(thread, &op, &form, outcome);
        self.note_end(thread, &op, ended);
    }
}
