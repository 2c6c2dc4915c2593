//! Rendering the nodes of all groups, including those of the systems that a file includes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::json;
use splitbrain_consensus::NodeId;
use splitbrain_drivers::settings::{ALIASES, Host, Hosts, SettingError, Settings, Table};
use splitbrain_drivers::{Configured, DRIVERS, Driver};

use super::groups::GroupTable;
use super::{Cluster, Container, FileClient, NodePlan, Site, SystemSpec, Task, When};

/// The file that the harness creates in the state directories of a group's nodes when it has formed that group.
pub const FORMED: &str = "ready";

/// The group of each node of the cluster, as one file sees it. The nodes with clients have none.
pub(super) type Members<'a> = [Option<&'a str>];
/// The group of the nodes that belong to another file. No group can have this name.
pub(super) const FOREIGN: &str = "";

/// One group of a cluster.
pub struct GroupPlan {
    /// Its name.
    pub name: String,
    /// Its nodes.
    pub nodes: Vec<NodeId>,
    /// The names of their processes.
    pub processes: Vec<String>,
    /// The nodes that must be ready before the harness forms it. If there are none, it needs no forming of its own.
    pub awaited: Vec<NodeId>,
    /// The commands that form it, before its driver does.
    pub set_up: Vec<Task>,
    /// The commands of the file that includes it, which need a working system.
    pub after_forming: Vec<Task>,
    /// The log files of an included system.
    pub logs: Vec<(NodeId, PathBuf)>,
    /// Whether another node takes over when its leader fails.
    pub fails_over: bool,
    client: Option<Client>,
}

/// The settings of the driver of a group.
struct Client {
    table: FileClient,
    /// All nodes of the cluster. Only those of the group have clients.
    hosts: Hosts,
    has_leader: bool,
    read_modes: Vec<String>,
    dir: PathBuf,
}

impl GroupPlan {
    /// The name of its own driver, if it has one.
    #[must_use]
    pub fn driver(&self) -> Option<&str> {
        let name = self.client.as_ref()?.table.driver();
        Some(if name.is_empty() { "json-lines" } else { name })
    }

    /// Configures that driver, and returns it with whether it reports a leader. `logs` is the directory of the run.
    ///
    /// # Errors
    /// If it rejects its settings.
    pub fn configure(
        &self,
        driver: &'static dyn Driver,
        logs: &Path,
    ) -> Result<(Configured, bool), SettingError> {
        let client = self.client.as_ref();
        let client = client.ok_or_else(|| SettingError::at(&[], "the group has no driver; add `client`"))?;
        let settings = Settings {
            table: Table::client(&client.table.0, &client.hosts.get(self.nodes[0]).variables),
            hosts: &client.hosts,
            has_leader: client.has_leader,
            read_modes: &client.read_modes,
            dir: if client.dir.is_absolute() {
                &client.dir
            } else {
                logs
            },
            logs,
        };
        let driver = Configured::new(driver, &settings)?;
        let has_leader = client.has_leader && driver.reports_leader();
        Ok((driver, has_leader))
    }
}

/// What one file contributes to a cluster.
pub(super) struct Rendered {
    pub(super) hosts: Hosts,
    pub(super) nodes: BTreeMap<NodeId, NodePlan>,
    /// The set-up commands that no group runs earlier.
    pub(super) after_start: Vec<Task>,
    /// The first has the nodes with clients.
    pub(super) groups: Vec<GroupPlan>,
}

fn nodes_of(members: &Members<'_>, group: Option<&str>) -> Vec<NodeId> {
    let all = (1..).map(NodeId).zip(members);
    all.filter(|(_, it)| **it == group).map(|(id, _)| id).collect()
}

impl SystemSpec {
    /// Renders the groups of a cluster without observers or spare nodes. A cluster that never starts needs no secrets.
    ///
    /// # Errors
    /// If a template is invalid, or a secret is missing.
    pub fn group_plans(&self, site: &Site<'_>, needs_secrets: bool) -> Result<Vec<GroupPlan>, SettingError> {
        let cluster = Cluster {
            observers: 0,
            spares: 0,
            ip: &site.ip,
            needs_secrets,
            placement: None,
        };
        Ok(self
            .render_nodes(site, cluster, &self.members(site.nodes))?
            .groups)
    }

    /// The groups of a cluster with `count` nodes that have clients.
    pub(super) fn members(&self, count: u16) -> Vec<Option<&str>> {
        let groups = self.node_groups(count).into_iter().enumerate();
        let each = groups.flat_map(|(index, (name, nodes))| vec![(index > 0).then_some(name); nodes.len()]);
        each.collect()
    }

