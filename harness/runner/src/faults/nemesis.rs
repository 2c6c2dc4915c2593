//! The nemesis of a run: conducts its schedule and writes down what it did.

use std::cell::Cell;
use std::io::{self};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use splitbrain_nemesis::conductor::{
    ConductError, Conducted, Event, Held, Hold, Step, StopRequest, conduct_paced,
};
use splitbrain_nemesis::faults::Arena;
use splitbrain_nemesis::membership::Membership;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::process::Nodes as _;
use splitbrain_nemesis::schedule::{FaultKind, Schedule};
use splitbrain_workloads::ops::Interruption;

use super::actions::Administrator;
use super::control::Applying;
use super::failovers::{Failovers, Succession};
use super::group_holds::GroupHolds;
use super::holding::Holder;
use super::pacing::{self, Observer, Pacer, REPEAT_TIME, Serving};
use super::quiet::Quiet;
use crate::cluster::nodes::Cluster;
use crate::cluster::recovery::recovery_time;
use crate::cluster::view::View;
use crate::config::generate;
use crate::config::groups::Traffic;
use crate::config::sequence::has_own_timing;
use crate::config::test_file::Test;
use crate::config::time_scale::{FAILOVER_WAIT, Failover, TimeScale};
use crate::failure::host;
use crate::history::{Clock, NemesisLog, restarts};
use crate::load::Load;
use crate::load::service::Pending;

/// What the nemesis acts on, and what it watches.
pub(crate) struct Context {
    pub(crate) test: Test,
    pub(crate) scale: TimeScale,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) view: Arc<View>,
    pub(crate) membership: Arc<dyn Membership + Send>,
    pub(crate) administrator: Administrator,
    pub(crate) log: Arc<NemesisLog>,
    pub(crate) load: Arc<Load>,
    pub(crate) failovers: Arc<Failovers>,
    pub(crate) quiet: Arc<Quiet>,
    /// When the load began, on the history's clock.
    pub(crate) origin_ns: u64,
    /// How long the cluster took to start.
    pub(crate) start_up: Duration,
}

/// Shows the cluster to the pacer.
struct Observed<'a> {
    context: &'a Context,
    /// Without a known leader: the fault that interrupted the updates, and when they resumed.
    outage: Cell<Option<(u32, Option<u64>)>>,
    groups: GroupHolds<'a>,
}

