//! The live step of a run: it starts the cluster, applies the load and the faults, waits for recovery, and records what it sees.

use std::sync::Arc;
use std::time::Duration;

use splitbrain_nemesis::membership::FixedMembers;
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_systems::TestedSystem;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{self, MissedTickBehavior};

use super::early::Early;
use super::monitor::Ended;
use super::progress::Progress;
use super::service_wait::ServiceWait;
use super::sources::Sources;
use crate::check::results::latency_ms;
use crate::cluster::clocks;
use crate::cluster::cpu_demand::Meter;
use crate::cluster::group_view::GroupView;
use crate::cluster::host_load::CpuWait;
use crate::cluster::membership::{self, Engine};
use crate::cluster::nodes::Cluster;
use crate::cluster::view::View;
use crate::config::derived::Adaptation;
use crate::config::plan::Plan;
use crate::config::time_scale::TimeScale;
use crate::exit::Exit;
use crate::failure::{Failure, Result, host};
use crate::faults::actions::Administrator;
use crate::faults::clocks::ClockReader;
use crate::faults::failovers::Failovers;
use crate::faults::nemesis::{Context, Nemesis};
use crate::faults::quiet::Quiet;
use crate::history::Pen;
use crate::load::Load;
use crate::logs::capture::Capture;
use crate::recording::{EarlyStop, Event, Journal, LoadFigures, Reach, Symptoms, Unserved};
use crate::suite::Suite;
use crate::units::Span;

/// A longer wait is shown in the progress line.
pub(super) const SILENT_WAIT: Duration = Duration::from_secs(3);
/// How often progress is shown and the nodes' processes are checked.
pub(super) const TICK: Duration = Duration::from_millis(200);
/// How long the load continues after a late recovery, or after late faults.
pub(super) const AFTERWARDS: Duration = Duration::from_secs(2);

/// What the live part needs.
pub(super) struct Stage {
    /// The plan, with the adaptations that the later steps need.
    pub(super) plan: Plan,
    /// Its system.
    pub(super) system: TestedSystem,
    /// The system's time scale.
    pub(super) scale: TimeScale,
    /// The cluster, not started yet.
    pub(super) cluster: Arc<Cluster>,
    /// The history.
    pub(super) pen: Pen,
    /// Checks it while it is recorded, if the first violation is to end the run.
    pub(super) early: Early,
    /// Records all other observations.
    pub(super) journal: Arc<Journal>,
    /// The test commands and assertions, and the quiet periods that they request.
    pub(super) suite: Option<Suite>,
    pub(super) quiet: Arc<Quiet>,
    /// Changes to the exit code of the first signal.
    pub(super) interrupted: watch::Receiver<Option<Exit>>,
    /// Shown meanwhile.
    pub(super) progress: Progress,
    /// Copies the logs, and the errors of clients.
    pub(super) logs: Option<Capture>,
    /// See [`RunDirectory::recovering`](crate::store::RunDirectory::recovering).
    pub(super) recovering: std::path::PathBuf,
    /// See [`RunDirectory::end_of_load`](crate::store::RunDirectory::end_of_load). `None` if the load must be complete.
    pub(super) end_of_load: Option<std::path::PathBuf>,
}

/// The load in progress, with its measurements.
struct Running {
    load: Arc<Load>,
    start_ns: u64,
    /// How long the cluster took to start.
    start_up: Duration,
    failovers: Arc<Failovers>,
    cpu_wait: Option<CpuWait>,
    meter: Option<Meter>,
}

impl Running {
    fn measure(self, view: &View, plan: &Plan, end_ns: u64) -> LoadFigures {
        let latencies = self.load.latencies();
        LoadFigures {
            latency: latency_ms(latencies.all()),
            read_latencies: (0..plan.read_modes.len())
                .map(|mode| latency_ms(latencies.reads(mode)))
                .collect(),
            waits: latency_ms(latencies.waits()),
            unsent: self
                .load
                .pace
                .never_asked(end_ns.saturating_sub(plan.load.op_timeout.0.as_nanos() as u64)),
            cpu_wait: self.cpu_wait.and_then(CpuWait::share),
            demand: self.meter.and_then(Meter::finish),
            in_doubt: view.longest_in_doubt(),
        }
    }
}

