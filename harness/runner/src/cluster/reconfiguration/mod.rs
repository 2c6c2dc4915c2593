//! Membership changes of a system file's cluster, as an operator would make them.
//!
//! The cluster grows before it shrinks, unless the driver can do both in one request. The result of a request proves
//! nothing, so it is repeated until a majority lists the change. A node's data is erased only after every member has reported
//! its removal: while any configuration that counts the node can still win, erasing it could destroy a quorum.

pub(crate) mod orders;
mod requests;

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use splitbrain_clock::real;
use splitbrain_consensus::NodeId;
use splitbrain_nemesis::membership::{MembersInForce, Membership};
use splitbrain_nemesis::node::{Node, names};
use splitbrain_systems::{SystemSpec, state_dir};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::nodes::{Cluster, node_of};
use super::supervisor;
use super::view::View;
use crate::history::Clock;
use orders::{Order, Phase};
use requests::{Request, Requests};

/// How often a joining node is checked for readiness.
const POLL: Duration = Duration::from_millis(5);
/// The pause before a request is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Changes the members until they are those that the nemesis has requested.
pub(crate) struct Reconfiguration {
    requests: Arc<Requests>,
    view: Arc<View>,
    op_timeout: Duration,
    state: Mutex<State>,
    /// Signals that the wanted members have changed.
    requested: Notify,
}

struct State {
    in_force: MembersInForce,
    wanted: Vec<Node>,
    is_changing: bool,
    /// When the last node finished joining or leaving.
    progressed: Instant,
    /// Why the current change is not complete.
    obstacle: Option<String>,
    error: Option<String>,
    /// The generation of each node.
    generations: Vec<u32>,
    /// How many changes have been requested, in order to try each member in turn.
    attempts: usize,
}

/// Gives a node its first order, before it starts.
pub(super) fn prepare(node: Node, is_spare: bool, exit_status: u8) -> io::Result<()> {
    let order = Order {
        generation: 0,
        phase: if is_spare { Phase::Idle } else { Phase::Member },
        exit_status,
    };
    order.write(&state_dir(NodeId(node.0)))
}

fn majority(members: &[Node]) -> usize {
    members.len() / 2 + 1
}

