//! Membership changes. The nemesis requests a set of members, and a procedure changes the cluster until it has them:
//! [`joint`] through the client protocol, or [`stepwise`] through the `[membership]` table of a system file.

mod joint;
pub(crate) mod orders;
mod requests;
mod stepwise;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use splitbrain_consensus::NodeId;
use splitbrain_nemesis::membership::{MembersInForce, Membership};
use splitbrain_nemesis::node::{Node, names};
use splitbrain_systems::MembershipChanges;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::Instant;

use self::requests::Requests;
pub(super) use self::stepwise::prepare;
use super::nodes::{Cluster, node_of};
use super::view::View;
use crate::history::Clock;
use splitbrain_systems::TestedSystem;

/// The least time for which the server of a removed node keeps running.
const LINGER_MIN: Duration = Duration::from_secs(2);

/// The parts of a run that membership changes use.
pub(crate) struct Context {
    pub(crate) system: TestedSystem,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) view: Arc<View>,
    pub(crate) clock: Clock,
    pub(crate) op_timeout: Duration,
    pub(crate) start_timeout: Duration,
    pub(crate) failover_time: Option<Duration>,
}

impl Context {
    /// How long the server of a removed node keeps running at least. It must have time to start an election.
    fn linger(&self) -> Duration {
        LINGER_MIN.max(2 * self.failover_time.unwrap_or_default())
    }

    fn requests(&self) -> Option<Requests> {
        self.system.spec().supervises_members().then(|| Requests {
            cluster: Arc::clone(&self.cluster),
            spec: self.system.spec().clone(),
            clock: self.clock,
            command_timeout: self.start_timeout / 2,
        })
    }

    /// Checks that the `list` command of a system file, if it has one, prints all initial members. A driver is not
    /// checked, because it may need settings that a node has only in a run with a spare.
    pub(crate) async fn check_list(&self) -> Option<Result<String, String>> {
        let requests = self.requests().filter(|it| it.spec.has_member_commands())?;
        let members = nodes(self.cluster.voters());
        let first = members[0];
        Some(requests.list(first).await.and_then(
            |listed| match members.iter().all(|it| listed.contains(it)) {
                true => Ok(format!(
                    "{first} lists {}; `add` and `remove` were not tried, so run with --nemesis membership",
                    names(&listed)
                )),
                false => Err(format!(
                    "{first} lists only {}; `list` must print the name or IP address of every member",
                    names(&listed)
                )),
            },
        ))
    }
}

fn nodes(ids: &[NodeId]) -> Vec<Node> {
    ids.iter().map(|id| Node(id.0)).collect()
}

/// The requested and the confirmed members of a cluster.
pub(crate) struct Engine {
    /// The nodes that can join and leave, and those of them that are members at the start.
    eligible: Vec<Node>,
    initial: Vec<Node>,
    /// The voters, if only observers change.
    fixed_voters: Option<Vec<Node>>,
    /// The time that each node gets to join or leave, if that starts or stops its server.
    step_timeout: Option<Duration>,
    state: Mutex<State>,
    /// Signals that `wanted` has changed.
    requested: Notify,
}

struct State {
    in_force: MembersInForce,
    wanted: Vec<Node>,
    /// Whether the cluster has confirmed `wanted`.
    is_settled: bool,
    /// The complete configuration that each node has reported since the last request.
    reported: BTreeMap<Node, Vec<Node>>,
    /// When the last node finished joining or leaving.
    progressed: Instant,
    /// Why the current change is not complete.
    obstacle: Option<String>,
    error: Option<String>,
}

impl Engine {
    fn new(changes: MembershipChanges, mut all: Vec<Node>, voters: Vec<Node>, observers: Vec<Node>) -> Self {
        let (initial, fixed_voters) = match changes {
            MembershipChanges::Observers => {
                all.retain(|node| !voters.contains(node));
                (observers, Some(voters))
            }
            _ => (voters, None),
        };
        let state = State {
            in_force: MembersInForce {
                members: initial.clone(),
                since: 0,
                said_by: None,
            },
            wanted: initial.clone(),
            is_settled: true,
            reported: BTreeMap::new(),
            progressed: Instant::now(),
            obstacle: None,
            error: None,
        };
        Self {
            eligible: all,
            initial,
            fixed_voters,
            step_timeout: None,
            state: Mutex::new(state),
            requested: Notify::new(),
        }
    }

    /// Starts the system's procedure, which runs until the `tasks` are dropped.
    pub(crate) fn start(context: &Context, tasks: &mut JoinSet<()>) -> Arc<Self> {
        let (cluster, requests) = (&context.cluster, context.requests());
        let all = cluster.addrs().iter().map(node_of).collect();
        let (voters, observers) = (nodes(cluster.voters()), nodes(cluster.observers()));
        let engine = Arc::new(Self {
            step_timeout: requests
                .as_ref()
                .map(|_| context.start_timeout + context.linger()),
            ..Self::new(context.system.properties().membership, all, voters, observers)
        });
        match requests {
            Some(requests) => stepwise::start(&engine, context, requests, tasks),
            None => joint::start(&engine, context, tasks),
        }
        engine
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The error of the host that has ended the changes, if any.
    pub(crate) fn error(&self) -> Option<String> {
        self.state().error.clone()
    }

    /// Whether servers are being started or stopped. Such a cluster need not recover, and may lack a node with clients.
    pub(crate) fn is_replacing_servers(&self) -> bool {
        self.step_timeout.is_some() && !self.has_what_is_wanted()
    }

    /// How long changes may continue after the planned `end` of the load. Each node gets its time, however late the
    /// previous one was.
    pub(crate) fn overtime(&self, end: Instant) -> Duration {
        let late = self.state().progressed.duration_since(end);
        self.step_timeout.map_or(Duration::ZERO, |timeout| late + timeout)
    }
}

impl Membership for Engine {
    fn can_change(&self) -> Vec<Node> {
        self.eligible.clone()
    }

    fn at_first(&self) -> Vec<Node> {
        self.initial.clone()
    }

    fn in_force(&self) -> MembersInForce {
        self.state().in_force.clone()
    }

    fn want(&self, members: &[Node]) {
        let mut state = self.state();
        state.is_settled &= state.wanted == members;
        state.wanted = members.to_vec();
        // The previous request may have overtaken these reports.
        state.reported.clear();
        self.requested.notify_one();
    }

    fn has_what_is_wanted(&self) -> bool {
        self.state().is_settled
    }

    fn voters(&self) -> Option<Vec<Node>> {
        self.fixed_voters
            .clone()
            .or_else(|| Some(self.in_force().members))
    }

    fn obstacle(&self) -> Option<String> {
        self.state().obstacle.clone()
    }
}
