//! The tables of a system file.

use std::collections::BTreeMap;
use std::ops::Deref;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};

use super::{is_default, is_yes, yes};

/// The protocol of the nodes of a system that has no `[client]` table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Protocol {
    /// The client protocol, over TCP.
    #[default]
    Lines,
    /// Maelstrom's, over standard input and output.
    Maelstrom,
}

/// A table of strings. Numbers and booleans are read as their text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Strings(pub BTreeMap<String, String>);

impl Deref for Strings {
    type Target = BTreeMap<String, String>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

/// The text of a string, a number or a boolean.
pub(super) fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Array(_) | Value::Object(_) => None,
        other => Some(other.to_string()),
    }
}

impl<'de> Deserialize<'de> for Strings {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = |(name, value): (String, Value)| match scalar(&value) {
            Some(text) => Ok((name, text)),
            None => Err(D::Error::custom(format!(
                "`{name}` must be a string, a number or a boolean; put a name that contains dots in quotes"
            ))),
        };
        Map::deserialize(deserializer)?
            .into_iter()
            .map(text)
            .collect::<Result<_, _>>()
            .map(Self)
    }
}

/// The `[client]` table. Its keys depend on the driver.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct FileClient(pub Map<String, Value>);

impl FileClient {
    /// The name of the driver.
    #[must_use]
    pub fn driver(&self) -> &str {
        self.0.get("driver").and_then(Value::as_str).unwrap_or_default()
    }
}

/// A way in which a system serves reads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ReadModeSpec {
    /// Its name, which each read repeats as `read_mode`.
    pub name: String,
    /// The consistency model that it claims, by the checker's name of it. The default is the driver's, or else what Maelstrom
    /// requires of the workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    /// How a read is served.
    #[serde(default)]
    pub how: String,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) promise: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) lease: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) on_observers: bool,
    #[serde(rename = "unsafe", default, skip_serializing_if = "is_default")]
    pub(crate) is_unsafe: bool,
}

/// The packages that are downloaded into the cache. `{{ version }}` in a specification stands for the version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Install {
    /// The version, unless the system is selected as `NAME@VERSION`.
    #[serde(default)]
    pub version: String,
    /// Packages from conda-forge.
    #[serde(default)]
    pub conda: Vec<String>,
    /// Packages from PyPI, for the Python among the conda packages.
    #[serde(default)]
    pub pip: Vec<String>,
}

/// Additional nodes with a role of their own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Group {
    /// Its name.
    pub name: String,
    /// The number of its nodes.
    pub count: u16,
    /// Whether its nodes are subject to faults.
    #[serde(default = "yes")]
    pub faults: bool,
}

/// A process that runs for as long as its node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Process {
    /// Its name in messages; by default, that of its program.
    #[serde(default, skip_serializing_if = "is_default")]
    pub name: String,
    /// The program and its arguments. In a container, the arguments of the entrypoint.
    #[serde(default)]
    pub command: Vec<String>,
    /// The group whose nodes run it; by default, the nodes with clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// An expression that selects among these nodes.
    #[serde(rename = "if", default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<String>,
    /// Additions to its environment.
    #[serde(default, skip_serializing_if = "is_default")]
    pub env: Strings,
    /// When the next process may start.
    #[serde(default, skip_serializing_if = "is_default")]
    pub ready: Ready,
    /// Whether it exits on purpose and expects to be restarted.
    #[serde(default, skip_serializing_if = "is_default")]
    pub restart: bool,
    /// Whether it is ready only when it has exited with status 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub oneshot: bool,
    /// Whether exiting with status 0 completes it, and is no crash.
    #[serde(default, skip_serializing_if = "is_default")]
    pub may_exit: bool,
    /// The status with which it exits after an orderly shutdown on request.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stop_status: u8,
}

/// The readiness command that disables the health check of an image.
pub const NO_HEALTH_CHECK: &str = "NONE";

/// The first word of a container's readiness command that has the options and the timing of Docker's instruction.
pub const HEALTH_CHECK: &str = "HEALTHCHECK";

/// When a process is ready: all checks that are set must succeed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ready {
    /// A TCP port accepts connections.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// An HTTP request for this path at that port succeeds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub get: Option<String>,
    /// The node's output contains this text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<String>,
    /// A command succeeds on the node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
}

/// A file in a node's data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConfigFile {
    /// Its path, relative to the data directory.
    pub path: String,
    /// As in [`Process`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// As in [`Process`].
    #[serde(rename = "if", default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<String>,
    /// Whether it is written only before the first start, because the server may rewrite it.
    #[serde(default = "yes", skip_serializing_if = "is_yes")]
    pub once: bool,
    /// Its content.
    pub template: String,
}

/// A command that runs once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Setup {
    /// The program and its arguments.
    pub command: Vec<String>,
    /// When it runs.
    #[serde(default)]
    pub when: When,
    /// As in [`Process`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// As in [`Process`].
    #[serde(rename = "if", default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<String>,
    /// Whether an `after-start` command runs for each node instead of the first.
    #[serde(default, skip_serializing_if = "is_default")]
    pub each_node: bool,
    /// Whether an `after-start` command runs on the node instead of the clients' side.
    #[serde(default, skip_serializing_if = "is_default")]
    pub on_node: bool,
    /// Whether it is repeated until it succeeds.
    #[serde(default, skip_serializing_if = "is_default")]
    pub retry: bool,
}

/// When a set-up command runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum When {
    /// On each node, before its first start.
    BeforeStart,
    /// On the clients' side, when all processes are ready.
    #[default]
    AfterStart,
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
