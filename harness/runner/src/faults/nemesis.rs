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
use super::holding::Holder;
use super::interruptions::interruption;
use super::observed::Observed;
use super::pacing::Pacer;
use super::quiet::Quiet;
use super::traffic::TrafficWait;
use crate::cluster::nodes::Cluster;
use crate::cluster::view::View;
use crate::config::generate;
use crate::config::groups::Traffic;
use crate::config::test_file::Test;
use crate::config::time_scale::TimeScale;
use crate::failure::host;
use crate::history::Clock;
use crate::load::Load;
use crate::recording::{self, Journal};

/// What the nemesis acts on, and what it watches.
pub(crate) struct Context {
    pub(crate) test: Test,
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

/// What the nemesis did.
pub(crate) struct Outcome {
    /// How the last schedule ended.
    pub(crate) conducted: Result<Conducted, ConductError>,
    /// The test as it was adapted to the system, and notes about that.
    pub(crate) test: Test,
    pub(crate) notes: Vec<String>,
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
        let is_served = || self.load.served.has(self.test.ok_ops_min(), self.test.weights());
        let first_ms = schedule.events.iter().map(|fault| fault.start_ms).min();
        let Some(first_ms) = first_ms.filter(|_| schedule.waits_for_load) else {
            return Duration::ZERO;
        };
        let due_ns = self.origin_ns + first_ms * 1_000_000;
        let late = || Duration::from_nanos(self.clock().now_ns().saturating_sub(due_ns));
        while !is_served() && late() < self.scale.start_timeout() / 2 && !stop.wait(LOAD_POLL) {}
        late()
    }

    /// The test, with a default schedule that covers the groups that still run, and the pairs of them that have communicated.
    fn with_traffic(&self) -> crate::failure::Result<Test> {
        let (network, mut test) = (self.cluster.network(), self.test.clone());
        let groups = network.groups();
        if !test.is_paced || groups.len() < 2 {
            return Ok(test);
        }
        let name = |index: usize| groups[index].name.clone();
        let has_completed = |index: &usize| {
            groups[*index]
                .nodes
                .iter()
                .any(|it| self.cluster.processes().has_completed(*it))
        };
        test.traffic = Some(Traffic {
            links: (test.counts_packets().then(|| network.linked_groups()).transpose())
                .map_err(|error| host("counting packets", &error))?,
            completed: (1..groups.len()).filter(has_completed).map(name).collect(),
        });
        let generated = generate(
            &test,
            &self.scale,
            (!test.has_derived_time_limit).then_some(test.time_limit),
        )?;
        (test.schedule, test.time_limit) = (generated.schedule, generated.time_limit);
        Ok(test)
    }