    /// The port at which the driver of a group connects.
    pub(super) fn group_port(&self, name: &str) -> Option<u64> {
        let table = self.group_table(name)?;
        let client = table
            .included
            .as_ref()
            .map_or(&table.client, |spec| &spec.client)
            .as_ref()?;
        let driver = || DRIVERS.iter().find(|it| it.name() == client.driver());
        match client.0.get("port") {
            Some(port) => port.as_u64(),
            None => Some(driver()?.port().into()),
        }
    }

    pub(super) fn render_nodes(
        &self,
        site: &Site<'_>,
        cluster: Cluster<'_>,
        members: &Members<'_>,
    ) -> Result<Rendered, SettingError> {
        let (mut hosts, mut nodes) = (self.hosts(site, cluster, members)?, BTreeMap::new());
        for (host, group) in hosts.0.iter_mut().zip(members) {
            if self.processes.is_empty() || group.is_some_and(|it| it == FOREIGN || self.is_included(it)) {
                continue;
            }
            self.log_paths(host)?;
            let container = self.container(host, *group)?;
            if let Some(Container {
                hostname, aliases, ..
            }) = &container
            {
                let names = [std::slice::from_ref(hostname), aliases].concat();
                host.variables.set(ALIASES, &json!(names));
            }
            nodes.insert(
                host.id,
                self.node_plan(host, *group, (site.data)(host.id), container)?,
            );
        }
        let names = Vec::from_iter(self.node_groups(0).into_iter().map(|(name, _)| name));
        let mut groups = vec![self.own_group(None, &hosts, members, &nodes)];
        for name in names[1..].iter().copied() {
            match self
                .group_table(name)
                .and_then(|table| Some((table, table.included.as_deref()?)))
            {
                Some((table, spec)) => {
                    let rendered = spec.render_included(table, (site, cluster), members, &hosts);
                    let mut rendered =
                        rendered.map_err(|problem| self.group_error(name, "system", problem))?;
                    self.add_dependencies(name, members, rendered.nodes.values_mut());
                    nodes.append(&mut rendered.nodes);
                    groups.append(&mut rendered.groups);
                }
                None if self.is_included(name) => {}
                None => groups.push(self.own_group(Some(name), &hosts, members, &nodes)),
            }
        }
        for (id, node) in &mut nodes {
            let name = members[usize::from(id.0) - 1].unwrap_or(names[0]);
            if !self.is_included(name) {
                self.add_dependencies(name, members, [node]);
            }
        }
        let mut after_start = Vec::new();
        for (name, task) in self.after_start_tasks(&hosts, members)? {
            let is_early = |group: &&mut GroupPlan| Some(&*group.name) == name && !group.awaited.is_empty();
            match groups.iter_mut().find(is_early) {
                Some(group) if self.is_included(&group.name) => group.after_forming.push(task),
                Some(group) => group.set_up.push(task),
                None => after_start.push(task),
            }
        }
        // A group of an included system may be awaited only by this file.
        for group in groups.iter_mut().skip(1) {
            if group.awaited.is_empty()
                && names
                    .iter()
                    .any(|it| self.dependencies(it).contains(&&*group.name))
            {
                group.awaited.clone_from(&group.nodes);
            }
        }
        Ok(Rendered {
            hosts,
            nodes,
            after_start,
            groups,
        })
    }

    /// The plan of a group whose processes this file describes.
    fn own_group(
        &self,
        name: Option<&str>,
        hosts: &Hosts,
        members: &Members<'_>,
        plans: &BTreeMap<NodeId, NodePlan>,
    ) -> GroupPlan {
        let nodes = nodes_of(members, name);
        let tasks = nodes
            .iter()
            .filter_map(|id| plans.get(id))
            .flat_map(|plan| &plan.processes);
        let mut processes = Vec::from_iter(tasks.filter(|it| !it.oneshot).map(|it| it.name.clone()));
        processes.sort_unstable();
        processes.dedup();
        let table = name.and_then(|name| self.group_table(name)?.client.clone());
        let client = table.filter(|_| !nodes.is_empty()).map(|table| {
            let mut hosts = hosts.clone();
            for host in &mut hosts.0 {
                host.has_clients = nodes.contains(&host.id);
            }
            Client {
                table,
                hosts,
                has_leader: true,
                read_modes: Vec::new(),
                dir: self.folder.clone(),
            }
        });
        let mut all = self.node_groups(0).into_iter();
        let is_needed =
            name.is_some_and(|name| all.any(|(other, _)| self.dependencies(other).contains(&name)));
        GroupPlan {
            name: name.unwrap_or(self.main_group()).to_owned(),
            awaited: if is_needed || client.is_some() {
                nodes.clone()
            } else {
                Vec::new()
            },
            fails_over: client.is_some() && nodes.len() >= 3,
            nodes,
            processes,
            set_up: Vec::new(),
            after_forming: Vec::new(),
            logs: Vec::new(),
            client,
        }
    }

