//! Performing administrative actions, by the commands of a system file or through the driver.

use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use splitbrain_consensus::{NodeId, Role};
use splitbrain_nemesis::actions::{Actions, NodeControl, Response};
use splitbrain_nemesis::commands::FaultCommands;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::{FaultKind, Selector};
use splitbrain_reports::results::FaultRecord;
use splitbrain_systems::{System, Task};
use tokio::runtime::Handle;
use tokio::time::timeout;

use crate::cluster::command::Logged;
use crate::cluster::nodes::{Cluster, node_of};
use crate::cluster::view::View;

/// The time limit of an action, and again of reverting it.
pub(crate) const ACTION_TIMEOUT: Duration = Duration::from_secs(30);
/// The output of the commands, in the run's directory.
const LOG: &str = "actions.log";

/// Performs the actions of a run on its runtime.
pub(crate) struct Administrator {
    pub(crate) system: &'static dyn System,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) view: Arc<View>,
    pub(crate) runtime: Handle,
}

impl Administrator {
    fn leader_or(&self, node: Node) -> Node {
        self.view.latest_leader().unwrap_or(node)
    }

    /// The commands of an action; none if the driver performs it.
    fn tasks(&self, name: &str, node: Node) -> Result<Vec<Task>, String> {
        let Some((file, hosts)) = self.system.spec().zip(self.cluster.hosts()) else {
            return Ok(Vec::new());
        };
        let nodes = (NodeId(node.0), NodeId(self.leader_or(node).0));
        file.action_tasks(hosts, name, nodes)
            .map_err(|error| file.explain(&error))
    }

    fn spawn(&self, work: impl Future<Output = Response> + Send + 'static) -> Receiver<Response> {
        let (respond, response) = mpsc::channel();
        self.runtime.spawn(async move { respond.send(work.await) });
        response
    }

    fn execute(&self, task: Task) -> Receiver<Response> {
        let cluster = Arc::clone(&self.cluster);
        self.spawn(async move {
            let dir = cluster.directory();
            let logged = Logged {
                cluster: &cluster,
                dir,
                log: &dir.join(LOG),
                limit: ACTION_TIMEOUT,
            };
            let executed = logged
                .execute(&task)
                .await
                .map_err(|failure| failure.to_string())?;
            executed.map(|()| format!("`{}` exited with status 0", task.name))
        })
    }
}

impl Actions for Administrator {
    fn commands(&self) -> Option<&dyn FaultCommands> {
        self.cluster.deployment.fault_commands()
    }

    fn node_control(&self) -> Option<&dyn NodeControl> {
        Some(&*self.cluster)
    }

    fn targets(&self, name: &str) -> (Selector, Vec<Node>) {
        let action = self
            .system
            .properties()
            .actions
            .iter()
            .find(|action| action.name == name)
            .copied();
        let selector = match action.and_then(|action| action.on) {
            None => Selector::Any,
            Some(Role::Leader) => Selector::Leader,
            Some(_) => Selector::Follower,
        };
        let nodes = match self.cluster.with_clients() {
            // The system has no driver.
            [] => self.cluster.addrs().split_at(self.cluster.voters().len()).0,
            nodes => nodes,
        };
        (selector, nodes.iter().map(node_of).collect())
    }

    fn start(&self, name: &str, node: Node) -> Receiver<Response> {
        match self.tasks(name, node).map(|tasks| tasks.into_iter().next()) {
            Ok(Some(task)) => self.execute(task),
            Err(error) => self.spawn(async { Err(error) }),
            Ok(None) => {
                let endpoint = |node: Node| self.cluster.addrs()[node.index()].endpoint(ACTION_TIMEOUT);
                let (driver, name, at, leader) = (
                    self.cluster.driver(),
                    name.to_owned(),
                    endpoint(node),
                    endpoint(self.leader_or(node)),
                );
                self.spawn(async move {
                    let response = timeout(ACTION_TIMEOUT, driver.act(&name, at, leader)).await;
                    response
                        .map_err(|_| "the request timed out".to_owned())?
                        .map_err(|error| error.to_string())
                })
            }
        }
    }

    fn revert(&self, name: &str, node: Node) -> Option<Receiver<Response>> {
        match self.tasks(name, node) {
            Ok(tasks) => Some(self.execute(tasks.into_iter().nth(1)?)),
            Err(error) => Some(self.spawn(async { Err(error) })),
        }
    }
}

/// A note for each action that the system rejected.
pub(crate) fn rejections(faults: &[FaultRecord]) -> Vec<String> {
    let actions = || {
        faults
            .iter()
            .filter(|fault| fault.kind == FaultKind::Action.name())
    };
    let mut names: Vec<&String> = actions().map(|fault| &fault.variant).collect();
    names.sort_unstable();
    names.dedup();
    let note = |name: &String| {
        let attempts = || actions().filter(|fault| fault.variant == *name);
        let reasons: Vec<&str> = attempts().filter_map(|it| it.rejection.as_deref()).collect();
        let (last, rejected, all) = (reasons.last()?, reasons.len(), attempts().count());
        // A request also fails if its node crashes while performing it.
        let is_interrupted = |action: &FaultRecord| {
            let active = action.start_ns..action.stop_ns.unwrap_or(u64::MAX);
            let crashes = [FaultKind::Kill, FaultKind::Power, FaultKind::TornWrite].map(FaultKind::name);
            let interrupts = |it: &FaultRecord| {
                crashes.contains(&it.kind.as_str())
                    && active.contains(&it.start_ns)
                    && it.nodes.iter().any(|node| action.nodes.contains(node))
            };
            action.rejection.is_some() && faults.iter().any(interrupts)
        };
        let (outcome, untested) = match attempts().any(is_interrupted) {
            true => ("rejected or interrupted", ""),
            false if rejected == all => ("rejected", ", so it is untested"),
            false => ("rejected", ""),
        };
        Some(format!(
            "the action {name} was {outcome} in {rejected} of {all} attempts{untested}: {last}"
        ))
    };
    names.into_iter().filter_map(note).collect()
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn only_a_crash_of_its_node_interrupts_an_action() {
        let fault = |kind: &str, node: &str| {
            let json = serde_json::json!({
                "id": 0, "kind": kind, "variant": "x", "nodes": [node], "start_ns": 0, "proven": true, "evidence": [], "rejection": "no",
            });
            serde_json::from_value(json).unwrap()
        };
        for (kind, node, note) in [
            ("kill", "n1", "interrupted"),
            ("kill", "n2", "untested"),
            ("delay", "n1", "untested"),
        ] {
            let notes = rejections(&[fault("action", "n1"), fault(kind, node)]);
            assert!(notes[0].contains(note), "{notes:?}");
        }
    }
}
