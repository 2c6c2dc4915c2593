//! Membership changes of a system file's cluster, as an operator would make them.
//!
//! The cluster grows before it shrinks, unless the driver can do both in one request, or a node is added before it starts.
//! The result of a request proves nothing, so it is repeated until a majority lists the change.
//!
//! A removed server keeps running, because it can then disrupt the cluster or serve stale data (Ongaro's dissertation,
//! §4.2.3). Its data is erased only after every member has reported its removal: while any configuration that counts the
//! node can still win, erasing it could destroy a quorum.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use splitbrain_clock::real;
use splitbrain_consensus::NodeId;
use splitbrain_nemesis::node::{Node, names};
use splitbrain_systems::state_dir;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::orders::{self, Order, Phase};
use super::requests::{Request, Requests};
use super::{Context, Engine, State};
use crate::cluster::supervisor;
use crate::cluster::view::View;

/// How often a joining node is checked for readiness.
const POLL: Duration = Duration::from_millis(5);
/// The pause before a request is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Separates the error of a request from that of the list after it.
const THEN: &str = "; then ";

struct Reconfiguration {
    engine: Arc<Engine>,
    requests: Arc<Requests>,
    view: Arc<View>,
    op_timeout: Duration,
    linger: Duration,
    /// The removed nodes whose servers have not been stopped, each with the earliest time for that.
    lingering: BTreeMap<Node, Instant>,
    /// The generation of each node.
    generations: Vec<u32>,
    /// How many changes have been requested, in order to try each member in turn.
    attempts: usize,
}

/// Adds and removes one node at a time.
pub(super) fn start(engine: &Arc<Engine>, context: &Context, requests: Requests, tasks: &mut JoinSet<()>) {
    let procedure = Reconfiguration {
        engine: Arc::clone(engine),
        requests: Arc::new(requests),
        view: Arc::clone(&context.view),
        op_timeout: context.op_timeout,
        linger: context.linger(),
        lingering: BTreeMap::new(),
        generations: vec![0; context.cluster.addrs().len()],
        attempts: 0,
    };
    tasks.spawn(procedure.run());
}

/// Gives a node its first order, before it starts.
pub(in crate::cluster) fn prepare(node: Node, is_spare: bool, exit_status: u8) -> io::Result<()> {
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
    fn state(&self) -> MutexGuard<'_, State> {
        self.engine.state()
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

    /// Makes changes until the task is dropped, or the host fails.
    async fn run(mut self) {
        loop {
            let Some((node, mut members)) = self.begin() else {
                self.engine.requested.notified().await;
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
            state.is_settled = state.in_force.members == state.wanted;
            (state.progressed, state.obstacle) = (Instant::now(), None);
        }
    }

    /// The next node to join or leave, and the current members.
    fn begin(&self) -> Option<(Node, Vec<Node>)> {
        let mut state = self.state();
        let (members, wanted) = (state.in_force.members.clone(), &state.wanted);
        let joining = wanted.iter().find(|node| !members.contains(node));
        let leaving = members.iter().find(|node| !wanted.contains(node));
        // A voter that has not started counts toward the quorum. If the member that it replaces is down too, the cluster
        // would lose its quorum, so etcd rejects that order.
        let removes_first = self.requests.spec.adds_member_first() && members.len() > 2;
        let node = leaving.filter(|_| removes_first).or(joining).or(leaving).copied();
        state.is_settled = node.is_none();
        Some((node?, members))
    }

    /// The member to remove in the request that adds a node. A smaller cluster would have too few left to confirm it.
    fn replaced(&self, members: &[Node]) -> Option<Node> {
        let leaving = members.iter().find(|node| !self.state().wanted.contains(node));
        leaving
            .copied()
            .filter(|_| members.len() > 2 && self.requests.can_replace())
    }

    async fn remove(&mut self, node: Node, others: &[Node]) -> io::Result<()> {
        let generation = self.generations[node.index()];
        self.order(node, generation, Phase::Leaving)?;
        self.change(Request::Remove, node, others, majority(others)).await;
        self.view.set_removed(node);
        self.order(node, generation, Phase::Removed)?;
        self.lingering.insert(node, Instant::now() + self.linger);
        // An initial member runs until it must join again. The removal of a spare heals a fault, so its server stops first.
        if !self.engine.initial.contains(&node) {
            self.stop_removed(node).await?;
        }
        Ok(())
    }

    /// Stops the server of a removed node, once it has run for long enough.
    async fn stop_removed(&mut self, node: Node) -> io::Result<()> {
        let Some(until) = self.lingering.remove(&node) else {
            return Ok(());
        };
        sleep_until(until).await;
        self.view.set_outside(node, true);
        self.order(node, self.generations[node.index()], Phase::Idle)
    }

    async fn add(&mut self, node: Node, members: &[Node], replaced: Option<Node>) -> io::Result<()> {
        self.stop_removed(node).await?;
        let previous = self.generations[node.index()];
        if previous > 0 || self.engine.initial.contains(&node) {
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
        self.generations[node.index()] = generation;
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
            let generation = self.generations[old.index()];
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
    async fn change(&mut self, request: Request, node: Node, others: &[Node], needed: usize) {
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
    async fn request(&mut self, request: Request, node: Node, others: &[Node]) -> bool {
        let is_retry = self.state().obstacle.is_some();
        self.attempts = if is_retry { self.attempts + 1 } else { 0 };
        let (generation, attempt) = (self.generations[node.index()], self.attempts);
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
        // A request also fails if an earlier attempt has succeeded, so its error alone may not be the cause.
        let mut state = self.state();
        state.obstacle = match (state.obstacle.take(), obstacle) {
            (Some(earlier), Some(list)) if !earlier.contains(THEN) && earlier != list => {
                Some(format!("{earlier}{THEN}{list}"))
            }
            (earlier, list) => earlier.or(list),
        };
        false
    }
}
