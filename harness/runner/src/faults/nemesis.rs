//! The nemesis of a run: executes its schedule and records the faults.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use splitbrain_nemesis::conductor::{ConductError, Conducted, Event, Hold, Step, StopRequest, conduct};
use splitbrain_nemesis::faults::Arena;
use splitbrain_nemesis::membership::Membership;
use splitbrain_nemesis::process::Nodes as _;
use splitbrain_nemesis::schedule::Schedule;

use super::actions::Administrator;
use super::control::Applying;
use super::failovers::Failovers;
use super::interruptions::interruption;
use super::observed::Observed;
use super::pacing::Pacer;
use super::quiet::Quiet;
use crate::cluster::nodes::Cluster;
use crate::cluster::view::View;
use crate::config::derived::Adaptation;
use crate::config::generate;
use crate::config::groups::Traffic;
use crate::config::plan::Plan;
use crate::config::time_scale::TimeScale;
use crate::failure::host;
use crate::history::Clock;
use crate::load::Load;
use crate::recording::{self, Journal};

/// How the schedule ended.
pub(crate) type Outcome = Result<Conducted, ConductError>;

/// What the nemesis acts on, and what it watches.
pub(crate) struct Context {
    pub(crate) plan: Plan,
    pub(crate) scale: TimeScale,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) view: Arc<View>,
    pub(crate) membership: Arc<dyn Membership + Send>,
    pub(crate) administrator: Administrator,
    pub(crate) journal: Arc<Journal>,
    pub(crate) load: Arc<Load>,
    pub(crate) failovers: Arc<Failovers>,
    pub(crate) quiet: Arc<Quiet>,
    /// When the load began, on the history's clock.
    pub(crate) origin_ns: u64,
    /// How long the cluster took to start.
    pub(crate) start_up: Duration,
}

const LOAD_POLL: Duration = Duration::from_millis(20);

impl Context {
    pub(super) fn clock(&self) -> Clock {
        self.load.pen.clock()
    }

    /// Waits until clients have been served enough for a comparison with their service under faults, which is usually long before
    /// the first fault is due. Returns by how much that fault is late. Clients that are never served may be what the run is to show,
    /// so the wait is limited.
    fn wait_for_load(&self, schedule: &Schedule, stop: &StopRequest) -> Duration {
        let is_served = || self.load.served.has(self.plan.ok_ops_min(), self.plan.weights());
        let first_ms = schedule.events.iter().map(|fault| fault.start_ms).min();
        let Some(first_ms) = first_ms.filter(|_| schedule.waits_for_load) else {
            return Duration::ZERO;
        };
        let due_ns = self.origin_ns + first_ms * 1_000_000;
        let late = || Duration::from_nanos(self.clock().now_ns().saturating_sub(due_ns));
        while !is_served() && late() < self.scale.start_timeout() / 2 && !stop.wait(LOAD_POLL) {}
        late()
    }

    /// The default episodes for the groups that still run, and for the pairs of them that have communicated.
    fn replan(&self) -> crate::failure::Result<Option<Adaptation>> {
        let (network, plan) = (self.cluster.network(), &self.plan);
        let groups = network.groups();
        if !plan.faults.is_paced || groups.len() < 2 {
            return Ok(None);
        }
        let name = |index: usize| groups[index].name.clone();
        let has_completed = |index: &usize| {
            groups[*index]
                .nodes
                .iter()
                .any(|it| self.cluster.processes().has_completed(*it))
        };
        let traffic = Traffic {
            links: (plan.counts_packets().then(|| network.linked_groups()).transpose())
                .map_err(|error| host("counting packets", &error))?,
            completed: (1..groups.len()).filter(has_completed).map(name).collect(),
        };
        let generated = generate(plan, &self.scale, Some(&traffic))?;
        Ok(Some(Adaptation::Replanned {
            schedule: generated.schedule.into(),
            time_limit: generated.time_limit,
        }))
    }

    /// Waits for the load, and returns the plan to execute with the time at which its schedule begins.
    fn begin(&self, stop: &StopRequest) -> (Plan, u64) {
        self.cluster.processes().note_servers();
        let postponed = self.wait_for_load(&self.plan.faults.schedule, stop);
        self.cluster.processes().note_servers();
        self.journal.record(recording::Event::Postponed(postponed));
        let adapted = self.replan().and_then(|adaptation| {
            let plan = self.plan.adapted(adaptation.as_slice())?;
            self.journal.record_all(adaptation.map(recording::Event::Adapted));
            Ok(plan)
        });
        let plan = adapted.unwrap_or_else(|failure| {
            let note = format!("the faults were not adapted to the traffic between the groups: {failure}");
            self.journal.record(recording::Event::Note(note));
            self.plan.clone()
        });
        self.journal.pacing().time_limit = Some(plan.load.time_limit.0);
        (plan, self.origin_ns + postponed.as_nanos() as u64)
    }

