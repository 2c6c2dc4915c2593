//! The `[[action]]` tables of a system file: administrative commands that are injected as faults.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{NodeId, Role};
use splitbrain_drivers::settings::{Hosts, SettingError};
use splitbrain_drivers::{Action, Driver};

use super::check::{check_plain_name, require};
use super::plan::node_fields;
use super::{SystemSpec, Task, is_default};

/// An administrative action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct FileAction {
    /// Its name, which is the variant of the fault `action`.
    pub name: String,
    /// The node whose variables the commands have: `leader`, `follower` or `any`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<String>,
    /// The program and its arguments.
    pub command: Vec<String>,
    /// The command that reverts it when the fault ends.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub undo: Vec<String>,
    /// Whether the commands run on the node instead of the clients' side.
    #[serde(default, skip_serializing_if = "is_default")]
    pub on_node: bool,
}

impl FileAction {
    fn role(&self) -> Option<Role> {
        [Role::Leader, Role::Follower]
            .into_iter()
            .find(|role| self.on.as_deref() == Some(role.name()))
    }
}

impl SystemSpec {
    pub(super) fn check_actions(&self, hosts: &Hosts, has_leader: bool) -> Result<(), SettingError> {
        for (index, action) in self.actions.iter().enumerate() {
            let position = index.to_string();
            let (name, on) = (["action", &position, "name"], ["action", &position, "on"]);
            check_plain_name(&action.name, &name)?;
            let is_free = action.name != "any"
                && self.actions[..index]
                    .iter()
                    .all(|other| other.name != action.name);
            require(is_free, &name, "this name is taken; choose another")?;
            let is_any = action.on.as_deref().is_none_or(|on| on == "any");
            require(
                is_any || action.role().is_some(),
                &on,
                "`on` must be \"leader\", \"follower\" or \"any\"",
            )?;
            require(
                is_any || has_leader,
                &on,
                "the leader is unknown; add a `status` with `leader` to [client], or remove `on`",
            )?;
            for host in hosts.with_clients() {
                self.action_tasks(hosts, &action.name, (host.id, host.id))?;
            }
        }
        Ok(())
    }

    /// The command of an action for a node and its leader, and then the one that reverts it. Empty if the file has no such action.
    ///
    /// # Errors
    /// If a template is invalid.
    pub fn action_tasks(
        &self,
        hosts: &Hosts,
        name: &str,
        (node, leader): (NodeId, NodeId),
    ) -> Result<Vec<Task>, SettingError> {
        let Some((index, action)) = self
            .actions
            .iter()
            .enumerate()
            .find(|(_, action)| action.name == name)
        else {
            return Ok(Vec::new());
        };
        let mut host = hosts.get(node).clone();
        host.variables.set("leader", &node_fields(hosts.get(leader)));
        let renderer = self.renderer(&host, "action", index).placed(action.on_node);
        let mut tasks = vec![renderer.task("command", &action.command, false)?];
        if !action.undo.is_empty() {
            tasks.push(renderer.task("undo", &action.undo, true)?);
        }
        Ok(tasks)
    }

    /// The actions of the file, and those of its driver that it does not replace.
    pub(super) fn all_actions(&'static self, driver: &dyn Driver) -> Vec<Action> {
        let own = self.actions.iter().map(|action| Action {
            name: &action.name,
            on: action.role(),
        });
        let is_kept = |action: &&Action| self.actions.iter().all(|own| own.name != action.name);
        own.chain(driver.actions().iter().filter(is_kept).copied())
            .collect()
    }
}
