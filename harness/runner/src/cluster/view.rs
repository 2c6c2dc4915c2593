//! Tracks the state of the nodes: their roles, their terms, and which are down.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use splitbrain_clock::real;
use splitbrain_consensus::{CatchUp, Role};
use splitbrain_drivers::{Driver, NodeStatus, StatusError};
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::process::{NodeState, Nodes as _};
use splitbrain_reports::results::NemesisEvent;
use splitbrain_systems::NodeAddrs;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time;

use super::group_view::GroupView;
use super::nodes::{Cluster, node_of};
use super::replicas::Digests;
use super::status_timeout::StatusTimeout;
use super::supervisor;
use crate::history::Clock;
use crate::recording::{Comparison, Journal, Mismatch};
use splitbrain_drivers::SharedDriver;

/// The interval between status requests to a node.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The same for the servers of a system file, for which a new connection may cost a process.
const POLL_INTERVAL_SUPERVISED: Duration = Duration::from_millis(250);
/// The same while the cluster starts, so that polling does not delay the run.
const POLL_INTERVAL_AT_START: Duration = Duration::from_millis(10);
/// The same while a fault waits for a cluster state, such as an election.
const POLL_INTERVAL_CLOSELY: Duration = Duration::from_millis(5);

/// A node counts as blocked once a transaction has been in doubt for this many milliseconds, which is far
/// longer than a commit takes.
const BLOCKED_MS: u64 = 100;

/// By how many versions a node must lag behind the leader's committed version to count as catching up.
pub(crate) const LAG_MIN: u64 = 100;

/// The observed state of the nodes.
#[derive(Debug)]
pub(crate) struct View {
    nodes: Mutex<Vec<NodeView>>,
    /// Whether the system has a leader. Without one, a status shows only that the node responds.
    pub(crate) has_leader: bool,
    leader_seen: Notify,
    /// Notified when [`responding_leaders`](Self::responding_leaders) changes.
    pub(crate) leaders_changed: Notify,
    /// The last leader change: when it was observed, the new leader, and its term.
    pub(crate) elected: Mutex<Option<(Instant, String, u64)>>,
    /// Whether no node responded just before the first fault was injected, or at the end of a run without
    /// faults.
    pub(crate) fell_silent: AtomicBool,
    /// Whether a fault is waiting for a cluster state. `hurry` wakes the pollers when that wait begins.
    pub(crate) closely: AtomicBool,
    pub(crate) hurry: Notify,
    digests: Mutex<Digests>,
    /// The groups with drivers of their own. In this view, their nodes have no role.
    pub(crate) groups: Vec<GroupView>,
}

/// The observed state of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeView {
    pub(crate) name: String,
    observed: ObservedState,
    term: u64,
    /// Its state and term before its role became unknown. Returning to them is not an election.
    last_known: (ObservedState, u64),
    /// When its state or term last changed.
    since: Instant,
    /// The time of the last poll that found its state unchanged, on the history's clock.
    unchanged_ns: Option<u64>,
    /// Its latest status and when that was received, or `None` if the last poll returned no status.
    pub(crate) last_status: Option<(NodeStatus, Instant)>,
    /// Whether its log grew between the last two polls.
    pub(crate) log_grew: bool,
    /// Whether it has lagged behind the leader or missed a status request, and has not caught up since.
    is_behind: bool,
    /// Whether the cluster counts as converged without it.
    pub(crate) is_optional: bool,
    /// When it was last observed to catch up.
    pub(crate) caught_up: Option<Instant>,
    /// The longest time for which an in-doubt transaction held its locks on this node, across restarts.
    in_doubt_ms: Option<u64>,
    /// Whether it runs no server, or one that has not joined the cluster. Neither clients nor status requests go there.
    is_outside: bool,
    status_timeout: StatusTimeout,
    /// Whether its server may still run after its removal. It keeps its clients, but has no role in the cluster.
    is_removed: bool,
}

/// The latest status of the leader with the highest term.
fn latest_leader(nodes: &[NodeView]) -> Option<NodeStatus> {
    let statuses = nodes.iter().filter_map(|view| view.last_status);
    let leaders = statuses
        .map(|(status, _)| status)
        .filter(|status| status.role == Role::Leader);
    leaders.max_by_key(|status| status.term)
}

impl NodeView {
    /// Records whether the node lags behind the leader, or has just caught up.
    fn track_lag(&mut self, status: Option<&NodeStatus>, leader: Option<&NodeStatus>) {
        let (Some(status), Some(leader)) = (status, leader) else {
            self.is_behind |= status.is_none();
            return;
        };
        let lag = leader.committed.0.saturating_sub(status.applied.0);
        if status.term < leader.term || status.catch_up != CatchUp::None || lag >= LAG_MIN {
            self.is_behind = true;
        } else if self.is_behind && matches!(status.role, Role::Follower | Role::Observer) {
            self.is_behind = false;
            self.caught_up = Some(Instant::now());
        }
    }
}

