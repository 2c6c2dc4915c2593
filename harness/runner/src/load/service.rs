//! Which node serves which operation, so that a run can require the same service whenever no fault is active.
//!
//! Many systems serve an operation only in one role. A node must therefore serve what it or a peer has served in the role that it
//! has now.

mod keys;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use crate::recording::{Cause, FAILURES_MIN, Failure, Pending};
use keys::Keys;
use splitbrain_drivers::secrets::{Length, truncated};

/// The start of the fault-free period while a fault is active.
const SUSPENDED: u64 = u64::MAX;
/// Roles are polled, so a success counts for a role only after this long in it.
const ROLE_SETTLED_NS: u64 = 1_000_000_000;
/// A node that refuses this many requests before it first serves them was not responsible for them then.
const INITIAL_REFUSALS_MIN: u64 = 3;
const ERROR_CHARS_MAX: usize = 200;

/// A type of operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Operation {
    pub(crate) name: &'static str,
    /// The index of its read mode, if it is a read.
    pub(crate) read_mode: Option<usize>,
}

/// A request that has completed.
pub(crate) struct Attempt<'a> {
    /// The node of its client.
    pub(crate) node: usize,
    /// The node that received it, if that is known. A driver may route it to another one.
    pub(crate) receiver: Option<usize>,
    pub(crate) operation: Operation,
    /// The key, if it is a register.
    pub(crate) key: Option<u64>,
    pub(crate) invoked_ns: u64,
    pub(crate) duration: Duration,
    /// Whether the node was a leader, if that is known.
    pub(crate) is_leader: Option<bool>,
    /// The error, unless the node executed the request.
    pub(crate) error: Option<(&'a str, Cause)>,
}

/// A response that arrived after the timeout of its request.
pub(crate) struct LateResponse {
    pub(crate) phrase: String,
    pub(crate) is_success: bool,
}

/// One operation at one node.
#[derive(Debug, Default)]
struct Entry {
    /// The number of requests, and when the first and the last of them were invoked.
    requests: (u64, u64, u64),
    /// When the first and the last request that it served were invoked.
    served_ns: Option<(u64, u64)>,
    /// The failures before the first success, while another node served it.
    initial_refusals: u64,
    /// Whether another node was responsible for it before this one.
    is_successor: bool,
    /// The failures since the last success or fault.
    failures: u64,
    /// Whether an earlier request has already got a longer timeout, and whether one has succeeded late.
    was_probed: bool,
    is_slow: bool,
    /// Whether its node must serve what its peers do. See [`Duties`].
    class: Option<Class>,
    may_reject: bool,
    last_failure: Failure,
    /// The last late response while it was pending.
    late_response: Option<String>,
    /// Whether it has been served by a follower, and by a leader.
    roles: [bool; 2],
    /// The role during the latest successes, and when the first of them was invoked.
    series: (Option<bool>, u64),
    /// The last known role, and when it replaced another one.
    role: (Option<bool>, u64),
    /// Set until it is served again.
    pending_since_ns: Option<u64>,
    keys: Keys,
}

/// Only nodes of the same class are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Class {
    Voter,
    Other,
}

/// What the configuration of a run requires of its nodes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Duties {
    /// The number of voters, which are the first nodes.
    pub(crate) voters: usize,
    /// Whether a node need not serve what it has never served.
    pub(crate) has_standbys: bool,
    /// Whether a node may reject what only one other node serves. A Maelstrom program cannot declare its standbys.
    pub(crate) may_reject: bool,
}

/// The entries of each node.
type Nodes = Vec<Vec<(Operation, Entry)>>;

/// The record of all nodes.
#[derive(Debug)]
pub(crate) struct Service {
    nodes: Mutex<Nodes>,
    /// When the last fault was healed, or [`SUSPENDED`].
    healed_ns: AtomicU64,
    pub(crate) duties: OnceLock<Duties>,
    /// How long a node may take to serve again, in nanoseconds.
    recovery_ns: AtomicU64,
    /// Slows a closed loop, so that a long wait neither saturates the host nor fills the history.
    pub(crate) is_throttled: AtomicBool,
}

