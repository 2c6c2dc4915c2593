//! The `[[group]]` tables: the tiers of a system, their start order, and the existing systems that they include.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use splitbrain_consensus::NodeId;
use splitbrain_drivers::settings::SettingError;

use super::check::{check_group_name, require};
use super::{FileClient, Group, Strings, SystemSpec, dependency_cycle, is_default, is_yes, yes};
use crate::catalog::{CATALOG, catalog_spec};

type Checked = Result<(), SettingError>;

/// The name of the nodes with clients if the file gives none, and the one if another group has that name.
const DEFAULT_NAMES: [&str; 2] = ["app", "main"];

/// One `[[group]]`. [`Group`] has its name, its size and whether it is subject to faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct GroupTable {
    pub(super) name: String,
    #[serde(default, skip_serializing_if = "is_default")]
    count: Option<u16>,
    /// The number of additional nodes that are observers of its system.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) observers: u16,
    #[serde(default = "yes", skip_serializing_if = "is_yes")]
    faults: bool,
    /// Whether it describes the nodes with clients.
    #[serde(default, skip_serializing_if = "is_default")]
    clients: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    depends_on: Option<Vec<String>>,
    /// The driver that forms the group and reports its roles.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) client: Option<FileClient>,
    /// The system that its nodes run: one of the catalog, or a file.
    #[serde(default, skip_serializing_if = "is_default")]
    system: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) options: Strings,
    /// That system as it was when the file was read, so that a stored copy needs no other file.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) included: Option<Box<SystemSpec>>,
}

impl GroupTable {
    fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            count: None,
            observers: 0,
            faults: true,
            clients: false,
            depends_on: None,
            client: None,
            system: None,
            options: Strings::default(),
            included: None,
        }
    }

    /// The name that a group of the included system has in this file.
    pub(super) fn outer_name(&self, inner: &str) -> String {
        format!("{}-{inner}", self.name)
    }

    /// The group, followed by those of its system.
    fn groups(&self) -> Option<Vec<Group>> {
        let included = self.included.as_deref();
        let own = Group {
            name: self.name.clone(),
            count: (self.count.or(included.map(SystemSpec::default_nodes))?).saturating_add(self.observers),
            faults: self.faults,
        };
        let inner = included.into_iter().flat_map(|it| &it.groups).map(|group| Group {
            name: self.outer_name(&group.name),
            count: group.count,
            faults: self.faults && group.faults,
        });
        Some([own].into_iter().chain(inner).collect())
    }
}

impl SystemSpec {
    /// The name of the group whose nodes have the clients.
    #[must_use]
    pub fn main_group(&self) -> &str {
        match self.group_tables.iter().find(|table| table.clients) {
            Some(table) => &table.name,
            None => DEFAULT_NAMES[usize::from(self.groups.iter().any(|it| it.name == DEFAULT_NAMES[0]))],
        }
    }

    /// Adds a group of a compose file. A table of this name may exist already, with its driver.
    pub(crate) fn add_group(&mut self, name: &str, count: u16, faults: bool) {
        let index = self.group_tables.iter().position(|table| table.name == name);
        let table = index.map_or_else(|| GroupTable::new(name), |index| self.group_tables.remove(index));
        self.group_tables.push(GroupTable {
            count: Some(count),
            faults,
            ..table
        });
    }

    pub(crate) fn name_main_group(&mut self, name: &str) {
        self.group_tables.push(GroupTable {
            clients: true,
            ..GroupTable::new(name)
        });
    }

    /// Each group with its nodes, in their order. The first has the `count` nodes with clients, and the exempt ones are last.
    #[must_use]
    pub fn node_groups(&self, count: u16) -> Vec<(&str, Vec<NodeId>)> {
        let others = [true, false]
            .into_iter()
            .flat_map(|faults| self.groups.iter().filter(move |group| group.faults == faults));
        let sizes = [(self.main_group(), count)]
            .into_iter()
            .chain(others.map(|group| (group.name.as_str(), group.count)));
        let mut ids = (1..).map(NodeId);
        let with_nodes = |(name, size): (_, u16)| (name, ids.by_ref().take(size.into()).collect());
        sizes.map(with_nodes).collect()
    }

    /// The existing systems that its groups run, directly or through another one.
    #[must_use]
    pub fn included(&self) -> Vec<&Self> {
        let direct = self
            .group_tables
            .iter()
            .filter_map(|table| table.included.as_deref());
        direct
            .flat_map(|spec| [spec].into_iter().chain(spec.included()))
            .collect()
    }

