//! Starting the cluster and waiting until it is ready for the load.

use std::sync::Arc;
use std::time::Duration;

use splitbrain_consensus::NodeId;
use splitbrain_drivers::{NodeStatus, StatusError};
use splitbrain_nemesis::node::Node;
use splitbrain_reports::results::SystemError;
use splitbrain_systems::NodeAddrs;
use tokio::task::JoinSet;
use tokio::time;

use super::live::{SILENT_WAIT, Stage, ticks};
use crate::cluster::maelstrom;
use crate::cluster::nodes::{Cluster, node_of};
use crate::cluster::view::{View, Watched, ask, watch};
use crate::failure::{Failure, Result};
use crate::output;
use crate::recording::{Event, Symptoms};
use crate::suite::Step;
use splitbrain_systems::TestedSystem;

/// The least time limit of the status request that explains a failed start.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// A server may reject a driver while it starts, as before it has created its accounts, but not for longer than this.
pub(super) const REJECTION_LIMIT: Duration = Duration::from_secs(10);

impl Stage {
    /// Starts the nodes and waits until they can serve. Returns `false` if a node crashed or a signal came first.
    pub(super) async fn start(&mut self, view: &Arc<View>, watchers: &mut JoinSet<()>) -> Result<bool> {
        self.launch(watchers).await?;
        let ready = self.become_ready(view, watchers).await;
        if !ready.inspect_err(|_| {
            self.journal
                .record_all(self.start_error(view).map(Event::StartFailed));
        })? {
            return Ok(false);
        }
        let (journal, mut interrupted) = (Arc::clone(&self.journal), self.interrupted.clone());
        tokio::select! {
            (tried, _) = self.try_requests(view, false) => tried.map(|()| true).map_err(|(error, sentence)| {
                journal.record_all(error.map(Event::StartFailed));
                Failure::host(sentence)
            }),
            _ = interrupted.wait_for(Option::is_some) => Ok(false),
        }
    }

    /// The error of a system that did not become ready, unless only its client program is known to have failed.
    fn start_error(&self, view: &View) -> Option<SystemError> {
        let has_exited = || {
            Symptoms::of(&self.cluster, view)
                .iter()
                .any(|node| node.exit().is_some())
        };
        (!self.cluster.driver().is_program_failing() || has_exited()).then_some(SystemError::NoStart)
    }

    /// Starts the processes.
    pub(super) async fn launch(&mut self, watchers: &mut JoinSet<()>) -> Result<()> {
        let nodes = output::plural(self.plan.cluster.nodes.len() as u64, "node");
        let verb = self.cluster.kind.starting;
        self.progress
            .phase(&format!("{verb} {nodes} of {}", self.plan.system));
        maelstrom::prepare(&self.plan, &self.cluster, self.pen.clock(), watchers).await?;
        self.cluster.deployment.start(&self.cluster)
    }

    /// Waits until the cluster can serve. Returns `false` if a node crashed or a signal came first.
    pub(super) async fn become_ready(
        &mut self,
        view: &Arc<View>,
        watchers: &mut JoinSet<()>,
    ) -> Result<bool> {
        let system = &self.system.clone();
        if !self.form(system).await? || !self.suite_step(Step::SetUp, "the setup signal").await? {
            return Ok(false);
        }
        for at in self.cluster.addrs() {
            let is_spare = self
                .cluster
                .hosts()
                .is_some_and(|hosts| hosts.get(at.id).is_spare());
            view.set_outside(Node(at.id.0), is_spare);
            self.watch(view, *at, watchers);
        }
        let (mut interrupted, mut looks) = (self.interrupted.clone(), ticks());
        let (deadline, untold) = (time::sleep(self.scale.start_timeout()), time::sleep(SILENT_WAIT));
        let cluster = Arc::clone(&self.cluster);
        let members = self.plan.cluster.nodes.len();
        let ready = async {
            view.ready().await;
            // The first node of many systems leads at once, but none can replace it before the others have joined.
            if cluster.set_up().is_some() {
                view.converge(members, Duration::MAX, &mut None).await;
            }
        };
        let rejected = async {
            loop {
                time::sleep(splitbrain_clock::real(REJECTION_LIMIT)).await;
                let statuses = statuses(&cluster, view).await;
                if let [(id, Err(error)), ..] = &statuses[..]
                    && statuses
                        .iter()
                        .all(|(_, status)| matches!(status, Err(StatusError::Rejected(_))))
                {
                    return Failure::host(format!("the driver cannot use {id}: {error}"));
                }
            }
        };
        tokio::pin!(deadline, untold, ready, rejected);
        loop {
            tokio::select! {
                () = &mut ready => return Ok(true),
                failure = &mut rejected, if cluster.set_up().is_some() => return Err(failure),
                () = &mut untold, if !untold.is_elapsed() => self.progress.phase(&self.awaited(view)),
                _ = interrupted.wait_for(Option::is_some) => return Ok(false),
                () = &mut deadline => return Err(self.unready(view).await),
                _ = looks.tick() => if !self.cluster.deaths()?.is_empty() { return Ok(false) },
            }
        }
    }

