//! Watches for lost service between the faults, and continues the load after them until every node serves its clients again.

use std::convert::Infallible;
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use splitbrain_nemesis::events::Events;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use crate::cluster::nodes::Cluster;
use crate::cluster::overload::Overload;
use crate::cluster::view::View;
use crate::config::plan::Plan;
use crate::load::Load;
use crate::recording::{Cause, Event, Journal, OVERLOAD_MAX, Pending, Recovery, Unserved};

const POLL: Duration = Duration::from_millis(50);
/// How long an operation is awaited that no client requests, beyond the timeouts of a request in flight.
const REQUEST_WAIT: Duration = Duration::from_secs(3);
/// A rare operation is awaited for this many of its mean intervals.
const REQUEST_INTERVALS: u32 = 5;
/// After this long, a closed loop is slowed down.
const THROTTLE_AFTER: Duration = Duration::from_secs(3);
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// Between the faults, the load of the host is measured once an operation has been refused for this long.
const SUSPECT_NS: u64 = 2_000_000_000;
/// A healthy cluster that serves too little for this long, on an overloaded host, would not pass after its faults either.
const TOO_SLOW_AFTER: Duration = Duration::from_secs(20);
const EXISTING: &str = "the load of an existing cluster's machines is unknown";

/// What the wait depends on.
pub(super) struct ServiceWait<'a> {
    pub(super) view: &'a View,
    pub(super) load: &'a Load,
    pub(super) cluster: &'a Cluster,
    pub(super) journal: &'a Journal,
    pub(super) op_timeout: Duration,
    /// Whether the system must serve while a corrupted minority does not.
    pub(super) has_majority_quorums: bool,
}