/// The state of a node, as the harness observes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ObservedState {
    Unknown,
    Down,
    Paused,
    /// It holds the locks of a transaction while it waits for the commit decision.
    Blocked,
    Role(Role),
}

impl ObservedState {
    fn name(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Down => "down",
            Self::Paused => "paused",
            Self::Blocked => "blocked",
            Self::Role(role) => role.name(),
        }
    }
}

impl View {
    /// A view in which the state of every node is unknown.
    #[must_use]
    pub(crate) fn new(names: &[String], has_leader: bool) -> Arc<Self> {
        Self::with_groups(names, has_leader, Vec::new())
    }

    pub(crate) fn with_groups(names: &[String], has_leader: bool, groups: Vec<GroupView>) -> Arc<Self> {
        let fresh = |name: &String| NodeView {
            name: name.clone(),
            observed: ObservedState::Unknown,
            term: 0,
            last_known: (ObservedState::Unknown, 0),
            since: Instant::now(),
            unchanged_ns: None,
            last_status: None,
            log_grew: false,
            is_behind: false,
            is_optional: false,
            caught_up: None,
            in_doubt_ms: None,
            is_outside: false,
            status_timeout: StatusTimeout::INITIAL,
            is_removed: false,
        };
        let nodes = names.iter().map(fresh).collect();
        Arc::new(Self {
            nodes: Mutex::new(nodes),
            has_leader,
            leader_seen: Notify::new(),
            leaders_changed: Notify::new(),
            elected: Mutex::new(None),
            fell_silent: AtomicBool::new(false),
            closely: AtomicBool::new(false),
            hurry: Notify::new(),
            digests: Mutex::default(),
            groups,
        })
    }

    pub(crate) fn nodes(&self) -> MutexGuard<'_, Vec<NodeView>> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The time limit of the regular status requests to a node.
    pub(crate) fn status_timeout(&self, at: &NodeAddrs) -> Duration {
        self.nodes()[node_of(at).index()].status_timeout.limit()
    }

    pub(crate) fn set_outside(&self, node: Node, is_outside: bool) {
        let view = &mut self.nodes()[node.index()];
        (view.is_outside, view.is_removed) = (is_outside, false);
    }

    pub(crate) fn set_removed(&self, node: Node) {
        self.nodes()[node.index()].is_removed = true;
    }

    pub(crate) fn is_outside(&self, index: usize) -> bool {
        self.nodes()[index].is_outside
    }

    /// The nodes that consider themselves leaders, in the order of their terms.
    #[must_use]
    pub(crate) fn primaries(&self) -> Vec<Node> {
        let leads = |view: &NodeView| view.observed == ObservedState::Role(Role::Leader);
        let nodes = self.nodes();
        let leading = (1..).zip(nodes.iter()).filter(|(_, view)| leads(view));
        let mut leading: Vec<(u64, u16)> = leading.map(|(number, view)| (view.term, number)).collect();
        leading.sort_unstable();
        leading.into_iter().map(|(_, number)| Node(number)).collect()
    }

    /// Whether a node is a leader; none if it reports no settled role, or the system has no leader.
    pub(crate) fn is_leader(&self, index: usize) -> Option<bool> {
        match self.nodes()[index].observed {
            _ if !self.has_leader => None,
            ObservedState::Role(Role::Leader) => Some(true),
            ObservedState::Role(Role::Follower | Role::Observer) => Some(false),
            _ => None,
        }
    }

    /// The node that considers itself the leader of the highest known term.
    #[must_use]
    pub(crate) fn latest_leader(&self) -> Option<Node> {
        self.primaries().last().copied()
    }

    /// The nodes that reported at the last poll that they lead, with their terms, by ascending term.
    pub(crate) fn responding_leaders(&self) -> Vec<(Node, u64)> {
        let nodes = self.nodes();
        let statuses = (1..)
            .zip(nodes.iter())
            .filter_map(|(number, view)| Some((Node(number), view.last_status?.0)));
        let leading = statuses.filter(|(_, status)| status.role == Role::Leader);
        let mut leaders: Vec<(Node, u64)> = leading.map(|(node, status)| (node, status.term)).collect();
        leaders.sort_by_key(|(_, term)| *term);
        leaders
    }