    /// Makes these nodes wait for the groups on which `name` depends.
    fn add_dependencies<'a>(
        &self,
        name: &str,
        members: &Members<'_>,
        nodes: impl IntoIterator<Item = &'a mut NodePlan>,
    ) {
        let mut awaits = Vec::new();
        for needed in self.dependencies(name) {
            // The nodes with clients are formed last, so only their processes can be awaited.
            let (group, condition) = match needed == self.main_group() {
                true => (None, "healthy"),
                false => (Some(needed), FORMED),
            };
            let indexes = nodes_of(members, group)
                .into_iter()
                .map(|id| usize::from(id.0) - 1);
            awaits.extend(indexes.map(|index| (index, needed.to_owned(), condition.to_owned())));
        }
        for node in nodes {
            node.awaits.extend(awaits.iter().cloned());
        }
    }

    /// The commands that run when processes are ready, each with its group.
    fn after_start_tasks(
        &self,
        hosts: &Hosts,
        members: &Members<'_>,
    ) -> Result<Vec<(Option<&str>, Task)>, SettingError> {
        let mut tasks = Vec::new();
        for (index, setup) in self.setup.iter().enumerate() {
            let group = setup.group.as_deref();
            let selected = nodes_of(members, group).into_iter().map(|id| hosts.get(id));
            for host in selected.filter(|host| setup.when == When::AfterStart && !host.is_spare()) {
                let renderer = self.renderer(host, "setup", index);
                if renderer.holds(setup.condition.as_ref())? {
                    let task = renderer
                        .placed(setup.on_node)
                        .task("command", &setup.command, setup.retry)?;
                    tasks.push((group, task));
                    if !setup.each_node {
                        break;
                    }
                }
            }
        }
        Ok(tasks)
    }

    /// Renders this system as the group of `table` in another file, which has these `members` and `hosts`.
    fn render_included(
        &self,
        table: &GroupTable,
        (site, cluster): (&Site<'_>, Cluster<'_>),
        members: &Members<'_>,
        hosts: &Hosts,
    ) -> Result<Rendered, String> {
        let nodes = nodes_of(members, Some(&table.name));
        let options = self.included_options(table, hosts.get(nodes[0]))?;
        let inner_name = |outer: &str| {
            let group = self.groups.iter().find(|it| table.outer_name(&it.name) == outer);
            group.map(|it| it.name.as_str())
        };
        let members = Vec::from_iter(members.iter().map(|group| match group {
            Some(name) if *name == table.name => None,
            other => Some(other.and_then(inner_name).unwrap_or(FOREIGN)),
        }));
        if table.observers > 0 && !self.observers {
            return Err(format!("{} has no observers; omit `observers`", self.name));
        }
        let voters = nodes.len() - usize::from(table.observers);
        let cluster = Cluster {
            observers: table.observers,
            ..cluster
        };
        if self.fixed_size && voters != usize::from(self.default_nodes()) {
            return Err(format!(
                "{} has exactly {} nodes; omit `count`",
                self.name,
                self.default_nodes()
            ));
        }
        let prefix = self.package_directory();
        let site = Site {
            nodes: nodes.len() as u16,
            options: &options,
            prefix: prefix.as_deref(),
            ..*site
        };
        let explain = |error| self.explain(&error);
        let mut rendered = self.render_nodes(&site, cluster, &members).map_err(explain)?;
        if cluster.needs_secrets {
            self.check_preconditions(rendered.hosts.get(nodes[0]))?;
        }
        for group in &mut rendered.groups {
            for id in group.nodes.iter().filter(|_| !self.is_included(&group.name)) {
                let paths = self.log_paths(rendered.hosts.get(*id)).map_err(explain)?;
                group.logs.extend(paths.into_iter().map(|path| (*id, path)));
            }
            group.name = table.outer_name(&group.name);
        }
        let main = &mut rendered.groups[0];
        main.name.clone_from(&table.name);
        main.awaited = rendered.nodes.keys().copied().collect();
        main.set_up = std::mem::take(&mut rendered.after_start);
        main.fails_over = self.failover == Some(true) && voters >= 2 || self.majority && voters >= 3;
        main.client = (!self.is_driverless()).then(|| Client {
            table: self.client.clone().unwrap_or(FileClient(serde_json::Map::new())),
            hosts: rendered.hosts.clone(),
            has_leader: self.leader,
            read_modes: self.read_modes.iter().map(|mode| mode.name.clone()).collect(),
            dir: self.folder.clone(),
        });
        Ok(rendered)
    }

    /// The options that `table` gives this system. They are templates of the including file.
    fn included_options(&self, table: &GroupTable, host: &Host) -> Result<Vec<(String, String)>, String> {
        let render = |(name, template): (&String, &String)| {
            let value = host.variables.render(template).map_err(|error| error.message)?;
            self.check_option(name, &value).map(|()| (name.clone(), value))
        };
        table.options.iter().map(render).collect()
    }
}
