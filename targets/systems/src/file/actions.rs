//! The `[[action]]` tables of a system file: administrative commands that are injected as faults.

use std::collections::BTreeSet;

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

/// The role that the key `on` of an action or a fault selects.
pub(super) fn role(on: Option<&str>) -> Option<Role> {
    [Role::Leader, Role::Follower]
        .into_iter()
        .find(|role| on == Some(role.name()))
}

/// Checks the keys `name` and `on` of each `[[table]]`.
pub(super) fn check_targets<'a>(
    table: &str,
    keys: impl Iterator<Item = (&'a str, Option<&'a str>)>,
    has_leader: bool,
) -> Result<(), SettingError> {
    let mut taken = BTreeSet::from(["any"]);
    for (index, (name, on)) in keys.enumerate() {
        let position = index.to_string();
        let path = |key| [table, &position, key];
        check_plain_name(name, &path("name"))?;
        require(
            taken.insert(name),
            &path("name"),
            "this name is taken; choose another",
        )?;
        if on.is_some_and(|on| on != "any") {
            let message = "`on` must be \"leader\", \"follower\" or \"any\"";
            require(role(on).is_some(), &path("on"), message)?;
            let message = "the leader is unknown; add a `status` with `leader` to [client], or remove `on`";
            require(has_leader, &path("on"), message)?;
        }
    }
    Ok(())
}

impl SystemSpec {
    pub(super) fn check_actions(&self, hosts: &Hosts, has_leader: bool) -> Result<(), SettingError> {
        let keys = self.actions.iter().map(|it| (&*it.name, it.on.as_deref()));
        check_targets("action", keys, has_leader)?;
        for action in &self.actions {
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
        host.variables.set("leader", &node_fields(hosts.get(leader), &[]));
        let renderer = self.renderer(&host, "action", index).placed(action.on_node);
        let mut tasks = vec![renderer.task("command", &action.command, false)?];
        if !action.undo.is_empty() {
            tasks.push(renderer.task("undo", &action.undo, true)?);
        }
        Ok(tasks)
    }

    /// The actions of the file, and those of its driver that it does not replace.
    pub(super) fn all_actions(&self, driver: &dyn Driver) -> Vec<Action> {
        let own = self.actions.iter().map(|action| Action {
            name: action.name.clone().into(),
            on: role(action.on.as_deref()),
        });
        let is_kept = |action: &&Action| self.actions.iter().all(|own| own.name != action.name);
        own.chain(driver.actions().iter().filter(is_kept).cloned())
            .collect()
    }
}
