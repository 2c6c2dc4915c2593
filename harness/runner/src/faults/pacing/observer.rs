//! What the waits of a schedule see of the cluster.

use std::time::Duration;

use splitbrain_nemesis::conductor::Held;

use crate::faults::failovers::Succession;

/// How long doubtful service is observed. Clients need a few retries to find a key that a node no longer serves.
const DOUBT_WAIT: Duration = Duration::from_secs(4);

/// Whether the nodes serve again what they served before the last fault. The worst case comes last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::faults) enum Serving {
    All,
    /// The requests that would show it have not completed.
    Untested,
    Refused,
}

/// What the clients and the status requests show.
pub(in crate::faults) trait Observer {
    /// The time on the history's clock.
    fn now_ns(&self) -> u64;
    /// Whether the other nodes have taken over since the fault began.
    fn succession(&self, held: Held<'_>) -> Succession;
    /// Whether a fault at the leader of a group without clients must stay active, for at most `limit`; `None` for any other fault.
    fn awaits_group(&self, _held: Held<'_>, _limit: Duration) -> Option<bool> {
        None
    }
    /// The same for the first fault of each type at such a leader. It is `false` for any other fault.
    fn awaits_first_in_group(&self, _held: Held<'_>, _limit: Duration) -> bool {
        false
    }
    /// Whether every node has a role.
    fn has_all_roles(&self) -> bool {
        true
    }
    /// Whether a node has crashed. The run then cannot pass, and the other nodes may be no quorum.
    fn has_crash(&self) -> bool {
        false
    }
    /// Whether the groups without clients are ready again. The clients are often served before that.
    fn are_groups_settled(&self) -> bool {
        true
    }
    /// The state of the operations that were pending at `cutoff_ns`.
    fn serving(&self, cutoff_ns: u64) -> Serving;
    /// See [`Service::is_doubtful`](crate::load::service::Service::is_doubtful).
    fn is_doubtful(&self) -> bool;
    /// See [`OpGenerator::lagging_reads`](crate::workload::OpGenerator::lagging_reads).
    fn lagging_reads(&self) -> u64;
}

/// The state of the operations that were pending when a step became due, `waited` ago, or during the observation.
pub(super) fn serving(waited: Duration, cluster: &impl Observer) -> Serving {
    match waited.checked_sub(observation(cluster)) {
        Some(age) => cluster.serving(cluster.now_ns().saturating_sub(age.as_nanos() as u64)),
        None => Serving::Refused,
    }
}

/// How long after a step became due new refusals still postpone it.
pub(super) fn observation(cluster: &impl Observer) -> Duration {
    match cluster.is_doubtful() {
        true => DOUBT_WAIT,
        false => Duration::ZERO,
    }
}
