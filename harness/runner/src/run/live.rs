//! The live part of a run: it starts the cluster, applies the load and the faults, and waits for recovery.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use splitbrain_nemesis::membership::FixedMembers;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::assessment::{Finding, Gap};
use splitbrain_reports::read_cost::ReadCost;
use splitbrain_reports::results::SystemError;
use splitbrain_systems::System;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{self, MissedTickBehavior};

use super::monitor::Ended;
use super::progress::Progress;
use super::service_wait::ServiceWait;
use super::sources::Sources;
use crate::cluster::clocks;
use crate::cluster::cpu_demand::{Demand, Meter};
use crate::cluster::crashes::Symptoms;
use crate::cluster::group_view::GroupView;
use crate::cluster::host_load::CpuWait;
use crate::cluster::membership::{self, Engine};
use crate::cluster::nodes::Cluster;
use crate::cluster::reach::Reach;
use crate::cluster::recovery::Recovery;
use crate::cluster::replicas::{Comparison, LastReads};
use crate::cluster::view::View;
use crate::config::test_file::Test;
use crate::config::time_scale::TimeScale;
use crate::exit::Exit;
use crate::failure::{Failure, Result, host};
use crate::faults::actions::Administrator;
use crate::faults::clocks::ClockReader;
use crate::faults::failovers::{Change, Failovers};
use crate::faults::nemesis::{Context, Nemesis};
use crate::faults::quiet::Quiet;
use crate::history::NemesisLog;
use crate::history::Pen;
use crate::load::errors::UpdateErrors;
use crate::load::{Latencies, Load};
use crate::logs::capture::ClientErrors;
use crate::suite::{Outcome, Suite};
use crate::verdict::early::{Broken, Early};
use crate::verdict::service::Unserved;
use crate::workload::Weights;

/// A longer wait is shown in the progress line.
pub(super) const SILENT_WAIT: Duration = Duration::from_secs(3);
/// How often progress is shown and the nodes' processes are checked.
pub(super) const TICK: Duration = Duration::from_millis(200);
/// How long the load continues after a late recovery, or after late faults.
pub(super) const AFTERWARDS: Duration = Duration::from_secs(2);

/// What the live part needs.
pub(super) struct Stage<'a> {
    /// The test; once its nodes are up, without what they turned out not to serve.
    pub(super) test: Cow<'a, Test>,
    /// Its system.
    pub(super) system: &'static dyn System,
    /// The system's time scale.
    pub(super) scale: TimeScale,
    /// The cluster, not started yet.
    pub(super) cluster: Arc<Cluster>,
    /// The history.
    pub(super) pen: Pen,
    /// Checks it while it is recorded, if the first violation is to end the run.
    pub(super) early: Early,
    /// What the nemesis does.
    pub(super) log: Arc<NemesisLog>,
    /// The test commands and assertions, and the quiet periods that they request.
    pub(super) suite: Option<Suite>,
    pub(super) quiet: Arc<Quiet>,
    /// Changes to the exit code of the first signal.
    pub(super) interrupted: watch::Receiver<Option<Exit>>,
    /// Shown meanwhile.
    pub(super) progress: Progress,
    /// Where the errors of clients are logged.
    pub(super) client_errors: Option<ClientErrors>,
    /// See [`RunDirectory::recovering`](crate::store::RunDirectory::recovering).
    pub(super) recovering: std::path::PathBuf,
    /// See [`RunDirectory::end_of_load`](crate::store::RunDirectory::end_of_load). `None` if the load must be complete.
    pub(super) end_of_load: Option<std::path::PathBuf>,
}

