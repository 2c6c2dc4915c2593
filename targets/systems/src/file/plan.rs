//! The templates of a system file, rendered for one cluster.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use splitbrain_consensus::NodeId;
use splitbrain_drivers::settings::{Host, Hosts, SettingError, Settings, Table};
use splitbrain_drivers::template::Variables;
use splitbrain_drivers::{Configured, Driver};

use super::containers::resolve_dependencies;
use super::group_plan::{FOREIGN, Members, Rendered};
use super::membership::{ALL_NODES, set_generation};
use super::{Certificates, Container, Install, Phase, Placement, Ready, SystemSpec, When};

/// The variables that every template has. An option of such a name would be hidden.
const VARIABLES: [&str; 16] = [
    "node", "ip", "id", "index", "data", "tmp", "group", "count", "nodes", "peers", "groups", "options",
    "dir", "seed", "version", "prefix",
];

/// The variables that describe a node, each with its field in the lists of nodes.
const NODE_FIELDS: [(&str, &str); 5] = [
    ("node", "name"),
    ("ip", "ip"),
    ("id", "id"),
    ("index", "index"),
    ("data", "data"),
];

/// A node as an element of those lists, with `more` of its variables.
pub(super) fn node_fields(host: &Host, more: &[&str]) -> Value {
    let field = |(variable, field)| Some((field, host.variables.evaluate(variable).ok()??));
    NODE_FIELDS
        .into_iter()
        .chain(more.iter().map(|name| (*name, *name)))
        .filter_map(field)
        .collect()
}

/// The directory in which the harness and the supervisor of a node exchange its plan and its state. The sandbox has its own `/run`.
#[must_use]
pub fn state_dir(node: NodeId) -> PathBuf {
    Path::new("/run/nodes").join(node.to_string())
}

/// The cluster that a plan is made for.
#[derive(Clone, Copy)]
pub struct Site<'a> {
    /// The number of nodes with clients.
    pub nodes: u16,
    /// The options that were chosen.
    pub options: &'a [(String, String)],
    /// The seed of the run.
    pub seed: u64,
    /// The address of a node.
    pub ip: fn(NodeId) -> IpAddr,
    /// The data directory of a node.
    pub data: &'a dyn Fn(NodeId) -> PathBuf,
    /// The directory of the run.
    pub logs: &'a Path,
    /// The directory of the installed packages.
    pub prefix: Option<&'a Path>,
}

impl<'a> Site<'a> {
    /// A cluster that never starts, with which a file is checked.
    #[must_use]
    pub fn sample(nodes: u16, options: &'a [(String, String)], prefix: Option<&'a Path>) -> Self {
        Self {
            nodes,
            options,
            seed: 0,
            ip: |node| IpAddr::from([10, 77, 0, node.0 as u8]),
            data: &|node| Path::new("/data").join(node.to_string()),
            logs: Path::new("/"),
            prefix,
        }
    }
}

/// What a plan depends on besides its [`Site`].
#[derive(Clone, Copy)]
pub(crate) struct Cluster<'a> {
    /// How many of the nodes with clients, the last ones, are observers.
    pub(crate) observers: u16,
    /// How many spare nodes follow those of the site.
    pub(crate) spares: u16,
    /// Replaces that of the site.
    pub(crate) ip: &'a dyn Fn(NodeId) -> IpAddr,
    pub(crate) needs_secrets: bool,
    /// Set in a run on an existing cluster.
    pub(crate) placement: Option<&'a Placement>,
}

impl SystemSpec {
    /// Renders all templates. The last `observers` nodes of the site do not vote. The `spares` for membership changes are
    /// numbered after them.
    ///
    /// # Errors
    /// If one is invalid, a secret is missing, or the driver rejects its settings.
    pub fn plan(
        &self,
        driver: &'static dyn Driver,
        site: &Site<'_>,
        observers: u16,
        spares: u16,
    ) -> Result<ClusterPlan, SettingError> {
        let cluster = Cluster {
            observers,
            spares,
            ip: &site.ip,
            needs_secrets: true,
            placement: None,
        };
        self.render(driver, site, cluster)
    }

    /// The plan of a cluster that never starts. It needs no secrets.
    pub(super) fn sample(
        &self,
        driver: &'static dyn Driver,
        site: &Site<'_>,
    ) -> Result<ClusterPlan, SettingError> {
        let cluster = Cluster {
            observers: 0,
            spares: 0,
            ip: &site.ip,
            needs_secrets: false,
            placement: None,
        };
        self.render(driver, site, cluster)
    }
}

