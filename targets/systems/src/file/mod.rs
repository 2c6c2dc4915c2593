//! The format of a system file, which describes how to start and test a server.
//!
//! A file has either one `command` with [placeholders](PLACEHOLDERS), or `[[process]]` tables whose strings are templates. The
//! templates are rendered into a [`ClusterPlan`] for each run.

mod actions;
mod certificates;
mod check;
mod containers;
mod external;
mod group_plan;
mod groups;
pub mod known_bugs;
mod limits;
mod location;
mod maelstrom;
mod membership;
mod parse;
mod placeholders;
mod plan;
mod renderer;
mod server;
mod suite;
mod swarm;
pub(crate) mod system;
mod tables;
mod workload;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use splitbrain_drivers::settings::{Host, SettingError};

pub use actions::FileAction;
pub use certificates::Certificates;
pub use containers::{CONDITIONS, Container, ENGINE_SOCKETS, Volume};
pub(crate) use containers::{dependency_cycle, is_name};
use external::FileFault;
pub use external::{Address, FaultTasks, Injection, Placement};
pub use group_plan::{FORMED, GroupPlan};
pub use maelstrom::{LatencyDistribution, Maelstrom, Topology};
pub use membership::MemberCommands;
use membership::Membership;
pub use placeholders::PLACEHOLDERS;
pub(crate) use plan::Cluster;
pub use plan::{ClusterPlan, NodePlan, Site, Task, state_dir};
use server::{Requirement, Server};
pub(crate) use suite::WORKLOAD_GROUPS;
pub use suite::{Phase, TestCommand};
use swarm::Swarm;
pub use tables::{
    ConfigFile, FileClient, Group, HEALTH_CHECK, Install, NO_HEALTH_CHECK, Process, Protocol, ReadModeSpec,
    Ready, Setup, Strings, When,
};
use tables::{Precondition, Unsupported};
use workload::WorkloadProgram;
pub use workload::python_workload;

