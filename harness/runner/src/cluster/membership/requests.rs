//! One membership request, by a command of the system file or through the driver. All are recorded in a log.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use splitbrain_consensus::NodeId;
use splitbrain_drivers::settings::{Hosts, SettingError};
use splitbrain_nemesis::node::Node;
use splitbrain_systems::{SystemSpec, Task, state_dir};
use tokio::time::timeout;

use crate::cluster::command::Logged;
use crate::cluster::nodes::Cluster;
use crate::history::Clock;

/// The log, in the run's directory.
const LOG: &str = "membership.log";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Request {
    List,
    Add,
    Remove,
    /// Adds the member, and removes this node of this generation in the same change.
    Replace(Node, u32),
}

pub(super) struct Requests {
    pub(super) cluster: Arc<Cluster>,
    pub(super) spec: SystemSpec,
    pub(super) clock: Clock,
    pub(super) command_timeout: Duration,
}

/// Whether a text contains the name or the IP address of a node, as a whole word.
fn mentions(text: &str, name: &str, ip: IpAddr) -> bool {
    let ip = ip.to_string();
    let mut numbers = text.split(|c: char| !c.is_ascii_digit() && c != '.');
    let mut words = text.split(|c: char| !c.is_ascii_alphanumeric());
    numbers.any(|it| it.trim_matches('.') == ip) || words.any(|it| it == name)
}

impl Requests {
    pub(super) fn hosts(&self) -> &Hosts {
        self.cluster
            .hosts()
            .expect("only files with templates change members")
    }

    /// Whether one request can add a running node and remove another.
    pub(super) fn can_replace(&self) -> bool {
        !self.spec.has_member_commands()
            && !self.spec.adds_member_first()
            && self
                .cluster
                .driver()
                .membership()
                .is_some_and(|it| it.can_replace())
    }

    /// The nodes that the member `at` lists.
    pub(super) async fn list(&self, at: Node) -> Result<Vec<Node>, String> {
        let text = self.send(Request::List, at, at, 0).await?;
        let hosts = self.hosts().0.iter();
        let listed = hosts.filter(|host| mentions(&text, &host.id.to_string(), host.ip));
        let listed: Vec<Node> = listed.map(|host| Node(host.id.0)).collect();
        // Otherwise, empty output would confirm every removal.
        match listed.contains(&at) {
            true => Ok(listed),
            false => Err(format!(
                "the list of {at} has neither its own name nor its IP address"
            )),
        }
    }

    /// Sends a request about `member` to the member `at`, and returns the output.
    pub(super) async fn send(
        &self,
        request: Request,
        at: Node,
        member: Node,
        generation: u32,
    ) -> Result<String, String> {
        let title = match request {
            Request::List => format!("listing the members at {at}"),
            Request::Add => format!("adding {member} through {at}"),
            Request::Remove => format!("removing {member} through {at}"),
            Request::Replace(old, _) => format!("replacing {old} by {member} through {at}"),
        };
        let result = self.attempt(request, at, NodeId(member.0), generation).await;
        let result = result.map_err(|error| format!("{title} failed: {error}"));
        let seconds = self.clock.now_ns() as f64 / 1e9;
        let line = match &result {
            Ok(output) => format!("{seconds:.3} s: {title} succeeded: {}\n", output.trim_end()),
            Err(error) => format!("{seconds:.3} s: {error}\n"),
        };
        let path = self.cluster.directory().join(LOG);
        let log = OpenOptions::new().create(true).append(true).open(&path);
        if let Err(error) = log.and_then(|mut log| log.write_all(line.as_bytes())) {
            tracing::warn!("cannot write {}: {error}", path.display());
        }
        result
    }

    async fn attempt(
        &self,
        request: Request,
        at: Node,
        member: NodeId,
        generation: u32,
    ) -> Result<String, String> {
        let (spec, hosts) = (&self.spec, self.hosts());
        let explain = |error: SettingError| spec.explain(&error);
        if let Some(commands) = spec
            .member_commands(hosts, NodeId(at.0), member)
            .map_err(explain)?
        {
            return match (request, commands.add) {
                (Request::List, _) => self.execute(&commands.list, at).await,
                (Request::Add, Some(add)) => self.execute(&add, at).await,
                (Request::Add, None) => Ok(String::new()),
                (Request::Remove, _) => self.execute(&commands.remove, at).await,
                (Request::Replace(..), _) => unreachable!("`can_replace` is false with member commands"),
            };
        }
        let member = spec.member(hosts, member, generation).map_err(explain)?;
        let old = match request {
            Request::Replace(old, generation) => {
                Some(spec.member(hosts, NodeId(old.0), generation).map_err(explain)?)
            }
            _ => None,
        };
        let driver = self.cluster.driver().membership();
        let driver = driver.ok_or("the driver cannot change members")?;
        let at = self.cluster.addrs()[at.index()].endpoint(REQUEST_TIMEOUT);
        let response = timeout(2 * REQUEST_TIMEOUT, async {
            let changed = match (request, &old) {
                (Request::List, _) => return driver.list(at).await.map(|members| members.join(" ")),
                (Request::Remove, _) => driver.remove(at, &member).await,
                (_, Some(old)) => driver.replace(at, old, &member).await,
                (_, None) => driver.add(at, &member).await,
            };
            changed.map(|()| String::new())
        });
        let response = response.await.map_err(|_| "the request timed out")?;
        response.map_err(|error| error.to_string())
    }

    async fn execute(&self, task: &Task, at: Node) -> Result<String, String> {
        let directory = state_dir(NodeId(at.0));
        let output = tempfile::NamedTempFile::new_in(directory).map_err(|error| error.to_string())?;
        let logged = Logged {
            cluster: &self.cluster,
            dir: self.cluster.directory(),
            log: output.path(),
            limit: self.command_timeout,
        };
        logged
            .execute(task)
            .await
            .map_err(|failure| failure.to_string())??;
        let bytes = fs::read(output.path()).map_err(|error| error.to_string())?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_found_by_its_whole_name_or_address() {
        let is_found = |text| mentions(text, "n1", IpAddr::from([10, 77, 0, 1]));
        for text in ["rabbit@n1", "n1-2", "server.1=10.77.0.1:7001", "[\"n1\"]"] {
            assert!(is_found(text), "{text}");
        }
        for text in ["n10", "in1", "http://10.77.0.10:7001", "110.77.0.1", ""] {
            assert!(!is_found(text), "{text}");
        }
    }
}
