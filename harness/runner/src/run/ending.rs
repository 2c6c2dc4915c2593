//! The end of a run: waiting for the cluster to recover, and the final reads.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use splitbrain_checker::history::VersionScope;
use tokio::time::{self, Instant};

use super::live::{AFTERWARDS, Ending, SILENT_WAIT, Stage, TICK, ticks};
use super::service_wait::ServiceWait;
use crate::cluster::corrupted::recover_without_corrupted;
use crate::cluster::nodes::Cluster;
use crate::cluster::recovery::{Limits, recover};
use crate::cluster::replicas::LastReads;
use crate::cluster::restarts::STABLE_AFTER;
use crate::cluster::view::View;
use crate::config::control::Control;
use crate::failure::Result;
use crate::load::final_keys::FinalKeys;
use crate::load::final_reads::{self, FinalReads};
use crate::load::propagation::Propagation;
use crate::load::{Client, Load, barrier};
use crate::recording::{self, Event, Recovery, Unserved};
use crate::workload::Layout;

/// How long the final reads of a fast system may take.
const FINAL_READS_LIMIT: Duration = Duration::from_secs(4);

/// How long a write may take to reappear, unless the test states a recovery time.
const REAPPEARANCE: Duration = Duration::from_secs(10);

/// Creates or removes the file that shows since when a cluster is recovering. It is only a hint for a hunt, so errors are ignored.
fn mark(file: &Path, is_recovering: bool) {
    let _ = match is_recovering {
        true => File::create_new(file).map(drop),
        false => fs::remove_file(file),
    };
}

impl Stage {
    pub(super) fn recovery_limits(&self, start_up: Duration) -> Limits {
        match self.plan.options.control {
            Some(Control::Outage) => Limits::KEPT_DOWN,
            _ => Limits::new(&self.system, &self.scale, start_up, self.plan.load.time_limit.0),
        }
    }

    /// Waits, under load, until the cluster has recovered and has served its clients again. Returns `None` if a node crashes or a
    /// signal comes first.
    pub(super) async fn await_recovery(
        &mut self,
        service_wait: &ServiceWait<'_>,
        start_up: Duration,
    ) -> Option<(Recovery, Option<Unserved>)> {
        let (view, load, majority) = (
            service_wait.view,
            service_wait.load,
            service_wait.has_majority_quorums,
        );
        let has_deaths = |cluster: &Cluster| !cluster.deaths().is_ok_and(|deaths| deaths.is_empty());
        if self.interrupted.borrow().is_some() || has_deaths(&self.cluster) {
            return None;
        }
        let system = &self.system;
        let (members, cluster, weights) = (self.members(), Arc::clone(&self.cluster), self.plan.weights());
        let limits = self.recovery_limits(start_up);
        let has_faults = !self.plan.faults.schedule.events.is_empty();
        let ok_ops_min = self.plan.ok_ops_min();
        let (marker, began_ns) = (&self.recovering, self.pen.clock().now_ns());
        let recovered = async {
            let recovery = recover(view, members, &cluster, system, limits);
            let mut recovery =
                recover_without_corrupted(recovery, (view, members, &cluster), limits.timeout, majority)
                    .await;
            if recovery == Recovery::default() {
                time::sleep(AFTERWARDS.saturating_sub(view.unchanged_for())).await;
                if has_faults && let Err(error) = cluster.recheck_readiness() {
                    recovery
                        .doubts
                        .push(format!("the readiness checks cannot be repeated: {error}"));
                }
                let deadline = Instant::now() + limits.timeout;
                let awaits_service = || !load.served.has(ok_ops_min, weights) && Instant::now() < deadline;
                let pending = || cluster.set_up().map_or_else(Vec::new, |_| cluster.pending());
                let awaits_process = || !pending().is_empty() && Instant::now() < deadline;
                while awaits_service() || awaits_process() {
                    // A cluster that serves has recovered, even if contention makes every compare-and-set fail.
                    mark(
                        marker,
                        awaits_process() || !service_wait.is_served_since(began_ns),
                    );
                    time::sleep(TICK).await;
                }
                while !cluster.restarting().is_empty() && Instant::now() < deadline + STABLE_AFTER {
                    time::sleep(TICK).await;
                }
                recovery.doubts.extend(cluster.restarting());
                let doubt = |(node, what)| format!("{} still waited for {what}", cluster.label(node));
                recovery.doubts.extend(pending().into_iter().map(doubt));
            }
            mark(marker, true);
            // The status of a node often does not show whether it serves.
            match limits.recovery_time {
                Some(time) => {
                    let unserved = service_wait.wait(&recovery, time).await;
                    (recovery, Some(unserved))
                }
                None => (recovery, None),
            }
        };
        let (mut interrupted, mut checks) = (self.interrupted.clone(), ticks());
        let phase = match has_faults {
            true => "waiting for the cluster to recover",
            false => "waiting for the cluster to serve enough operations",
        };
        let silence = time::sleep(SILENT_WAIT);
        tokio::pin!(recovered, silence);
        mark(marker, true);
        let recovery = loop {
            tokio::select! {
                recovery = &mut recovered => break Some(recovery),
                _ = interrupted.wait_for(Option::is_some) => break None,
                _ = checks.tick() => if has_deaths(&cluster) || load.malformed.get().is_some() { break None },
                () = &mut silence, if !silence.is_elapsed() => self.progress.phase(phase),
            }
        };
        mark(marker, false);
        recovery
    }

