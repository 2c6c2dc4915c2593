//! The live part of a run: cluster up, load on, faults in, everything healed and drained.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use splitbrain_nemesis::membership::{FixedMembers, Membership};
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::{FaultKind, Trigger};
use splitbrain_reports::results::SystemError;
use splitbrain_systems::System;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{self, Instant, MissedTickBehavior};

use super::progress::{Progress, Snapshot};
use crate::cluster::clocks;
use crate::cluster::cpu_demand::{Demand, Meter};
use crate::cluster::crashes::Symptoms;
use crate::cluster::external::COMMAND_TIMEOUT;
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
use crate::failure::{Failure, Result};
use crate::faults::actions::{ACTION_TIMEOUT, Administrator};
use crate::faults::clocks::ClockReader;
use crate::faults::failovers::{Change, Failovers};
use crate::faults::nemesis::{Context, Nemesis};
use crate::faults::quiet::Quiet;
use crate::history::NemesisLog;
use crate::history::Pen;
use crate::load::Latencies;
use crate::load::clients::Clients;
use crate::load::final_keys::FinalKeys;
use crate::logs::capture::ClientErrors;
use crate::suite::{Outcome, Step, Suite};
use crate::verdict::early::{Broken, Early};
use crate::workload::Weights;

/// What takes longer than this is said to be waited for.
pub(super) const UNTOLD: Duration = Duration::from_secs(3);
/// How often progress is shown and the nodes' processes are looked after.
pub(super) const TICK: Duration = Duration::from_millis(200);
/// How long load may go on beyond its time for faults that came late: a change of members waits for a quorum, and what is due
/// meanwhile for that change.
const LATE_FAULTS: Duration = Duration::from_secs(10);
/// How long clients go on after nodes have come together late, or faults have ended late.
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
    /// Judges it while it is recorded, where the first violation is to end the run.
    pub(super) early: Early,
    /// What the nemesis does.
    pub(super) log: Arc<NemesisLog>,
    /// The test commands and assertions, and the quiet periods that they request.
    pub(super) suite: Option<Suite>,
    pub(super) quiet: Arc<Quiet>,
    /// Turns to the exit code of the first signal.
    pub(super) interrupted: watch::Receiver<Option<Exit>>,
    /// Shown meanwhile.
    pub(super) progress: Progress,
    /// Where the errors of clients are logged.
    pub(super) client_errors: Option<ClientErrors>,
}

/// What is known after the live part, beside the files.
#[derive(Clone, Debug)]
pub(super) struct Aftermath {
    /// When the first node was started.
    pub(super) cluster_start_ns: u64,
    /// When load began; none if it never did.
    pub(super) load_start_ns: Option<u64>,
    /// When the last op was begun.
    pub(super) load_end_ns: u64,
    /// Latencies of ok ops.
    pub(super) latencies: Latencies,
    /// The requests of an open loop that had waited longer than their timeout for a free client when the load ended.
    pub(super) unsent: u64,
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
    /// What the faults could reach; none if the load did not run to its end.
    pub(super) reach: Option<Reach>,
    /// The nodes that a fault had to keep down.
    pub(super) kept_down: Vec<Node>,
    /// What the final reads failed to read, a sentence each; none if they were not tried.
    pub(super) final_reads: Option<Vec<String>>,
    /// Acknowledged writes that the workload never read back.
    pub(super) unread: Option<String>,
    /// Whether they held the same, as far as they told it themselves.
    pub(super) replicas: Comparison,
    /// What they showed in the end, where they did not.
    pub(super) last_reads: Option<LastReads>,
    /// What was asked for: no more than the system serves.
    pub(super) weights: Weights,
    /// Whether a signal ended it early.
    pub(super) interrupted: Option<Exit>,
    /// The violation that ended it early, if one did.
    pub(super) broken: Option<Broken>,
    /// What the test suite observed.
    pub(super) suite: Outcome,
}