/// The rendered commands, files and driver of a cluster.
pub struct ClusterPlan {
    /// The nodes with clients, then those of groups, with the exempt ones last. Empty for a file in the short form.
    pub nodes: Vec<NodePlan>,
    /// The set-up commands that run when all processes are ready.
    pub after_start: Vec<Task>,
    /// The test commands.
    pub tests: Vec<(Phase, Task)>,
    /// The command that prints the version.
    pub version: Option<Task>,
    /// The driver.
    pub driver: Configured,
    /// The variables of each node, with which actions are rendered when they are injected.
    pub hosts: Hosts,
}

/// What the supervisor of one node does.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NodePlan {
    /// The node's name.
    pub name: String,
    /// The address.
    pub ip: IpAddr,
    /// The data directory, in which all commands run.
    pub data: PathBuf,
    /// The directory of the system file.
    pub dir: PathBuf,
    /// Whether the processes must not see themselves as root.
    pub unprivileged: bool,
    /// The path and the content of each file, and whether it is written only once.
    pub files: Vec<(PathBuf, String, bool)>,
    /// The commands that run before the first start.
    pub before_start: Vec<Task>,
    /// The processes.
    pub processes: Vec<Task>,
    /// The container in which all its commands run.
    pub container: Option<Container>,
    /// The directory of test templates in its container.
    pub test_templates: Option<String>,
    /// What its first start waits for: the index of another node, that node's name, and the condition.
    pub awaits: Vec<(usize, String, String)>,
}

/// A rendered command.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Task {
    /// Its name in messages.
    pub name: String,
    /// The program and its arguments.
    pub words: Vec<String>,
    /// Additions to the environment.
    pub env: Vec<(String, String)>,
    /// When it is ready.
    pub ready: Ready,
    /// Whether a process is restarted when it exits, or a set-up command when it fails.
    pub repeats: bool,
    /// Whether the process is ready only after it has exited with status 0.
    pub oneshot: bool,
    /// Whether an exit with status 0 completes the process, and is not a crash.
    pub may_exit: bool,
    /// The exit status of the process after an orderly shutdown.
    pub stop_status: u8,
    /// The number of the node that runs an action, a set-up command or a test command, unless the clients' side does.
    pub node: Option<u16>,
}

impl Task {
    /// The command that runs `words` in the task's environment.
    #[must_use]
    pub fn command_of(&self, words: &[String]) -> std::process::Command {
        let mut command = std::process::Command::new(&words[0]);
        command.args(&words[1..]).envs(self.env.iter().cloned());
        command
    }

    /// Builds the command that runs the task's `words` with its `env`.
    #[must_use]
    pub fn command(&self) -> std::process::Command {
        self.command_of(&self.words)
    }
}

impl Install {
    /// The conda and the pip specifications, with the version.
    ///
    /// # Errors
    /// If one is not a valid template, or could be mistaken for an option or another channel.
    pub fn packages(&self) -> Result<[Vec<String>; 2], SettingError> {
        let mut variables = Variables::default();
        variables.set("version", &self.version.as_str().into());
        let render = |key: &str, specs: &[String]| {
            let render = |spec: &String| {
                let spec = variables
                    .render(spec)
                    .map_err(|error| SettingError::in_template(&["install", key], error))?;
                match spec.starts_with(|c: char| c.is_ascii_alphanumeric()) && !spec.contains(['/', ':']) {
                    true => Ok(spec),
                    false => Err(SettingError::at(
                        &["install", key],
                        format!("`{spec}` is no package; write NAME=VERSION"),
                    )),
                }
            };
            specs.iter().map(render).collect::<Result<Vec<_>, _>>()
        };
        Ok([render("conda", &self.conda)?, render("pip", &self.pip)?])
    }
}

impl SystemSpec {
    pub(crate) fn render(
        &self,
        driver: &'static dyn Driver,
        site: &Site<'_>,
        cluster: Cluster<'_>,
    ) -> Result<ClusterPlan, SettingError> {
        let groups = self.members(site.nodes + cluster.spares);
        let Rendered {
            hosts,
            nodes,
            after_start,
            ..
        } = self.render_nodes(site, cluster, &groups)?;
        self.workload_nodes(0, site.options)?;
        let mut nodes = Vec::from_iter(nodes.into_values());
        resolve_dependencies(&mut nodes)?;
        let has_version = !self.processes.is_empty() && !self.version_command.is_empty();
        let renderer = self.top_level(&hosts.0[0]).placed(false);
        let version = has_version.then(|| renderer.task("version-command", &self.version_command, false));
        let version = version.transpose()?;
        let no_client = Map::new();
        let settings = Settings {
            table: Table::client(
                self.client.as_ref().map_or(&no_client, |client| &client.0),
                &hosts.0[0].variables,
            ),
            hosts: &hosts,
            has_leader: self.leader,
            read_modes: &self
                .read_modes
                .iter()
                .map(|mode| mode.name.clone())
                .collect::<Vec<_>>(),
            dir: if self.folder.is_absolute() {
                &self.folder
            } else {
                site.logs
            },
            logs: site.logs,
        };
        let mut programs = Vec::new();
        for host in hosts.with_clients() {
            let task = self.workload_task(host)?;
            programs.extend(task.map(|task| (task.words, task.env)));
        }
        let driver = match programs.is_empty() {
            true => Configured::new(driver, &settings)?,
            false => Configured::with_workload(driver, &settings, programs)?,
        };
        self.check_faults(&hosts)?;
        self.check_membership(&hosts, &driver)?;
        self.check_actions(&hosts, self.leader && driver.reports_leader())?;
        Ok(ClusterPlan {
            nodes,
            after_start,
            tests: self.test_tasks(&hosts, &groups)?,
            version,
            driver,
            hosts,
        })
    }

