//! The one description of a system that the harness uses, whether a file or Rust code defines it.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Arc;

use splitbrain_drivers::{Driver, SharedDriver};

use crate::file::system::FileSystem;
use crate::{Asked, NodeSpec, Properties, ReadModeInfo, System, SystemSpec};

/// A system under test. It is cheap to clone.
#[derive(Clone)]
pub struct TestedSystem(Arc<Parts>);

struct Parts {
    spec: Arc<SystemSpec>,
    read_modes: Vec<OfferedMode>,
    source: Source,
}

/// What starts the nodes, and checks their options.
pub(crate) enum Source {
    Code(&'static dyn System),
    File(Box<FileSystem>),
}

/// A read mode of a [`TestedSystem`]. Its fields are those of [`ReadModeInfo`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OfferedMode {
    /// Its name.
    pub name: String,
    /// The consistency model that it claims.
    pub claim: String,
    /// The guarantee and its conditions.
    pub promise: String,
    /// How a read is served.
    pub how: String,
    /// The nodes to which its clients send requests.
    pub asked: Asked,
    /// Whether the claim relies on the clocks of the nodes.
    pub trusts_clocks: bool,
    /// Whether it exists to demonstrate a known bug, so that `hunt` does not select it.
    pub is_unsafe: bool,
}

impl From<&ReadModeInfo> for OfferedMode {
    fn from(mode: &ReadModeInfo) -> Self {
        Self {
            name: mode.name.to_owned(),
            claim: mode.claim.to_owned(),
            promise: mode.promise.to_owned(),
            how: mode.how.to_owned(),
            asked: mode.asked,
            trusts_clocks: mode.trusts_clocks,
            is_unsafe: false,
        }
    }
}

impl OfferedMode {
    /// The same mode for a bundled system that imitates this one's.
    pub(crate) fn info(&'static self) -> ReadModeInfo {
        ReadModeInfo {
            name: &self.name,
            claim: &self.claim,
            promise: &self.promise,
            how: &self.how,
            asked: self.asked,
            trusts_clocks: self.trusts_clocks,
        }
    }
}

impl TestedSystem {
    pub(crate) fn new(spec: Arc<SystemSpec>, read_modes: Vec<OfferedMode>, source: Source) -> Self {
        Self(Arc::new(Parts {
            spec,
            read_modes,
            source,
        }))
    }

    /// Describes a system that is written in Rust.
    #[must_use]
    pub fn of(system: &'static dyn System) -> Self {
        let mut spec = SystemSpec::of_code(system.name());
        system.summary().clone_into(&mut spec.summary);
        let workloads = system.properties().workloads.unwrap_or_default();
        spec.workloads = workloads.iter().map(ToString::to_string).collect();
        let read_modes = system.read_modes().iter().map(OfferedMode::from);
        Self::new(Arc::new(spec), read_modes.collect(), Source::Code(system))
    }

    /// Its name on the command line and in reports.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.spec.name
    }

    /// A one-line description.
    #[must_use]
    pub fn summary(&self) -> &str {
        &self.0.spec.summary
    }

    /// Its read modes, with the strongest claim first.
    #[must_use]
    pub fn read_modes(&self) -> &[OfferedMode] {
        &self.0.read_modes
    }

    /// Its keys, with the defaults of its driver.
    #[must_use]
    pub fn spec(&self) -> &SystemSpec {
        &self.0.spec
    }

    /// Its capabilities.
    #[must_use]
    pub fn properties(&self) -> Properties<'_> {
        match &self.0.source {
            Source::Code(system) => system.properties(),
            Source::File(file) => file.properties(),
        }
    }

    /// The names of the workloads that it serves, the default first; `None` for all built-in workloads.
    #[must_use]
    pub fn workloads(&self) -> Option<Vec<&str>> {
        match &self.0.spec.workloads[..] {
            [] => self.properties().workloads.map(<[_]>::to_vec),
            names => Some(names.iter().map(String::as_str).collect()),
        }
    }

    /// Its driver, with the settings for a cluster of the default size.
    #[must_use]
    pub fn driver(&self) -> SharedDriver {
        match &self.0.source {
            Source::Code(system) => SharedDriver::Plain(system.properties().driver),
            Source::File(file) => file.driver.clone(),
        }
    }

    /// Its driver without settings.
    #[must_use]
    pub fn plain_driver(&self) -> &'static dyn Driver {
        match &self.0.source {
            Source::Code(system) => system.properties().driver,
            Source::File(file) => file.plain,
        }
    }

    /// See [`System::node_command`].
    #[must_use]
    pub fn node_command(&self, node: &NodeSpec<'_>) -> Command {
        match &self.0.source {
            Source::Code(system) => system.node_command(node),
            Source::File(file) => file.node_command(node),
        }
    }

    /// Checks one `--option`.
    ///
    /// # Errors
    /// As [`System::check_option`].
    pub fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        match &self.0.source {
            Source::Code(system) => system.check_option(name, value),
            Source::File(_) => self.0.spec.check_option(name, value),
        }
    }

    /// Checks the options together, and returns notes for the user.
    ///
    /// # Errors
    /// As [`System::check_cluster`].
    pub fn check_cluster(
        &self,
        voters: u16,
        options: &BTreeMap<String, String>,
    ) -> Result<Vec<String>, String> {
        match &self.0.source {
            Source::Code(system) => system.check_cluster(voters, options),
            Source::File(file) => file.check_cluster(voters, options),
        }
    }

    /// Whether it claims that no term has two leaders, and that a leader never returns to an earlier term.
    #[must_use]
    pub fn has_election_safety(&self) -> bool {
        self.properties().has_election_safety
    }

    /// Whether [`Properties::has_sessions`] is set, or its driver has sessions.
    #[must_use]
    pub fn has_sessions(&self) -> bool {
        let properties = self.properties();
        properties.has_sessions || properties.driver.has_sessions()
    }

    /// Whether it states that a majority suffices, so that it must serve while a corrupted minority does not.
    #[must_use]
    pub fn declares_majority(&self) -> bool {
        matches!(self.0.source, Source::File(_)) && self.0.spec.majority
    }

    /// Whether its option `program` is the path of its server. A file without a `[server]` may use that name otherwise.
    #[must_use]
    pub fn has_program_option(&self) -> bool {
        matches!(self.0.source, Source::Code(_)) || self.0.spec.has_server()
    }

    /// The name that all systems to which it can be upgraded share. `None` if their descriptions decide that.
    #[must_use]
    pub fn family(&self) -> Option<&str> {
        match self.0.source {
            Source::Code(_) => self.name().split('@').next(),
            Source::File(_) => None,
        }
    }

    /// Whether [`Properties::bundled`] is set.
    #[must_use]
    pub fn is_bundled(&self) -> bool {
        self.properties().bundled.is_some()
    }
}