impl Stage<'_> {
    /// Plays the run. Whatever fails on the way is told in the aftermath, since what was recorded until then is
    /// judged all the same.
    pub(super) async fn play(mut self) -> Aftermath {
        let clock = self.pen.clock();
        let mut after = Aftermath {
            cluster_start_ns: clock.now_ns(),
            load_start_ns: None,
            load_end_ns: 0,
            latencies: Latencies::new(self.test.read_modes.len()),
            unsent: 0,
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
            reach: None,
            kept_down: Vec::new(),
            final_reads: None,
            unread: None,
            replicas: Comparison::default(),
            last_reads: None,
            weights: self.test.weights(),
            interrupted: None,
            broken: None,
            suite: Outcome::default(),
        };
        let has_leader = self.system.properties().has_leader;
        let view = View::new(&self.test.all_nodes(), has_leader);
        let mut watchers = JoinSet::new();
        let played = match self.start(&view, &mut watchers, &mut after).await {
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
            .extend(played.err().map(|failure| failure.to_string()));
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
        let membership: Arc<dyn Membership + Send> = match changes.clone() {
            Some(changes) => changes,
            None => Arc::new(FixedMembers),
        };
        if !self.run_first_commands().await? {
            return Ok(());
        }
        Clients::start_programs(&self.test, &self.cluster, self.scale.start_timeout() / 4).await;
        let start_time = Duration::from_nanos(self.pen.clock().now_ns() - after.cluster_start_ns);
        self.cluster.settle(self.system, start_time)?;
        self.suite.iter().for_each(|suite| suite.order(Step::Load));
        let clock = self.pen.clock();
        // Before the clients: no request may come before the load has begun.
        let (start_ns, cpu_wait) = (clock.now_ns(), CpuWait::begin());
        let meter = (splitbrain_clock::speed() > 1).then(Meter::start).transpose();
        let meter = meter.map_err(|error| crate::failure::host("starting to measure the load", &error))?;
        let mut clients = Clients::start(&self.test, &self.cluster, view, self.pen.clone())?;
        after.load_start_ns = Some(start_ns);
        let load = Arc::clone(clients.load());
        load.errors.log.get_or_init(|| self.client_errors.clone());
        let failovers = Failovers::new(&self.test, Arc::clone(view), Arc::clone(&load));
        if view.has_leader {
            watchers.spawn(Arc::clone(&failovers).watch(Arc::clone(&self.log)));
        }
        let nemesis = Nemesis::start(Context {
            test: self.test.clone().into_owned(),
            scale: self.scale,
            cluster: Arc::clone(&self.cluster),
            view: Arc::clone(view),
            membership,
            administrator: Administrator {
                system: self.system,
                cluster: Arc::clone(&self.cluster),
                view: Arc::clone(view),
                runtime: tokio::runtime::Handle::current(),
            },
            log: Arc::clone(&self.log),
            load: Arc::clone(&load),
            failovers: Arc::clone(&failovers),
            quiet: Arc::clone(&self.quiet),
            origin_ns: start_ns,
        });
        let nemesis = nemesis.map_err(|error| crate::failure::host("starting the nemesis", &error))?;
        let clocks = self.read_clocks()?;
        let played = self
            .until_time_is_up(view, &mut clients, &nemesis, changes.as_deref())
            .await;
        let diverged = self.has_diverged(view).then(|| Broken::diverged(clock.now_ns()));
        after.broken = self.early.end().or(diverged);
        // Heal first: what is drained afterwards then has a cluster that can answer.
        nemesis.stop();
        let conducted = tokio::task::spawn_blocking(|| {
            let conducted = nemesis.join();
            drop(clocks);
            conducted
        })
        .await;
        let outcome = conducted.unwrap_or_else(|error| Err(error.to_string()));
        let conducted = outcome.and_then(|outcome| {
            self.scale = TimeScale::of(&outcome.test).map_err(|failure| failure.to_string())?;
            self.test = Cow::Owned(outcome.test.clone());
            (after.adapted, after.notes) = (Some(outcome.test), outcome.notes);
            outcome.conducted.map_err(|error| crate::failure::causes(&error))
        });
        match conducted {
            Ok(conducted) => after.kept_down = conducted.kept_down,
            Err(error) => after.troubles.push(format!("the nemesis failed: {error}")),
        }
        // A violation or an error needs no further evidence.
        let is_ended_by_suite = self.is_ended_by_suite();
        after.troubles.extend(changes.as_ref().and_then(|it| it.error()));
        // A cluster in the middle of a change need not recover, and may lack a node that has clients.
        let has_members = changes.is_none_or(|it| !it.is_replacing_servers());
        let is_whole = |after: &Aftermath| {
            let is_decided = is_ended_by_suite || after.broken.is_some() || load.malformed.get().is_some();
            played.is_ok()
                && after.troubles.is_empty()
                && after.kept_down.is_empty()
                && has_members
                && !is_decided
        };
        if is_whole(after) {
            let start_up = Duration::from_nanos(start_ns - after.cluster_start_ns);
            after.recovery = self.await_recovery(view, &load, start_up).await;
            match Reach::observe(&self.cluster, clock.now_ns()) {
                Ok(reach) => after.reach = Some(reach),
                Err(failure) => after.troubles.push(failure.to_string()),
            }
        }
        after.load_end_ns = clock.now_ns();
        if !self.test.is_driverless() {
            self.progress.phase("waiting for the last responses");
        }
        let (mut clients, drained) = clients.drain().await;
        clients.retain(|client| !view.is_outside(client.node()));
        let timeout_ns = self.test.op_timeout.0.as_nanos() as u64;
        after.unsent = load
            .pace
            .never_asked(after.load_end_ns.saturating_sub(timeout_ns));
        after.cpu_wait = cpu_wait.and_then(CpuWait::share);
        after.demand = meter.and_then(Meter::finish);
        after.latencies = load.latencies().clone();
        after.replicas = view.compared();
        after.in_doubt = view.longest_in_doubt();
        after.failovers = view.has_leader.then(|| failovers.all());
        let mut looked = Ok(());
        if is_whole(after)
            && drained.is_ok()
            && after.recovery == Some(Recovery::default())
            && !self.test.is_driverless()
        {
            let keys = FinalKeys::new(
                &**load.generator(),
                self.test.all_nodes().len(),
                &self.test.read_modes,
            );
            looked = self.final_reads(view, clients, keys, after).await;
            after.unread = load.generator().unread();
            // The final reads may have stalled while they waited for these writes.
            if let Some(missing) = after.final_reads.as_mut().filter(|missing| !missing.is_empty()) {
                missing.extend(after.unread.clone());
            }
        } else if after.broken.is_some()
            && (played.is_ok() && drained.is_ok() && after.troubles.is_empty() && after.kept_down.is_empty())
            && has_members
            && self.test.ops().is_none()
            && !self.test.is_driverless()
        {
            let error = self.read_after_violation(view, clients, &load).await;
            after
                .notes
                .extend(error.map(|error| format!("the reads after the violation failed: {error}")));
        }
        // A cluster that has not recovered is what these commands are meant to find.
        if is_whole(after) && after.recovery.is_some() {
            looked = looked.and(
                self.suite_step(Step::Last, "the last test commands")
                    .await
                    .map(drop),
            );
        }
        for line in load.errors.lines() {
            tracing::warn!("{line}");
        }
        if let Some(malformed) = load.malformed.get() {
            after.troubles.insert(0, malformed.clone());
            after.system_error = Some(SystemError::MalformedResponse);
        }
        let generated = load
            .generator()
            .error()
            .map_or(Ok(()), |error| Err(Failure::host(error)));
        generated.and(played).and(drained).and(looked)
    }

    /// Whether different digests of one version end the load.
    fn has_diverged(&self, view: &View) -> bool {
        self.early.is_active() && view.compared().difference.is_some()
    }

    /// Reads the clocks of the nodes, where faults bend them.
    fn read_clocks(&self) -> Result<Option<ClockReader>> {
        let kinds = self.test.schedule.kinds();
        if !kinds.into_iter().any(FaultKind::strikes_clocks) {
            return Ok(None);
        }
        ClockReader::start(Arc::clone(&self.cluster), Arc::clone(&self.log), self.pen.clock())
            .map(Some)
            .map_err(|error| crate::failure::host("starting to read clocks", &error))
    }

    /// Shows progress until load has run its time and the faults theirs, a signal comes, or something fails.
    async fn until_time_is_up(
        &mut self,
        view: &View,
        clients: &mut Clients,
        nemesis: &Nemesis,
        changes: Option<&Engine>,
    ) -> Result<()> {
        let started = Instant::now();
        let era = self.system.era();
        let mut interrupted = self.interrupted.clone();
        let mut ticks = ticks();
        let mut ok_before = 0;
        let mut tick_before = started;
        let mut faults_ended = None;
        let mut time_limit = self.test.time_limit.0;
        let waits = longest_waits(&self.test);
        loop {
            if faults_ended.is_none() && nemesis.is_finished() {
                faults_ended = Some(started.elapsed());
            }
            let (adapted, postponed) = self.log.timeline();
            if let Some(adapted) = adapted.filter(|adapted| *adapted != time_limit) {
                time_limit = adapted;
                self.progress.phase(&format!(
                    "faults were rescheduled; the load now lasts {} s",
                    adapted.as_secs()
                ));
            }
            let changing = changes.map_or(Duration::ZERO, |it| it.overtime(started + time_limit));
            if started.elapsed() >= load_lasts(time_limit, postponed + waits + changing, faults_ended) {
                return Ok(());
            }
            tokio::select! {
                _ = interrupted.wait_for(Option::is_some) => return Ok(()),
                () = self.early.violation() => return Ok(()),
                failure = clients.failed() => return Err(failure),
                () = time::sleep_until(started + time_limit), if started.elapsed() < time_limit => {}
                now = ticks.tick() => {
                    let tally = self.pen.tally();
                    // The first tick comes at once: a rate over no time says nothing.
                    let seconds = now.duration_since(tick_before).max(TICK).as_secs_f64();
                    let elapsed = started.elapsed();
                    self.progress.show(&Snapshot {
                        elapsed,
                        left: time_limit.saturating_sub(elapsed),
                        ok_per_second: (tally.ok - ok_before) as f64 / seconds,
                        is_driverless: self.test.is_driverless(),
                        ok: tally.ok,
                        info: tally.info,
                        leaders: view.has_leader.then(|| view.leaders()),
                        era,
                        faults: active_faults(&self.log, changes),
                    });
                    (ok_before, tick_before) = (tally.ok, now);
                    if self.log.faults().is_empty() {
                        view.fell_silent.store(view.is_silent(), Ordering::Relaxed);
                    }
                    // A mutant may violate a claim after one of its nodes has crashed.
                    let has_crashed = !self.system.is_bundled() && !self.log.state().crashed.is_empty();
                    let cannot_change = changes.is_some_and(|it| it.error().is_some());
                    if self.has_diverged(view) || self.early.is_active() && has_crashed || cannot_change {
                        return Ok(());
                    }
                    if self.is_ended_by_suite() || nemesis.has_failed() || clients.load().malformed.get().is_some() {
                        // Told when the nemesis is joined, or with the last ops: a run without its faults shows nothing, and one
                        // whose answers nobody understands neither.
                        return Ok(());
                    }
                    if nemesis.is_finished() && self.cluster.deaths()?.len() >= self.cluster.addrs().len() {
                        // Nobody is left who could answer, and nobody will come back.
                        return Ok(());
                    }
                }
            }
        }
    }
}