    /// Reads every key at every node after the last write, and compares the replicas.
    pub(super) async fn final_reads(
        &mut self,
        ending: &Ending<'_>,
        mut clients: Vec<Client>,
        keys: FinalKeys,
    ) -> Result<()> {
        let (view, journal, mut interrupted) =
            (ending.view, Arc::clone(&self.journal), self.interrupted.clone());
        if interrupted.borrow().is_some() {
            return Ok(());
        }
        for node in self.cluster.out_of_service(view) {
            // Without any client, no final read would be missed.
            if clients.iter().any(|client| client.node() != node.index()) {
                clients.retain(|client| client.node() != node.index());
                journal.record(Event::Note(format!(
                    "{node} stopped serving after its files were corrupted, so the final reads omit it"
                )));
            }
        }
        let (members, has_keys) = (self.members(), !keys.is_empty());
        let recovery_time = self
            .recovery_limits(ending.start_up)
            .recovery_time
            .unwrap_or_default();
        let compared = async {
            if let Some(wait) = Propagation::of(&self.plan, recovery_time, self.scale.recovery_time) {
                self.progress.phase(&wait.describe());
                let waited = wait.wait(&mut clients).await;
                waited
                    .map_err(|error| crate::failure::host("waiting for the updates to propagate", &error))?;
            }
            self.progress.phase("running the final reads");
            // Only registers are compared by version.
            let applied = async || if has_keys { view.rest(members).await } else { None };
            let before = applied().await;
            let limits = final_reads::Limits {
                stall: self.final_reads_limit(),
                load: self.plan.load.time_limit.0,
                reads_min: self.plan.ok_ops_min(),
                convergence: Some(recovery_time),
            };
            let reads = match self.plan.workload_program() {
                Some(program) => {
                    self.final_operations(program, &mut clients, limits, recovery_time)
                        .await
                }
                None => final_reads::run(&mut clients, keys, &self.plan.all_nodes(), limits).await,
            };
            let FinalReads {
                registers: reads,
                mut problems,
                final_state_ns,
            } = reads.map_err(|error| crate::failure::host("the final reads", &error))?;
            let rest = applied().await;
            let versions = self.plan.versions()?;
            // A user's system may respond from a cache, so that nodes at the same position return different values.
            let counts_all = versions == Some(VersionScope::AllKeys) && self.plan.has_exact_versions();
            let at_rest = rest.filter(|_| counts_all && rest == before);
            // Without a known scope of versions, two correct nodes may return different values for one version.
            let is_counted = matches!(versions, Some(VersionScope::AllKeys | VersionScope::PerKey));
            let reported = view.compared();
            journal.record(Event::Replicas(
                match has_keys && is_counted && reported.compared == 0 {
                    true => LastReads { reads, at_rest }.compare(),
                    false => reported,
                },
            ));
            let unread = ending.load.generator().unread();
            let blind_spot = ending.load.generator().blind_spot();
            // The final reads may have stalled while they waited for these writes.
            problems.extend(unread.clone().filter(|_| !problems.is_empty()));
            journal.record(Event::FinalReads(recording::FinalReads {
                problems,
                final_state_ns,
                unread,
                blind_spot,
            }));
            let read_again = self.read_again(&mut clients, ending.load).await;
            read_again.map_err(|error| crate::failure::host("the final reads", &error))
        };
        tokio::select! {
            result = compared => result,
            _ = interrupted.wait_for(Option::is_some) => Ok(()),
        }
    }

