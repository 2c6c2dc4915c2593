//! The simulated cluster and its event loop.

use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;

use crate::sim::audit::Audit;
use crate::sim::clients::{ClientOutcome, ClientRequest, Clients, Next};
use crate::sim::clock::Clock;
use crate::sim::config::SimConfig;
use crate::sim::faults::{FaultRecord, PlannedFault, Triggers};
use crate::sim::initial::InitialConditions;
use crate::sim::invariants::{Invariants, Violation};
use crate::sim::network::{Network, NetworkConditions};
use crate::sim::node::Node;
use crate::sim::observations::Observations;
use crate::sim::queue::EventQueue;
use crate::sim::random::Randomness;
use crate::sim::script::{Script, TimedFault};
use crate::sim::serve::InFlightRequest;
use crate::sim::trace::Trace;
use crate::{Incarnation, Inspect, NodeId, Protocol, Refusal, StateMachine, Time};

/// A run with more events than this per node per second is considered livelocked. Normal runs have a few
/// hundred.
const EVENTS_PER_NODE_SECOND_MAX: u64 = 10_000;

/// A protocol that the simulator can run.
pub trait Simulated: Protocol + Inspect {}

impl<P: Protocol + Inspect> Simulated for P {}

/// How a simulated run failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// An invariant was violated.
    Invariant(Violation),
    /// The healed cluster did not serve its clients.
    Stuck(String),
    /// The core panicked, for example on a failed assertion.
    Panicked(String),
}

/// Statistics of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Virtual time, microseconds.
    pub virtual_us: u64,
    /// Events processed.
    pub events: u64,
    /// Requests that got a result.
    pub responses: u64,
    /// Terms or epochs that had a leader.
    pub elections: u64,
}

/// The election of a leader in a new term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Election {
    /// When the node was first observed as leader, in virtual microseconds.
    pub at_us: u64,
    /// The node.
    pub node: NodeId,
    /// The term, or epoch.
    pub term: u64,
}

/// The result of a simulated run.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// None if all invariants held and the healed cluster served everyone.
    pub failure: Option<Failure>,
    /// When it failed, or ended, virtual microseconds.
    pub at_us: u64,
    /// The conditions of the network.
    pub conditions: NetworkConditions,
    /// The faults as they happened.
    pub faults: Vec<FaultRecord>,
    /// The leader elections.
    pub elections: Vec<Election>,
    /// A script that replays the run, if recording was enabled.
    pub script: Option<Script>,
    /// Statistics.
    pub stats: Stats,
    /// The distinct observations of protocol behavior, as hashes. Empty unless they were requested.
    pub observations: Vec<u64>,
    /// The events, one per line, if tracing was enabled.
    pub trace: Option<String>,
    /// The steps of the state machines, if they were requested.
    pub audit: Audit,
}

pub(super) enum Event<M, R> {
    Deliver {
        from: NodeId,
        to: NodeId,
        message: M,
        /// The sender's term, if observations are enabled.
        sent_in: u64,
    },
    Wake {
        node: NodeId,
    },
    Synced {
        node: NodeId,
        incarnation: Incarnation,
        position: u64,
    },
    Invoke {
        thread: usize,
    },
    Request(InFlightRequest<R>),
    TimeOut {
        thread: usize,
        op: u64,
    },
    Inject {
        fault: PlannedFault,
    },
    InjectScripted {
        scripted: TimedFault,
    },
    InjectTriggered {
        fault: PlannedFault,
        node: NodeId,
    },
    HealPartition {
        partition: u64,
    },
    Restart {
        node: NodeId,
    },
    Heal,
    Administer,
    LivenessTimeout,
}

/// An input to a core.
pub(super) enum Input<P: Protocol> {
    Tick,
    Receive(NodeId, P::Message),
    Persisted(u64),
    Request(u64, ClientRequest<P::ReadMode>),
    Admin(AdminRequest),
}

/// An administrative request to a core.
pub(super) enum AdminRequest {
    ChangeMembers(Vec<NodeId>),
    Transfer(NodeId),
}

/// A client thread.
#[derive(Clone, Debug)]
pub(super) struct Thread {
    /// The node that received the thread's last request.
    pub(super) node: NodeId,
    /// The number of operations invoked. Used to ignore the timeout of an earlier one.
    pub(super) op: u64,
    pub(super) waiting: bool,
    pub(super) responses_after_healing: u32,
}