/// The state of a run after its last fault.
pub(super) struct Ending<'a> {
    pub(super) view: &'a View,
    pub(super) load: &'a Load,
    journal: &'a Journal,
    /// How long the cluster took to start.
    pub(super) start_up: Duration,
    /// Whether the load had no error, and the cluster has its initial members.
    is_intact: bool,
    /// Whether a source of load has ended the run.
    is_decided: bool,
}

impl Ending<'_> {
    /// Whether its cluster and its host allow further requests.
    pub(super) fn is_healed(&self) -> bool {
        let facts = self.journal.facts();
        self.is_intact
            && facts.host_too_slow.is_none()
            && facts.errors.is_empty()
            && facts.kept_down.is_empty()
    }

    /// Whether the run can still pass. A violation or an error needs no further evidence.
    pub(super) fn needs_evidence(&self) -> bool {
        self.is_healed()
            && !self.is_decided
            && self.journal.facts().early_stop.is_none()
            && self.load.malformed.get().is_none()
    }
}

impl Stage {
    /// Executes the run, and returns the plan as it was adapted to the system. Errors are recorded, because the history up to them is
    /// still checked.
    /// An input that turns out not to fit the running system is returned instead of recorded.
    pub(super) async fn execute(mut self) -> (Plan, Option<Failure>) {
        let (journal, time_ns) = (Arc::clone(&self.journal), self.pen.clock().now_ns());
        journal.record(Event::ClusterStarting { time_ns });
        let has_leader = self.system.properties().has_leader;
        let view = View::with_groups(&self.plan.all_nodes(), has_leader, GroupView::all(&self.cluster));
        let mut watchers = JoinSet::new();
        let result = match self.start(&view, &mut watchers).await {
            // The teardown records it.
            Ok(true) if clocks::bypassed().is_some() => Ok(()),
            Ok(true) => self.load(&view, &mut watchers).await,
            Ok(false) => Ok(()),
            Err(failure) => Err(failure),
        };
        self.end_suite_and_logs();
        watchers.shutdown().await;
        journal.record(Event::Symptoms(Symptoms::of(&self.cluster, &view)));
        for still in view.take_all_still() {
            journal.write(&still);
        }
        journal.record_all(self.interrupted.borrow().map(|_| Event::Interrupted));
        let mut rejection = None;
        match result {
            Err(failure @ Failure::Input(_)) => rejection = Some(failure),
            other => other.unwrap_or_else(|failure| journal.record_error(failure)),
        }
        self.progress.finish();
        (self.plan, rejection)
    }

    /// Records the findings of the clients and of the status requests that are not recorded yet.
    pub(super) fn record_findings(&self, view: &View, load: &Load) {
        let (facts, replicas) = (self.journal.facts(), view.compared());
        let corrupt = load
            .errors
            .corrupt_response
            .get()
            .filter(|_| facts.corrupt_response.is_none());
        let has_diverged = facts.replicas.mismatches.is_empty() && !replicas.mismatches.is_empty();
        drop(facts);
        self.journal
            .record_all(corrupt.cloned().map(Event::CorruptResponse));
        self.journal
            .record_all(has_diverged.then_some(Event::Replicas(replicas)));
    }

    pub(super) fn membership(&self, view: &Arc<View>) -> membership::Context {
        membership::Context {
            system: self.system.clone(),
            cluster: Arc::clone(&self.cluster),
            view: Arc::clone(view),
            clock: self.pen.clock(),
            op_timeout: self.plan.load.op_timeout.0,
            start_timeout: self.scale.start_timeout(),
            failover_time: self.scale.failover_time,
        }
    }