    pub(super) fn group_table(&self, name: &str) -> Option<&GroupTable> {
        self.group_tables.iter().find(|table| table.name == name)
    }

    /// Whether an included system provides the processes of this group.
    pub(super) fn is_included(&self, name: &str) -> bool {
        let including = self.group_tables.iter().filter(|table| table.included.is_some());
        let mut groups = including.filter_map(GroupTable::groups).flatten();
        groups.any(|group| group.name == name)
    }

    /// The groups that must be ready before this one starts. By default, the nodes with clients wait for included systems.
    pub(super) fn dependencies(&self, name: &str) -> Vec<&str> {
        match self.group_table(name).and_then(|table| table.depends_on.as_ref()) {
            Some(names) => names.iter().map(String::as_str).collect(),
            None if name == self.main_group() => {
                let including = self.group_tables.iter().filter(|table| table.included.is_some());
                including.map(|table| table.name.as_str()).collect()
            }
            None => Vec::new(),
        }
    }

    /// An error in a key of the table of this group.
    pub(super) fn group_error(&self, name: &str, key: &str, message: impl Into<String>) -> SettingError {
        let in_tables = self.group_tables.iter().position(|table| table.name == name);
        let index = in_tables.or_else(|| self.groups.iter().position(|group| group.name == name));
        SettingError::at(&["group", &index.unwrap_or_default().to_string(), key], message)
    }

    /// Reads the systems that the groups include. Paths are relative to `dir`, and `parents` are the files that are being read.
    pub(super) fn include_systems(&mut self, dir: &Path, parents: &[PathBuf]) -> Checked {
        for index in 0..self.group_tables.len() {
            let table = &self.group_tables[index];
            let Some(system) = table.system.as_ref().filter(|_| table.included.is_none()) else {
                continue;
            };
            let included = Self::read_included(system, dir, parents);
            let included = included.map_err(|problem| self.group_error(&table.name, "system", problem))?;
            let (name, options, has_faults) = (table.name.clone(), table.options.clone(), table.faults);
            self.inherit_limits(&included, &name, &options);
            self.expected_exits
                .extend(included.expected_exits.iter().cloned());
            self.start_timeout = self.start_timeout.take().or(included.start_timeout.clone());
            let disks = included.unsupported.disks.as_ref().filter(|_| has_faults);
            let disks = disks.map(|reason| format!("in {name}, {reason}"));
            self.unsupported.disks = self.unsupported.disks.take().or(disks);
            self.group_tables[index].included = Some(Box::new(included));
        }
        Ok(())
    }

    fn read_included(system: &str, dir: &Path, parents: &[PathBuf]) -> Result<Self, String> {
        let is_file = system.contains('/') || Path::new(system).extension().is_some_and(|it| it == "toml");
        let spec = match is_file {
            true => Self::read_within(&dir.join(system), parents),
            false => catalog_spec(system).ok_or_else(|| {
                let names = Vec::from_iter(CATALOG.iter().map(|(name, _)| *name));
                format!(
                    "the catalog has no system `{system}`; give a .toml file, or one of {}",
                    names.join(", ")
                )
            })?,
        };
        let spec = spec.map_err(|error| format!("cannot include {system}: {error}"))?;
        match spec.processes.is_empty() || spec.has_containers() {
            true => Err(format!(
                "cannot include {system}, which needs [[process]] tables without an image; describe the group in this file"
            )),
            false => Ok(spec),
        }
    }

    /// Derives the groups from the tables of a file that was just read, and applies that of the nodes with clients.
    pub(super) fn normalize_groups(&mut self) -> Checked {
        let is_new = self.groups.is_empty();
        for table in self.group_tables.clone() {
            self.check_table(&table)?;
            if table.clients {
                self.nodes = table.count.or(self.nodes);
            } else if is_new {
                let message = "the group has no size; add `count`";
                let groups = table
                    .groups()
                    .ok_or_else(|| self.group_error(&table.name, "name", message))?;
                self.groups.extend(groups);
            }
        }
        let main = self.main_group().to_owned();
        self.unname_group(&main);
        // Tables that add nothing to their groups are not stored.
        let is_plain = |table: &GroupTable| {
            let plain = GroupTable {
                count: table.count,
                faults: table.faults,
                ..GroupTable::new(&table.name)
            };
            *table == plain
        };
        if self.group_tables.iter().all(is_plain) {
            self.group_tables.clear();
        }
        Ok(())
    }