/// What is known after the live part, beside the files.
#[derive(Clone, Debug)]
pub(super) struct Aftermath {
    /// When the first node was started.
    pub(super) cluster_start_ns: u64,
    /// When load began; none if it never did.
    pub(super) load_start_ns: Option<u64>,
    /// When the load ended.
    pub(super) load_end_ns: u64,
    /// Latencies of ok ops.
    pub(super) latencies: Latencies,
    /// The requests of an open loop that had waited longer than their timeout for a free client when the load ended.
    pub(super) unsent: u64,
    pub(super) read_costs: Vec<ReadCost>,
    /// The share of the load's duration for which the threads of the harness waited for a CPU, if the kernel reports it.
    pub(super) cpu_wait: Option<f64>,
    /// The demand for CPUs during the load, if the run is accelerated.
    pub(super) demand: Option<Demand>,
    /// The longest time for which a transaction in doubt kept its locks, milliseconds, and where; in a system that has such.
    pub(super) in_doubt: Option<(u64, String)>,
    /// What went wrong in the harness or on the host.
    pub(super) troubles: Vec<String>,
    /// Set if the first of the troubles is the tested system's.
    pub(super) system_error: Option<SystemError>,
    /// Whether a node reached the limits of its FUSE disk.
    pub(super) is_out_of_space: bool,
    /// What may explain why nodes did not serve.
    pub(super) symptoms: Vec<Symptoms>,
    /// The test as it was adapted to the system's failover time, and notes about that.
    pub(super) adapted: Option<Test>,
    pub(super) notes: Vec<String>,
    /// The failovers, if the system has a leader and the load began.
    pub(super) failovers: Option<Vec<Change>>,
    /// Whether the cluster recovered in the end; none if that was not awaited.
    pub(super) recovery: Option<Recovery>,
    /// What the nodes did not serve again; none if that was not awaited.
    pub(super) unserved: Option<Unserved>,
    /// Whether the role of a node lets it refuse all requests.
    pub(super) has_standbys: bool,
    /// The errors and unknown outcomes of clients that may hide a wrong result.
    pub(super) client_gaps: Vec<Gap>,
    /// The first response that cannot be decoded.
    pub(super) corrupt_response: Option<Finding>,
    /// The errors of updates, for counterexamples.
    pub(super) update_errors: UpdateErrors,
    /// What the faults could reach; none if the load did not run to its end.
    pub(super) reach: Option<Reach>,
    /// The nodes that a fault had to keep down.
    pub(super) kept_down: Vec<Node>,
    /// What the final reads failed to read, a sentence each; none if they were not tried.
    pub(super) final_reads: Option<Vec<String>>,
    /// From when the reads of registers show their final state, if that was awaited.
    pub(super) final_state_ns: Option<u64>,
    /// Acknowledged writes that the workload never read back.
    pub(super) unread: Option<String>,
    /// Why the total of a counter could hide a duplicated update.
    pub(super) blind_spot: Option<String>,
    /// The comparison of the digests that the nodes reported.
    pub(super) replicas: Comparison,
    /// The final reads of each node, if there were no digests.
    pub(super) last_reads: Option<LastReads>,
    /// The mix of operations, without those that the system does not serve.
    pub(super) weights: Weights,
    /// Whether a signal ended it early.
    pub(super) interrupted: Option<Exit>,
    /// Whether [`Stage::end_of_load`] has ended the load.
    pub(super) is_shortened: bool,
    /// The violation that ended it early, if one did.
    pub(super) broken: Option<Broken>,
    /// What the test suite observed.
    pub(super) suite: Outcome,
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
    fn measure(self, view: &View, op_timeout: Duration, after: &mut Aftermath) {
        let due_ns = after.load_end_ns.saturating_sub(op_timeout.as_nanos() as u64);
        after.unsent = self.load.pace.never_asked(due_ns);
        after.cpu_wait = self.cpu_wait.and_then(CpuWait::share);
        after.demand = self.meter.and_then(Meter::finish);
        after.latencies = self.load.latencies().clone();
        after.replicas = view.compared();
        after.in_doubt = view.longest_in_doubt();
        after.failovers = view.has_leader.then(|| self.failovers.all());
    }
}

/// The state of a run after its last fault.
pub(super) struct Ending<'a> {
    pub(super) view: &'a View,
    pub(super) load: &'a Load,
    /// Whether the load had no error, and the cluster has its initial members.
    is_intact: bool,
    /// Whether a source of load has ended the run.
    is_decided: bool,
}