impl Entry {
    fn note(&mut self, attempt: &Attempt<'_>, healed_ns: u64) {
        let invoked_ns = attempt.invoked_ns;
        let (count, first_ns, _) = self.requests;
        self.requests = (
            count + 1,
            if count == 0 { invoked_ns } else { first_ns },
            invoked_ns,
        );
        if attempt.is_leader.is_some() && attempt.is_leader != self.role.0 {
            self.role = (attempt.is_leader, self.role.0.map_or(0, |_| invoked_ns));
        }
        let Some((error, cause)) = attempt.error else {
            attempt.key.inspect(|key| self.keys.served(*key, invoked_ns));
            return self.note_success(invoked_ns, attempt.is_leader);
        };
        // Otherwise the last and the first success of two leaderships, which can both carry the old role, would form a series.
        if self.last_served_ns() < invoked_ns.checked_sub(ROLE_SETTLED_NS) {
            self.series.0 = None;
        }
        if invoked_ns < healed_ns {
            return;
        }
        self.failures += 1;
        self.last_failure = Failure {
            invoked_ns,
            duration: attempt.duration,
            receiver: attempt.receiver,
            error: truncated(error, Length::Chars(ERROR_CHARS_MAX), "…"),
            cause,
        };
        if let Some(key) = attempt.key.filter(|_| self.last_served_ns() >= Some(healed_ns)) {
            self.keys.refused(key, &self.last_failure, healed_ns == 0);
        }
        if self.failures >= FAILURES_MIN {
            self.require(healed_ns);
        }
    }

    fn last_served_ns(&self) -> Option<u64> {
        self.served_ns.map(|(_, last_ns)| last_ns)
    }

    fn require(&mut self, healed_ns: u64) {
        self.pending_since_ns = Some(self.last_served_ns().unwrap_or(self.requests.1).max(healed_ns));
    }

    fn note_success(&mut self, invoked_ns: u64, is_leader: Option<bool>) {
        if self.series.0 != is_leader || self.served_ns.is_none() {
            self.series = (is_leader, invoked_ns);
        }
        let is_first_request = self.requests.0 == 1;
        if let Some(is_leader) = is_leader
            && (is_first_request || invoked_ns >= self.series.1 + ROLE_SETTLED_NS)
        {
            self.roles[usize::from(is_leader)] = true;
        }
        let (first_ns, last_ns) = self.served_ns.unwrap_or((invoked_ns, invoked_ns));
        self.served_ns = Some((first_ns, last_ns.max(invoked_ns)));
        self.forget_failures();
        self.pending_since_ns.take_if(|since_ns| invoked_ns >= *since_ns);
    }

    fn forget_failures(&mut self) {
        (self.failures, self.was_probed, self.is_slow) = (0, false, false);
    }

    /// Whether it had been pending for this long at `at_ns`.
    fn is_pending_for(&self, duration_ns: u64, at_ns: u64) -> bool {
        (self.pending_since_ns).is_some_and(|since_ns| at_ns >= since_ns.saturating_add(duration_ns))
    }

    fn is_served(&self) -> bool {
        self.served_ns.is_some() && self.pending_since_ns.is_none()
    }

    fn interval_ns(&self) -> u64 {
        let (count, first_ns, last_ns) = self.requests;
        last_ns.saturating_sub(first_ns) / count.saturating_sub(1).max(1)
    }

    /// Whether a node in this role must serve it. `peers` are the entries of all nodes for its operation.
    fn is_required(&self, operation: Operation, is_leader: Option<bool>, peers: &[&Self]) -> bool {
        let [by_followers, by_leaders] = [0, 1].map(|role| peers.iter().any(|it| it.roles[role]));
        let is_served = peers.iter().any(|it| it.is_served());
        match (is_leader, self.served_ns.is_some()) {
            (None, true) => true,
            (Some(false), true) => by_followers,
            (Some(true), true) => by_leaders || !by_followers,
            // A new leader takes over what only its predecessor served.
            (Some(true), false) if by_leaders && !is_served => true,
            (_, false) => self.is_served_by_equals(operation, is_leader, peers),
        }
    }