impl Observer for Observed<'_> {
    fn now_ns(&self) -> u64 {
        self.context.clock().now_ns()
    }

    fn succession(&self, held: Held<'_>) -> Succession {
        let Context {
            scale,
            view,
            failovers,
            ..
        } = self.context;
        if scale.failover != Failover::Never {
            return failovers.succession(held.nodes, held.start_ns);
        }
        let acknowledged = failovers.others_acknowledged(held.nodes, held.start_ns);
        let outage = self.outage.get().filter(|(id, _)| *id == held.event.id);
        match (acknowledged.filter(|_| !view.has_leader), outage) {
            (None, _) | (Some(true), None) => Succession::Missed,
            (Some(true), Some((id, resumed_ns))) => {
                let resumed_ns = resumed_ns.unwrap_or_else(|| self.now_ns());
                self.outage.set(Some((id, Some(resumed_ns))));
                Succession::Complete(resumed_ns)
            }
            (Some(false), _) => {
                self.outage.set(Some((held.event.id, None)));
                Succession::Pending
            }
        }
    }

    fn awaits_group(&self, held: Held<'_>) -> Option<bool> {
        self.groups.awaits_successor(held, self.now_ns(), FAILOVER_WAIT)
    }

    fn are_groups_settled(&self) -> bool {
        let Context { cluster, view, .. } = self.context;
        let groups = cluster.network().groups();
        groups.len() < 2 || view.are_groups_settled(groups[0].nodes.len())
    }

    fn serving(&self, cutoff_ns: u64) -> Serving {
        let Context {
            load,
            test,
            cluster,
            view,
            ..
        } = self.context;
        // A node that has survived a disk error may need the restart that a later fault brings.
        if self
            .context
            .log
            .state()
            .effects
            .iter()
            .any(|(_, it)| !it.surviving_nodes.is_empty())
        {
            return Serving::Untested;
        }
        // The workload may not repeat a request that failed.
        let recent_ns = self
            .now_ns()
            .saturating_sub((REPEAT_TIME + 2 * test.op_timeout.0).as_nanos() as u64);
        let state = |it: &Pending| match it.failures > 0 && it.last_failure.invoked_ns >= recent_ns {
            true => Serving::Refused,
            false => Serving::Untested,
        };
        let (_, pending) = load.unserved(cluster, view, cutoff_ns);
        let states = pending.iter().filter(|it| !it.has_moved).map(state);
        states.max().unwrap_or(Serving::All)
    }

    fn is_doubtful(&self) -> bool {
        self.context.load.service.is_doubtful()
    }

    fn lagging_reads(&self) -> u64 {
        self.context.load.generator().lagging_reads()
    }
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
    fn clock(&self) -> Clock {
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

    /// What the progress line says after the faults are healed. A long wait names an operation that still fails.
    fn awaited_service(&self, waited: Duration) -> String {
        let unserved = || {
            self.load
                .unserved(&self.cluster, &self.view, self.clock().now_ns())
                .1
        };
        let pending = (waited > REPEAT_TIME).then(unserved).unwrap_or_default();
        let Some(failing) = pending.iter().find(|it| it.failures > 0 && !it.has_moved) else {
            return "awaiting recovery".to_owned();
        };
        let key = failing
            .key
            .map_or_else(String::new, |key| format!(" of key {key}"));
        let node = Node(failing.node as u16 + 1).name(self.test.first_node());
        format!("awaiting {}{key} at {node}", failing.operation.name)
    }

    /// See [`GroupHolds`]. The pacer of the default schedule awaits the failovers of groups itself.
    fn decide_groups(&self, step: Step<'_>, schedule: &Schedule, cluster: &Observed<'_>) -> Option<Hold> {
        let is_served = || match pacing::serving(step.waited, cluster) {
            Serving::Untested => step.waited >= self.test.op_timeout.0 + REPEAT_TIME,
            serving => serving == Serving::All,
        };
        let limit = || recovery_time(self.administrator.system, &self.scale, self.start_up) + REPEAT_TIME;
        cluster.groups.decide_wipe(step, is_served, limit).or_else(|| {
            let wait_ms = schedule.failover_wait_ms.filter(|_| !self.test.is_paced)?;
            cluster
                .groups
                .decide_failover(step.healed()?, cluster.now_ns(), wait_ms)
        })
    }

    /// In a generated schedule with fixed times, a node of a user's system gets the recovery time before a fault restarts it.
    fn decide_restart(&self, step: Step<'_>, schedule: &Schedule, cluster: &Observed<'_>) -> Hold {
        let episode = step.fault.start_ms..=step.fault.stop_ms;
        let mut faults = schedule.events.iter().filter(|it| episode.contains(&it.start_ms));
        let applies = step.is_start
            && step.is_healed
            && faults.any(|it| restarts(it.variant.kind()))
            && !self.scale.is_base
            && !has_own_timing(&self.test);
        // The loss is recorded by then, and remains a finding after the restart.
        let limit = || recovery_time(self.administrator.system, &self.scale, self.start_up) + REPEAT_TIME;
        match applies && pacing::serving(step.waited, cluster) == Serving::Refused && step.waited < limit() {
            true => Hold::Keep,
            false => Hold::Release,
        }
    }

    /// Conducts the schedule, and those that replace it.
    fn conduct(self, stop: &StopRequest) -> Outcome {
        let (log, clock) = (&*self.log, self.clock());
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
            self.load.avoided.get_or_init(|| Arc::clone(&self.log));
        }
        if self.test.sights || self.test.spec().is_some() {
            events.record_files();
            // The conductor starts only with the first fault, which may stop the node for good.
            arena.observe_disks();
        }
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
        log.state().postponed = postponed;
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
        let observed = Observed {
            context: &self,
            outage: Cell::new(None),
            groups: GroupHolds::new(&self.view, &self.failovers),
        };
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
                log,
            );
            let mut hold = |step: Step<'_>| {
                // After a crash the run cannot pass, and the other nodes may be no quorum.
                let has_crash = !log.state().crashed.is_empty();
                let held = step
                    .healed()
                    .filter(|held| held.event.removes_leader() && !is_application);
                let for_groups = self
                    .decide_groups(step, &schedule, &observed)
                    .filter(|_| !has_crash);
                let decision = for_groups.unwrap_or_else(|| match (&mut pacer, held) {
                    (Some(pacer), _) => pacer.decide(step, has_crash, &observed),
                    (None, Some(held)) if !has_crash => {
                        let now_ns = clock.now_ns();
                        let succession = self.failovers.succession(held.nodes, held.start_ns);
                        let age = Duration::from_nanos(now_ns - held.start_ns);
                        holder.decide(held, succession, age, (now_ns - origin_ns) / 1_000_000)
                    }
                    (None, None) if !has_crash => self.decide_restart(step, &schedule, &observed),
                    (None, _) => Hold::Release,
                });
                let awaited = match (decision, step.active) {
                    (Hold::Keep, []) => Some(self.awaited_service(step.waited)),
                    (Hold::Keep, _) => Some("awaiting failover".to_owned()),
                    _ => None,
                };
                let mut state = log.state();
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
                log.take(event, events);
                if is_start {
                    self.load.service.suspend();
                } else if let Some(healed_ns) = healed_ns.filter(|_| !log.has_active_fault()) {
                    self.load.service.expect(healed_ns);
                    if self.test.is_paced {
                        self.load.generator().await_convergence();
                    }
                }
            };
            let conducted = conduct_paced(&schedule, arena, &now_ns, origin_ns, stop, &mut sink, &mut hold);
            let is_whole = conducted.as_ref().is_ok_and(|it| *it == Conducted::default());
            let started = log.state().faults.len();
            let remainder = self.quiet.remainder(&schedule, stop, log);
            match holder.next(started).or(remainder).filter(|_| is_whole) {
                Some(rest) => schedule = rest,
                None => {
                    log.state().control = control.map(|control| control.finish(is_whole));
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

/// How long the load may be adapted to a fault before it begins.
const ANNOUNCEMENT_MS_MAX: u64 = 2_000;

/// If this event begins a delay, how a fault that follows shortly will interrupt the delayed requests.
fn interruption(event: &Event, schedule: &Schedule) -> Option<Interruption> {
    let Event::Started { id, variant, .. } = event else {
        return None;
    };
    let fault = |id| schedule.events.iter().find(|fault| fault.id == id);
    let (delay, next) = (fault(*id)?, fault(id + 1)?);
    let is_imminent = next.start_ms < delay.stop_ms.min(delay.start_ms + ANNOUNCEMENT_MS_MAX);
    (variant.kind() == FaultKind::Delay && is_imminent).then_some(match next.variant.kind() {
        FaultKind::Partition => Interruption::LostResponse,
        _ => Interruption::Stall,
    })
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
