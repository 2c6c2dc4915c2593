//! Forming a new cluster: its processes become ready, its set-up commands run, and its driver creates what clients expect.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use splitbrain_clock::real;
use splitbrain_consensus::{NodeId, Role};
use splitbrain_drivers::{Driver, StatusError};
use splitbrain_nemesis::node::Node;
use splitbrain_systems::{FORMED, NodeAddrs, Task, state_dir};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::live::{SILENT_WAIT, Stage, ticks};
use super::start_up::{REJECTION_LIMIT, driver_advice, more_time};
use crate::cluster::command::Logged;
use crate::cluster::groups::Group;
use crate::cluster::nodes::Cluster;
use crate::cluster::supervisor;
use crate::cluster::view::ask;
use crate::config::plan::Plan;
use crate::failure::{Failure, Result};
use splitbrain_systems::TestedSystem;

const POLL: Duration = Duration::from_millis(20);
/// The time limit of one attempt to prepare the cluster. The servers of a system file may have to create much more.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(2);
const PREPARE_INTERVAL: Duration = Duration::from_millis(50);
/// How often a slow start reports what it waits for.
const REPORT_INTERVAL: Duration = Duration::from_secs(15);
/// The output of the set-up commands, in the run's directory.
const LOG: &str = "after-start.log";

impl Stage {
    /// Forms the cluster. Returns `false` if a node crashed or a signal came first.
    pub(super) async fn form(&mut self, system: &TestedSystem) -> Result<bool> {
        let (mut interrupted, mut looks) = (self.interrupted.clone(), ticks());
        let set_up = SetUp {
            cluster: &self.cluster,
            system,
            limit: self.scale.start_timeout(),
            obstacle: Mutex::new(None),
        };
        let mut report_at = Instant::now() + real(SILENT_WAIT);
        let formed = set_up.run(&self.plan);
        tokio::pin!(formed);
        loop {
            tokio::select! {
                formed = &mut formed => return formed.map(|()| true),
                _ = interrupted.wait_for(Option::is_some) => return Ok(false),
                _ = looks.tick() => if !self.cluster.deaths()?.is_empty() { return Ok(false) },
            }
            if let Some(obstacle) = set_up.obstacle().take_if(|_| Instant::now() >= report_at) {
                report_at = Instant::now() + real(REPORT_INTERVAL);
                self.progress
                    .phase(&format!("waiting up to {} s: {obstacle}", set_up.limit.as_secs()));
            }
        }
    }
}

struct SetUp<'a> {
    cluster: &'a Cluster,
    system: &'a TestedSystem,
    /// The time limit of each step.
    limit: Duration,
    /// Why the latest attempt failed. A mistake in the system file looks like a slow start, so this is shown early.
    obstacle: Mutex<Option<String>>,
}