    /// The variables that are the same for all nodes, apart from the lists of nodes.
    fn common_variables(&self, site: &Site<'_>, cluster: Cluster<'_>) -> Result<Variables, SettingError> {
        let (mut variables, options) = (Variables::default(), self.options_with(site.options));
        for (name, value) in &options {
            let has_templates = !self.processes.is_empty() || self.is_external();
            if VARIABLES.contains(&name.as_str()) && has_templates {
                let message = format!("an option cannot be called {name}, which is a variable; rename it");
                return Err(SettingError::at(&["options", name], message));
            }
            variables.set(&name.replace(['-', '.'], "_"), &value.as_str().into());
        }
        for (name, value) in self.program_variables(site.options) {
            variables.set(name, &value);
        }
        if !cluster.needs_secrets {
            variables.allow_missing_secrets();
        }
        variables.set("options", &json!(options));
        variables.set("count", &site.nodes.into());
        variables.set("seed", &site.seed.into());
        variables.set("dir", &self.folder.to_string_lossy().into());
        if let (Some(install), Some(prefix)) = (&self.install, site.prefix) {
            variables.set("version", &install.version.as_str().into());
            variables.set("prefix", &prefix.to_string_lossy().into());
        }
        Ok(variables)
    }

    /// All nodes, given the group of each. An included system numbers only its own nodes in `id`.
    pub(super) fn hosts(
        &self,
        site: &Site<'_>,
        cluster: Cluster<'_>,
        groups: &Members<'_>,
    ) -> Result<Hosts, SettingError> {
        let ids = || (1..).map(NodeId).zip(groups.iter().copied());
        let mut members: BTreeMap<Option<&str>, Vec<Value>> = BTreeMap::new();
        let mut number: u16 = 0;
        for (id, group) in ids() {
            let members = members.entry(group).or_default();
            number += u16::from(group != Some(FOREIGN));
            let mut node = json!({
                "name": id.to_string(), "ip": (cluster.ip)(id).to_string(), "id": number, "index": members.len(),
                "data": (site.data)(id).to_string_lossy(),
            });
            if let Some(port) = group.and_then(|name| self.group_port(name)) {
                node["port"] = port.into();
            }
            members.push(node);
            if let (Some((host, port, _)), Some(node)) =
                (cluster.external(&self.addresses, id), members.last_mut())
            {
                (node["host"], node["port"]) = (host.into(), port.into());
            }
        }
        let mut common = self.common_variables(site, cluster)?;
        // A group may have no nodes.
        let empty = self.groups.iter().map(|group| (group.name.clone(), json!([])));
        let named = members
            .iter()
            .filter_map(|(group, nodes)| Some((group.filter(|it| *it != FOREIGN)?.to_owned(), json!(nodes))))
            .chain([(self.main_group().to_owned(), json!(members[&None]))]);
        common.set("groups", &empty.chain(named).collect::<Map<_, _>>().into());
        common.set("nodes", &json!(members[&None][..site.nodes.into()]));
        let has_membership = self.membership.is_some();
        if has_membership {
            common.set(ALL_NODES, &json!(members[&None]));
        }
        let is_spare = |id: u16| id > site.nodes && id <= site.nodes + cluster.spares;
        let path = std::env::var("PATH").unwrap_or_default();
        let path = site
            .prefix
            .map(|prefix| ("PATH".to_owned(), format!("{}/bin:{path}", prefix.display())));
        let env = [Vec::from_iter(path), self.download_env(site.options)].concat();
        let voters = self.observers.then(|| site.nodes - cluster.observers);
        let mut hosts = Vec::new();
        for (id, group) in ids() {
            let (own, mut peers): (Vec<&Value>, Vec<&Value>) = members[&group]
                .iter()
                .partition(|node| node["name"] == id.to_string());
            peers.retain(|peer| !peer["id"].as_u64().is_some_and(|id| is_spare(id as u16)));
            let mut variables = common.clone();
            for (name, field) in NODE_FIELDS {
                variables.set(name, &own[0][field]);
            }
            variables.set("peers", &json!(peers));
            if let Some(voters) = voters {
                // Spare nodes vote, and are never combined with observers.
                let voters = voters + cluster.spares;
                variables.set("voters", &voters.into());
                variables.set("observer", &(own[0]["id"].as_u64() > Some(voters.into())).into());
            }
            // An option of this name takes precedence.
            if !self.options.contains_key("certs") {
                variables.set("certs", &json!(Certificates::of(id)));
            }
            variables.set("group", &json!(group));
            variables.set("tmp", &state_dir(id).join("tmp").to_string_lossy().into());
            let mut host = Host {
                id,
                ip: (cluster.ip)(id),
                has_clients: group.is_none(),
                variables,
                env: env.clone(),
            };
            if has_membership {
                set_generation(&mut host, 0);
            }
            if is_spare(id.0) {
                host.set_spare();
            }
            if let Some((name, port, key_prefix)) = cluster.external(&self.addresses, id) {
                host.set_external(name, port, key_prefix);
                for (variable, value) in [
                    ("host", json!(name)),
                    ("port", json!(port)),
                    ("key_prefix", json!(key_prefix)),
                ] {
                    host.variables.set(variable, &value);
                }
            }
            host.env = self.top_level(&host).env(&self.env)?;
            hosts.push(host);
        }
        Ok(Hosts(hosts))
    }

