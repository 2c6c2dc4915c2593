//! Starting the cluster and waiting until it is ready for the load.

use std::sync::Arc;
use std::time::Duration;

use splitbrain_collections::SortIndirect as _;
use splitbrain_reports::results::SystemError;
use splitbrain_systems::System;
use tokio::task::JoinSet;
use tokio::time;

use super::live::{Aftermath, Stage, UNTOLD, ticks};
use crate::cluster::crashes::Symptoms;
use crate::cluster::maelstrom_services;
use crate::cluster::view::{View, ask, watch};
use crate::failure::{Failure, Result};
use crate::output;

/// How long a node may take to respond to the status request that explains a failed start.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

impl Stage<'_> {
    /// Starts the nodes and waits until they can serve. Returns `false` if a node crashed or a signal came first.
    pub(super) async fn start(
        &mut self,
        view: &Arc<View>,
        watchers: &mut JoinSet<()>,
        after: &mut Aftermath,
    ) -> Result<bool> {
        self.progress.phase(&format!(
            "starting {} of {}",
            output::plural(self.test.nodes.len() as u64, "node"),
            self.test.system
        ));
        let system = self.system;
        maelstrom_services::start(system, self.test.seed, watchers).await?;
        self.cluster.start()?;
        let ready = self.become_ready(system, view, watchers).await;
        if !ready.inspect_err(|_| after.system_error = Some(SystemError::NoStart))? {
            return Ok(false);
        }
        let mut interrupted = self.interrupted.clone();
        tokio::select! {
            rehearsed = self.rehearse(view, system) => rehearsed
                .map(|()| true)
                .inspect_err(|_| after.system_error = Some(SystemError::MalformedResponse)),
            _ = interrupted.wait_for(Option::is_some) => Ok(false),
        }
    }

    async fn become_ready(
        &mut self,
        system: &'static dyn System,
        view: &Arc<View>,
        watchers: &mut JoinSet<()>,
    ) -> Result<bool> {
        if !self.form(system).await? {
            return Ok(false);
        }
        for at in self.cluster.addrs() {
            let (cluster, view, log) = (Arc::clone(&self.cluster), Arc::clone(view), Arc::clone(&self.log));
            watchers.spawn(watch(cluster, system, *at, view, log, self.pen.clock()));
        }
        let (mut interrupted, mut looks) = (self.interrupted.clone(), ticks());
        let (deadline, untold) = (time::sleep(self.scale.start_timeout()), time::sleep(UNTOLD));
        tokio::pin!(deadline, untold);
        loop {
            tokio::select! {
                () = view.ready() => return Ok(true),
                () = &mut untold, if !untold.is_elapsed() => self.progress.phase(&self.awaited(view)),
                _ = interrupted.wait_for(Option::is_some) => return Ok(false),
                () = &mut deadline => return Err(self.unready(system).await),
                _ = looks.tick() => if !self.cluster.deaths()?.is_empty() { return Ok(false) },
            }
        }
    }

    /// The progress line of a slow start. It names a process that has exited, which is the likely cause.
    fn awaited(&self, view: &View) -> String {
        let what = if view.has_leader {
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
    async fn unready(&self, system: &'static dyn System) -> Failure {
        let has_leader = system.properties().has_leader;
        let what = match has_leader {
            true => "no node became leader",
            false => "not all nodes responded",
        };
        let mut problem = format!("{what} within {} s", self.scale.start_timeout().as_secs());
        let mut asked = JoinSet::new();
        for at in self.cluster.addrs().to_vec() {
            asked.spawn(async move { (at.id, ask(system, at, STATUS_TIMEOUT).await) });
        }
        let mut answers = asked.join_all().await;
        answers.sort_indirect_by_key(|(id, _)| *id);
        for (id, answer) in answers {
            problem += &match answer {
                Ok(status) if has_leader => format!("; {id} reports the role {}", status.role.name()),
                Ok(_) => format!("; {id} responded"),
                Err(error) => format!("; {id} did not respond to the status request: {error}"),
            };
        }
        problem += &format!(". Check the last log lines for the cause. {}", more_time(system));
        if let Some(client) = system.properties().file.and_then(|file| file.client.as_ref()) {
            problem += &format!(
                "; if the nodes are running, check that the driver `{}` matches the server",
                client.driver
            );
        }
        if has_leader && system.properties().file.is_some() {
            problem += "; if it has no leader, set `leader = false`";
        }
        Failure::host(problem)
    }
}

/// How to raise the start-up timeout.
pub(super) fn more_time(system: &dyn System) -> &'static str {
    match system.properties().file {
        Some(_) => "If the system needs more time, set `start-timeout` in its file",
        None => "If the system needs more time, give --failover-time: the timeout is six times that",
    }
}
