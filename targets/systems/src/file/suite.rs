//! The test commands of a system file.

use serde::{Deserialize, Serialize};
use splitbrain_drivers::settings::{Hosts, SettingError};

use super::{Process, SystemSpec, Task, is_default};

/// The option that lists the exempt groups whose nodes run clients, separated by commas.
pub(crate) const WORKLOAD_GROUPS: &str = "workload-groups";

/// A command that must succeed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct TestCommand {
    /// Its name in reports; by default, the command.
    #[serde(skip_serializing_if = "is_default")]
    pub name: String,
    /// The program and its arguments.
    pub command: Vec<String>,
    /// When it runs.
    pub when: Phase,
    /// As in [`Process`].
    #[serde(skip_serializing_if = "is_default")]
    pub group: Option<String>,
    /// As in [`Process`].
    #[serde(rename = "if", skip_serializing_if = "is_default")]
    pub condition: Option<String>,
    /// Whether it runs for each node instead of the first.
    #[serde(skip_serializing_if = "is_default")]
    pub each_node: bool,
    /// Whether it runs on the node instead of the clients' side.
    #[serde(skip_serializing_if = "is_default")]
    pub on_node: bool,
    /// Whether it is repeated until it succeeds.
    #[serde(skip_serializing_if = "is_default")]
    pub retry: bool,
}

/// When a test command runs, relative to the faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// Once, when the cluster is ready.
    Before,
    /// Repeatedly, for as long as the load.
    During,
    /// Once, when the cluster has recovered.
    #[default]
    After,
}

impl SystemSpec {
    fn declares_tests(&self) -> bool {
        !self.tests.is_empty()
            || !self.forbidden_logs.is_empty()
            || self.test_templates.is_some()
            || self.assertions
    }

    /// Whether a run watches for assertions, and runs test commands.
    #[must_use]
    pub fn has_suite(&self) -> bool {
        self.declares_tests() || self.setup_signal || self.has_containers()
    }

    /// Whether it is tested only by its test commands, assertions and logs, without clients or a history.
    #[must_use]
    pub fn is_driverless(&self) -> bool {
        self.client.is_none()
            && self.read_modes.is_empty()
            && self.as_maelstrom().is_none()
            && self.declares_tests()
    }

    /// The numbers of the exempt nodes that run clients, whose links are subject to network faults. `with_faults` nodes precede the
    /// exempt ones, and `chosen` are the options of the run.
    ///
    /// # Errors
    /// If the option that lists their groups names another.
    pub fn workload_nodes(
        &self,
        with_faults: u16,
        chosen: &[(String, String)],
    ) -> Result<Vec<u16>, SettingError> {
        let listed = self
            .options_with(chosen)
            .remove(WORKLOAD_GROUPS)
            .unwrap_or_default();
        let listed: Vec<&str> = listed
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty())
            .collect();
        let exempt = || self.groups.iter().filter(|group| !group.faults);
        if let Some(name) = listed
            .iter()
            .find(|name| exempt().all(|group| group.name != **name))
        {
            let message = format!("`{name}` is not exempt from faults; remove it from `{WORKLOAD_GROUPS}`");
            return Err(SettingError::at(&["options", WORKLOAD_GROUPS], message));
        }
        let groups = exempt().flat_map(|group| vec![group.name.as_str(); group.count.into()]);
        let nodes = (with_faults + 1..).zip(groups);
        Ok(nodes
            .filter(|(_, group)| listed.contains(group))
            .map(|(node, _)| node)
            .collect())
    }

    /// Gives a process to the nodes that have only an image.
    pub(super) fn add_implied_processes(&mut self) {
        if !self.has_containers() {
            return;
        }
        let own = self.groups.iter().filter(|group| !self.is_included(&group.name));
        let groups = Vec::from_iter(own.map(|group| Some(group.name.clone())));
        for group in [None].into_iter().chain(groups) {
            if !self.processes.iter().any(|process| process.group == group) {
                let command = if group.is_none() {
                    std::mem::take(&mut self.command)
                } else {
                    Vec::new()
                };
                self.processes.push(Process {
                    command,
                    group,
                    ..Process::default()
                });
            }
        }
    }

    /// Renders the test commands. `groups` has the group of each host.
    pub(super) fn test_tasks(
        &self,
        hosts: &Hosts,
        groups: &[Option<&str>],
    ) -> Result<Vec<(Phase, Task)>, SettingError> {
        let mut tasks = Vec::new();
        for (index, test) in self.tests.iter().enumerate() {
            let invalid = |message| Err(SettingError::at(&["test", &index.to_string()], message));
            if test.retry && test.when == Phase::During {
                return invalid("a command that runs during the faults is repeated anyway; remove `retry`");
            }
            if test.on_node && self.processes.is_empty() {
                return invalid("`on-node` needs supervised nodes; move `command` into a [[process]] table");
            }
            let before = tasks.len();
            for (host, _) in hosts
                .0
                .iter()
                .zip(groups)
                .filter(|(_, group)| **group == test.group.as_deref())
            {
                let renderer = self.renderer(host, "test", index);
                if !renderer.holds(test.condition.as_ref())? || tasks.len() > before && !test.each_node {
                    continue;
                }
                let mut task = renderer
                    .placed(test.on_node)
                    .task("command", &test.command, test.retry)?;
                task.name = match test.name.is_empty() {
                    true => format!("{:.80}", test.command.join(" ").replace('\n', " ")),
                    false => test.name.clone(),
                };
                tasks.push((test.when, task));
            }
            if tasks.len() == before {
                return invalid("the test selects no node, so it would never run; correct `group` or `if`");
            }
        }
        Ok(tasks)
    }
}