    pub(super) fn node_plan(
        &self,
        host: &Host,
        group: Option<&str>,
        data: PathBuf,
        container: Option<Container>,
    ) -> Result<NodePlan, SettingError> {
        let (mut files, mut before_start, mut processes) = (Vec::new(), Vec::new(), Vec::new());
        for (index, file) in self.files.iter().enumerate() {
            let renderer = self.renderer(host, "files", index);
            if file.group.as_deref() == group && renderer.holds(file.condition.as_ref())? {
                let path = data.join(renderer.text(&["path"], &file.path)?);
                let is_within =
                    |rest: &Path| rest.components().all(|part| matches!(part, Component::Normal(_)));
                if path == data || !path.strip_prefix(&data).is_ok_and(is_within) {
                    let message = "the path must be within the data directory; give a relative one, such as server.conf";
                    return Err(SettingError::at(&renderer.path(&["path"]), message));
                }
                files.push((path, renderer.text(&["template"], &file.template)?, file.once));
            }
        }
        for (index, setup) in self
            .setup
            .iter()
            .enumerate()
            .filter(|(_, setup)| setup.when == When::BeforeStart)
        {
            let renderer = self.renderer(host, "setup", index);
            if setup.group.as_deref() == group && renderer.holds(setup.condition.as_ref())? {
                before_start.push(renderer.task("command", &setup.command, setup.retry)?);
            }
        }
        for (index, process) in self.processes.iter().enumerate() {
            let (renderer, ready) = (self.renderer(host, "process", index), &process.ready);
            if process.group.as_deref() != group || !renderer.holds(process.condition.as_ref())? {
                continue;
            }
            let mut task = match container.is_some() && process.command.is_empty() {
                true => Task::default(),
                false => renderer.task("command", &process.command, false)?,
            };
            (task.repeats, task.oneshot, task.may_exit) =
                (process.restart, process.oneshot, process.may_exit);
            task.stop_status = process.stop_status;
            let text = |key, text: &Option<String>| {
                text.as_ref()
                    .map(|text| renderer.text(&["ready", key], text))
                    .transpose()
            };
            task.ready = Ready {
                port: ready.port,
                get: text("get", &ready.get)?,
                log: text("log", &ready.log)?,
                command: match ready.command.is_empty() {
                    true => Vec::new(),
                    false => renderer.words(&["ready", "command"], &ready.command)?,
                },
            };
            task.env = renderer.env(&process.env)?;
            if !process.name.is_empty() {
                task.name.clone_from(&process.name);
            }
            processes.push(task);
        }
        if processes.is_empty() {
            return Err(SettingError::at(
                &["process"],
                format!("{} runs no process; correct the `if` conditions", host.id),
            ));
        }
        Ok(NodePlan {
            name: host.id.to_string(),
            ip: host.ip,
            data,
            dir: self.folder.clone(),
            unprivileged: self.unprivileged,
            files,
            before_start,
            processes,
            test_templates: self.test_templates.clone().filter(|_| container.is_some()),
            container,
            awaits: Vec::new(),
        })
    }
}