impl ServiceWait<'_> {
    /// Keeps in `outage` the worst loss of service between the faults, which a later restart could hide. It never returns.
    pub(super) async fn watch(&self, recovery_time: Duration, outage: &mut Option<Unserved>) -> Infallible {
        self.load.service.set_recovery_time(recovery_time);
        let mut suspected = None;
        loop {
            sleep(SAMPLE_INTERVAL).await;
            let cutoff_ns = self.load.pen.clock().now_ns().saturating_sub(SUSPECT_NS);
            let mut unserved = self.unserved(cutoff_ns, &Recovery::default(), recovery_time);
            // A crash is a finding of its own.
            let is_faulty = self.load.events.get().is_some_and(Events::is_injecting)
                || !self.cluster.deaths().is_ok_and(|deaths| deaths.is_empty());
            if is_faulty || !unserved.has_refusals() {
                suspected = None;
                continue;
            }
            let Some(overload) = suspected.take() else {
                suspected = Some(self.measure_overload());
                continue;
            };
            let overload = suspected.insert(sample(overload).await);
            if unserved.has_loss() {
                unserved.overload = overload.as_ref().map(Overload::share).map_err(String::clone);
                unserved
                    .pending
                    .retain(|it| it.is_lost(unserved.now_ns, recovery_time));
                // The end of the load records the final state of the outage, unless the run is killed.
                let is_new = outage
                    .as_ref()
                    .is_none_or(|known| unserved.is_certain() && !known.is_certain());
                self.journal
                    .record_all(is_new.then(|| Event::Service(Some(unserved.clone()))));
                *outage = outage
                    .take()
                    .into_iter()
                    .chain([unserved])
                    .max_by_key(Unserved::severity);
            }
        }
    }

    /// Returns only if the host is too slow for the plan, which is decided before its first fault. The result is for how long.
    pub(super) async fn too_slow(&self, plan: &Plan) -> Duration {
        let mut suspected = None;
        // An accelerated run is repeated at a lower speed instead.
        while plan.speed.is_real() && !plan.is_driverless() {
            sleep(SAMPLE_INTERVAL).await;
            if self.load.events.get().is_some_and(Events::is_injecting)
                || !self.journal.facts().faults.is_empty()
            {
                break;
            }
            let is_served = !self.is_timing_out(plan);
            suspected = match suspected.filter(|_| !is_served && !self.journal.has_crash()) {
                Some((since, overload)) => Some((since, sample(overload).await)),
                None => (!is_served).then(|| (Instant::now(), self.measure_overload())),
            };
            if let Some((since, Ok(overload))) = &suspected
                && since.elapsed() >= TOO_SLOW_AFTER
                && (overload.share() >= OVERLOAD_MAX || overload.is_starved())
            {
                return since.elapsed();
            }
        }
        std::future::pending().await
    }

    /// Whether an operation keeps timing out at a node, or timeouts leave too few successes for a pass.
    fn is_timing_out(&self, plan: &Plan) -> bool {
        let cutoff_ns = self.load.pen.clock().now_ns().saturating_sub(SUSPECT_NS);
        let (_, pending) = self.load.unserved(self.cluster, self.view, cutoff_ns);
        let is_short = !self.load.served.has(plan.ok_ops_min(), plan.weights());
        pending
            .iter()
            .any(|it| it.failures > 0 && it.last_failure.cause == Cause::Timeout)
            || is_short && self.load.service.has_timeouts()
    }

    /// Waits, and returns what is still pending then. `recovery` is what the statuses of the nodes have shown.
    pub(super) async fn wait(&self, recovery: &Recovery, recovery_time: Duration) -> Unserved {
        self.load.service.expect_failed();
        let (began, mut sampled) = (Instant::now(), Instant::now());
        let cutoff_ns = self.load.pen.clock().now_ns();
        let request_wait = REQUEST_WAIT + 2 * self.load.read_timeouts() * self.op_timeout;
        let mut overload = self.measure_overload();
        loop {
            let (unserved, waited) = (self.unserved(cutoff_ns, recovery, recovery_time), began.elapsed());
            let is_over = if !unserved.has_refusals() || recovery.is_misconfigured {
                let intervals = |it: &Pending| Duration::from_nanos(it.interval_ns) * REQUEST_INTERVALS;
                let mut awaited = unserved.pending.iter().filter(|it| !it.has_moved);
                awaited.all(|it| waited >= request_wait.max(intervals(it).min(recovery_time)))
            } else {
                let is_measured = sampled - began >= 2 * SAMPLE_INTERVAL;
                is_measured && unserved.has_loss() || waited >= recovery_time + request_wait
            };
            if is_over {
                return Unserved {
                    overload: overload.map(|it| it.share()),
                    ..unserved
                };
            }
            let is_throttled = &self.load.service.is_throttled;
            is_throttled.store(waited >= THROTTLE_AFTER, Ordering::Relaxed);
            if sampled.elapsed() >= SAMPLE_INTERVAL {
                (overload, sampled) = (sample(overload).await, Instant::now());
            }
            sleep(POLL).await;
        }
    }

    /// Whether everything that was pending at `cutoff_ns` has been served again.
    pub(super) fn is_served_since(&self, cutoff_ns: u64) -> bool {
        let (_, pending) = self.load.unserved(self.cluster, self.view, cutoff_ns);
        pending.iter().all(|it| it.has_moved)
    }

    fn measure_overload(&self) -> Result<Overload, String> {
        match self.cluster.kind.is_sandboxed {
            true => Overload::begin(self.cluster.directory()).map_err(unmeasured),
            false => Err(EXISTING.to_owned()),
        }
    }

    /// What has not been served since `cutoff_ns`, without the load of the host.
    fn unserved(&self, cutoff_ns: u64, recovery: &Recovery, recovery_time: Duration) -> Unserved {
        let (corrupted, pending) = self.load.unserved(self.cluster, self.view, cutoff_ns);
        Unserved {
            pending,
            corrupted,
            now_ns: self.load.pen.clock().now_ns(),
            recovery_time,
            overload: Ok(0.0),
            exemption: self.exemption(recovery),
            caveat: self.journal.facts().restart_caveat(),
        }
    }

    fn exemption(&self, recovery: &Recovery) -> Option<String> {
        if recovery.is_misconfigured {
            return Some("the driver may be unable to use the cluster".to_owned());
        }
        if recovery.is_host_busy {
            return Some("the host may be overloaded".to_owned());
        }
        let mut nodes = self.cluster.all_nodes().into_iter();
        let corrupted = nodes.find(|node| !self.has_majority_quorums && self.cluster.is_corrupted(*node))?;
        Some(format!(
            "the system may depend on {corrupted}, whose files were corrupted"
        ))
    }
}

async fn sample(overload: Result<Overload, String>) -> Result<Overload, String> {
    let overload = overload?;
    let sampled = spawn_blocking(|| overload.sample()).await;
    sampled.map_err(io::Error::other).flatten().map_err(unmeasured)
}

#[expect(clippy::needless_pass_by_value, reason = "it is an argument of `map_err`")]
fn unmeasured(error: io::Error) -> String {
    format!("the load of the host cannot be measured: {error}")
}