    async fn load(&mut self, view: &Arc<View>, watchers: &mut JoinSet<()>) -> Result<()> {
        let changes =
            (self.plan.faults.schedule.spares() > 0).then(|| Engine::start(&self.membership(view), watchers));
        let mut sources = self.sources();
        for source in &mut sources {
            if !source.prepare(self).await? {
                return Ok(());
            }
        }
        let programs = crate::cluster::tracer::locate(&self.plan, &self.cluster)?;
        self.journal.record_all(programs.map(Event::Programs));
        let running = self.start_load(view, &mut sources, watchers)?;
        let load = Arc::clone(&running.load);
        let nemesis = self.start_nemesis(view, &running, changes.clone())?;
        let clocks = self.read_clocks()?;
        let (cluster, journal, mut outage) = (Arc::clone(&self.cluster), Arc::clone(&self.journal), None);
        let service = ServiceWait {
            view,
            load: &load,
            cluster: &cluster,
            journal: &journal,
            op_timeout: self.plan.load.op_timeout.0,
            has_majority_quorums: self.system.declares_majority(),
        };
        let recovery_time = self.recovery_limits(running.start_up).recovery_time;
        let plan = self.plan.clone();
        let monitored = tokio::select! {
            time = service.too_slow(&plan) => {
                journal.record(Event::HostTooSlow(time));
                Ok(Ended::Otherwise)
            }
            monitored = self.monitor(view, &load, &mut sources, &nemesis, changes.as_deref()) => monitored,
            never = service.watch(recovery_time.unwrap_or(Duration::MAX), &mut outage) => match never {},
        };
        journal.record_all(matches!(monitored, Ok(Ended::Shortened)).then_some(Event::Shortened));
        // Heal first, so that the cluster can respond to the last requests.
        self.heal(view, nemesis, clocks).await;
        journal.record_all(changes.as_ref().and_then(|it| it.error()).map(Event::Error));
        let polled = monitored.and_then(|_| self.poll(&mut sources));
        let ending = Ending {
            view,
            load: &load,
            journal: &journal,
            start_up: running.start_up,
            is_intact: polled.is_ok() && changes.is_none_or(|it| !it.is_replacing_servers()),
            is_decided: matches!(polled, Ok(true)),
        };
        self.recover(&ending, &service, outage).await;
        let time_ns = self.pen.clock().now_ns();
        journal.record(Event::LoadEnded { time_ns });
        let mut result = polled.map(drop);
        for source in &mut sources {
            result = result.and(source.stop(self).await);
        }
        journal.record(Event::LoadFigures(running.measure(view, &self.plan, time_ns)));
        journal.record(Event::Replicas(view.compared()));
        for source in sources.iter_mut().rev() {
            result = result.and(source.verify(self, &ending).await);
        }
        if self.plan.delays_packets() {
            // This fails if packets have passed without their delay.
            let is_intact = self.cluster.network().set_latency(self.plan.delay());
            result =
                result.and(is_intact.map_err(|error| host("delaying the packets between the nodes", &error)));
        }
        for line in load.errors.lines() {
            tracing::warn!("{line}");
        }
        self.record_findings(view, &load);
        journal.record(Event::ClientErrors(load.errors.take()));
        load.generator()
            .error()
            .map_or(result, |error| Err(Failure::host(error)))
    }

    fn start_load(
        &self,
        view: &Arc<View>,
        sources: &mut Sources,
        watchers: &mut JoinSet<()>,
    ) -> Result<Running> {
        let (clock, cluster_start_ns) = (self.pen.clock(), self.journal.facts().cluster_start_ns);
        self.cluster.settle(
            &self.system,
            Duration::from_nanos(clock.now_ns() - cluster_start_ns),
        )?;
        // No request may precede this time.
        let (start_ns, cpu_wait) = (clock.now_ns(), CpuWait::begin());
        let meter = (splitbrain_clock::speed() > 1).then(Meter::start).transpose();
        let meter = meter.map_err(|error| host("starting to measure the load", &error))?;
        let load = Load::of(&self.plan, view, self.pen.clone())?;
        load.errors
            .log
            .get_or_init(|| self.logs.as_ref().map(|it| it.errors.clone()));
        sources.iter_mut().for_each(|source| source.start(self, &load));
        self.journal.record(Event::LoadStarted { time_ns: start_ns });
        let failovers = Failovers::new(&self.plan, Arc::clone(view), Arc::clone(&load));
        if view.has_leader {
            watchers.spawn(Arc::clone(&failovers).watch(Arc::clone(&self.journal)));
        }
        Ok(Running {
            load,
            start_ns,
            start_up: Duration::from_nanos(start_ns - cluster_start_ns),
            failovers,
            cpu_wait,
            meter,
        })
    }

    fn start_nemesis(
        &self,
        view: &Arc<View>,
        running: &Running,
        changes: Option<Arc<Engine>>,
    ) -> Result<Nemesis> {
        let nemesis = Nemesis::start(Context {
            plan: self.plan.clone(),
            scale: self.scale,
            cluster: Arc::clone(&self.cluster),
            view: Arc::clone(view),
            membership: match changes {
                Some(changes) => changes,
                None => Arc::new(FixedMembers),
            },
            administrator: Administrator {
                system: self.system.clone(),
                cluster: Arc::clone(&self.cluster),
                view: Arc::clone(view),
                runtime: tokio::runtime::Handle::current(),
            },
            journal: Arc::clone(&self.journal),
            load: Arc::clone(&running.load),
            failovers: Arc::clone(&running.failovers),
            quiet: Arc::clone(&self.quiet),
            origin_ns: running.start_ns,
            start_up: running.start_up,
        });
        nemesis.map_err(|error| host("starting the nemesis", &error))
    }

