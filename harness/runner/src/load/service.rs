//! Which node serves which operation, so that a run can require the same service after its faults.
//!
//! Many systems serve an operation only in one role. A node therefore owes an operation only if it has served it, and if some
//! node has served it in the role that this one has now.

use std::sync::atomic::AtomicBool;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Roles are polled, so a success counts for a role only after this long in it.
const ROLE_SETTLED_NS: u64 = 1_000_000_000;
/// A node that refuses an operation this often before it first serves it was not responsible for it then.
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
    pub(crate) node: usize,
    pub(crate) operation: Operation,
    pub(crate) invoked_ns: u64,
    /// Whether the node was a leader, if that is known.
    pub(crate) is_leader: Option<bool>,
    /// The error, unless the node executed the request.
    pub(crate) error: Option<&'a str>,
    /// Whether that error shows that the request had no effect, although the node was reached.
    pub(crate) is_definite: bool,
}

/// An operation that a node must serve again, and has not yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Owed {
    pub(crate) node: usize,
    pub(crate) operation: Operation,
    /// Since when it has not been served, not counting the time of the faults.
    pub(crate) since_ns: u64,
    /// How many requests have failed since [`Service::expect`].
    pub(crate) failures: u64,
    /// The last of their errors.
    pub(crate) error: String,
    /// Whether the error could be a regular result: it is definite, no node serves the operation, and this one serves others.
    pub(crate) may_be_result: bool,
    /// Whether a node that refused it at first has taken it over, although the status shows no such change of roles.
    pub(crate) has_moved: bool,
}

/// One operation at one node.
#[derive(Debug)]
struct Entry {
    operation: Operation,
    /// When the first and the last request that it served were invoked.
    served_ns: Option<(u64, u64)>,
    /// The failures before the first success.
    initial_failures: u64,
    /// The failures since the last success.
    failures: u64,
    error: String,
    is_definite: bool,
    /// Whether it has been served by a follower, and by a leader.
    roles: [bool; 2],
    /// The role during the latest successes, and when the first of them was invoked.
    series: (Option<bool>, u64),
    /// Set until it is served again.
    owed_since_ns: Option<u64>,
}

/// The record of all nodes.
#[derive(Debug)]
pub(crate) struct Service {
    nodes: Mutex<Vec<Vec<Entry>>>,
    /// Slows a closed loop, so that a long wait neither saturates the host nor fills the history.
    pub(crate) is_throttled: AtomicBool,
}

impl Entry {
    fn new(operation: Operation) -> Self {
        Self {
            operation,
            served_ns: None,
            initial_failures: 0,
            failures: 0,
            error: String::new(),
            is_definite: false,
            roles: [false; 2],
            series: (None, 0),
            owed_since_ns: None,
        }
    }

    fn note_failure(&mut self, error: &str, is_definite: bool) {
        self.is_definite = is_definite;
        self.failures += 1;
        self.initial_failures += u64::from(self.served_ns.is_none());
        self.error = error.chars().take(ERROR_CHARS_MAX).collect();
    }

    fn note_success(&mut self, invoked_ns: u64, is_leader: Option<bool>) {
        if self.series.0 != is_leader || self.served_ns.is_none() {
            self.series = (is_leader, invoked_ns);
        }
        let is_first_request = self.served_ns.is_none() && self.initial_failures == 0;
        if let Some(is_leader) = is_leader
            && (is_first_request || invoked_ns >= self.series.1 + ROLE_SETTLED_NS)
        {
            self.roles[usize::from(is_leader)] = true;
        }
        let (first_ns, last_ns) = self.served_ns.unwrap_or((invoked_ns, invoked_ns));
        self.served_ns = Some((first_ns, last_ns.max(invoked_ns)));
        self.failures = 0;
        self.owed_since_ns.take_if(|since_ns| invoked_ns >= *since_ns);
    }

    fn is_served(&self) -> bool {
        self.served_ns.is_some() && self.owed_since_ns.is_none()
    }

