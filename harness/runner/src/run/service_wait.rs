//! Continues the load after the faults until every node serves its clients again, or the recovery time has passed.

use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use splitbrain_nemesis::node::Node;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use crate::cluster::nodes::Cluster;
use crate::cluster::overload::Overload;
use crate::cluster::recovery::Recovery;
use crate::cluster::view::View;
use crate::load::Load;
use crate::load::service::Pending;
use crate::verdict::service::{Unserved, is_lost};

const POLL: Duration = Duration::from_millis(50);
/// How long an operation is awaited that no client requests, beyond the timeouts of a request in flight.
const REQUEST_WAIT: Duration = Duration::from_secs(3);
/// A rare operation is awaited for this many of its mean intervals.
const REQUEST_INTERVALS: u32 = 5;
/// After this long, a closed loop is slowed down.
const THROTTLE_AFTER: Duration = Duration::from_secs(3);
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
const EXISTING: &str = "the load of an existing cluster's machines is unknown";

/// What the wait depends on.
pub(super) struct ServiceWait<'a> {
    pub(super) view: &'a View,
    pub(super) load: &'a Load,
    pub(super) cluster: &'a Cluster,
    /// When the last fault was healed; 0 without faults.
    pub(super) healed_ns: u64,
    pub(super) op_timeout: Duration,
    /// Whether the system must serve while a corrupted minority does not.
    pub(super) has_majority_quorums: bool,
}

impl ServiceWait<'_> {
    /// Waits, and returns what is still pending then. `recovery` is what the statuses of the nodes have shown.
    pub(super) async fn wait(&self, recovery: &Recovery, recovery_time: Duration) -> Unserved {
        self.load.service.expect(self.healed_ns);
        let (began, mut sampled) = (Instant::now(), Instant::now());
        let request_wait = REQUEST_WAIT + 2 * self.op_timeout;
        let mut overload = match self.cluster.kind.is_sandboxed {
            true => Overload::begin(self.cluster.directory()).map_err(unmeasured),
            false => Err(EXISTING.to_owned()),
        };
        loop {
            let (corrupted, pending) = self.pending();
            let (now_ns, waited) = (self.load.pen.clock().now_ns(), began.elapsed());
            let awaited = || pending.iter().filter(|it| !it.has_moved);
            let is_over = if awaited().all(|it| it.failures == 0) || recovery.is_misconfigured {
                let intervals = |it: &Pending| Duration::from_nanos(it.interval_ns) * REQUEST_INTERVALS;
                awaited().all(|it| waited >= request_wait.max(intervals(it).min(recovery_time)))
            } else {
                let is_measured = sampled - began >= 2 * SAMPLE_INTERVAL;
                is_measured && awaited().any(|it| is_lost(it, now_ns, recovery_time))
                    || waited >= recovery_time + request_wait
            };
            if is_over {
                return Unserved {
                    pending,
                    corrupted,
                    now_ns,
                    recovery_time,
                    overload: overload.map(|it| it.share()),
                    exemption: self.exemption(recovery),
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

    /// What the members have not served again: those with corrupted files, which may refuse to serve, and the others.
    fn pending(&self) -> (Vec<Pending>, Vec<Pending>) {
        let roles: Vec<_> = (0..self.cluster.addrs().len())
            .map(|node| self.view.is_leader(node))
            .collect();
        let pending = self.load.service.pending(&roles).into_iter();
        pending
            .filter(|it| !self.view.is_outside(it.node))
            .partition(|it| self.cluster.is_corrupted(Node(it.node as u16 + 1)))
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
