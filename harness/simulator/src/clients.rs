//! The simulated clients. They drive the workload's generator until all faults have healed and every client has been
//! served again, and then invoke the workload's final operations. A replay takes its operations from a scenario
//! instead.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;
use splitbrain_check::OpKind;
use splitbrain_checker::history::{Action, Header, Outcome};
use splitbrain_consensus::sim::{ClientOutcome, ClientRequest, Clients, Next, RESPONSES_AFTER_HEALING};
use splitbrain_consensus::{NodeId, Refusal, Time, Version};
use splitbrain_drivers::Completion;
use splitbrain_service::forms::{Form, TranslatedRequest, asked};
use splitbrain_service::objects::{Object, Refused, Step};
use splitbrain_service::wire::{Era, ErrorCode, Reply, ReplyBody, Served};
use splitbrain_service::{Command, Leases, Query, Response as ServiceResponse};

use super::client_config::ClientConfig;
use super::pool::{ClientPool, Member};
use super::recording::{GeneratedOps, Invocation, Recording, Times};
use super::scenario::{Scenario, ScriptedRequest};
use crate::history::{Buffer, Event, Response};
use crate::load::response::{interpret, perform};
use crate::workload::ops::{Effect, Op, OpGenerator};
use crate::workload::{Placement, Request, Thread};

/// The interval between a client's final operations. It is short, because there may be many reads.
const LAST_PAUSE_US: u64 = 1_000;
/// A client stops its final operations this long before the run's deadline.
const MARGIN_US: u64 = 1_000_000;

/// The source of the operations.
enum Source {
    /// The workload's generator.
    Generated,
    /// A scenario.
    Scripted {
        invocations: Arc<[Invocation]>,
        persists: bool,
    },
}

/// The state of one client.
#[derive(Default)]
struct ClientState {
    /// Its thread number in the generator.
    thread: usize,
    /// Its requests in the scenario.
    requests: Vec<ScriptedRequest>,
    /// Where it invokes the workload's final operations, if it has any.
    final_place: Option<Placement>,
    waiting: Option<(Op, Option<Form>)>,
    /// The highest version that it has seen.
    last_seen: u64,
    /// An operation that the client executes without a request, and when it completes.
    local_op: Option<(Op, u64)>,
    /// The number of responses that it received after all faults had healed.
    responses_after_healing: u32,
    was_refused: bool,
    /// Whether it has finished, and waits for the other clients and then for the final operations.
    is_idle: bool,
    /// The result of its latest final operation.
    last_value: Option<Value>,
    is_done: bool,
}

/// The clients of one simulated run.
pub(super) struct SimClients<M> {
    source: Source,
    generator: Box<dyn OpGenerator>,
    modes: Vec<M>,
    pool: ClientPool,
    states: Vec<ClientState>,
    times: Times,
    /// How long a write may take to reach every node.
    convergence_us: u64,
    now_us: u64,
    /// When the final operations begin. It is unknown until every client is idle.
    end_us: Option<u64>,
    /// Whether the clients stop once they have been served, for the final operations. Register clients continue to the
    /// end.
    has_last_ops: bool,
    /// Whether a session continues at another node, which needs the versions of register responses.
    has_sessions: bool,
    header: Header,
    buffer: Buffer,
    invocations: Vec<Invocation>,
    inconclusive: Option<String>,
    /// For each lock, the token that held it when a client was last refused, and the lease duration. `leases` expires
    /// them.
    held: BTreeMap<String, (i64, u64)>,
    leases: Leases,
    #[cfg(test)]
    misses: Option<super::truth::MissWatch>,
}

impl<M> SimClients<M> {
    /// Clients that invoke the operations that the workload generates.
    pub(super) fn new(client_config: &ClientConfig, modes: Vec<M>, seed: u64, times: Times) -> Self {
        let pool = ClientPool::generate(client_config);
        let state = |(thread, member): (usize, &Member)| ClientState {
            thread,
            final_place: Some(member.place),
            ..ClientState::default()
        };
        let states = pool.members.iter().enumerate().map(state).collect();
        let generator = client_config.workload.generator(&client_config.mix, seed);
        let nodes = client_config.nodes + client_config.observers;
        Self::with(
            (Source::Generated, generator),
            (pool, states),
            nodes,
            client_config,
            modes,
            times,
        )
    }