    /// Whether other nodes serve it, and no difference in their roles explains that this one never has.
    fn is_served_by_equals(&self, operation: Operation, is_leader: Option<bool>, peers: &[&Self]) -> bool {
        let mut equals = peers
            .iter()
            .filter(|it| it.class.is_some() && it.class == self.class);
        match is_leader {
            // Some read modes are meant for followers, but updates never are.
            Some(true) if operation.read_mode.is_none() => equals.any(|it| it.served_ns.is_some()),
            Some(is_leader) => equals.any(|it| it.roles[usize::from(is_leader)]),
            None => match equals.filter(|it| it.is_served()).count() {
                0 => false,
                1 if self.may_reject && self.last_failure.cause == Cause::Rejection => false,
                1 => !has_moved(peers, false),
                _ => true,
            },
        }
    }

    /// Whether its last request failed, and its role allows that.
    fn is_exempt(&self, operation: Operation, is_leader: Option<bool>, peers: &[&Self]) -> bool {
        let is_required = self.is_required(operation, is_leader, peers) && !has_moved(peers, false);
        self.last_served_ns() < Some(self.last_failure.invoked_ns) && !is_required
    }
}

/// The entries of all nodes for an operation.
fn peers(nodes: &Nodes, operation: Operation) -> Vec<&Entry> {
    let all = nodes.iter().flatten();
    all.filter(|it| it.0 == operation).map(|it| &it.1).collect()
}

/// Whether exactly as many nodes serve an operation as at first, and it has had a successor. It may have moved back since.
///
/// A node that was slow to start looks like a successor too. If several nodes shared the operation, the one that no longer
/// serves it must therefore show that it has another role.
fn has_moved(peers: &[&Entry], has_other_role: bool) -> bool {
    let serving = peers.iter().filter(|it| it.is_served()).count();
    let at_first = peers
        .iter()
        .filter(|it| it.served_ns.is_some() && !it.is_successor)
        .count();
    peers.iter().any(|it| it.is_successor) && serving == at_first && (at_first == 1 || has_other_role)
}

impl Service {
    pub(crate) fn new(nodes: usize) -> Self {
        Self {
            nodes: Mutex::new((0..nodes).map(|_| Vec::new()).collect()),
            healed_ns: AtomicU64::new(0),
            duties: OnceLock::new(),
            recovery_ns: AtomicU64::new(u64::MAX),
            is_throttled: AtomicBool::new(false),
        }
    }

