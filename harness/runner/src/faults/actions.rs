//! Performing administrative actions, by the commands of a system file or through the driver.

use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use splitbrain_consensus::{NodeId, Role};
use splitbrain_nemesis::actions::{Actions, NodeControl, Response};
use splitbrain_nemesis::commands::FaultCommands;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::Selector;
use splitbrain_systems::Task;
use tokio::runtime::Handle;
use tokio::time::timeout;

use crate::cluster::command::Logged;
use crate::cluster::nodes::{Cluster, node_of};
use crate::cluster::view::View;
use splitbrain_systems::TestedSystem;

/// The time limit of an action, and again of reverting it.
pub(crate) const ACTION_TIMEOUT: Duration = Duration::from_secs(30);
/// The output of the commands, in the run's directory.
const LOG: &str = "actions.log";

/// Performs the actions of a run on its runtime.
pub(crate) struct Administrator {
    pub(crate) system: TestedSystem,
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
        let (file, Some(hosts)) = (self.system.spec(), self.cluster.hosts()) else {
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
            .find(|action| action.name == name);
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
                    self.cluster.driver().clone(),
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
