//! The operations that nodes did not serve while no fault was active.

use std::cmp::Reverse;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Fewer consecutive failures may be chance.
pub(crate) const FAILURES_MIN: u64 = 5;
/// The host must have been overloaded for less than this share of the wait.
pub(crate) const OVERLOAD_MAX: f64 = 0.5;

/// What the error of a request shows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Cause {
    /// The node was not reached, or the outcome is unknown.
    #[default]
    Unknown,
    /// No response arrived in time.
    Timeout,
    /// The node rejected the request.
    Rejection,
    /// The node aborted it because of another transaction.
    Conflict,
}

/// An operation that a node must serve again, and has not yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pending {
    pub(crate) node: usize,
    pub(crate) operation: String,
    /// The index of its read mode, if it is a read.
    pub(crate) read_mode: Option<usize>,
    /// Set if it serves the operation for other keys.
    pub(crate) key: Option<u64>,
    /// Since when it has not been served, not counting the time of the faults or of another role.
    pub(crate) since_ns: u64,
    /// When the last request that it served was invoked.
    pub(crate) last_served_ns: Option<u64>,
    /// The mean interval between its requests.
    pub(crate) interval_ns: u64,
    /// How many requests have failed since then.
    pub(crate) failures: u64,
    pub(crate) last_failure: Failure,
    /// The last response that arrived after its timeout, as a phrase.
    pub(crate) late_response: Option<String>,
    /// Whether it has succeeded in the second half of the recovery time, but later than its timeout.
    pub(crate) is_slow: bool,
    /// If the node has never served it: the peers that do, with those in its role first.
    pub(crate) serving_peers: Vec<usize>,
    /// Whether the status reports the role of the node.
    pub(crate) has_role: bool,
    /// Whether the error could be a regular result: this node serves other operations, and every node returns it.
    pub(crate) may_be_result: bool,
    /// Whether a node that refused it at first has taken it over, although the status shows no such change of roles.
    pub(crate) has_moved: bool,
}

impl Pending {
    /// Without roles, a node that has never served what a single peer does may be its standby.
    pub(crate) fn may_be_standby(&self) -> bool {
        !self.has_role && self.serving_peers.len() == 1
    }

    /// Whether it has been refused for the whole recovery time.
    pub(crate) fn is_lost(&self, now_ns: u64, recovery_time: Duration) -> bool {
        let age = |ns: u64| Duration::from_nanos(ns.saturating_sub(self.since_ns));
        // Clients may have left the node after its first failures.
        let is_recent = age(self.last_failure.invoked_ns) >= recovery_time / 2;
        self.failures >= FAILURES_MIN && is_recent && age(now_ns) >= recovery_time
    }
}

/// A request that failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) invoked_ns: u64,
    pub(crate) duration: Duration,
    pub(crate) receiver: Option<usize>,
    pub(crate) error: String,
    pub(crate) cause: Cause,
}

impl Failure {
    /// Whether its repetition after a `pause` could still be in progress. Only a read of a large set outlasts the `timeout`.
    pub(crate) fn is_recent(&self, now_ns: u64, pause: Duration, timeout: Duration) -> bool {
        let age = Duration::from_nanos(now_ns.saturating_sub(self.invoked_ns));
        age <= pause + 2 * timeout.max(self.duration)
    }
}

/// What was still pending when a run stopped waiting.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Unserved {
    pub(crate) pending: Vec<Pending>,
    /// The same for the nodes whose files were corrupted, which may refuse to serve.
    pub(crate) corrupted: Vec<Pending>,
    pub(crate) now_ns: u64,
    pub(crate) recovery_time: Duration,
    /// The share of the wait for which the host was overloaded, or why that is unknown.
    pub(crate) overload: Result<f64, String>,
    /// Why the system may refuse its clients permanently.
    pub(crate) exemption: Option<String>,
    /// Why the system may not be responsible.
    pub(crate) caveat: Option<String>,
}

impl Unserved {
    /// Whether only the load of the host prevents a finding.
    pub(crate) fn is_host_busy(&self) -> bool {
        self.has_refusals() && self.overload.as_ref().is_ok_and(|share| *share >= OVERLOAD_MAX)
    }

    /// Whether an operation has been refused for the whole recovery time.
    pub(crate) fn has_loss(&self) -> bool {
        self.refused()
            .any(|it| it.is_lost(self.now_ns, self.recovery_time))
    }

    /// Whether it gives a confirmed finding.
    pub(crate) fn is_certain(&self) -> bool {
        let is_lost = |it: &Pending| {
            it.is_lost(self.now_ns, self.recovery_time)
                && it.last_failure.cause != Cause::Conflict
                && !it.is_slow
                && !it.may_be_standby()
        };
        self.refused().any(is_lost)
            && !self.is_host_busy()
            && self.exemption.is_none()
            && self.caveat.is_none()
    }

    /// Ranks a confirmed finding first, then any other loss. Among equals, it prefers the latest observation of the
    /// earliest outage, which no later fault can have caused.
    pub(crate) fn severity(&self) -> impl Ord + use<> {
        let since_ns = self.refused().map(|it| it.since_ns).min();
        (self.is_certain(), self.has_loss(), Reverse(since_ns), self.now_ns)
    }

    pub(crate) fn has_refusals(&self) -> bool {
        self.refused().next().is_some()
    }

    pub(crate) fn refused(&self) -> impl Iterator<Item = &Pending> + Clone {
        self.pending.iter().filter(|it| it.failures > 0 && !it.has_moved)
    }
}