    fn nodes(&self) -> MutexGuard<'_, Nodes> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn record(&self, attempt: &Attempt<'_>) {
        let (mut nodes, node) = (self.nodes(), attempt.node);
        let known = nodes[node].iter().position(|it| it.0 == attempt.operation);
        let index = known.unwrap_or_else(|| {
            let duties = self.duties.get().filter(|it| !it.has_standbys);
            let entry = Entry {
                class: duties.map(|it| {
                    if node < it.voters {
                        Class::Voter
                    } else {
                        Class::Other
                    }
                }),
                may_reject: duties.is_some_and(|it| it.may_reject),
                ..Entry::default()
            };
            nodes[node].push((attempt.operation, entry));
            nodes[node].len() - 1
        });
        if nodes[node][index].1.served_ns.is_none() {
            let first_ns = peers(&nodes, attempt.operation)
                .iter()
                .filter_map(|it| it.served_ns)
                .min();
            let of_node: u64 = nodes[node].iter().map(|it| it.1.initial_refusals).sum();
            let entry = &mut nodes[node][index].1;
            match (first_ns, attempt.error) {
                (None, _) | (_, Some((_, Cause::Conflict))) => {}
                (Some(_), Some(_)) => entry.initial_refusals += 1,
                // The node may have had no occasion to refuse a rare operation.
                (Some((first_ns, _)), None) => {
                    let is_late =
                        entry.initial_refusals > 0 || attempt.invoked_ns >= first_ns + ROLE_SETTLED_NS;
                    entry.is_successor = is_late && of_node >= INITIAL_REFUSALS_MIN;
                }
            }
        }
        nodes[node][index].1.note(attempt, self.healed_ns());
    }

    /// Records the response to a request that had timed out. It does not count as service.
    pub(crate) fn record_late(
        &self,
        node: usize,
        operation: Operation,
        invoked_ns: u64,
        response: LateResponse,
    ) {
        if let Some((_, entry)) = self.nodes()[node].iter_mut().find(|it| it.0 == operation)
            && entry.is_pending_for(0, invoked_ns)
        {
            entry.is_slow |= response.is_success && entry.is_pending_for(self.recovery_ns() / 2, invoked_ns);
            entry.late_response = Some(response.phrase);
        }
    }

    pub(crate) fn set_recovery_time(&self, time: Duration) {
        let ns = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        self.recovery_ns.store(ns, Ordering::Relaxed);
    }

    fn recovery_ns(&self) -> u64 {
        self.recovery_ns.load(Ordering::Relaxed)
    }

    /// A longer timeout for the next request, which shows whether the node is only slow. An operation gets one when it has timed
    /// out for half of the recovery time, so that the request ends well before that time does.
    pub(crate) fn probe_timeout(&self, node: usize, operation: Operation, now_ns: u64) -> Option<Duration> {
        let mut nodes = self.nodes();
        let (_, entry) = nodes[node].iter_mut().find(|it| it.0 == operation)?;
        let is_due = entry.last_failure.cause == Cause::Timeout
            && entry.is_pending_for(self.recovery_ns() / 2, now_ns);
        (is_due && !std::mem::replace(&mut entry.was_probed, true))
            .then(|| Duration::from_nanos(self.recovery_ns() / 4))
    }

    fn healed_ns(&self) -> u64 {
        self.healed_ns.load(Ordering::Relaxed)
    }

    /// Requires nothing while a fault is active.
    pub(crate) fn suspend(&self) {
        self.expect(SUSPENDED);
    }

    /// Requires a success of each operation after the last fault was healed.
    pub(crate) fn expect(&self, healed_ns: u64) {
        let mut nodes = self.nodes();
        self.healed_ns.store(healed_ns, Ordering::Relaxed);
        for (_, entry) in nodes.iter_mut().flatten() {
            entry.pending_since_ns = (entry.last_served_ns() < Some(healed_ns)).then_some(healed_ns);
            entry.late_response = None;
            entry.forget_failures();
            entry.keys.forget_refusals();
        }
    }

    /// Also requires another success of each operation whose last request failed.
    pub(crate) fn expect_failed(&self) {
        for (_, entry) in self.nodes().iter_mut().flatten().filter(|it| it.1.failures > 0) {
            entry.require(self.healed_ns());
        }
    }

    /// A key that some node has stopped serving, if the next request of this type at `node` should try it. It may have moved there.
    pub(crate) fn key_to_retry(&self, node: usize, operation: Operation, now_ns: u64) -> Option<u64> {
        let mut nodes = self.nodes();
        let index = nodes[node]
            .iter()
            .position(|it| it.0 == operation && it.1.keys.is_retry_due(now_ns))?;
        let (own, peers) = (&nodes[node][index].1.keys, peers(&nodes, operation));
        let refusals = peers.iter().flat_map(|it| it.keys.refusals());
        let unserved = refusals.filter(|it| own.last_served_ns(it.key) <= Some(it.since_ns));
        let keys = Vec::from_iter(unserved.map(|it| it.key));
        nodes[node][index].1.keys.next_retry(&keys, now_ns)
    }

    /// Whether the last failure of some operation was a timeout.
    pub(crate) fn has_timeouts(&self) -> bool {
        self.nodes()
            .iter()
            .flatten()
            .any(|it| it.1.last_failure.cause == Cause::Timeout)
    }

    /// Whether a node has served an operation since the last fault, but may do so only for some keys.
    pub(crate) fn is_doubtful(&self) -> bool {
        let healed_ns = self.healed_ns();
        let is_doubtful = |it: &Entry| it.last_served_ns() >= Some(healed_ns) && it.keys.is_doubtful();
        healed_ns > 0 && self.nodes().iter().flatten().any(|it| is_doubtful(&it.1))
    }

    /// What has been pending since `cutoff_ns` or earlier, given whether each node is a leader now.
    pub(crate) fn pending(&self, roles: &[Option<bool>], cutoff_ns: u64) -> Vec<Pending> {
        let (nodes, mut pending) = (self.nodes(), Vec::new());
        for (node, entries) in nodes.iter().enumerate() {
            let serves_others = entries.iter().any(|it| it.1.is_served());
            for (operation, entry) in entries {
                let (peers, failure) = (peers(&nodes, *operation), &entry.last_failure);
                // A missed status response does not end an exemption.
                let role = roles[node].or(entry.role.0);
                if !entry.is_required(*operation, role, &peers) {
                    continue;
                }
                let serves = |peer: &usize| {
                    nodes[*peer]
                        .iter()
                        .any(|it| it.0 == *operation && it.1.is_served())
                };
                let mut serving_peers =
                    Vec::from_iter((0..nodes.len()).filter(|it| entry.served_ns.is_none() && serves(it)));
                serving_peers.sort_by_key(|peer| roles[*peer] != role);
                let fails_alike = |it: &&Entry| !it.is_served() || it.last_failure.error == failure.error;
                let whole = |since_ns: u64| Pending {
                    node,
                    operation: operation.name.to_owned(),
                    read_mode: operation.read_mode,
                    key: None,
                    since_ns: since_ns.max(entry.role.1),
                    last_served_ns: entry.last_served_ns(),
                    interval_ns: entry.interval_ns(),
                    failures: entry.failures,
                    last_failure: failure.clone(),
                    late_response: entry.late_response.clone(),
                    is_slow: entry.is_slow,
                    serving_peers: serving_peers.clone(),
                    has_role: role.is_some(),
                    may_be_result: failure.cause == Cause::Rejection
                        && serves_others
                        && peers.iter().all(fails_alike),
                    has_moved: entry.served_ns.is_some()
                        && !entry.is_served()
                        && has_moved(&peers, serves_others && roles[node].is_none()),
                };
                if let Some(since_ns) = entry.pending_since_ns.filter(|ns| *ns <= cutoff_ns) {
                    pending.push(whole(since_ns));
                    continue;
                }
                let is_sharded = peers.iter().any(|it| it.keys.is_shard || it.is_successor);
                for refused in entry.keys.refusals().filter(|it| it.since_ns <= cutoff_ns) {
                    let serves_it =
                        |it: &&Entry| it.keys.last_served_ns(refused.key) > Some(refused.since_ns);
                    pending.push(Pending {
                        key: Some(refused.key),
                        last_served_ns: entry.keys.last_served_ns(refused.key),
                        failures: refused.failures,
                        last_failure: refused.last_failure.clone(),
                        has_moved: is_sharded && peers.iter().any(serves_it),
                        ..whole(refused.since_ns)
                    });
                }
            }
        }
        pending
    }

    /// Whether a node refuses this operation, or else all that it was sent, and its role allows that.
    pub(crate) fn is_standby(&self, node: usize, role: Option<bool>, operation: Option<Operation>) -> bool {
        let nodes = self.nodes();
        let is_exempt = |(operation, entry): &(Operation, Entry)| {
            entry.is_exempt(*operation, role, &peers(&nodes, *operation))
        };
        match nodes[node].iter().find(|it| Some(it.0) == operation) {
            Some(entry) => is_exempt(entry),
            None => !nodes[node].is_empty() && nodes[node].iter().all(is_exempt),
        }
    }
}

#[cfg(test)]
mod tests;