impl SetUp<'_> {
    fn obstacle(&self) -> MutexGuard<'_, Option<String>> {
        self.obstacle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn run(&self, plan: &Plan) -> Result<()> {
        let options: Vec<_> = plan.settings.clone().into_iter().collect();
        if let Some(command) =
            self.system
                .spec()
                .after_start_command(self.cluster.addrs(), plan.seed, &options)
        {
            self.wait_until_listening().await?;
            let words = [command.get_program()].into_iter().chain(command.get_args());
            let task = Task {
                words: words.map(|word| word.to_string_lossy().into_owned()).collect(),
                ..Task::default()
            };
            self.execute("`after-start`", &task, Path::new(".")).await?;
        }
        if let Some(tasks) = self.cluster.set_up() {
            let groups = self
                .cluster
                .groups()
                .iter()
                .filter(|group| !group.awaited.is_empty());
            try_join_all(groups.map(|group| self.form_group(group))).await?;
            self.wait_until_ready(&self.cluster.all_nodes()).await?;
            for task in tasks {
                self.execute("set-up", task, self.cluster.directory()).await?;
            }
        }
        self.prepare(
            self.system.name(),
            &**self.cluster.driver(),
            self.cluster.initial_members(),
        )
        .await
    }

    /// Forms a group as soon as its nodes are ready, and lets those that depend on it start.
    async fn form_group(&self, group: &Group) -> Result<()> {
        // The time limit begins when the groups that it depends on are formed. Each of those has its own.
        let plans = group
            .awaited
            .iter()
            .map(|node| &self.cluster.plans()[node.index()]);
        for (index, ..) in plans
            .flat_map(|rendered| &rendered.awaits)
            .filter(|(.., it)| it == FORMED)
        {
            while !state_dir(NodeId(*index as u16 + 1)).join(FORMED).exists() {
                sleep(real(POLL)).await;
            }
        }
        self.wait_until_ready(&group.awaited).await?;
        for task in &group.set_up {
            self.execute("set-up", task, self.cluster.directory()).await?;
        }
        if let Some(driver) = group.driver.as_deref() {
            self.prepare(&group.name, driver, &group.addrs).await?;
            self.wait_for_roles(group, driver).await?;
        }
        for task in &group.after_forming {
            self.execute("set-up", task, self.cluster.directory()).await?;
        }
        let marked = group.mark_formed();
        marked.map_err(|error| crate::failure::host("recording that a group is ready", &error))
    }

    /// Waits until all nodes of a group respond, and follow one leader if it has any.
    async fn wait_for_roles(&self, group: &Group, driver: &dyn Driver) -> Result<()> {
        let began = Instant::now();
        loop {
            let statuses = group
                .addrs
                .iter()
                .map(|at| ask(driver, group.has_leader, *at, real(PREPARE_TIMEOUT)));
            let (statuses, mut problems, mut leaders) = (join_all(statuses).await, Vec::new(), 0);
            for (at, status) in group.addrs.iter().zip(statuses) {
                match status.map(|status| status.role) {
                    Ok(Role::Candidate) => problems.push(format!("{} has no leader", at.id)),
                    Ok(role) => leaders += usize::from(role == Role::Leader),
                    Err(error) => problems.push(format!(
                        "{} did not respond to the status request: {error}",
                        at.id
                    )),
                }
            }
            problems.extend(
                (group.has_leader && leaders != 1)
                    .then(|| format!("{leaders} nodes report that they are the leader")),
            );
            let Some(problem) = problems.first() else {
                return Ok(());
            };
            if began.elapsed() >= self.limit {
                return Err(Failure::host(format!(
                    "the group {} was not ready after {} s: {problem}. Check its logs. {}",
                    group.name,
                    self.limit.as_secs(),
                    more_time(self.system)
                )));
            }
            *self.obstacle() = Some(format!("in {}, {problem}", group.name));
            sleep(4 * PREPARE_INTERVAL).await;
        }
    }

    async fn wait_until_ready(&self, nodes: &[Node]) -> Result<()> {
        let (began, limit) = (Instant::now(), self.limit + self.cluster.health_wait);
        // A node that waits for another is not the cause.
        while let Some((node, what)) = self
            .cluster
            .pending()
            .iter()
            .filter(|(node, _)| nodes.contains(node))
            .min_by_key(|(_, what)| !what.starts_with("the "))
        {
            let unhealthy = |node: Node| Some((node, supervisor::unhealthy(NodeId(node.0))?));
            if let Some((node, reason)) = self.cluster.all_nodes().into_iter().find_map(unhealthy) {
                return Err(Failure::host(format!(
                    "{} is unhealthy, and another node depends on it: {reason}. Check its log; if it is only slow, raise `start_period` or `retries`",
                    self.cluster.label(node)
                )));
            }
            let node = self.cluster.label(*node);
            if began.elapsed() >= limit {
                return Err(Failure::host(format!(
                    "after {} s, {node} still waits for {what}. Check its log, and `ready` in the system file. {}",
                    limit.as_secs(),
                    more_time(self.system)
                )));
            }
            *self.obstacle() = Some(format!("{node} waits for {what}"));
            sleep(real(POLL)).await;
        }
        *self.obstacle() = None;
        Ok(())
    }

    async fn wait_until_listening(&self) -> Result<()> {
        for node in self.cluster.addrs() {
            let listens = async {
                while TcpStream::connect(node.client).await.is_err() {
                    sleep(real(POLL)).await;
                }
            };
            if timeout(self.limit, listens).await.is_err() {
                let (id, at, seconds) = (node.id, node.client, self.limit.as_secs());
                return Err(Failure::host(format!(
                    "{id} is not listening at {at} after {seconds} s, so `after-start` cannot run. Make it listen before it joins a \
                     cluster. {}",
                    more_time(self.system)
                )));
            }
        }
        Ok(())
    }

    /// Runs a command until it succeeds, or only once.
    async fn execute(&self, kind: &str, task: &Task, dir: &Path) -> Result<()> {
        let log = &self.cluster.directory().join(LOG);
        let logged = Logged {
            cluster: self.cluster,
            dir,
            log,
            limit: self.limit,
        };
        logged.execute(task).await?.map_err(|how| {
            Failure::host(format!(
                "the {kind} command {how}. Correct the command; its output is in {}",
                log.display()
            ))
        })
    }

    /// Lets the driver create what clients expect, at the first node that can do so.
    async fn prepare(&self, name: &str, driver: &dyn Driver, nodes: &[NodeAddrs]) -> Result<()> {
        let limit = match self.cluster.set_up() {
            Some(_) => self.limit / 4,
            None => real(PREPARE_TIMEOUT),
        };
        let (began, mut rejected_since) = (Instant::now(), BTreeMap::new());
        for node in nodes.iter().cycle() {
            let Err(error) = driver.prepare(node.endpoint(limit)).await else {
                break;
            };
            if !matches!(error, StatusError::Rejected(_)) {
                rejected_since.remove(&node.id);
            } else if rejected_since
                .entry(node.id)
                .or_insert_with(Instant::now)
                .elapsed()
                >= real(REJECTION_LIMIT)
            {
                return Err(Failure::host(format!(
                    "the driver cannot use {}: {error}",
                    node.id
                )));
            }
            if began.elapsed() >= self.limit {
                return Err(Failure::host(format!(
                    "the driver could not set up {name} within {} s; the last request, for {}, failed: {error}{}. {}",
                    self.limit.as_secs(),
                    node.id,
                    driver_advice(self.system, self.cluster),
                    more_time(self.system)
                )));
            }
            *self.obstacle() = Some(format!("the last request, for {}, failed: {error}", node.id));
            sleep(PREPARE_INTERVAL).await;
        }
        Ok(())
    }
}