impl Ending<'_> {
    pub(super) fn is_healed(&self, after: &Aftermath) -> bool {
        self.is_intact && after.troubles.is_empty() && after.kept_down.is_empty()
    }

    /// Whether the run can still pass. A violation or an error needs no further evidence.
    pub(super) fn needs_evidence(&self, after: &Aftermath) -> bool {
        self.is_healed(after)
            && !self.is_decided
            && after.broken.is_none()
            && self.load.malformed.get().is_none()
    }
}

/// Logs and records the errors of the clients, and returns an error of the generator.
fn report_errors(load: &Load, after: &mut Aftermath) -> Result<()> {
    for line in load.errors.lines() {
        tracing::warn!("{line}");
    }
    after.client_gaps = load.errors.gaps();
    after.blind_spot = load.generator().blind_spot();
    after.corrupt_response = load.errors.corrupt_response.get().cloned();
    after
        .troubles
        .splice(0..0, load.errors.client_failure.get().cloned());
    after.update_errors = load.errors.take_of_updates();
    load.generator()
        .error()
        .map_or(Ok(()), |error| Err(Failure::host(error)))
}

impl Stage<'_> {
    /// Executes the run. Errors are part of the result, because the history up to them is still checked.
    pub(super) async fn execute(mut self) -> Aftermath {
        let clock = self.pen.clock();
        let mut after = Aftermath {
            is_shortened: false,
            cluster_start_ns: clock.now_ns(),
            load_start_ns: None,
            load_end_ns: 0,
            latencies: Latencies::new(self.test.read_modes.len()),
            unsent: 0,
            read_costs: Vec::new(),
            cpu_wait: None,
            demand: None,
            in_doubt: None,
            troubles: Vec::new(),
            system_error: None,
            is_out_of_space: false,
            symptoms: Vec::new(),
            adapted: None,
            notes: Vec::new(),
            failovers: None,
            recovery: None,
            unserved: None,
            has_standbys: false,
            client_gaps: Vec::new(),
            corrupt_response: None,
            update_errors: UpdateErrors::default(),
            reach: None,
            kept_down: Vec::new(),
            final_reads: None,
            final_state_ns: None,
            unread: None,
            blind_spot: None,
            replicas: Comparison::default(),
            last_reads: None,
            weights: self.test.weights(),
            interrupted: None,
            broken: None,
            suite: Outcome::default(),
        };
        let has_leader = self.system.properties().has_leader;
        let view = View::with_groups(&self.test.all_nodes(), has_leader, GroupView::all(&self.cluster));
        let mut watchers = JoinSet::new();
        let result = match self.start(&view, &mut watchers, &mut after).await {
            // The conclusion reports it.
            Ok(true) if clocks::bypassed().is_some() => Ok(()),
            Ok(true) => self.load(&view, &mut watchers, &mut after).await,
            Ok(false) => Ok(()),
            Err(failure) => Err(failure),
        };
        after.suite = self.suite.take().map(Suite::end).unwrap_or_default();
        watchers.shutdown().await;
        after.symptoms = Symptoms::of(&self.cluster, &view);
        for still in view.take_all_still() {
            self.log.write(&still);
        }
        after.weights = self.test.weights();
        after.interrupted = *self.interrupted.borrow();
        after
            .troubles
            .extend(result.err().map(|failure| failure.to_string()));
        self.progress.finish();
        after
    }

    pub(super) fn membership(&self, view: &Arc<View>) -> membership::Context {
        membership::Context {
            system: self.system,
            cluster: Arc::clone(&self.cluster),
            view: Arc::clone(view),
            clock: self.pen.clock(),
            op_timeout: self.test.op_timeout.0,
            start_timeout: self.scale.start_timeout(),
            failover_time: self.scale.failover_time,
        }
    }

    async fn load(
        &mut self,
        view: &Arc<View>,
        watchers: &mut JoinSet<()>,
        after: &mut Aftermath,
    ) -> Result<()> {
        let changes =
            (self.test.schedule.spares() > 0).then(|| Engine::start(&self.membership(view), watchers));
        let mut sources = self.sources();
        for source in &mut sources {
            if !source.prepare(self).await? {
                return Ok(());
            }
        }
        let running = self.start_load(view, &mut sources, watchers, after)?;
        let load = Arc::clone(&running.load);
        let nemesis = self.start_nemesis(view, &running, changes.clone())?;
        let clocks = self.read_clocks()?;
        let (cluster, log, mut outage) = (Arc::clone(&self.cluster), Arc::clone(&self.log), None);
        let service = ServiceWait {
            view,
            load: &load,
            cluster: &cluster,
            log: &log,
            op_timeout: self.test.op_timeout.0,
            has_majority_quorums: self.system.spec().is_some_and(|spec| spec.majority),
        };
        let recovery_time = self.recovery_limits(running.start_up).recovery_time;
        let monitored = tokio::select! {
            monitored = self.monitor(view, &load, &mut sources, &nemesis, changes.as_deref()) => monitored,
            never = service.watch(recovery_time.unwrap_or(Duration::MAX), &mut outage) => match never {},
        };
        after.is_shortened = matches!(monitored, Ok(Ended::Shortened));
        // Heal first, so that the cluster can respond to the last requests.
        self.heal(view, nemesis, clocks, after).await;
        after.troubles.extend(changes.as_ref().and_then(|it| it.error()));
        let polled = monitored.and_then(|_| self.poll(&mut sources));
        let ending = Ending {
            view,
            load: &load,
            is_intact: polled.is_ok() && changes.is_none_or(|it| !it.is_replacing_servers()),
            is_decided: matches!(polled, Ok(true)),
        };
        self.recover(&ending, &service, outage, running.start_up, after)
            .await;
        let mut result = polled.map(drop);
        for source in &mut sources {
            result = result.and(source.stop(self).await);
        }
        running.measure(view, self.test.op_timeout.0, after);
        for source in sources.iter_mut().rev() {
            result = result.and(source.verify(self, &ending, after).await);
        }
        if self.test.delays_packets() {
            // This fails if packets have passed without their delay.
            let is_intact = self.cluster.network().set_latency(self.test.delay());
            result =
                result.and(is_intact.map_err(|error| host("delaying the packets between the nodes", &error)));
        }
        report_errors(&load, after).and(result)
    }

    fn start_load(
        &self,
        view: &Arc<View>,
        sources: &mut Sources,
        watchers: &mut JoinSet<()>,
        after: &mut Aftermath,
    ) -> Result<Running> {
        let clock = self.pen.clock();
        self.cluster.settle(
            self.system,
            Duration::from_nanos(clock.now_ns() - after.cluster_start_ns),
        )?;
        // No request may precede this time.
        let (start_ns, cpu_wait) = (clock.now_ns(), CpuWait::begin());
        let meter = (splitbrain_clock::speed() > 1).then(Meter::start).transpose();
        let meter = meter.map_err(|error| host("starting to measure the load", &error))?;
        let load = Load::of(&self.test, view, self.pen.clone())?;
        load.errors.log.get_or_init(|| self.client_errors.clone());
        sources.iter_mut().for_each(|source| source.start(self, &load));
        after.load_start_ns = Some(start_ns);
        let failovers = Failovers::new(&self.test, Arc::clone(view), Arc::clone(&load));
        if view.has_leader {
            watchers.spawn(Arc::clone(&failovers).watch(Arc::clone(&self.log)));
        }
        Ok(Running {
            load,
            start_ns,
            start_up: Duration::from_nanos(start_ns - after.cluster_start_ns),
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
            test: self.test.clone().into_owned(),
            scale: self.scale,
            cluster: Arc::clone(&self.cluster),
            view: Arc::clone(view),
            membership: match changes {
                Some(changes) => changes,
                None => Arc::new(FixedMembers),
            },
            administrator: Administrator {
                system: self.system,
                cluster: Arc::clone(&self.cluster),
                view: Arc::clone(view),
                runtime: tokio::runtime::Handle::current(),
            },
            log: Arc::clone(&self.log),
            load: Arc::clone(&running.load),
            failovers: Arc::clone(&running.failovers),
            quiet: Arc::clone(&self.quiet),
            origin_ns: running.start_ns,
            start_up: running.start_up,
        });
        nemesis.map_err(|error| host("starting the nemesis", &error))
    }

    /// Ends the early check and the faults, and adopts the test as the nemesis has adapted it.
    async fn heal(
        &mut self,
        view: &View,
        nemesis: Nemesis,
        clocks: Option<ClockReader>,
        after: &mut Aftermath,
    ) {
        let diverged = self
            .has_diverged(view)
            .then(|| Broken::diverged(self.pen.clock().now_ns()));
        after.broken = self.early.end().or(diverged);
        nemesis.stop();
        let conducted = tokio::task::spawn_blocking(|| {
            let conducted = nemesis.join();
            drop(clocks);
            conducted
        })
        .await;
        let outcome = conducted.unwrap_or_else(|error| Err(error.to_string()));
        let conducted = outcome.and_then(|mut outcome| {
            // A repetition must not have further faults, which could repair what these broke.
            if let Some(last) = self
                .log
                .faults()
                .iter()
                .map(|it| it.id)
                .max()
                .filter(|_| after.is_shortened)
            {
                outcome.test.end_after_fault(last, AFTERWARDS);
            }
            self.scale = TimeScale::of(&outcome.test).map_err(|failure| failure.to_string())?;
            self.test = Cow::Owned(outcome.test.clone());
            (after.adapted, after.notes) = (Some(outcome.test), outcome.notes);
            outcome.conducted.map_err(|error| crate::failure::causes(&error))
        });
        match conducted {
            Ok(conducted) => after.kept_down = conducted.kept_down,
            Err(error) => after.troubles.push(format!("the nemesis failed: {error}")),
        }
    }

    /// Continues the load until the cluster has recovered, if the verdict depends on that. `outage` is an earlier loss of service.
    async fn recover(
        &mut self,
        ending: &Ending<'_>,
        service: &ServiceWait<'_>,
        outage: Option<Unserved>,
        start_up: Duration,
        after: &mut Aftermath,
    ) {
        let clock = self.pen.clock();
        // A slow failover may have raised the recovery time since.
        let recovery_time = self
            .recovery_limits(start_up)
            .recovery_time
            .unwrap_or(Duration::MAX);
        after.unserved = outage
            .map(|it| Unserved { recovery_time, ..it })
            .filter(Unserved::has_loss)
            // The outage of a node that a fault could not restart is not the system's doing.
            .filter(|_| after.kept_down.is_empty());
        if ending.needs_evidence(after) {
            let (recovery, unserved) = self.await_recovery(service, start_up).await.unzip();
            let both = unserved.flatten().into_iter().chain(after.unserved.take());
            after.unserved = both.max_by_key(Unserved::severity);
            after.recovery = recovery;
            let is_standby = |node| {
                ending
                    .load
                    .service
                    .is_standby(node, ending.view.is_leader(node), None)
            };
            after.has_standbys = (0..self.cluster.addrs().len()).any(is_standby);
            match Reach::observe(&self.cluster, clock.now_ns()) {
                Ok(reach) => after.reach = Some(reach),
                Err(failure) => after.troubles.push(failure.to_string()),
            }
        }
        after.load_end_ns = clock.now_ns();
    }

    /// Reads the clocks of the nodes, if faults skew them.
    fn read_clocks(&self) -> Result<Option<ClockReader>> {
        let kinds = self.test.schedule.kinds();
        if !kinds.into_iter().any(FaultKind::strikes_clocks) {
            return Ok(None);
        }
        ClockReader::start(Arc::clone(&self.cluster), Arc::clone(&self.log), self.pen.clock())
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
