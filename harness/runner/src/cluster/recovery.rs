//! Checks that a cluster recovers after all faults are healed. A slow recovery makes the verdict `unknown`. A
//! cluster that never recovers, although the host is not overloaded, violates the recovery claim.

use std::io;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use splitbrain_consensus::Role;
use splitbrain_drivers::StatusError;
use tokio::task::spawn_blocking;

use super::host_load::HostLoad;
use super::nodes::Cluster;
use super::view::{View, ask};
use crate::config::profile::Profile;
use crate::config::time_scale::TimeScale;
use crate::recording::Recovery;
use splitbrain_systems::TestedSystem;

/// After this time a bundled system counts as never recovering. Its elections take less than a second.
const NEVER: Duration = Duration::from_secs(30);
/// The same for other systems, some of which wait half a minute before they replace a leader.
const NEVER_FOREIGN: Duration = Duration::from_secs(120);
/// A user's system is awaited for at most this multiple of the load's duration, so that short trial runs stay short.
const LOADS_MAX: u32 = 5;
/// A system of unknown speed gets at least the load's duration to recover, up to this.
const UNKNOWN_SPEED: Duration = Duration::from_secs(30);
/// The interval between probes of the host's disk during the wait.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// How long to wait for a cluster to recover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Limits {
    /// The time within which it should recover.
    pub(crate) timeout: Duration,
    /// The total wait, if it has certainly not recovered at the timeout.
    total: Duration,
    /// The time after which it counts as never recovering, or `None` if it is kept down on purpose.
    pub(crate) recovery_time: Option<Duration>,
    /// Whether it may pass after the timeout. The expected recovery time is known only for bundled systems.
    may_be_late: bool,
}

/// The time after which a cluster that took `start_up` to start counts as never recovering.
pub(crate) fn recovery_time(system: &TestedSystem, scale: &TimeScale, start_up: Duration) -> Duration {
    let timeout = scale.recovery_timeout(start_up);
    scale
        .recovery_time
        .unwrap_or(match Profile::of(system).has_known_speed {
            true => NEVER.max(3 * timeout),
            false => NEVER_FOREIGN.max(2 * timeout),
        })
}

impl Limits {
    /// The limits for a cluster that took `start_up` to start, after a `load` of that duration.
    pub(crate) fn new(system: &TestedSystem, scale: &TimeScale, start_up: Duration, load: Duration) -> Self {
        let timeout = scale.recovery_timeout(start_up);
        let never = recovery_time(system, scale, start_up);
        let timeout = match Profile::of(system).has_known_speed {
            true => timeout,
            false => timeout.max(UNKNOWN_SPEED.min(load)),
        };
        let timeout = timeout.min(never);
        let total = match has_exact_status(system) {
            false => load.saturating_mul(LOADS_MAX).clamp(timeout, never),
            true => never,
        };
        Self {
            timeout,
            total,
            recovery_time: Some(never),
            may_be_late: !scale.is_base || scale.recovery_time.is_some(),
        }
    }

    /// The limits for a cluster that is kept down on purpose. Waiting longer would change nothing.
    pub(crate) const KEPT_DOWN: Self = Self {
        timeout: Duration::from_secs(2),
        total: Duration::from_secs(2),
        recovery_time: None,
        may_be_late: false,
    };
}

/// Whether a node that reports too little progress is certainly behind.
fn has_exact_status(system: &TestedSystem) -> bool {
    system.spec().exact_versions
}

/// Waits until the first `members` nodes have converged.
pub(crate) async fn recover(
    view: &View,
    members: usize,
    cluster: &Cluster,
    system: &TestedSystem,
    limits: Limits,
) -> Recovery {
    let (began, mut target) = (Instant::now(), None);
    let problems = view.converge(members, limits.timeout, &mut target).await;
    if problems.is_empty() {
        return Recovery::default();
    }
    let late = format!(
        "the cluster did not recover in time: {}",
        describe(&problems, limits.timeout)
    );
    let undecided = |reason: Option<String>| Recovery {
        doubts: [late.clone()].into_iter().chain(reason).collect(),
        ..Recovery::default()
    };
    let doubted = |(reason, is_misconfigured)| Recovery {
        is_misconfigured,
        ..undecided(Some(reason))
    };
    // A user's system may count its progress in its own way. It has certainly not recovered only if it has no leader, or, if it is
    // leaderless, if no node responds.
    let is_certain = || has_exact_status(system) || view.is_lost();
    if !has_exact_status(system) && view.fell_silent.load(Ordering::Relaxed) {
        return doubted((silence(view, cluster).await, true));
    }
    if let Some(reason) = inconclusive_reason(view, cluster, system).await {
        return doubted(reason);
    }
    // The load of other machines, and the network between here and there, are unknown.
    if !is_certain() || !cluster.kind.is_sandboxed {
        return undecided(None);
    }
    let mut strain = match HostLoad::begin(cluster.processes(), cluster.directory()) {
        Ok(strain) => strain,
        Err(error) => return undecided(Some(unwatched(&error))),
    };
    loop {
        let problems = view.converge(members, PROBE_INTERVAL, &mut target).await;
        if problems.is_empty() && limits.may_be_late {
            return Recovery::default();
        }
        if problems.is_empty() {
            return undecided(None);
        }
        // The disk may block the probe for some time, which must not block the clients.
        let probed = spawn_blocking(move || strain.probe_disk().map(|()| strain)).await;
        strain = match probed.map_err(io::Error::other).and_then(|probed| probed) {
            Ok(strain) => strain,
            Err(error) => return undecided(Some(unwatched(&error))),
        };
        if began.elapsed() < limits.total {
            continue;
        }
        if let Some(reason) = inconclusive_reason(view, cluster, system).await {
            return doubted(reason);
        }
        if limits.recovery_time != Some(limits.total) || !is_certain() {
            return undecided(Some(format!(
                "the run stopped waiting after {} s",
                limits.total.as_secs()
            )));
        }
        return match strain.excuse(cluster.processes()) {
            Some(excuse) => Recovery {
                is_host_busy: true,
                ..undecided(Some(format!("the host may be overloaded: {excuse}")))
            },
            None => Recovery {
                failure: Some(describe(&problems, limits.total)),
                ..undecided(None)
            },
        };
    }
}