    /// Clients that invoke the operations of `generated` that a scenario retains.
    pub(super) fn of(
        (scenario, generated): (&Scenario, &GeneratedOps),
        client_config: &ClientConfig,
        modes: Vec<M>,
        times: Times,
    ) -> Self {
        let mut generator = client_config
            .workload
            .generator(&client_config.mix, generated.seed);
        // New operations and final operations depend on those that were generated earlier.
        let needs_generator_state =
            scenario.persists || scenario.requests.iter().any(|scripted| scripted.ends);
        for invocation in generated
            .invocations
            .iter()
            .filter(|invocation| needs_generator_state && !invocation.is_last)
        {
            let _ = generator.next(Thread(invocation.thread), invocation.place.reader);
        }
        let clients = scenario.requests_by_client();
        let pool = ClientPool::at(clients.iter().map(|requests| requests[0].place()).collect());
        let state = |requests: Vec<ScriptedRequest>| {
            let thread = requests[0].client;
            let (finals, requests): (Vec<ScriptedRequest>, Vec<ScriptedRequest>) =
                requests.into_iter().partition(|scripted| scripted.ends);
            ClientState {
                thread,
                final_place: finals.first().map(ScriptedRequest::place),
                requests,
                ..ClientState::default()
            }
        };
        let states = clients.into_iter().map(state).collect();
        let source = Source::Scripted {
            invocations: Arc::clone(&generated.invocations),
            persists: scenario.persists,
        };
        let nodes = scenario.nodes + scenario.observers;
        let mut clients = Self::with(
            (source, generator),
            (pool, states),
            nodes,
            client_config,
            modes,
            times,
        );
        (0..clients.states.len()).for_each(|thread| clients.settle(thread));
        clients
    }

    fn with(
        (source, generator): (Source, Box<dyn OpGenerator>),
        (pool, states): (ClientPool, Vec<ClientState>),
        nodes: u16,
        client_config: &ClientConfig,
        modes: Vec<M>,
        times: Times,
    ) -> Self {
        let header = Header {
            nodes: (1..=nodes).map(|id| NodeId(id).to_string()).collect(),
            read_modes: client_config.read_mode_names(),
            ..Header::default()
        };
        let has_last_ops = client_config.workload.ops.is_some();
        Self {
            source,
            generator,
            modes,
            pool,
            states,
            times,
            convergence_us: client_config.convergence_us(),
            now_us: 0,
            end_us: None,
            has_last_ops,
            has_sessions: client_config.has_sessions && !has_last_ops,
            buffer: Buffer::new(&header),
            header,
            invocations: Vec::new(),
            inconclusive: None,
            held: BTreeMap::new(),
            leases: Leases::default(),
            #[cfg(test)]
            misses: None,
        }
    }

    /// Gives clients of registers the load and the final reads of a real run.
    #[cfg(test)]
    pub(super) fn with_run_load(self, client_config: &ClientConfig, seed: u64) -> Self {
        let places = Vec::from_iter(self.pool.members.iter().map(|it| it.place));
        Self {
            generator: Box::new(super::truth::RunLoad::new(client_config, places, seed)),
            has_last_ops: true,
            misses: Some(super::truth::MissWatch::new(client_config)),
            ..self
        }
    }

    /// The invocations and responses of the clients.
    pub(super) fn into_recording(mut self) -> Recording {
        Recording {
            invocations: self.invocations,
            header: self.header,
            events: self.buffer.take(),
            inconclusive: self.inconclusive,
        }
    }