    /// The names and terms of the nodes that consider themselves leaders.
    #[must_use]
    pub(crate) fn leaders(&self) -> Vec<(String, u64)> {
        let leads = |view: &&NodeView| view.observed == ObservedState::Role(Role::Leader);
        self.nodes()
            .iter()
            .filter(leads)
            .map(|view| (view.name.clone(), view.term))
            .collect()
    }

    /// Whether no node of some group leads; in a group without a leader, whether none responds.
    pub(crate) fn is_lost(&self) -> bool {
        let is_lost = match self.has_leader {
            true => self.primaries().is_empty(),
            false => self.is_silent(),
        };
        is_lost || self.groups.iter().any(|group| group.view.is_lost())
    }

    /// Whether a node has responded to no status request for this long.
    pub(crate) fn has_been_silent(&self, node: Node, duration: Duration) -> bool {
        let view = &self.nodes()[node.index()];
        view.last_status.is_none() && view.since.elapsed() >= duration
    }

    /// Whether no node responded to its last status request.
    pub(crate) fn is_silent(&self) -> bool {
        self.nodes().iter().all(|view| view.last_status.is_none())
    }

    /// Waits until there is a leader or, in a leaderless system, until all nodes have responded.
    pub(crate) async fn ready(&self) {
        if !self.has_leader {
            while self
                .nodes()
                .iter()
                .any(|view| view.last_status.is_none() && !view.is_outside)
            {
                time::sleep(real(POLL_INTERVAL_AT_START)).await;
            }
            return;
        }
        loop {
            let seen = self.leader_seen.notified();
            if !self.primaries().is_empty() {
                return;
            }
            seen.await;
        }
    }

    /// Records the state of a node. Returns its name, state and term if either of the last two changed.
    fn update(
        &self,
        index: usize,
        observed: ObservedState,
        term: Option<u64>,
    ) -> Option<(String, ObservedState, u64)> {
        let (changed, is_new) = {
            let view = &mut self.nodes()[index];
            let term = term.unwrap_or(view.term);
            if (view.observed, view.term) == (observed, term) {
                return None;
            }
            (view.observed, view.term, view.since) = (observed, term, Instant::now());
            let is_new = observed != ObservedState::Unknown
                && std::mem::replace(&mut view.last_known, (observed, term)) != (observed, term);
            ((view.name.clone(), observed, term), is_new)
        };
        if observed == ObservedState::Role(Role::Leader) {
            let (name, _, term) = &changed;
            if is_new {
                *self.elected.lock().unwrap_or_else(PoisonError::into_inner) =
                    Some((Instant::now(), name.clone(), *term));
            }
            self.leader_seen.notify_waiters();
        }
        Some(changed)
    }

    /// The event for the last poll that found the node unchanged, unless it was already taken.
    fn take_unchanged(&self, index: usize) -> Option<NemesisEvent> {
        let view = &mut self.nodes()[index];
        let node = view.name.clone();
        view.unchanged_ns
            .take()
            .map(|time| NemesisEvent::Seen { time, node })
    }

    /// The same for all nodes, at the end of a run.
    pub(crate) fn take_all_still(&self) -> Vec<NemesisEvent> {
        let count = self.nodes().len();
        let of_groups = self.groups.iter().flat_map(|group| group.view.take_all_still());
        (0..count)
            .filter_map(|index| self.take_unchanged(index))
            .chain(of_groups)
            .collect()
    }

    /// For how long no node has changed its role or term.
    pub(crate) fn unchanged_for(&self) -> Duration {
        let nodes = self.nodes();
        nodes
            .iter()
            .map(|view| view.since.elapsed())
            .min()
            .unwrap_or_default()
    }

    /// Records that a node is the leader.
    #[cfg(test)]
    pub(crate) fn lead(&self, index: usize, term: u64) {
        self.update(index, ObservedState::Role(Role::Leader), Some(term));
    }

    /// Records the result of a status request.
    pub(crate) fn note(&self, index: usize, status: Option<NodeStatus>) {
        let mut nodes = self.nodes();
        let leader = latest_leader(&nodes);
        let view = &mut nodes[index];
        if let Some(status) = &status {
            self.note_digest(&view.name, status);
        }
        view.track_lag(status.as_ref(), leader.as_ref());
        view.log_grew = match (&view.last_status, &status) {
            (Some((before, _)), Some(now)) => now.last > before.last,
            _ => false,
        };
        view.in_doubt_ms = view.in_doubt_ms.max(status.and_then(|status| status.in_doubt_ms));
        let led_term =
            |status: Option<NodeStatus>| status.filter(|it| it.role == Role::Leader).map(|it| it.term);
        if led_term(view.last_status.map(|(before, _)| before)) != led_term(status) {
            self.leaders_changed.notify_waiters();
        }
        view.last_status = status.map(|status| (status, Instant::now()));
    }