    /// Whether it was refused at first, and served only from `first_fault_ns` on.
    fn was_taken_over(&self, first_fault_ns: u64) -> bool {
        self.initial_failures >= INITIAL_REFUSALS_MIN
            && self
                .served_ns
                .is_some_and(|(first_ns, _)| first_ns >= first_fault_ns)
    }

    /// Whether a node in this role must serve it. `peers` are the entries of all nodes for its operation.
    fn is_required(&self, is_leader: Option<bool>, peers: &[&Self]) -> bool {
        let [by_followers, by_leaders] = [0, 1].map(|role| peers.iter().any(|it| it.roles[role]));
        match (is_leader, self.served_ns.is_some()) {
            (None, has_served) => has_served,
            (Some(false), has_served) => has_served && by_followers,
            (Some(true), true) => by_leaders || !by_followers,
            // A new leader takes over what only its predecessor served.
            (Some(true), false) => by_leaders && !peers.iter().any(|it| it.is_served()),
        }
    }
}

impl Service {
    pub(crate) fn new(nodes: usize) -> Self {
        Self {
            nodes: Mutex::new((0..nodes).map(|_| Vec::new()).collect()),
            is_throttled: AtomicBool::new(false),
        }
    }

    fn nodes(&self) -> MutexGuard<'_, Vec<Vec<Entry>>> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn record(&self, attempt: &Attempt<'_>) {
        let entries = &mut self.nodes()[attempt.node];
        let known = entries.iter().position(|it| it.operation == attempt.operation);
        let index = known.unwrap_or_else(|| {
            entries.push(Entry::new(attempt.operation));
            entries.len() - 1
        });
        match attempt.error {
            Some(error) => entries[index].note_failure(error, attempt.is_definite),
            None => entries[index].note_success(attempt.invoked_ns, attempt.is_leader),
        }
    }

    /// From now on, requires a success of each operation that has had none since `healed_ns`, or whose last request failed.
    pub(crate) fn expect(&self, healed_ns: u64) {
        for entry in self.nodes().iter_mut().flatten() {
            let last_ns = entry.served_ns.map_or(0, |(_, last_ns)| last_ns);
            let is_owed = std::mem::take(&mut entry.failures) > 0 || last_ns < healed_ns;
            entry.owed_since_ns = is_owed.then_some(last_ns.max(healed_ns));
        }
    }

    /// What is still owed, given whether each node is a leader now.
    pub(crate) fn owed(&self, roles: &[Option<bool>], first_fault_ns: u64) -> Vec<Owed> {
        let (nodes, mut owed) = (self.nodes(), Vec::new());
        for (node, entries) in nodes.iter().enumerate() {
            for (entry, since_ns) in entries.iter().filter_map(|it| Some((it, it.owed_since_ns?))) {
                let all = nodes.iter().flatten();
                let peers: Vec<&Entry> = all.filter(|it| it.operation == entry.operation).collect();
                let count = |counts: &dyn Fn(&Entry) -> bool| peers.iter().filter(|it| counts(it)).count();
                let (serving, taken_over) = (
                    count(&Entry::is_served),
                    count(&|it| it.was_taken_over(first_fault_ns)),
                );
                let serving_at_first = count(&|it| it.served_ns.is_some()) - taken_over;
                if entry.is_required(roles[node], &peers) {
                    owed.push(Owed {
                        node,
                        operation: entry.operation,
                        since_ns,
                        failures: entry.failures,
                        error: entry.error.clone(),
                        may_be_result: entry.is_definite
                            && serving == 0
                            && entries.iter().any(Entry::is_served),
                        has_moved: taken_over > 0 && serving >= serving_at_first.max(1),
                    });
                }
            }
        }
        owed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;
    const LEADER: Option<bool> = Some(true);
    const FOLLOWER: Option<bool> = Some(false);

    /// Sends a write to each node at each of these seconds. A node has a role, and serves or refuses.
    fn send(service: &Service, seconds: std::ops::Range<u64>, nodes: [(Option<bool>, bool); 3]) {
        for second in seconds {
            for (node, (is_leader, serves)) in nodes.into_iter().enumerate() {
                service.record(&Attempt {
                    node,
                    operation: Operation {
                        name: "write",
                        read_mode: None,
                    },
                    invoked_ns: second * SECOND,
                    is_leader,
                    error: (!serves).then_some("refused"),
                    is_definite: !serves,
                });
            }
        }
    }

    /// The nodes that owe the write, if the cluster behaves in these ways before and after a fault.
    fn owing(before: [(Option<bool>, bool); 3], after: [(Option<bool>, bool); 3]) -> Vec<usize> {
        let service = Service::new(3);
        send(&service, 0..5, before);
        service.expect(10 * SECOND);
        send(&service, 10..15, after);
        let owed = service.owed(&after.map(|(role, _)| role), 6 * SECOND);
        owed.iter().filter(|it| !it.has_moved).map(|it| it.node).collect()
    }

    #[test]
    fn a_former_leader_must_serve_what_followers_serve() {
        let all = [(LEADER, true), (FOLLOWER, true), (FOLLOWER, true)];
        assert_eq!(owing(all, all), [0; 0]);
        assert_eq!(
            owing(all, [(FOLLOWER, false), (LEADER, true), (FOLLOWER, true)]),
            [0]
        );
        assert_eq!(owing(all, [(LEADER, true), (None, false), (FOLLOWER, true)]), [1]);
    }

    #[test]
    fn what_only_the_leader_serves_moves_with_the_leadership() {
        let before = [(LEADER, true), (FOLLOWER, false), (FOLLOWER, false)];
        assert_eq!(
            owing(before, [(FOLLOWER, false), (LEADER, true), (FOLLOWER, false)]),
            [0; 0]
        );
        assert_eq!(
            owing(before, [(FOLLOWER, false), (LEADER, false), (FOLLOWER, false)]),
            [1]
        );
        assert_eq!(
            owing(before, [(LEADER, false), (FOLLOWER, false), (FOLLOWER, false)]),
            [0]
        );
    }

    #[test]
    fn what_only_followers_serve_is_not_required_of_a_new_leader() {
        let before = [(LEADER, false), (FOLLOWER, true), (FOLLOWER, true)];
        assert_eq!(
            owing(before, [(FOLLOWER, true), (LEADER, false), (FOLLOWER, true)]),
            [0; 0]
        );
    }

    #[test]
    fn roles_that_the_status_does_not_show_may_move_but_not_vanish() {
        let before = [(None, true), (None, false), (None, false)];
        assert_eq!(
            owing(before, [(None, false), (None, true), (None, false)]),
            [0; 0]
        );
        assert_eq!(owing(before, [(None, false); 3]), [0]);
    }

    #[test]
    fn a_write_that_precedes_the_news_of_an_election_does_not_show_that_followers_serve_it() {
        let service = Service::new(3);
        send(
            &service,
            0..5,
            [(LEADER, true), (FOLLOWER, false), (FOLLOWER, false)],
        );
        send(
            &service,
            7..8,
            [(None, false), (FOLLOWER, true), (FOLLOWER, false)],
        );
        service.expect(10 * SECOND);
        send(
            &service,
            10..15,
            [(LEADER, true), (FOLLOWER, false), (FOLLOWER, false)],
        );
        assert_eq!(service.owed(&[LEADER, FOLLOWER, FOLLOWER], 6 * SECOND), []);
    }

    #[test]
    fn without_faults_an_operation_is_owed_if_its_last_request_failed() {
        let service = Service::new(3);
        send(&service, 0..2, [(None, true); 3]);
        send(&service, 2..4, [(None, true), (None, false), (None, true)]);
        service.expect(0);
        let owed = service.owed(&[None; 3], 0);
        assert_eq!((owed.len(), owed[0].node, owed[0].since_ns), (1, 1, SECOND));
        send(&service, 4..5, [(None, true); 3]);
        assert_eq!(service.owed(&[None; 3], 0), []);
    }
}