    /// Ends the early check and the faults, and adopts the plan as the nemesis has adapted it.
    async fn heal(&mut self, view: &View, nemesis: Nemesis, clocks: Option<ClockReader>) {
        let diverged = self.has_diverged(view).then(|| EarlyStop {
            what: "replicas have diverged".to_owned(),
            at_ns: self.pen.clock().now_ns(),
        });
        self.journal
            .record_all(self.early.end().or(diverged).map(Event::StoppedEarly));
        nemesis.stop();
        let conducted = tokio::task::spawn_blocking(|| {
            let conducted = nemesis.join();
            drop(clocks);
            conducted
        })
        .await;
        let outcome = conducted.unwrap_or_else(|error| Err(error.to_string()));
        let conducted = outcome.and_then(|conducted| {
            // A repetition must not have further faults, which could repair what these broke.
            let last = {
                let facts = self.journal.facts();
                facts
                    .faults
                    .keys()
                    .next_back()
                    .copied()
                    .filter(|_| facts.is_shortened)
            };
            let ended = last.map(|fault| Adaptation::EndedAfter {
                fault,
                tail: Span(AFTERWARDS),
            });
            self.journal.record_all(ended.map(Event::Adapted));
            let adapted = self.plan.adapted(&self.journal.facts().adaptations);
            self.plan = adapted.map_err(|failure| failure.to_string())?;
            self.scale = TimeScale::of(&self.plan).map_err(|failure| failure.to_string())?;
            conducted.map_err(|error| crate::failure::causes(&error))
        });
        match conducted {
            Ok(conducted) if conducted.kept_down.is_empty() => {}
            Ok(conducted) => self.journal.record(Event::KeptDown(conducted.kept_down)),
            Err(error) => self.journal.record_error(format!("the nemesis failed: {error}")),
        }
    }

    /// Continues the load until the cluster has recovered, if the verdict depends on that. `outage` is an earlier loss of service.
    async fn recover(&mut self, ending: &Ending<'_>, service: &ServiceWait<'_>, outage: Option<Unserved>) {
        let journal = ending.journal;
        // A slow failover may have raised the recovery time since.
        let recovery_time = self
            .recovery_limits(ending.start_up)
            .recovery_time
            .unwrap_or(Duration::MAX);
        let had_outage = outage.is_some();
        let outage = outage
            .map(|it| Unserved { recovery_time, ..it })
            .filter(Unserved::has_loss)
            // The outage of a node that a fault could not restart is not the system's doing.
            .filter(|_| journal.facts().kept_down.is_empty());
        journal.record_all(had_outage.then(|| Event::Service(outage.clone())));
        if !ending.needs_evidence() {
            return;
        }
        let (recovery, unserved) = self.await_recovery(service, ending.start_up).await.unzip();
        let both = unserved.flatten().into_iter().chain(outage);
        journal.record(Event::Service(both.max_by_key(Unserved::severity)));
        journal.record_all(recovery.map(Event::Recovery));
        let is_standby = |node| {
            ending
                .load
                .service
                .is_standby(node, ending.view.is_leader(node), None)
        };
        journal.record_all(
            (0..self.cluster.addrs().len())
                .any(is_standby)
                .then_some(Event::HasStandbys),
        );
        match Reach::observe(&self.cluster, self.pen.clock().now_ns()) {
            Ok(reach) => journal.record(Event::Reach(reach)),
            Err(failure) => journal.record_error(failure),
        }
    }

    /// Reads the clocks of the nodes, if faults skew them.
    fn read_clocks(&self) -> Result<Option<ClockReader>> {
        let kinds = self.plan.faults.schedule.kinds();
        if !kinds.into_iter().any(FaultKind::strikes_clocks) {
            return Ok(None);
        }
        ClockReader::start(
            Arc::clone(&self.cluster),
            Arc::clone(&self.journal),
            self.pen.clock(),
        )
        .map(Some)
        .map_err(|error| host("starting to read clocks", &error))
    }
}

/// The times at which the nodes' processes are checked.
pub(super) fn ticks() -> time::Interval {
    let mut ticks = time::interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}