impl Thread {
    fn new() -> Self {
        Self {
            node: NodeId(1),
            op: 0,
            waiting: false,
            responses_after_healing: 0,
        }
    }
}

pub(super) struct World<'a, P: Simulated, S, C: ?Sized> {
    pub(super) config: &'a SimConfig,
    pub(super) options: P::Options,
    /// The initial state of every state machine.
    pub(super) initial_state: &'a S,
    pub(super) random: Randomness,
    /// The run's initial script.
    script: Script,
    pub(super) now_us: u64,
    pub(super) queue: EventQueue<Event<P::Message, P::ReadMode>>,
    pub(super) nodes: Vec<Node<P, S>>,
    pub(super) network: Network,
    pub(super) partition: u64,
    pub(super) clients: &'a mut C,
    pub(super) threads: Vec<Thread>,
    pub(super) healed: bool,
    pub(super) faults: Vec<FaultRecord>,
    /// The same faults, with all random choices resolved.
    pub(super) scripted: Vec<TimedFault>,
    pub(super) elections: Vec<Election>,
    pub(super) triggers: Triggers,
    /// The Byzantine nodes of this run, chosen at the first Byzantine fault.
    pub(super) traitors: Vec<NodeId>,
    pub(super) observations: Observations,
    pub(super) trace: Trace,
    pub(super) stats: Stats,
    pub(super) invariants: Option<Invariants>,
    pub(super) audit: Audit,
    pub(super) sync_us_max: u64,
    pub(super) highest_term_led: u64,
    /// Whether a core is executing, in which case a panic is attributed to it.
    pub(super) in_core: bool,
    events_max: u64,
}

/// Simulates a cluster from `seed` until every client has been served after the last fault, or the run fails.
/// Every node starts and restarts with the state machine `initial_state`.
pub fn simulate<P, S, C>(
    seed: u64,
    config: &SimConfig,
    options: P::Options,
    initial_state: &S,
    clients: &mut C,
) -> Outcome
where
    P: Simulated,
    S: StateMachine + Clone,
    C: Clients<P::ReadMode> + ?Sized,
{
    let initial = InitialConditions::generate(seed, config, clients.threads());
    run::<P, S, C>(initial, config, options, initial_state, clients)
}

/// Replays a script until all faults have healed and every client has been served, or the run fails. The
/// script overrides the corresponding settings in `config`.
pub fn replay<P, S, C>(
    script: &Script,
    config: &SimConfig,
    options: P::Options,
    initial_state: &S,
    clients: &mut C,
) -> Outcome
where
    P: Simulated,
    S: StateMachine + Clone,
    C: Clients<P::ReadMode> + ?Sized,
{
    run::<P, S, C>(
        InitialConditions::of(script),
        config,
        options,
        initial_state,
        clients,
    )
}

fn run<P, S, C>(
    initial: InitialConditions,
    config: &SimConfig,
    options: P::Options,
    initial_state: &S,
    clients: &mut C,
) -> Outcome
where
    P: Simulated,
    S: StateMachine + Clone,
    C: Clients<P::ReadMode> + ?Sized,
{
    let mut world = World::<P, S, C>::new(initial, config, options, initial_state, clients);
    // After a panic, the world is only inspected and never run again.
    let failure = panic::catch_unwind(AssertUnwindSafe(|| world.run())).unwrap_or_else(|panic| {
        if !world.in_core {
            // A bug in the simulator or the clients, not a finding about the protocol.
            panic::resume_unwind(panic);
        }
        Some(Failure::Panicked(describe_panic(panic.as_ref())))
    });
    world.stats.virtual_us = world.now_us;
    let mut script = world.script;
    let conditions = script.conditions;
    let tape = world.random.into_tape().map(Arc::new);
    let is_recorded = tape.is_some();
    (script.faults, script.random_source.tape) = (world.scripted, tape);
    Outcome {
        failure,
        at_us: world.now_us,
        conditions,
        faults: world.faults,
        elections: world.elections,
        script: is_recorded.then_some(script),
        stats: world.stats,
        observations: world.observations.into_all(),
        trace: world.trace.into_lines(),
        audit: world.audit,
    }
}

fn describe_panic(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "without a message".into())
}