    /// Tracks a node in the view of the cluster, and in that of its group if it has one.
    fn watch(&self, view: &Arc<View>, at: NodeAddrs, watchers: &mut JoinSet<()>) {
        let (cluster, node) = (&self.cluster, node_of(&at));
        let mut spawn = |watched| watchers.spawn(watch(Arc::clone(cluster), watched, self.pen.clock()));
        let group = view
            .group_of(node)
            .zip(cluster.groups().iter().find(|it| it.contains(node)));
        if let Some((roles, group)) = group {
            let index = node.index() - roles.nodes[0].index();
            spawn(Watched {
                at: group.addrs[index],
                driver: group.driver.clone(),
                view: Arc::clone(&roles.view),
                index,
                journal: Some(Arc::clone(&self.journal)),
            });
        }
        spawn(Watched {
            at,
            driver: cluster
                .with_clients()
                .contains(&at)
                .then(|| cluster.driver().clone()),
            view: Arc::clone(view),
            index: node.index(),
            journal: group.is_none().then(|| Arc::clone(&self.journal)),
        });
    }

    /// The progress line of a slow start. It names a process that has exited, which is the likely cause.
    fn awaited(&self, view: &View) -> String {
        let what = if view.has_leader && view.is_lost() {
            "a leader"
        } else {
            "all nodes to respond"
        };
        let symptoms = Symptoms::of(&self.cluster, view);
        let exited = symptoms
            .iter()
            .find_map(Symptoms::exit)
            .map(|exit| format!(" ({exit})"));
        let seconds = self.scale.start_timeout().as_secs();
        format!(
            "waiting up to {seconds} s for {what}{}",
            exited.unwrap_or_default()
        )
    }

    /// Why the cluster did not become ready, with each node's response to a status request.
    async fn unready(&self, view: &View) -> Failure {
        let (system, has_leader) = (self.system.clone(), view.has_leader);
        let what = match (has_leader, view.is_lost()) {
            (true, true) => "no node became leader",
            (true, false) => "not all nodes followed one leader",
            (false, _) => "not all nodes responded",
        };
        let mut problem = format!("{what} within {} s", self.scale.start_timeout().as_secs());
        for (id, answer) in statuses(&self.cluster, view).await {
            let id = Node(id.0);
            problem += &match answer {
                Ok(status) if has_leader => format!("; {id} reports the role {}", status.role.name()),
                Ok(_) => format!("; {id} responded"),
                Err(error) => format!("; {id} did not respond to the status request: {error}"),
            };
        }
        if self.cluster.kind.is_sandboxed {
            problem += ". Check the last log lines for the cause";
        }
        problem += &format!(". {}", more_time(&system));
        problem += &driver_advice(&system, &self.cluster);
        if has_leader && system.spec().has_file() {
            problem +=
                "; set `leader = false` only if every node accepts writes and replicates them to the others";
        }
        Failure::host(problem)
    }
}

/// The response of each node to a status request.
pub(super) async fn statuses(
    cluster: &Cluster,
    view: &View,
) -> Vec<(NodeId, std::result::Result<NodeStatus, StatusError>)> {
    let (mut asked, driver) = (JoinSet::new(), cluster.driver());
    for at in cluster.initial_members().iter().copied() {
        let (has_leader, limit) = (view.has_leader, STATUS_TIMEOUT.max(view.status_timeout(&at)));
        let driver = driver.clone();
        asked.spawn(async move { (at.id, ask(&*driver, has_leader, at, limit).await) });
    }
    let mut statuses = asked.join_all().await;
    statuses.sort_by_key(|(id, _)| *id);
    statuses
}

/// How to raise the start-up timeout.
pub(super) fn more_time(system: &TestedSystem) -> &'static str {
    match system.spec().has_file() {
        true => "If the system needs more time, set `start-timeout` in its file",
        false => "If the system needs more time, give --failover-time: the timeout is six times that",
    }
}

/// The advice to check the driver, as a clause, if the system's file selects one.
pub(super) fn driver_advice(system: &TestedSystem, cluster: &Cluster) -> String {
    let client = system.spec().client.as_ref();
    let advice = client.map(|client| (cluster.kind.driver_advice)(client.driver()));
    advice.map_or_else(String::new, |advice| format!("; {advice}"))
}