    /// Records a step of the conductor, and tells the load of it.
    fn observe(&self, event: Event, schedule: &Schedule) {
        let (is_start, healed_ns) = match &event {
            Event::Stopped { stop_ns, .. } => (false, Some(*stop_ns)),
            other => (matches!(other, Event::Started { .. }), None),
        };
        let interruption = interruption(&event, schedule).filter(|_| self.plan.is_application());
        self.load.generator().expect_interruption(interruption);
        self.journal.record_step(event, self.cluster.network().events());
        if is_start {
            self.load.service.suspend();
        } else if let Some(healed_ns) = healed_ns.filter(|_| !self.journal.has_active_fault()) {
            self.load.service.expect(healed_ns);
            if self.plan.faults.is_paced {
                self.load.generator().await_convergence();
            }
        }
    }

    /// Conducts the schedule, and its rest after each quiet period.
    fn conduct(self, stop: &StopRequest) -> Outcome {
        let (journal, clock) = (&*self.journal, self.clock());
        let primaries = || self.view.all_primaries();
        let arena = Arena {
            network: self.cluster.network(),
            nodes: self.cluster.processes(),
            primaries: &primaries,
            has_leader: self.view.has_leader,
            moments: &*self.view,
            membership: &*self.membership,
            actions: Some(&self.administrator),
            cut_off: &[],
        };
        let events = arena.network.events();
        self.load.events.get_or_init(|| events.clone());
        if self.plan.options.writes_avoid_faults.unwrap_or_default() {
            self.load.avoided.get_or_init(|| Arc::clone(&self.journal));
        }
        events.record_files();
        // The conductor starts only with the first fault, which may stop the node for good.
        arena.observe_disks();
        let (plan, origin_ns) = self.begin(stop);
        let mut schedule = plan.faults.schedule.clone();
        let mut control = plan
            .options
            .control
            .map(|control| Applying::new(control, &self.cluster));
        let (observed, mut pacer) = (
            Observed::new(&self),
            Pacer::new(plan, self.scale, self.origin_ns, self.start_up),
        );
        let (now_ns, mut held_before) = (|| clock.now_ns(), Duration::ZERO);
        loop {
            let now_ms = || clock.now_ns().saturating_sub(origin_ns) / 1_000_000;
            held_before += self.quiet.wait(&mut schedule, &now_ms, stop, journal);
            let mut hold = |step: Step<'_>| {
                let (decision, wait) = pacer.decide(step, &observed);
                journal.record_all(pacer.take_events());
                let awaited = wait
                    .filter(|_| decision == Hold::Keep)
                    .and_then(|wait| observed.awaited(wait, step.waited));
                let mut state = journal.pacing();
                (state.held, state.awaited) = (held_before + step.waited, awaited);
                if matches!(decision, Hold::Release | Hold::Abandon) {
                    held_before = state.held;
                }
                decision
            };
            let mut sink = |event| {
                control.iter_mut().for_each(|control| control.observe(&event));
                self.observe(event, &schedule);
            };
            let conducted = conduct(&schedule, arena, &now_ns, origin_ns, stop, &mut sink, &mut hold);
            let is_whole = conducted.as_ref().is_ok_and(|it| *it == Conducted::default());
            match self
                .quiet
                .remainder(&schedule, stop, journal)
                .filter(|_| is_whole)
            {
                Some(rest) => schedule = rest,
                None => {
                    journal.record_all(pacer.finish());
                    journal.record_all(
                        control.map(|control| recording::Event::Control(control.finish(is_whole))),
                    );
                    self.load.served.restart(clock.now_ns());
                    return conducted;
                }
            }
        }
    }
}

/// A conductor at work on a thread of its own, since faults block for milliseconds.
#[derive(Debug)]
pub(crate) struct Nemesis {
    stop: StopRequest,
    thread: JoinHandle<Outcome>,
    failed: Arc<AtomicBool>,
}

impl Nemesis {
    /// Starts to conduct the test's schedule. From its end on, `Load::served` counts the operations after the last fault.
    ///
    /// # Errors
    /// If there can be no thread.
    pub(crate) fn start(context: Context) -> io::Result<Self> {
        let stop = StopRequest::new();
        let stopped = stop.clone();
        let failed = Arc::new(AtomicBool::new(false));
        let failing = Arc::clone(&failed);
        let thread = thread::Builder::new().name("nemesis".to_owned()).spawn(move || {
            let outcome = context.conduct(&stopped);
            failing.store(outcome.is_err(), Ordering::Relaxed);
            outcome
        })?;
        Ok(Self { stop, thread, failed })
    }

    /// Heals at once what is in force, and injects no more.
    pub(crate) fn stop(&self) {
        self.stop.request();
    }

    /// Injects no more faults, and heals the active ones once they have settled. An action is still reverted.
    pub(crate) fn drain(&self) {
        self.stop.request_drain();
    }

    /// Whether every fault of the schedule has come and gone.
    #[must_use]
    pub(crate) fn is_finished(&self) -> bool {
        self.thread.is_finished()
    }

    /// Whether the conductor gave up.
    #[must_use]
    pub(crate) fn has_failed(&self) -> bool {
        self.failed.load(Ordering::Relaxed)
    }

    /// Waits for the end.
    ///
    /// # Errors
    /// If the conductor panicked.
    pub(crate) fn join(self) -> Result<Outcome, String> {
        self.thread.join().map_err(|_| "the nemesis panicked".to_owned())
    }
}