impl Reconfiguration {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        spec: &'static SystemSpec,
        view: Arc<View>,
        (op_timeout, start_timeout): (Duration, Duration),
        clock: Clock,
    ) -> Self {
        let members: Vec<Node> = cluster.voters().iter().map(|id| Node(id.0)).collect();
        let state = State {
            wanted: members.clone(),
            in_force: MembersInForce {
                members,
                since: 0,
                said_by: None,
            },
            is_changing: false,
            progressed: Instant::now(),
            obstacle: None,
            error: None,
            generations: vec![0; cluster.addrs().len()],
            attempts: 0,
        };
        Self {
            requests: Arc::new(Requests {
                cluster,
                spec,
                clock,
                command_timeout: start_timeout / 2,
            }),
            view,
            op_timeout,
            state: Mutex::new(state),
            requested: Notify::new(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn order(&self, node: Node, generation: u32, phase: Phase) -> io::Result<()> {
        let exit_status = self.requests.spec.member_exit_status();
        Order {
            generation,
            phase,
            exit_status,
        }
        .write(&state_dir(NodeId(node.0)))
    }

    /// Checks that the first member lists all initial members.
    pub(crate) async fn check_list(&self) -> Result<String, String> {
        let members = self.at_first();
        let listed = self.requests.list(members[0]).await?;
        match members.iter().all(|member| listed.contains(member)) {
            true => Ok(format!("{} lists {}", members[0], names(&listed))),
            false => Err(format!(
                "{} lists only {}; `list` must print the name or IP address of every member",
                members[0],
                names(&listed)
            )),
        }
    }

    /// The error of the host that has ended the changes, if any.
    pub(crate) fn error(&self) -> Option<String> {
        self.state().error.clone()
    }

    /// When the last node finished joining or leaving.
    pub(crate) fn progressed(&self) -> Instant {
        self.state().progressed
    }

    /// Makes changes until the task is dropped, or the host fails.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            let Some((node, mut members)) = self.begin() else {
                self.requested.notified().await;
                continue;
            };
            let changed = if members.contains(&node) {
                members.retain(|member| *member != node);
                self.remove(node, &members).await
            } else {
                let replaced = self.replaced(&members);
                let added = self.add(node, &members, replaced).await;
                members.retain(|member| Some(*member) != replaced);
                members.push(node);
                members.sort_unstable();
                // Its removal may have been requested, so it must complete even if the requested members have changed.
                match (added, replaced) {
                    (Ok(()), Some(old)) => self.remove(old, &members).await,
                    (added, _) => added,
                }
            };
            let mut state = self.state();
            if let Err(error) = changed {
                state.error = Some(format!(
                    "preparing {node} for a membership change failed: {error}"
                ));
                return;
            }
            (state.in_force.members, state.in_force.since) = (members, state.in_force.since + 1);
            (state.is_changing, state.progressed, state.obstacle) = (false, Instant::now(), None);
        }
    }

    /// The next node to join or leave, and the current members.
    fn begin(&self) -> Option<(Node, Vec<Node>)> {
        let mut state = self.state();
        let (members, wanted) = (state.in_force.members.clone(), &state.wanted);
        let joining = wanted.iter().find(|node| !members.contains(node));
        let node = *joining.or(members.iter().find(|node| !wanted.contains(node)))?;
        state.is_changing = true;
        Some((node, members))
    }

    /// The member to remove in the request that adds a node. A smaller cluster would have too few left to confirm it.
    fn replaced(&self, members: &[Node]) -> Option<Node> {
        let leaving = members.iter().find(|node| !self.state().wanted.contains(node));
        leaving
            .copied()
            .filter(|_| members.len() > 2 && self.requests.can_replace())
    }

    async fn remove(&self, node: Node, others: &[Node]) -> io::Result<()> {
        let generation = self.state().generations[node.index()];
        self.order(node, generation, Phase::Leaving)?;
        self.change(Request::Remove, node, others, majority(others)).await;
        self.view.set_outside(node, true);
        self.order(node, generation, Phase::Idle)
    }

    async fn add(&self, node: Node, members: &[Node], replaced: Option<Node>) -> io::Result<()> {
        let previous = self.state().generations[node.index()];
        if previous > 0 || self.at_first().contains(&node) {
            // A new server that has yet to join must not get the request of a client.
            let drained = Instant::now() + 2 * self.op_timeout;
            while !self
                .is_confirmed(Request::Remove, node, members, members.len())
                .await
            {
                self.request(Request::Remove, node, members).await;
                sleep(RETRY_DELAY).await;
            }
            sleep_until(drained).await;
        }
        let (generation, id) = (previous + 1, NodeId(node.0));
        self.state().generations[node.index()] = generation;
        self.requests.cluster.prepare_join(node, members, generation)?;
        // A cluster of one has no quorum, and may list nothing, from this request until the node has started.
        while self.requests.spec.adds_member_first()
            && !self.request(Request::Add, node, members).await
            && !self.is_confirmed(Request::Add, node, members, 1).await
        {
            sleep(RETRY_DELAY).await;
        }
        self.order(node, generation, Phase::Joining)?;
        let pending = || match orders::generation(&state_dir(id)) == generation {
            true => supervisor::pending(id),
            false => Some("its start".to_owned()),
        };
        while let Some(what) = pending() {
            self.state().obstacle = Some(format!("{node} waits for {what}"));
            sleep(real(POLL)).await;
        }
        self.state().obstacle = None;
        if let Some(old) = replaced {
            let generation = self.state().generations[old.index()];
            self.order(old, generation, Phase::Leaving)?;
            // If this fails, the requests that follow make the same change in two steps.
            self.request(Request::Replace(old, generation), node, members)
                .await;
        } else if !self.requests.spec.adds_member_first() {
            self.request(Request::Add, node, members).await;
        }
        // A replaced member no longer lists anything, so the new one counts in its place.
        let witnesses = [members, replaced.map(|_| node).as_slice()].concat();
        loop {
            if !self
                .is_confirmed(Request::Add, node, &witnesses, majority(members))
                .await
            {
                self.change(Request::Add, node, &witnesses, majority(members))
                    .await;
            }
            // A server that has formed a cluster of its own lists only itself.
            match self.requests.list(node).await {
                Ok(listed) if listed.len() > 1 => break,
                Ok(_) => self.state().obstacle = Some(format!("{node} lists only itself")),
                Err(error) => self.state().obstacle = Some(error),
            }
            sleep(RETRY_DELAY).await;
        }
        self.order(node, generation, Phase::Member)?;
        self.view.set_outside(node, false);
        Ok(())
    }

    /// Repeats a request until `needed` of `others` confirm it.
    async fn change(&self, request: Request, node: Node, others: &[Node], needed: usize) {
        loop {
            self.request(request, node, others).await;
            for _ in 0..2 {
                if self.is_confirmed(request, node, others, needed).await {
                    return;
                }
                sleep(RETRY_DELAY / 2).await;
            }
        }
    }

    /// Sends a request to the leader, which may be the node itself. Every other attempt goes to one of `others` in turn,
    /// because the leader may be unknown or deposed. Returns whether it succeeded.
    async fn request(&self, request: Request, node: Node, others: &[Node]) -> bool {
        let (generation, attempt) = {
            let mut state = self.state();
            state.attempts = if state.obstacle.is_none() {
                0
            } else {
                state.attempts + 1
            };
            (state.generations[node.index()], state.attempts)
        };
        let leader = self.view.latest_leader().filter(|_| attempt % 2 == 0);
        let at = leader.unwrap_or(others[attempt / 2 % others.len()]);
        let result = self.requests.send(request, at, node, generation).await;
        self.state().obstacle = result.clone().err();
        result.is_ok()
    }

    /// Whether `needed` of these members list the node as the request would leave it.
    async fn is_confirmed(&self, request: Request, node: Node, members: &[Node], needed: usize) -> bool {
        let mut lists = JoinSet::new();
        for at in members.iter().copied() {
            let requests = Arc::clone(&self.requests);
            lists.spawn(async move { (at, requests.list(at).await) });
        }
        let (mut confirmed, mut obstacle) = (0, None);
        while let Some(Ok((at, listed))) = lists.join_next().await {
            match listed {
                Ok(listed) if listed.contains(&node) == (request == Request::Add) => confirmed += 1,
                Ok(listed) => obstacle = Some(format!("{at} still lists {}", names(&listed))),
                Err(error) => obstacle = Some(error),
            }
            if confirmed >= needed {
                return true;
            }
        }
        // A failed request explains more than the list that follows it.
        let mut state = self.state();
        state.obstacle = state.obstacle.take().or(obstacle);
        false
    }
}

impl Membership for Reconfiguration {
    fn can_change(&self) -> Vec<Node> {
        self.requests.cluster.addrs().iter().map(node_of).collect()
    }

    fn at_first(&self) -> Vec<Node> {
        Node::range(self.requests.cluster.voters().len() as u16)
    }

    fn in_force(&self) -> MembersInForce {
        self.state().in_force.clone()
    }

    fn want(&self, members: &[Node]) {
        self.state().wanted = members.to_vec();
        self.requested.notify_one();
    }

    fn has_what_is_wanted(&self) -> bool {
        let state = self.state();
        !state.is_changing && state.in_force.members == state.wanted
    }

    fn voters(&self) -> Option<Vec<Node>> {
        Some(self.in_force().members)
    }

    fn obstacle(&self) -> Option<String> {
        self.state().obstacle.clone()
    }
}