    /// The next operation of a client, if any.
    fn next_op(&mut self, at: usize) -> Option<Op> {
        let state = &mut self.states[at];
        let thread = Thread(state.thread);
        if let Some(end_us) = self.end_us {
            if self.now_us < end_us || state.is_done {
                return None;
            }
            let mut op = self.generator.last(thread, state.last_value.as_ref());
            let is_late = self.now_us + MARGIN_US > self.times.deadline_us && state.last_value.is_some();
            if op.is_some() && is_late {
                op = None;
                let inconclusive = "the time ran out before the final client operations completed";
                self.inconclusive.get_or_insert_with(|| inconclusive.to_owned());
            }
            state.is_done = op.is_none();
            return op;
        }
        if state.is_idle {
            return None;
        }
        let member = &mut self.pool.members[at];
        let Source::Scripted { invocations, .. } = &self.source else {
            return Some(self.generator.next(thread, member.place.reader));
        };
        // A client that persists repeats its last register operation. Other operations must not write a value twice.
        let repeated = || state.requests.last().filter(|scripted| scripted.drawn.is_none());
        let Some(scripted) = next_request(&state.requests, member.ops).or_else(repeated) else {
            return Some(self.generator.next(thread, false));
        };
        member.place = scripted.place();
        Some(match scripted.drawn {
            Some(index) => self.generator.again(thread, &invocations[index].op),
            None => Op::register(scripted.request()),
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
        let answer = ServiceResponse::decode(&result).expect("the service encodes valid responses");
        if let (ServiceResponse::Refused(Refused::Held(token)), Some(request)) = (&answer, &op.request) {
            let lease_ms = request["lease_ms"].as_u64().unwrap_or_default();
            self.held.insert(request["key"].to_string(), (*token, lease_ms));
        }
        let body = match (answer, form, op.kind()) {
            (ServiceResponse::Steps(results), Some(form), _) => ReplyBody::Other(form.answer(results)),
            (answer @ ServiceResponse::Malformed, ..)
            | (answer @ ServiceResponse::Refused(_), Some(_), _)
            | (answer @ ServiceResponse::Value { .. }, None, OpKind::Read)
            | (answer @ ServiceResponse::Written { .. }, None, OpKind::Write)
            | (
                answer @ (ServiceResponse::Swapped { .. }
                | ServiceResponse::Mismatch { .. }
                | ServiceResponse::Missing),
                None,
                OpKind::Cas,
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
        let time_ns = self.pool.timestamp(self.now_us);
        let Member { process, place, .. } = self.pool.members[at];
        let event = Event {
            process,
            op,
            node: place.node,
            read_mode: place.read_mode,
            response,
        };
        self.buffer.push(time_ns, &event);
        #[cfg(test)]
        if let Some(key) = self.misses.as_mut().and_then(|it| it.record(time_ns, &event)) {
            self.generator.preserve(key);
        }
    }

    /// Records the completion of an operation, and updates the state of its client.
    fn finish(&mut self, at: usize, op: &Op, response: Response) {
        self.record(at, op, Some(&response));
        let has_moved = self.pool.complete(at, response.outcome);
        if has_moved && response.outcome != Outcome::Info && op.as_register().is_none() {
            // The response has no version, so the session cannot continue at another node.
            self.pool.members[at].process.0 += self.pool.members.len() as u64;
        }
        let state = &mut self.states[at];
        state.last_seen = state
            .last_seen
            .max(response.answer.version.map_or(0, |version| version.0));
        state.was_refused = response.outcome != Outcome::Ok;
        if let (Ok(value), true) = (response.value, self.end_us.is_some()) {
            state.last_value = Some(value);
        }
        self.settle(at);
    }

    /// Marks a client as idle if it has finished. The final operations begin when all are idle and all faults have
    /// healed.
    fn settle(&mut self, at: usize) {
        if !self.has_last_ops {
            return;
        }
        let state = &mut self.states[at];
        let was_served = state.responses_after_healing >= RESPONSES_AFTER_HEALING;
        state.is_idle |= match self.source {
            Source::Generated => was_served,
            Source::Scripted { persists, .. } => {
                next_request(&state.requests, self.pool.members[at].ops).is_none()
                    && (was_served || !persists)
            }
        };
        if self.end_us.is_none() && self.states.iter().all(|state| state.is_idle) {
            self.end_us = Some(self.now_us.max(self.times.heal_us) + self.convergence_us);
            self.begin_end();
        }
    }

    /// Moves each client to its final node and keeps it there, so that every node receives final operations.
    fn begin_end(&mut self) {
        let others = self.pool.members.len() as u64;
        self.pool.moves = false;
        for (state, member) in self.states.iter_mut().zip(&mut self.pool.members) {
            state.is_done = state.final_place.is_none();
            if let Some(place) = state.final_place.filter(|place| place.node != member.place.node) {
                member.place = place;
                member.process.0 += others;
            }
        }
    }
}

/// The next request of a client that has completed `ops` operations.
fn next_request(requests: &[ScriptedRequest], ops: u64) -> Option<&ScriptedRequest> {
    requests.get(usize::try_from(ops).ok()?)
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
        self.states.len()
    }

    fn node(&self, thread: usize, _nodes: usize) -> usize {
        self.pool.members[thread].place.node
    }

    fn last_seen(&self, thread: usize) -> Option<Version> {
        self.has_sessions
            .then_some(Version(self.states[thread].last_seen))
    }

    fn next(&self, thread: usize) -> Next {
        let state = &self.states[thread];
        if let Some((_, until_us)) = state.local_op {
            return Next::At(until_us);
        }
        let is_active = self.end_us.is_none() && !state.is_idle && !state.was_refused;
        if is_active && self.generator.goes_on(Thread(state.thread)) {
            return Next::At(self.now_us);
        }
        match self.end_us {
            _ if state.is_done => Next::Never,
            Some(end_us) if self.now_us < end_us => Next::At(end_us),
            Some(_) if !state.was_refused => Next::At(self.now_us + LAST_PAUSE_US),
            None if !state.is_idle => {
                match (
                    next_request(&state.requests, self.pool.members[thread].ops),
                    &self.source,
                ) {
                    (Some(scripted), _) => Next::At(scripted.at_us),
                    (None, Source::Scripted { persists: false, .. }) => Next::Never,
                    (None, _) => Next::AfterThinkTime,
                }
            }
            _ => Next::AfterThinkTime,
        }
    }

    /// Before the final operations, an idle client counts as served, although the run is not over.
    fn is_served(&self, thread: usize, responses_after_healing: u32) -> bool {
        let state = &self.states[thread];
        match (self.end_us, &self.source) {
            (Some(_), _) => state.is_done,
            (None, _) if self.has_last_ops => state.is_idle,
            (None, Source::Scripted { persists: false, .. }) => self.next(thread) == Next::Never,
            (None, _) => responses_after_healing >= RESPONSES_AFTER_HEALING,
        }
    }

    fn needs(&self) -> String {
        match self.end_us {
            Some(_) => "a response to the workload's final operations".to_owned(),
            None => format!("{RESPONSES_AFTER_HEALING} responses"),
        }
    }

    fn invoke(&mut self, thread: usize, now_us: u64) -> Option<ClientRequest<M>> {
        self.now_us = now_us;
        if let Some((op, _)) = self.states[thread].local_op.take() {
            let response = perform(&mut *self.generator, Thread(self.states[thread].thread), &op);
            self.finish(thread, &op, response);
            return None;
        }
        let op = self.next_op(thread)?;
        let place = self.pool.members[thread].place;
        self.record(thread, &op, None);
        if let Some(request) = op.as_register() {
            self.states[thread].waiting = Some((op, None));
            return Some(register_request(request, self.modes[place.read_mode]));
        }
        self.invocations.push(Invocation {
            at_us: now_us,
            thread,
            place,
            op: op.clone(),
            is_last: self.end_us.is_some(),
        });
        let Some(request) = &op.request else {
            // The client executes this operation locally.
            let duration_us = self.generator.takes(&op).as_micros() as u64;
            self.states[thread].local_op = Some((op, now_us + duration_us));
            return None;
        };
        let Ok(TranslatedRequest { mut steps, form }) = asked(request) else {
            let problem = format!(
                "the bundled systems do not serve `{}`; correct the workload's `requests_of`",
                op.f
            );
            let response = Response {
                outcome: Outcome::Fail,
                answer: Default::default(),
                value: Err(problem.clone()),
            };
            self.inconclusive.get_or_insert(problem);
            self.states[thread].is_idle = true;
            self.states[thread].final_place = None;
            self.states[thread].is_done = self.end_us.is_some();
            self.finish(thread, &op, response);
            return None;
        };
        let holder = |lock: &Object| self.held.get(&lock.key).copied();
        self.leases.complete(&mut steps, holder, Time(now_us));
        self.states[thread].waiting = Some((op, Some(form)));
        Some(match steps.iter().all(Step::is_read) {
            true => ClientRequest::Read {
                mode: self.modes[place.read_mode],
                query: Query::Steps(steps).encode(),
            },
            false => ClientRequest::Write(Command::Steps(steps).encode()),
        })
    }

    fn complete(&mut self, thread: usize, now_us: u64, outcome: ClientOutcome) {
        let Some((op, form)) = self.states[thread].waiting.take() else {
            return;
        };
        self.now_us = now_us;
        let is_response = matches!(outcome, ClientOutcome::Result { .. });
        self.states[thread].responses_after_healing += u32::from(is_response && now_us >= self.times.heal_us);
        let completion = self.completion(&op, form.as_ref(), outcome);
        let invoked = (Thread(self.states[thread].thread), &op);
        let (response, malformed) =
            interpret(&mut *self.generator, invoked, completion, self.header.nodes.len());
        if let Some(problem) = malformed {
            self.inconclusive
                .get_or_insert_with(|| format!("the response to `{}` {problem}", op.f));
        }
        self.finish(thread, &op, response);
    }
}