/// The content of a system file. docs/reference/system-file.md describes each key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct SystemSpec {
    /// Its name in reports: lowercase letters, digits and hyphens.
    pub name: String,
    /// What it is, in one line.
    #[serde(default)]
    pub summary: String,
    /// The command that runs one node in the foreground, word by word, with [placeholders](PLACEHOLDERS).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// A command that is run once, when all nodes listen, with [placeholders](Self::after_start_command) of its own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after_start: Vec<String>,
    /// A command that prints the system's version.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub version_command: Vec<String>,
    /// The protocol of the nodes, if there is no `[client]` table.
    #[serde(default, skip_serializing_if = "is_default")]
    pub protocol: Protocol,
    /// How a Maelstrom program is run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maelstrom: Option<Maelstrom>,
    /// Whether one of its nodes leads. Its driver must also be able to find out which.
    #[serde(default = "yes", skip_serializing_if = "is_yes")]
    pub leader: bool,
    /// Whether another node takes over when the leader fails. If it is absent, a run reports failovers but requires none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover: Option<bool>,
    /// How long a failover takes, such as `10s`. If it is absent, each run measures it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover_time: Option<String>,
    /// How long the cluster may take to start, such as `90s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_timeout: Option<String>,
    /// How long a healed cluster may refuse its clients before that is a finding, such as `30s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_time: Option<String>,
    /// Whether each node measures leases with its own monotonic clock, so that no offset or jump shortens them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub monotonic_leases: bool,
    /// The default of `--op-timeout`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub op_timeout: Option<String>,
    /// The default of `--nodes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<u16>,
    /// The highest default of `--rate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<u32>,
    /// The directory from which programs are looked up: that of the file, unless it is stated.
    #[serde(default, alias = "dir", skip_serializing_if = "is_default")]
    pub folder: PathBuf,
    /// The file itself, absolute. It is empty for a system of the catalog.
    #[serde(default, skip_serializing_if = "is_default")]
    pub file: PathBuf,
    /// In a stored copy, the original file. It has the values of the copy's references to secrets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secrets_from: Option<PathBuf>,
    /// Settings that `--option` changes, with their defaults.
    #[serde(default, skip_serializing_if = "is_default")]
    pub options: Strings,
    /// Whether clock faults use libfaketime instead of a virtual clock.
    #[serde(default)]
    pub libfaketime: bool,
    /// How it counts the versions that it reports: `all-keys`, `per-key` or `none`, the checker's names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub versions: Option<String>,
    /// The workloads that it serves, by this program's names or Maelstrom's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub workloads: Vec<String>,
    /// The packages to download.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub install: Option<Install>,
    /// The environment of all commands.
    #[serde(default, skip_serializing_if = "is_default")]
    pub env: Strings,
    /// Whether its processes must not see themselves as root.
    #[serde(default, skip_serializing_if = "is_default")]
    pub unprivileged: bool,
    /// The image that the nodes run.
    #[serde(default, skip_serializing_if = "is_default")]
    pub image: String,
    /// Whether `nodes` is the only possible number.
    #[serde(default, skip_serializing_if = "is_default")]
    pub fixed_size: bool,
    /// Regular expressions that no line of a node's output may match.
    #[serde(default, skip_serializing_if = "is_default")]
    pub forbidden_logs: Vec<String>,
    /// Regular expressions for the messages with which a node may exit.
    #[serde(default, skip_serializing_if = "is_default")]
    pub expected_exits: Vec<String>,
    /// Whether a node may exit in any way once it has read a corrupted file.
    #[serde(default, skip_serializing_if = "is_default")]
    pub exits_on_corruption: bool,
    /// Whether a node may never serve an operation that its peers serve.
    #[serde(default, skip_serializing_if = "is_default")]
    pub standbys: bool,
    /// Whether its programs report assertions through an Antithesis SDK. Images and test commands imply it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub assertions: bool,
    /// Whether the cluster is ready only once a program has sent Antithesis's setup signal.
    #[serde(default, skip_serializing_if = "is_default")]
    pub setup_signal: bool,
    /// The directory of Antithesis test templates: in the containers, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub test_templates: Option<String>,
    /// How long a run waits for a test command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub test_timeout: Option<String>,
    /// How nodes run their images.
    #[serde(rename = "container", default, skip_serializing_if = "Vec::is_empty")]
    pub containers: Vec<Container>,
    /// Commands that must succeed.
    #[serde(rename = "test", default, skip_serializing_if = "Vec::is_empty")]
    pub tests: Vec<TestCommand>,
    /// The groups without clients, including those of the systems that they run.
    #[serde(rename = "group", default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<Group>,
    /// The `[[group]]` tables as they were written, if they have keys that [`Group`] lacks.
    #[serde(rename = "group-tables", default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) group_tables: Vec<groups::GroupTable>,
    /// The processes of each node, in the order in which they start.
    #[serde(rename = "process", default, skip_serializing_if = "Vec::is_empty")]
    pub processes: Vec<Process>,
    /// Configuration files. A file writes them as `[[file]]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<ConfigFile>,
    /// Commands that run once.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub setup: Vec<Setup>,
    /// Administrative actions.
    #[serde(rename = "action", default, skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<FileAction>,
    /// The driver of its clients, if they do not use the JSON client protocol.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<FileClient>,
    /// The ways in which it serves reads.
    #[serde(rename = "read-mode", default)]
    pub read_modes: Vec<ReadModeSpec>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) era: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) clock_drift_option: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) observers: bool,
    /// Whether a term has at most one leader. By default, that is claimed if the driver reports election terms.
    #[serde(default, skip_serializing_if = "is_default")]
    pub election_safety: Option<bool>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) logs: Vec<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) clients: Option<u16>,
    /// Whether the workload `register` has no default rate.
    #[serde(default, skip_serializing_if = "is_default")]
    pub closed_loop: bool,
    /// Whether a failover is expected exactly if the other voters are a majority.
    #[serde(default, skip_serializing_if = "is_default")]
    pub majority: bool,
    /// Whether versions and status positions count one log, so that every write has its own and every node must catch up.
    #[serde(default, skip_serializing_if = "is_default")]
    pub exact_versions: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) ranges: BTreeMap<String, [u64; 2]>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) unsupported: Unsupported,
    #[serde(rename = "precondition", default, skip_serializing_if = "is_default")]
    pub(crate) preconditions: Vec<Precondition>,
    #[serde(rename = "limit", default, skip_serializing_if = "is_default")]
    pub(crate) limits: Vec<limits::Setting>,
    #[serde(rename = "known-bug", default, skip_serializing_if = "is_default")]
    pub(crate) known_bugs: Vec<known_bugs::KnownBug>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) server: Option<Server>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) requires: BTreeMap<String, Requirement>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) workload: Option<WorkloadProgram>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) addresses: Vec<Address>,
    #[serde(rename = "fault", default, skip_serializing_if = "is_default")]
    pub(crate) faults: Vec<FileFault>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) sessions: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) swarm: Swarm,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) membership: Option<Membership>,
    /// Whether it describes an implementation of [`System`](crate::System), which has no file.
    #[serde(skip)]
    is_of_code: bool,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn yes() -> bool {
    true
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde hands over a reference")]
fn is_yes(value: &bool) -> bool {
    *value
}

/// Why a system file is invalid.
#[derive(Debug, thiserror::Error)]
pub enum SystemFileError {
    /// It cannot be read.
    #[error("{0}")]
    Read(#[from] io::Error),
    /// It is invalid TOML, or has an unknown key or a value of the wrong type.
    #[error("{0}")]
    Parse(#[from] toml::de::Error),
    /// It contradicts itself.
    #[error("{0}")]
    Wrong(String),
}

impl SystemSpec {
    /// The description of a system that is written in Rust. Its versions are exact, and a majority of its nodes fails over.
    #[must_use]
    pub fn of_code(name: &str) -> Self {
        let keys = serde_json::json!({"name": name, "exact-versions": true, "majority": true});
        let spec = Self::deserialize(keys).expect("all other keys are optional");
        Self {
            is_of_code: true,
            ..spec
        }
    }

    /// Whether its nodes join and leave through their supervisors, one at a time, instead of by one request to the leader.
    #[must_use]
    pub fn supervises_members(&self) -> bool {
        self.membership.is_some()
    }

    /// Whether the command of a node may be a wrapper, whose server crashes unnoticed unless its descendants are watched.
    #[must_use]
    pub fn may_have_wrapper(&self) -> bool {
        (!self.command.is_empty() || !self.processes.is_empty()) && self.as_maelstrom().is_none()
    }

    /// Whether a file describes the system, its own or one of the catalog. Runs then store it, and advice can name its
    /// keys. For anything else, ask the [`TestedSystem`](crate::TestedSystem) for a property.
    #[must_use]
    pub fn has_file(&self) -> bool {
        !self.is_of_code
    }

    /// The description with these keys. It is not validated.
    pub(crate) fn from_json(keys: &serde_json::Map<String, Value>) -> Result<Self, String> {
        // Through TOML, so that the deserializer is compiled only once.
        let text = toml::to_string(keys).map_err(|_| "a key has no value; give it one, or remove it")?;
        location::deserialize(&text).map_err(|error| error.to_string().trim_end().replace('\n', " "))
    }

    /// The text of an equivalent file, which works from any directory.
    ///
    /// # Panics
    /// Never: all fields can be written as TOML.
    #[must_use]
    pub fn to_toml(&self) -> String {
        let mut written = self.clone();
        written.groups.retain(|_| self.group_tables.is_empty());
        let text = toml::to_string(&written).expect("all values came from TOML");
        // A file has one kind of table for a group. Those of an included system keep both keys.
        let is_header = |line: &str| line.starts_with("[[group-tables") || line.starts_with("[group-tables");
        let renamed = |line: &str| line.replacen("group-tables", "group", usize::from(is_header(line)));
        text.split_inclusive('\n').map(renamed).collect()
    }

    /// The file, unless the system is one of the catalog.
    #[must_use]
    pub fn path(&self) -> Option<&Path> {
        Some(self.file.as_path()).filter(|path| !path.as_os_str().is_empty())
    }

    /// The argument that selects this system: its file, or else its name.
    #[must_use]
    pub fn reference(&self) -> String {
        self.path()
            .map_or_else(|| self.name.clone(), |path| path.display().to_string())
    }

    /// Whether the file says where to find its server.
    #[must_use]
    pub fn has_server(&self) -> bool {
        self.server.is_some()
    }

    /// The versions of its server that can be downloaded.
    #[must_use]
    pub fn releases(&self) -> Vec<crate::Release> {
        self.server.as_ref().map(Server::releases).unwrap_or_default()
    }

    /// The directory in the cache for the packages of `install`, if it lists valid ones.
    #[must_use]
    pub fn package_directory(&self) -> Option<PathBuf> {
        let packages = self.install.as_ref()?.packages().ok()?.concat();
        let hash = Sha256::digest(packages.join("\n"));
        let first = packages
            .first()?
            .replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "-");
        let hash = u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]]);
        Some(crate::cache().join(format!("{first:.60}-{hash:08x}")))
    }

    /// Whether the file defines a workload with a program of its own.
    #[must_use]
    pub fn has_workload(&self) -> bool {
        self.workload.is_some()
    }

    /// Whether the file lists the addresses of a cluster that Splitbrain does not start.
    #[must_use]
    pub fn is_external(&self) -> bool {
        !self.addresses.is_empty()
    }

    /// The log files of a node. The last component of a path may contain a `*`.
    ///
    /// # Errors
    /// If a template is invalid.
    pub fn log_paths(&self, host: &Host) -> Result<Vec<PathBuf>, SettingError> {
        let render = |template: &str| {
            host.variables
                .render(template)
                .map_err(|error| SettingError::in_template(&["logs"], error))
        };
        let path = |template: &String| Ok(PathBuf::from(render("{{ data }}")?).join(render(template)?));
        self.logs.iter().map(path).collect()
    }

    /// Whether its driver takes the key `sessions`.
    #[must_use]
    pub fn can_have_sessions(&self) -> bool {
        let driver = self.client.as_ref().map(FileClient::driver);
        matches!(driver, None | Some("json-lines" | "command")) && self.as_maelstrom().is_none()
    }

    /// How it is run, if it is a Maelstrom program.
    #[must_use]
    pub fn as_maelstrom(&self) -> Option<Maelstrom> {
        (self.protocol == Protocol::Maelstrom).then(|| self.maelstrom.unwrap_or_default())
    }

    /// The number in the name of its first node.
    #[must_use]
    pub fn first_node(&self) -> u16 {
        self.maelstrom.map_or(1, |maelstrom| maelstrom.first_node)
    }

    /// The number of additional nodes that are subject to faults, or that are exempt from them.
    #[must_use]
    pub fn group_nodes(&self, faults: bool) -> u16 {
        let groups = self.groups.iter().filter(|group| group.faults == faults);
        groups.fold(0, |sum, group| sum.saturating_add(group.count))
    }

    /// Each command as it is written, with the key that has it.
    #[must_use]
    pub fn commands(&self) -> Vec<(&'static str, Vec<String>)> {
        let mut commands = vec![
            ("command", self.command.clone()),
            ("after-start", self.after_start.clone()),
            ("version-command", self.version_command.clone()),
        ];
        commands.extend(
            self.processes
                .iter()
                .map(|process| ("process", process.command.clone())),
        );
        commands.extend(self.setup.iter().map(|setup| ("setup", setup.command.clone())));
        let actions = self
            .actions
            .iter()
            .flat_map(|action| [&action.command, &action.undo]);
        commands.extend(actions.map(|words| ("action", words.clone())));
        commands.extend(self.tests.iter().map(|test| ("test", test.command.clone())));
        if let Some(FileClient(client)) = &self.client {
            let lists = [
                client.get("command"),
                client.get("status").and_then(|status| status.get("command")),
            ];
            for words in lists.into_iter().flatten().filter_map(Value::as_array) {
                commands.push((
                    "client",
                    words
                        .iter()
                        .filter_map(Value::as_str)
                        .map(str::to_owned)
                        .collect(),
                ));
            }
        }
        commands
    }

    /// The options with their values: those that were chosen, and the defaults of the others.
    fn options_with(&self, chosen: &[(String, String)]) -> BTreeMap<String, String> {
        let mut options = self.options.0.clone();
        options.extend(chosen.iter().cloned());
        options
    }

    /// Resolves a program. A path is relative to the file's directory, and a name is looked up in `PATH`.
    pub(crate) fn program(&self, name: &str) -> PathBuf {
        match name.contains('/') {
            true => self.folder.join(name),
            false => PathBuf::from(name),
        }
    }
}

#[cfg(test)]
mod tests;
