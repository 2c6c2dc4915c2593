//! The keys of a system file that [`SystemFile`](super::SystemFile) has no fields for. Released programs may construct that type, so it
//! cannot grow.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use splitbrain_drivers::settings::{Host, SettingError};
use toml::de::{DeTable, DeValue};

use super::external::{Address, FileFault};
use super::membership::Membership;
use super::server::{Requirement, Server};
use super::swarm::Swarm;
use super::workload::WorkloadProgram;
use super::{SystemFileError, is_default};

/// The top-level keys, and those of `[[read-mode]]`.
const KEYS: &[&str] = &[
    "era",
    "clock-drift-option",
    "election-safety",
    "logs",
    "observers",
    "clients",
    "closed-loop",
    "majority",
    "exact-versions",
    "ranges",
    "unsupported",
    "precondition",
    "server",
    "requires",
    "workload",
    "sessions",
    "swarm",
    "membership",
    "addresses",
    "fault",
];
const READ_MODE_KEYS: [&str; 4] = ["promise", "lease", "on-observers", "unsafe"];

/// Further keys of a system file. docs/reference/system-file.md describes each.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct Extensions {
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) era: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) clock_drift_option: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) observers: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) election_safety: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) logs: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) clients: Option<u16>,
    /// Whether the workload `register` has no default rate.
    #[serde(skip_serializing_if = "is_default")]
    pub closed_loop: bool,
    /// Whether a failover is expected exactly if the other voters are a majority.
    #[serde(skip_serializing_if = "is_default")]
    pub majority: bool,
    /// Whether versions and status positions count one log, so that every write has its own and every node must catch up.
    #[serde(skip_serializing_if = "is_default")]
    pub exact_versions: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) ranges: BTreeMap<String, [u64; 2]>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) unsupported: Unsupported,
    #[serde(rename = "precondition", skip_serializing_if = "is_default")]
    pub(crate) preconditions: Vec<Precondition>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) server: Option<Server>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) requires: BTreeMap<String, Requirement>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) workload: Option<WorkloadProgram>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) addresses: Vec<Address>,
    #[serde(rename = "fault", skip_serializing_if = "is_default")]
    pub(crate) faults: Vec<FileFault>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) sessions: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) swarm: Swarm,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) membership: Option<Membership>,
    /// One for each read mode, or none at all.
    #[serde(rename = "read-mode", skip_serializing_if = "is_default")]
    pub(crate) read_modes: Vec<ReadModeKeys>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub(crate) struct ReadModeKeys {
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) promise: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) lease: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) on_observers: bool,
    #[serde(rename = "unsafe", skip_serializing_if = "is_default")]
    pub(crate) is_unsafe: bool,
}

/// Why a class of faults cannot be injected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Unsupported {
    pub(crate) disks: Option<String>,
}

/// An error or a note about the size and the options of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Precondition {
    #[serde(rename = "if")]
    pub(crate) condition: String,
    /// A command that waives it by succeeding.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) unless: Vec<String>,
    pub(crate) error: Option<String>,
    pub(crate) note: Option<String>,
}

impl Extensions {
    /// Whether the file has none of these keys.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        is_default(self)
    }

    /// Whether the file says where to find its server.
    #[must_use]
    pub fn has_server(&self) -> bool {
        self.server.is_some()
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

    /// Reads these keys, and removes them from the file.
    pub(super) fn take(file: &mut toml::Spanned<DeTable<'_>>) -> Result<Self, toml::de::Error> {
        let mut extensions = Self::deserialize(toml::Deserializer::from(file.clone()))?;
        if extensions.read_modes.iter().all(is_default) {
            extensions.read_modes.clear();
        }
        let file = file.get_mut();
        for key in KEYS {
            file.remove(*key);
        }
        if let Some(DeValue::Array(modes)) = file.get_mut("read-mode").map(toml::Spanned::get_mut) {
            for mode in modes.as_mut() {
                if let DeValue::Table(mode) = mode.get_mut() {
                    READ_MODE_KEYS.into_iter().for_each(|key| drop(mode.remove(key)));
                }
            }
        }
        Ok(extensions)
    }

    /// Adds these keys to those that an error about an unknown key lists.
    pub(super) fn complete(error: toml::de::Error, file: &DeTable<'_>) -> SystemFileError {
        let has_key = |table: &DeTable<'_>| table.keys().any(|key| Some(key.span()) == error.span());
        let modes = file.get("read-mode").and_then(|modes| modes.get_ref().as_array());
        let mut modes = modes
            .into_iter()
            .flatten()
            .filter_map(|mode| mode.get_ref().as_table());
        let keys = match (has_key(file), modes.any(has_key)) {
            (true, _) => KEYS.join("`, `"),
            (_, true) => READ_MODE_KEYS.join("`, `"),
            _ => return error.into(),
        };
        SystemFileError::Wrong(format!("{}, `{keys}`", error.to_string().trim_end()))
    }

    /// Adds these keys to a file.
    pub(super) fn add_to(&self, file: &mut toml::Table) {
        let table = |keys: &ReadModeKeys| toml::Table::try_from(keys).expect("all values came from TOML");
        let modes = file.get_mut("read-mode").and_then(toml::Value::as_array_mut);
        for (mode, keys) in modes.into_iter().flatten().zip(&self.read_modes) {
            mode.as_table_mut()
                .into_iter()
                .for_each(|mode| mode.extend(table(keys)));
        }
        let others = toml::Table::try_from(self).expect("all values came from TOML");
        file.extend(others.into_iter().filter(|(key, _)| key != "read-mode"));
    }
}