/// A node that rejects the driver, for example its login, is running, and may well serve other clients. So may a leader that is too slow
/// for the regular status requests. The second value is set for a rejection.
async fn inconclusive_reason(
    view: &View,
    cluster: &Cluster,
    system: &TestedSystem,
) -> Option<(String, bool)> {
    for at in cluster.initial_members() {
        let limit = PROBE_INTERVAL.max(2 * view.status_timeout(at));
        match ask(&**cluster.driver(), view.has_leader, *at, limit).await {
            Err(StatusError::Rejected(why)) => {
                return Some((format!("the driver cannot use {}: {why}", at.id), true));
            }
            Ok(status) if status.role == Role::Leader && view.is_lost() && !has_exact_status(system) => {
                return Some((
                    format!("{} leads, but responds slowly to status requests", at.id),
                    false,
                ));
            }
            _ => {}
        }
    }
    None
}

fn describe(problems: &[String], after: Duration) -> String {
    format!(
        "{} after {} s without faults",
        problems.join(" and "),
        after.as_secs()
    )
}

/// The likely cause if all nodes stop responding before any fault.
async fn silence(view: &View, cluster: &Cluster) -> String {
    const SILENT: &str = "all nodes stopped responding without any fault";
    const ADVICE: &str = "check that each can serve many connections at once";
    /// A client program may have to start first.
    const TIMEOUT: Duration = Duration::from_secs(5);
    if let Some(at) = cluster.initial_members().first() {
        match ask(&**cluster.driver(), view.has_leader, *at, TIMEOUT).await {
            Err(StatusError::Rejected(why)) => return format!("the driver cannot use {}: {why}", at.id),
            Err(error) => {
                return format!(
                    "{SILENT}; the status request fails at {}: {error}. Correct that, or {ADVICE}",
                    at.id
                );
            }
            Ok(_) => {}
        }
    }
    format!("{SILENT}: {ADVICE}")
}

fn unwatched(error: &io::Error) -> String {
    format!("the load of the host cannot be measured: {error}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::configure;
    use crate::config::options::Options;
    use crate::config::registry::Registry;

    /// The timeout and the total wait in seconds, whether that is final, and whether a late recovery passes.
    fn limits(options: &str) -> (u64, u64, bool, bool) {
        let plan = configure(
            Options::from_command(&format!("splitbrain run {options}")).unwrap(),
            &Registry::default(),
        )
        .unwrap();
        let (system, scale) = (plan.system().unwrap(), TimeScale::of(&plan).unwrap());
        let limits = Limits::new(system, &scale, Duration::from_secs(1), plan.load.time_limit.0);
        (
            limits.timeout.as_secs(),
            limits.total.as_secs(),
            limits.recovery_time == Some(limits.total),
            limits.may_be_late,
        )
    }

    #[test]
    fn the_wait_follows_the_system() {
        assert_eq!(limits(""), (10, 30, true, false));
        assert_eq!(limits("--recovery-time 60s"), (10, 60, true, true));
        assert_eq!(limits("--system etcd"), (30, 120, true, true));
        assert_eq!(
            limits("--system etcd --failover-time 40s"),
            (240, 480, true, true)
        );
    }

    #[test]
    fn a_short_run_does_not_wait_for_minutes_on_statuses_alone() {
        let own = "--system ../../examples/primary-copy/system.toml --time-limit";
        assert_eq!(limits(&format!("{own} 1s")), (10, 10, false, true));
        assert_eq!(limits(&format!("{own} 4s")), (10, 20, false, true));
        assert_eq!(limits(&format!("{own} 30s")), (30, 120, true, true));
    }
}