    /// Only reads from nodes that have caught up distinguish a lost write from a stale read. The verdict does not depend on them,
    /// so each step waits for one failover at most.
    pub(super) async fn read_after_violation(
        &mut self,
        view: &View,
        mut clients: Vec<Client>,
        load: &Load,
    ) -> Option<String> {
        let (stall, mut interrupted) = (self.final_reads_limit(), self.interrupted.clone());
        let (members, has_crashed) = (self.members(), self.journal.has_crash());
        let reads = async {
            if has_crashed {
                return Ok(());
            }
            // A node that has not converged is still asked, because it may have the write.
            view.converge(members, stall, &mut None).await;
            barrier::pass(&mut clients, Instant::now() + stall).await?;
            self.read_keys(&mut clients, load).await?;
            self.read_again(&mut clients, load).await
        };
        tokio::select! {
            result = reads => result.err().map(|error| error.to_string()),
            _ = interrupted.wait_for(Option::is_some) => None,
        }
    }

    /// Reads every key at every node, without requiring that they respond.
    async fn read_keys(&self, clients: &mut Vec<Client>, load: &Load) -> io::Result<()> {
        let (nodes, stall) = (self.plan.all_nodes(), self.final_reads_limit());
        let keys = FinalKeys::new(&**load.generator(), nodes.len(), &self.plan.read_modes);
        let limits = final_reads::Limits {
            stall,
            load: stall,
            reads_min: 0,
            convergence: None,
        };
        final_reads::run(clients, keys, &nodes, limits).await.map(drop)
    }

    /// If a final read has missed a write, waits and reads the keys again. A node may serve new writes while it still loads old
    /// ones, and without terms nothing else shows that it has finished.
    async fn read_again(&mut self, clients: &mut Vec<Client>, load: &Load) -> io::Result<()> {
        let (clock, end_ns) = (
            self.pen.clock(),
            self.journal.facts().load_end_ns.unwrap_or(u64::MAX),
        );
        if load.last_miss_ns.load(Ordering::Relaxed) <= end_ns {
            return Ok(());
        }
        let wait = self.scale.recovery_time.unwrap_or(REAPPEARANCE);
        self.progress.phase(&format!(
            "waiting {} s for missed writes to reappear",
            wait.as_secs()
        ));
        time::sleep(wait.saturating_sub(Duration::from_nanos(clock.now_ns() - end_ns))).await;
        self.journal.record(Event::ReadingAgain {
            time_ns: clock.now_ns(),
        });
        barrier::pass(clients, Instant::now() + self.final_reads_limit()).await?;
        self.read_keys(clients, load).await
    }

    /// The number of initial members. They are the first nodes.
    fn members(&self) -> usize {
        let Layout {
            voters, observers, ..
        } = self.plan.layout();
        voters + observers
    }

    /// How long the final reads may make no progress: at least as long as a few operations may take.
    fn final_reads_limit(&self) -> Duration {
        let failover_time = self.scale.failover_time.unwrap_or_default();
        FINAL_READS_LIMIT
            .max(failover_time)
            .max(8 * self.plan.load.op_timeout.0)
    }
}