    /// Conducts the schedule, and those that replace it.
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
        if self.test.writes_avoid_faults {
            self.load.avoided.get_or_init(|| Arc::clone(&self.journal));
        }
        events.record_files();
        // The conductor starts only with the first fault, which may stop the node for good.
        arena.observe_disks();
        self.cluster.processes().note_servers();
        let postponed = self.wait_for_load(&self.test.schedule, stop);
        self.cluster.processes().note_servers();
        let (test, mut notes) = match self.with_traffic() {
            Ok(test) => (test, Vec::new()),
            Err(failure) => (
                self.test.clone(),
                vec![format!(
                    "the faults were not adapted to the traffic between the groups: {failure}"
                )],
            ),
        };
        let mut schedule = test.schedule.clone();
        journal.record(recording::Event::Postponed(postponed));
        if test.traffic.is_some() {
            journal.record_test(&test);
        }
        let origin_ns = self.origin_ns + postponed.as_nanos() as u64;
        let mut holder = Holder::new(test.clone(), self.scale, postponed);
        let new_pacer = || {
            Pacer::new(
                test.clone(),
                self.administrator.system,
                self.scale,
                self.origin_ns,
                self.start_up,
            )
        };
        let mut pacer = self.test.is_paced.then(new_pacer);
        let (observed, mut traffic) = (Observed::new(&self), TrafficWait::new(&test, &self.scale));
        let (mut held_before, is_application) = (Duration::ZERO, self.test.is_application());
        let mut control = self
            .test
            .control
            .map(|control| Applying::new(control, &self.cluster));
        loop {
            held_before += self.quiet.wait(
                &mut schedule,
                &|| clock.now_ns().saturating_sub(origin_ns) / 1_000_000,
                stop,
                journal,
            );
            let mut hold = |step: Step<'_>| {
                // After a crash the run cannot pass, and the other nodes may be no quorum.
                let has_crash = journal.has_crash();
                let held = step
                    .healed()
                    .filter(|held| self.test.removes_client_leader(held.event) && !is_application);
                let awaits_packet = !has_crash && traffic.postpones(step, clock.now_ns());
                let for_groups = || observed.decide_groups(step, &schedule).filter(|_| !has_crash);
                let decision = awaits_packet
                    .then_some(Hold::Keep)
                    .or_else(for_groups)
                    .unwrap_or_else(|| match (&mut pacer, held) {
                        (Some(pacer), _) => pacer.decide(step, has_crash, &observed),
                        (None, Some(held)) if !has_crash => {
                            let now_ns = clock.now_ns();
                            let succession = self.failovers.succession(held.nodes, held.start_ns);
                            let age = Duration::from_nanos(now_ns - held.start_ns);
                            holder.decide(held, succession, age, (now_ns - origin_ns) / 1_000_000)
                        }
                        (None, None) if !has_crash => observed.decide_restart(step, &schedule),
                        (None, _) => Hold::Release,
                    });
                let awaited = match (decision, step.active) {
                    _ if awaits_packet => Some("awaiting a packet".to_owned()),
                    (Hold::Keep, []) => Some(observed.awaited_service(step.waited)),
                    (Hold::Keep, _) => Some("awaiting failover".to_owned()),
                    _ => None,
                };
                let mut state = journal.pacing();
                (state.held, state.awaited) = (held_before + step.waited, awaited);
                state.time_limit = Some(holder.test.time_limit.0);
                if decision != Hold::Keep {
                    held_before = state.held;
                }
                decision
            };
            let now_ns = || clock.now_ns();
            let mut sink = |event| {
                control.iter_mut().for_each(|control| control.observe(&event));
                let (is_start, healed_ns) = match &event {
                    Event::Stopped { stop_ns, .. } => (false, Some(*stop_ns)),
                    other => (matches!(other, Event::Started { .. }), None),
                };
                let interruption = interruption(&event, &schedule).filter(|_| is_application);
                self.load.generator().expect_interruption(interruption);
                journal.record_step(event, events);
                if is_start {
                    self.load.service.suspend();
                } else if let Some(healed_ns) = healed_ns.filter(|_| !journal.has_active_fault()) {
                    self.load.service.expect(healed_ns);
                    if self.test.is_paced {
                        self.load.generator().await_convergence();
                    }
                }
            };
            let conducted = conduct(&schedule, arena, &now_ns, origin_ns, stop, &mut sink, &mut hold);
            let is_whole = conducted.as_ref().is_ok_and(|it| *it == Conducted::default());
            let started = journal.facts().faults.len();
            let remainder = self.quiet.remainder(&schedule, stop, journal);
            match holder.next(started).or(remainder).filter(|_| is_whole) {
                Some(rest) => {
                    journal.record_test(&holder.test);
                    schedule = rest;
                }
                None => {
                    journal.record_all(
                        control.map(|control| recording::Event::Control(control.finish(is_whole))),
                    );
                    self.load.served.restart(clock.now_ns());
                    let (test, more) = pacer.map_or((holder.test, holder.notes), Pacer::finish);
                    notes.extend(more);
                    return Outcome {
                        conducted,
                        test,
                        notes,
                    };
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
            failing.store(outcome.conducted.is_err(), Ordering::Relaxed);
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