/// The faults for the status line. The log has a membership fault only once its change is complete.
fn active_faults(log: &NemesisLog, changes: Option<&Engine>) -> Vec<String> {
    let mut faults = log.active();
    let is_changing = changes.is_some_and(Engine::is_replacing_servers);
    if is_changing
        && !faults
            .iter()
            .any(|it| it.starts_with(FaultKind::Membership.name()))
    {
        faults.push("membership change".to_owned());
    }
    faults
}

/// How long load goes on: for its time, until the faults have ended if they come late, and no longer than they may. By how much
/// all of them were `postponed` is not their delay.
fn load_lasts(time_limit: Duration, postponed: Duration, faults_ended: Option<Duration>) -> Duration {
    let latest = time_limit + postponed + splitbrain_clock::real(LATE_FAULTS);
    let end = faults_ended.map_or(latest, |after| after + AFTERWARDS);
    end.clamp(time_limit, latest)
}

/// How long the schedule may wait for its triggers, actions and commands in total.
fn longest_waits(test: &Test) -> Duration {
    let schedule = &test.schedule;
    if test.is_external() {
        // Each fault is injected, confirmed, healed and confirmed again.
        return COMMAND_TIMEOUT * 4 * schedule.events.len() as u32;
    }
    let actions = schedule
        .events
        .iter()
        .filter(|fault| fault.variant.kind() == FaultKind::Action);
    Duration::from_millis(schedule.triggers().map(Trigger::wait_ms).sum())
        + ACTION_TIMEOUT * 2 * actions.count() as u32
}

/// When the nodes' processes are looked after.
pub(super) fn ticks() -> time::Interval {
    let mut ticks = time::interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_that_waited_for_the_load_have_as_much_time_as_others() {
        let seconds = Duration::from_secs;
        let lasts =
            |postponed, ended: Option<u64>| load_lasts(seconds(20), seconds(postponed), ended.map(seconds));
        assert_eq!(lasts(0, Some(15)), seconds(20));
        assert_eq!(lasts(0, Some(24)), seconds(26));
        assert_eq!(lasts(0, None), seconds(30));
        assert_eq!(lasts(7, Some(34)), seconds(36));
        assert_eq!(lasts(7, None), seconds(37));
    }
}