impl<'a, P, S, C> World<'a, P, S, C>
where
    P: Simulated,
    S: StateMachine + Clone,
    C: Clients<P::ReadMode> + ?Sized,
{
    fn new(
        initial: InitialConditions,
        config: &'a SimConfig,
        options: P::Options,
        initial_state: &'a S,
        clients: &'a mut C,
    ) -> Self {
        let script = &initial.script;
        let mut queue = EventQueue::new();
        let mut nodes = Vec::new();
        for (id, clock) in (1..=config.total_nodes()).map(NodeId).zip(&script.clocks) {
            nodes.push(Node::new(id, Clock::new(Time(clock.offset_us), clock.rate_ppm)));
            queue.put(0, Event::Restart { node: id });
        }
        for fault in &initial.planned {
            queue.put(fault.at_us, Event::Inject { fault: *fault });
        }
        for scripted in &script.faults {
            let scripted = scripted.clone();
            queue.put(scripted.at_us, Event::InjectScripted { scripted });
        }
        queue.put(script.heal_us, Event::Heal);
        queue.put(script.heal_us + config.liveness_us, Event::LivenessTimeout);
        for thread in 0..clients.threads() {
            let at_us = match clients.next(thread) {
                Next::AfterThinkTime => initial.first_request_us(thread),
                Next::At(at_us) => at_us,
                Next::Never => continue,
            };
            queue.put(at_us, Event::Invoke { thread });
        }
        Self {
            config,
            options,
            initial_state,
            now_us: 0,
            queue,
            nodes,
            network: Network::new(config.total_nodes(), script.conditions),
            partition: 0,
            threads: vec![Thread::new(); clients.threads()],
            clients,
            healed: false,
            faults: Vec::new(),
            scripted: Vec::new(),
            elections: Vec::new(),
            triggers: initial.triggers,
            traitors: Vec::new(),
            observations: Observations::new(config.total_nodes(), config.observe),
            trace: Trace::new(config.trace),
            stats: Stats::default(),
            invariants: (!config.audit)
                .then(|| Invariants::new(config.total_nodes(), P::TERMINOLOGY, P::APPLIES_IN_ORDER)),
            audit: Audit::new(config.audit),
            sync_us_max: script.sync_us_max,
            events_max: (script.heal_us + config.liveness_us) / 1_000_000
                * u64::from(config.total_nodes())
                * EVENTS_PER_NODE_SECOND_MAX,
            highest_term_led: 0,
            in_core: false,
            random: initial.random,
            script: initial.script,
        }
    }

    fn run(&mut self) -> Option<Failure> {
        while let Some((at_us, event)) = self.queue.next() {
            self.now_us = at_us;
            self.stats.events += 1;
            if self.stats.events > self.events_max {
                let events = self.events_max;
                return Some(Failure::Stuck(format!(
                    "the run did not finish within {events} events"
                )));
            }
            if let Event::LivenessTimeout = event {
                return Some(Failure::Stuck(self.describe_liveness_failure()));
            }
            if let Err(violation) = self.execute(event) {
                self.trace.line(
                    self.now_us,
                    format_args!("broken {}: {}", violation.invariant, violation.description),
                );
                return Some(Failure::Invariant(violation));
            }
            if self.healed && (0..self.threads.len()).all(|thread| self.is_served(thread)) {
                return None;
            }
        }
        unreachable!("the end of the liveness phase is in the queue")
    }

    fn execute(&mut self, event: Event<P::Message, P::ReadMode>) -> Result<(), Violation> {
        match event {
            Event::Deliver {
                from,
                to,
                message,
                sent_in,
            } => self.deliver(from, to, message, sent_in),
            Event::Wake { node } => self.wake(node),
            Event::Synced {
                node,
                incarnation,
                position,
            } => self.synced(node, incarnation, position),
            Event::Invoke { thread } => self.invoke(thread),
            Event::Request(in_flight) => self.request(in_flight),
            Event::TimeOut { thread, op } => {
                if self.threads[thread].waiting && self.threads[thread].op == op {
                    self.complete(thread, ClientOutcome::Refused(Refusal::Unknown));
                }
                Ok(())
            }
            Event::Inject { fault } => self.inject(fault),
            Event::InjectScripted { scripted } => self.inject_scripted(&scripted),
            Event::InjectTriggered { fault, node } => {
                self.inject_triggered(fault, node);
                Ok(())
            }
            Event::HealPartition { partition } => {
                if partition == self.partition {
                    self.network.heal();
                }
                Ok(())
            }
            Event::Restart { node } => self.restart(node),
            Event::Heal => self.heal(),
            Event::Administer => self.restore_membership(),
            Event::LivenessTimeout => Ok(()),
        }
    }
}
