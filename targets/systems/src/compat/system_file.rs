//! [`SystemFile`]: the keys of a [`SystemSpec`] that release 6a9949f had.

use std::mem::take;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::NodeId;
use splitbrain_drivers::Driver;
use splitbrain_drivers::settings::{Hosts, SettingError};

use super::{Definition, delegate};
use crate::compose::Project;
use crate::{
    ConfigFile, Container, FileAction, FileClient, Group, Install, Maelstrom, NodeAddrs, Plan, Process,
    Protocol, ReadModeSpec, Setup, Site, Strings, System, SystemFileError, SystemSpec, Task, TestCommand,
    catalog_spec,
};

macro_rules! system_file {
    ($($key:ident: $type:ty,)*) => {
        /// The keys of a [`SystemSpec`] that release 6a9949f had. New code should use that type.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(from = "SystemSpec", into = "SystemSpec")]
        pub struct SystemFile {
            $(
                #[doc = concat!("See [`SystemSpec::", stringify!($key), "`](SystemSpec#structfield.", stringify!($key), ").")]
                pub $key: $type,
            )*
            /// The ways in which it serves reads.
            pub read_modes: Vec<FileReadMode>,
        }

        impl SystemFile {
            /// Moves these keys out of `spec`.
            pub(super) fn take_from(spec: &mut SystemSpec) -> Self {
                Self {
                    $($key: take(&mut spec.$key),)*
                    read_modes: spec.read_modes.iter_mut().map(FileReadMode::take_from).collect(),
                }
            }

            /// Moves these keys into `spec`.
            pub(super) fn put_into(self, spec: &mut SystemSpec) {
                $(spec.$key = self.$key;)*
                spec.read_modes.resize_with(self.read_modes.len(), ReadModeSpec::default);
                for (to, from) in spec.read_modes.iter_mut().zip(self.read_modes) {
                    (to.name, to.claim, to.how) = (from.name, from.claim, from.how);
                }
            }
        }
    };
}

system_file! {
    name: String,
    summary: String,
    command: Vec<String>,
    after_start: Vec<String>,
    version_command: Vec<String>,
    protocol: Protocol,
    maelstrom: Option<Maelstrom>,
    leader: bool,
    failover: Option<bool>,
    failover_time: Option<String>,
    start_timeout: Option<String>,
    op_timeout: Option<String>,
    nodes: Option<u16>,
    rate: Option<u32>,
    folder: PathBuf,
    file: PathBuf,
    options: Strings,
    libfaketime: bool,
    versions: Option<String>,
    workloads: Vec<String>,
    install: Option<Install>,
    env: Strings,
    unprivileged: bool,
    image: String,
    fixed_size: bool,
    forbidden_logs: Vec<String>,
    assertions: bool,
    setup_signal: bool,
    test_templates: Option<String>,
    test_timeout: Option<String>,
    containers: Vec<Container>,
    tests: Vec<TestCommand>,
    groups: Vec<Group>,
    processes: Vec<Process>,
    files: Vec<ConfigFile>,
    setup: Vec<Setup>,
    actions: Vec<FileAction>,
    client: Option<FileClient>,
}

/// The keys of a [`ReadModeSpec`] that release 6a9949f had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FileReadMode {
    /// See [`ReadModeSpec::name`].
    pub name: String,
    /// See [`ReadModeSpec::claim`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    /// See [`ReadModeSpec::how`].
    #[serde(default)]
    pub how: String,
}

impl FileReadMode {
    fn take_from(mode: &mut ReadModeSpec) -> Self {
        Self {
            name: take(&mut mode.name),
            claim: mode.claim.take(),
            how: take(&mut mode.how),
        }
    }
}

impl From<SystemSpec> for SystemFile {
    fn from(mut spec: SystemSpec) -> Self {
        Self::take_from(&mut spec)
    }
}

impl From<SystemFile> for SystemSpec {
    fn from(file: SystemFile) -> Self {
        Definition::from(file).into()
    }
}

impl SystemFile {
    fn to_spec(&self) -> SystemSpec {
        self.clone().into()
    }

    /// See [`SystemSpec::read`].
    pub fn read(path: &Path) -> Result<Self, SystemFileError> {
        SystemSpec::read(path).map(Self::from)
    }

    /// See [`SystemSpec::parse`].
    pub fn parse(text: &str) -> Result<Self, SystemFileError> {
        SystemSpec::parse(text).map(Self::from)
    }

    /// See [`SystemSpec::path`].
    pub fn path(&self) -> Option<&Path> {
        Some(self.file.as_path()).filter(|path| !path.as_os_str().is_empty())
    }

    /// See [`SystemSpec::plan`].
    pub fn plan(&self, driver: &'static dyn Driver, site: &Site<'_>) -> Result<Plan, SettingError> {
        self.to_spec().plan(driver, site, 0, 0)
    }

    delegate! { to_spec:
        fn action_tasks(hosts: &Hosts, name: &str, nodes: (NodeId, NodeId)) -> Result<Vec<Task>, SettingError>;
        fn after_start_command(nodes: &[NodeAddrs], seed: u64, options: &[(String, String)]) -> Option<Command>;
        fn as_maelstrom() -> Option<Maelstrom>;
        fn commands() -> Vec<(&'static str, Vec<String>)>;
        fn default_nodes() -> u16;
        fn default_rate() -> Option<f64>;
        fn explain(error: &SettingError) -> String;
        fn first_node() -> u16;
        fn group_nodes(faults: bool) -> u16;
        fn has_containers() -> bool;
        fn has_suite() -> bool;
        fn is_driverless() -> bool;
        fn named_paths(chosen: &[(String, String)]) -> Vec<PathBuf>;
        fn reference() -> String;
        fn to_toml() -> String;
        fn workload_nodes(with_faults: u16, chosen: &[(String, String)]) -> Result<Vec<u16>, SettingError>;
    }
}

impl Project {
    /// See [`Project::spec`].
    pub fn system(
        &mut self,
        has_directory: &dyn Fn(&str, &str, &str) -> Option<bool>,
    ) -> Result<SystemFile, String> {
        self.spec(has_directory).map(SystemFile::from)
    }
}

/// See [`SystemSpec::register`].
pub fn register(
    given: &SystemFile,
    driver: &'static dyn Driver,
    prefix: Option<&Path>,
) -> Result<&'static dyn System, SettingError> {
    given.to_spec().register(driver, prefix)
}

/// See [`catalog_spec`].
pub fn catalog_file(name: &str) -> Option<Result<SystemFile, SystemFileError>> {
    Some(catalog_spec(name)?.map(SystemFile::from))
}
