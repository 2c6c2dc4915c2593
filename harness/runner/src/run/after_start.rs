//! What a new cluster needs before it is of use: the command by which the nodes of a user's own system form one, where its file names
//! one, and what clients expect to find there.

use std::fs::File;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use splitbrain_nemesis::process::last_lines;
use splitbrain_systems::{NodeAddrs, System};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::live::{Stage, ticks};
use super::start_up::more_time;
use crate::cluster::nodes::Cluster;
use crate::config::test_file::Test;
use crate::failure::host;
use crate::failure::{Failure, Result};

const LISTEN_POLL: Duration = Duration::from_millis(20);
/// How long one may take to say whether it has.
const PREPARE_PATIENCE: Duration = Duration::from_secs(2);
const PREPARE_RETRY: Duration = Duration::from_millis(50);
/// What it prints, in the run's folder.
const LOG: &str = "after-start.log";
/// How many of its last lines are told.
const LAST_LINES: usize = 5;

impl Stage<'_> {
    /// Lets the nodes form a cluster, before anything else is asked of them, where the system has a command for that. Returns whether
    /// they have, and no signal came.
    pub(super) async fn form(&mut self, system: &dyn System) -> Result<bool> {
        let command = command(system, &self.test, self.cluster.addrs());
        if command.is_some() {
            self.progress.phase("forming the cluster");
        }
        let mut interrupted = self.interrupted.clone();
        let mut looks = ticks();
        let limit = self.scale.start_timeout();
        let formed = async {
            match command {
                Some(command) => run(command, &self.cluster, limit, more_time(system)).await,
                None => furnish(system, self.cluster.addrs(), limit).await,
            }
        };
        tokio::pin!(formed);
        loop {
            tokio::select! {
                formed = &mut formed => return formed.map(|()| true),
                _ = interrupted.wait_for(Option::is_some) => return Ok(false),
                _ = looks.tick() => if !self.cluster.deaths()?.is_empty() { return Ok(false) },
            }
        }
    }
}

/// Lets a node make what clients expect to find, as soon as one can: this takes a leader.
///
/// # Errors
/// [`Failure::Host`] if none can in time, with what the last one said.
async fn furnish(system: &dyn System, nodes: &[NodeAddrs], limit: Duration) -> Result<()> {
    let began = Instant::now();
    for node in nodes.iter().cycle() {
        let Err(error) = system
            .properties()
            .driver
            .prepare(node.endpoint(PREPARE_PATIENCE))
            .await
        else {
            return Ok(());
        };
        if began.elapsed() >= limit {
            return Err(Failure::host(format!(
                "no node of {} could be prepared for clients within {} s; {} responded: {error}. {}",
                system.name(),
                limit.as_secs(),
                node.id,
                more_time(system)
            )));
        }
        sleep(PREPARE_RETRY).await;
    }
    Ok(())
}

/// The command, if the system has one.
fn command(system: &dyn System, test: &Test, nodes: &[NodeAddrs]) -> Option<Command> {
    let options: Vec<_> = test.options.clone().into_iter().collect();
    system
        .properties()
        .file?
        .after_start_command(nodes, test.seed, &options)
}

/// Runs it once all nodes listen, beside the nodes and not on one of them, and waits for its end.
///
/// # Errors
/// [`Failure::Host`] if a node does not listen in time, or if the command fails or takes too long.
async fn run(mut command: Command, cluster: &Cluster, limit: Duration, more_time: &str) -> Result<()> {
    for node in cluster.addrs() {
        let listens = async {
            while TcpStream::connect(node.client).await.is_err() {
                sleep(LISTEN_POLL).await;
            }
        };
        if timeout(limit, listens).await.is_err() {
            let (id, at, seconds) = (node.id, node.client, limit.as_secs());
            return Err(Failure::host(format!(
                "{id} is not listening at {at} after {seconds} s, so `after-start` cannot run. Make it listen before it joins a \
                 cluster. {more_time}"
            )));
        }
    }
    let path = cluster.folder().join(LOG);
    let log = File::create(&path).and_then(|log| Ok((log.try_clone()?, log)));
    let (stdout, stderr) = log.map_err(|error| Failure::not_writable(&path, &error))?;
    let program = command.get_program().to_string_lossy().into_owned();
    command.stdin(Stdio::null()).stdout(stdout).stderr(stderr);
    let mut command = tokio::process::Command::from(command);
    let child = command.kill_on_drop(true).spawn();
    let mut child = child.map_err(|error| host(&format!("starting `{program}`"), &error))?;
    let how = match timeout(limit, child.wait()).await {
        Ok(Ok(status)) if status.success() => return Ok(()),
        Ok(Ok(status)) => format!("failed ({status})"),
        Ok(Err(error)) => return Err(host(&format!("waiting for `{program}`"), &error)),
        Err(_) => format!("did not finish within {} s", limit.as_secs()),
    };
    let last = last_lines(&path, 0, LAST_LINES);
    let last = match last.is_empty() {
        true => "and printed nothing".to_owned(),
        false => format!("and last printed: {}", last.join(" / ")),
    };
    Err(Failure::host(format!(
        "the `after-start` command `{program}` {how}, {last}. Correct the command; its output is in {}",
        path.display()
    )))
}