    /// The longest time in milliseconds for which an in-doubt transaction held its locks, and the node, if
    /// the system reports that.
    pub(crate) fn longest_in_doubt(&self) -> Option<(u64, String)> {
        let nodes = self.nodes();
        let reported = nodes.iter().filter_map(|view| Some((view.in_doubt_ms?, view)));
        let (ms, view) = reported.max_by_key(|(ms, _)| *ms)?;
        Some((ms, view.name.clone()))
    }

    /// Waits until the next poll is due.
    async fn pause(&self, is_supervised: bool) {
        let interval = if self.closely.load(Ordering::Relaxed) {
            POLL_INTERVAL_CLOSELY
        } else if is_supervised {
            POLL_INTERVAL_SUPERVISED
        } else if self.nodes().iter().all(|view| view.term == 0)
            && self.elected.lock().is_ok_and(|elected| elected.is_none())
        {
            real(POLL_INTERVAL_AT_START)
        } else {
            POLL_INTERVAL
        };
        tokio::select! {
            () = time::sleep(interval) => {}
            () = self.hurry.notified() => {}
        }
    }

    fn digests(&self) -> MutexGuard<'_, Digests> {
        self.digests.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a node's digest, if its status has one.
    pub(crate) fn note_digest(&self, node: &str, status: &NodeStatus) {
        if let Some(digest) = status.digest {
            self.digests().note(node, status.applied, digest);
        }
    }

    /// The result of comparing the digests received so far.
    pub(crate) fn compared(&self) -> Comparison {
        let digests = self.digests();
        Comparison {
            compared: digests.compared,
            mismatches: Vec::from_iter(digests.difference.clone().map(|sentence| Mismatch {
                sentence,
                writes: None,
            })),
        }
    }
}

/// A node whose state is tracked.
pub(crate) struct Watched {
    pub(crate) at: NodeAddrs,
    /// The driver that requests its status, if any.
    pub(crate) driver: Option<SharedDriver>,
    /// The view that has it, and its position there.
    pub(crate) view: Arc<View>,
    pub(crate) index: usize,
    /// Where its changes are recorded, unless the view of its group does that.
    pub(crate) journal: Option<Arc<Journal>>,
}

/// Watches one node until the task is dropped.
pub(crate) async fn watch(cluster: Arc<Cluster>, node: Watched, clock: Clock) {
    let Watched { at, view, index, .. } = &node;
    let index = *index;
    loop {
        let polled_ns = clock.now_ns();
        let (found, status) = match view.is_outside(index) {
            true => (Some((ObservedState::Down, None)), None),
            false => observe(Arc::clone(&cluster), &node).await,
        };
        view.note(index, status);
        // The role of a node that runs but does not respond is unknown.
        let (observed, term) = found.unwrap_or((ObservedState::Unknown, None));
        let before = view.nodes()[index].last_known;

        match (view.update(index, observed, term), &node.journal) {
            (_, None) => {}
            (None, _) => view.nodes()[index].unchanged_ns = Some(polled_ns),
            (Some((name, observed, term)), Some(journal)) => {
                if let ObservedState::Role(role) = observed
                    && before != (observed, term)
                {
                    cluster.network().events().role(node_of(at), role.name());
                }
                if let Some(unchanged) = view.take_unchanged(index) {
                    journal.write(&unchanged);
                }
                let reported = match observed {
                    ObservedState::Role(_) if !view.has_leader || node.driver.is_none() => {
                        ObservedState::Unknown
                    }
                    reported => reported,
                };
                journal.write(&NemesisEvent::Node {
                    time: clock.now_ns(),
                    node: name,
                    role: reported.name().to_owned(),
                    term,
                });
            }
        }

        view.pause(cluster.set_up().is_some()).await;
    }
}

type Observation = (ObservedState, Option<u64>);

/// Requests the status of a node. In a leaderless system, that only checks that it responds.
pub(crate) async fn ask(
    driver: &dyn Driver,
    has_leader: bool,
    at: NodeAddrs,
    within: Duration,
) -> Result<NodeStatus, StatusError> {
    match has_leader {
        true => driver.status(at.endpoint(within)).await,
        false => driver.leaderless_status(at.endpoint(within)).await,
    }
}