    /// Removes the name of the nodes with clients from other tables, where they are the default.
    fn unname_group(&mut self, name: &str) {
        let groups = (self.processes.iter_mut().map(|it| &mut it.group))
            .chain(self.files.iter_mut().map(|it| &mut it.group))
            .chain(self.setup.iter_mut().map(|it| &mut it.group))
            .chain(self.containers.iter_mut().map(|it| &mut it.group))
            .chain(self.tests.iter_mut().map(|it| &mut it.group));
        for group in groups {
            group.take_if(|it| it == name);
        }
    }

    fn check_table(&self, table: &GroupTable) -> Checked {
        let is_main = table.clients;
        for (is_wrong, key, message) in [
            (
                is_main && self.main_group() != table.name,
                "clients",
                "only one group can have the clients; remove this key",
            ),
            (
                is_main
                    && table
                        .count
                        .zip(self.nodes)
                        .is_some_and(|(count, nodes)| count != nodes),
                "count",
                "`nodes` also sets the size of this group; remove one of them",
            ),
            (
                is_main && (table.system.is_some() || table.client.is_some() || !table.faults),
                "clients",
                "the top-level keys describe the nodes with clients; remove `system`, `client` and `faults`",
            ),
            (
                table.system.is_some() && table.client.is_some(),
                "client",
                "the included system has its own driver; remove `client`",
            ),
            (
                table.system.is_none() && !table.options.is_empty(),
                "options",
                "these are the options of an included system; add `system`, or move them to [options]",
            ),
            (
                table.system.is_none() && table.observers > 0,
                "observers",
                "only an included system has observers; add `system`, or raise `count` instead",
            ),
            (
                table.system.is_some() && table.count == Some(0),
                "count",
                "an included system needs a node; give at least 1",
            ),
        ] {
            if is_wrong {
                return Err(self.group_error(&table.name, key, message));
            }
        }
        Ok(())
    }

    /// Checks the names of the groups, what they run, and their start order.
    pub(super) fn check_groups(&self) -> Checked {
        let names = Vec::from_iter(self.node_groups(0).into_iter().map(|(name, _)| name));
        let mut graph = Vec::new();
        for (index, name) in names.iter().copied().enumerate() {
            let invalid = |key, message: String| self.group_error(name, key, message);
            check_group_name(name).map_err(|error| invalid("name", error.message))?;
            let has_process = self.processes.iter().any(|it| it.group.as_deref() == Some(name));
            let problem = match (has_process, self.is_included(name)) {
                _ if index == 0 => None,
                _ if names[..index].contains(&name) => Some("two groups have this name; rename one"),
                (false, false) => {
                    Some("the group runs nothing; add `system`, or a [[process]] with this `group`")
                }
                _ => None,
            };
            problem.map_or(Ok(()), |problem| Err(invalid("name", problem.to_owned())))?;
            let position = |needed: &str| {
                let message = format!("no group is called `{needed}`; use one of {}", names.join(", "));
                names
                    .iter()
                    .position(|it| *it == needed)
                    .ok_or_else(|| invalid("depends-on", message))
            };
            let needs: Result<Vec<usize>, _> = self.dependencies(name).into_iter().map(position).collect();
            graph.push((name, needs?));
        }
        dependency_cycle(&graph).map_or(Ok(()), |cycle| Err(SettingError::at(&["group"], cycle)))?;
        self.check_group_keys(&names)
    }

    /// Checks the key `group` of the other tables.
    fn check_group_keys(&self, names: &[&str]) -> Checked {
        let keys: [(_, Vec<&Option<String>>); 4] = [
            ("process", self.processes.iter().map(|it| &it.group).collect()),
            ("files", self.files.iter().map(|it| &it.group).collect()),
            ("setup", self.setup.iter().map(|it| &it.group).collect()),
            ("container", self.containers.iter().map(|it| &it.group).collect()),
        ];
        for (key, groups) in keys {
            for (index, name) in groups.into_iter().enumerate() {
                let (Some(name), path) = (name, [key, &index.to_string(), "group"]) else {
                    continue;
                };
                let others = String::from_iter(names[1..].iter().map(|name| format!(", or use {name}")));
                let message =
                    format!("no group has this name; add a [[group]] with this `name` and a `count`{others}");
                require(names[1..].contains(&name.as_str()), &path, &message)?;
                let is_after_start = key == "setup" && self.setup[index].when == super::When::AfterStart;
                let message = "an included system provides everything on its nodes; use another group";
                require(is_after_start || !self.is_included(name), &path, message)?;
            }
        }
        Ok(())
    }
}