/// The state of a node, which is `None` if it runs but reported no status, and that status. A removed node
/// gets no status request.
async fn observe(cluster: Arc<Cluster>, node: &Watched) -> (Option<Observation>, Option<NodeStatus>) {
    let (at, view, index) = (node.at, &node.view, node.index);
    let is_removed = view.nodes()[index].is_removed;
    let poll = async |driver| {
        let (began, limit) = (Instant::now(), view.nodes()[index].status_timeout.limit());
        let status = ask(driver, view.has_leader, at, limit).await;
        view.nodes()[index]
            .status_timeout
            .record(began.elapsed(), status.is_ok());
        status
    };
    // A server may read its role and its term separately. If it is paused in between, it reports its successor's term.
    let confirmed = async |driver| {
        let status = poll(driver).await?;
        let is_known = view.nodes()[index].last_known == (ObservedState::Role(Role::Leader), status.term);
        match status.role == Role::Leader && status.term > 0 && !is_known {
            true => poll(driver).await,
            false => Ok(status),
        }
    };
    if let Some(driver) = node.driver.as_deref().filter(|_| !is_removed)
        && let Ok(status) = confirmed(driver).await
    {
        if status.role == Role::Leader && driver.routes_requests() && cluster.with_clients().contains(&at) {
            cluster.network().record_clients_at(node_of(&at));
        }
        let observed = match status.in_doubt_ms {
            Some(BLOCKED_MS..) => ObservedState::Blocked,
            _ => ObservedState::Role(status.role),
        };
        return (Some((observed, Some(status.term))), Some(status));
    }
    // A fault may hold the lock on the processes for some time, which must not block the clients.
    let state = spawn_blocking(move || cluster.processes().state(node_of(&at)));
    let found = match state.await {
        // A node without a driver never lags.
        Ok(Ok(NodeState::Running { .. }))
            if node.driver.is_none() && supervisor::pending(at.id).is_none() =>
        {
            let status = NodeStatus::new(Role::Observer, 0).at(u64::MAX);
            return (Some((ObservedState::Role(Role::Observer), None)), Some(status));
        }
        Ok(Ok(NodeState::Paused { .. })) => Some((ObservedState::Paused, None)),
        Ok(Ok(NodeState::Down | NodeState::Died(_))) => Some((ObservedState::Down, None)),
        Ok(Ok(NodeState::Running { .. }) | Err(_)) | Err(_) => None,
    };
    (found, None)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view() -> Arc<View> {
        View::new(&["n1".into(), "n2".into(), "n3".into()], true)
    }

    #[test]
    fn two_leaders_are_both_primaries() {
        let view = view();
        view.update(0, ObservedState::Role(Role::Leader), Some(3));
        view.update(2, ObservedState::Role(Role::Leader), Some(2));
        assert_eq!(view.primaries(), [Node(3), Node(1)]);
        assert_eq!(view.latest_leader(), Some(Node(1)));
        assert_eq!(view.leaders(), [("n1".to_owned(), 3), ("n3".to_owned(), 2)]);
    }

    #[test]
    fn a_down_or_paused_node_loses_leadership_but_keeps_its_term() {
        let view = view();
        view.update(0, ObservedState::Role(Role::Leader), Some(2));
        assert_eq!(
            view.update(0, ObservedState::Down, None),
            Some(("n1".to_owned(), ObservedState::Down, 2))
        );
        assert!(view.primaries().is_empty());
    }

    #[test]
    fn only_changes_are_reported() {
        let view = view();
        assert!(
            view.update(1, ObservedState::Role(Role::Follower), Some(1))
                .is_some()
        );
        assert!(
            view.update(1, ObservedState::Role(Role::Follower), Some(1))
                .is_none()
        );
        assert!(
            view.update(1, ObservedState::Role(Role::Follower), Some(2))
                .is_some()
        );
    }

    #[test]
    fn only_a_change_of_the_responding_leaders_is_notified() {
        use futures_util::FutureExt as _;
        let view = view();
        for (status, is_change) in [
            (Some((Role::Follower, 1)), false),
            (Some((Role::Leader, 2)), true),
            (Some((Role::Leader, 2)), false),
            (Some((Role::Leader, 3)), true),
            (None, true),
            (Some((Role::Follower, 4)), false),
        ] {
            let changed = view.leaders_changed.notified();
            view.note(0, status.map(|(role, term)| NodeStatus::new(role, term)));
            assert_eq!(changed.now_or_never().is_some(), is_change, "{status:?}");
        }
    }

    #[tokio::test]
    async fn an_election_wakes_the_tasks_that_wait_for_a_leader() {
        let view = view();
        let waiting = tokio::spawn({
            let view = Arc::clone(&view);
            async move { view.ready().await }
        });
        tokio::task::yield_now().await;
        view.update(1, ObservedState::Role(Role::Leader), Some(1));
        waiting.await.unwrap();
    }
}
