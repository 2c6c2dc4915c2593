//! All keys of a system file.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use serde::Deserialize as _;
use splitbrain_drivers::settings::{Host, SettingError};

use super::check::require;
use super::{Extensions, SystemFile, SystemFileError, location};
use crate::input_file::{self, CONFIG_MIB_MAX};
use crate::installation::PROGRAM;

/// A complete system file.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Definition {
    /// The keys that most files use.
    pub file: SystemFile,
    /// The others.
    pub extensions: Extensions,
}

impl From<SystemFile> for Definition {
    fn from(file: SystemFile) -> Self {
        Self::new(file, Extensions::default())
    }
}

impl Definition {
    /// Joins the two parts of a file.
    #[must_use]
    pub fn new(file: SystemFile, extensions: Extensions) -> Self {
        Self { file, extensions }
    }

    /// Reads a file.
    ///
    /// # Errors
    /// If it cannot be read, or is invalid.
    pub fn read(path: &Path) -> Result<Self, SystemFileError> {
        let path = fs::canonicalize(path)?;
        let mut read = Self::parse(&input_file::read(&path, CONFIG_MIB_MAX)?)?;
        read.file.folder = path.parent().unwrap_or(Path::new("/")).join(&read.file.folder);
        read.file.file = path;
        Ok(read)
    }

    /// Parses the text of a file.
    ///
    /// # Errors
    /// If it is invalid.
    pub fn parse(text: &str) -> Result<Self, SystemFileError> {
        let with_input = |mut error: toml::de::Error| {
            error.set_input(Some(text));
            error
        };
        let mut table = location::parse(text).map_err(with_input)?;
        let extensions = Extensions::take(&mut table).map_err(with_input)?;
        let file = SystemFile::deserialize(toml::Deserializer::from(table.clone()));
        let file = file.map_err(|error| Extensions::complete(with_input(error), table.get_ref()))?;
        let mut parsed = Self::new(file, extensions);
        parsed
            .validate()
            .and_then(|()| parsed.check_swarm())
            .and_then(|()| parsed.validate_membership())
            .map_err(|error| SystemFileError::Wrong(location::describe(text, &error)))?;
        Ok(parsed)
    }

    fn validate(&mut self) -> Result<(), SettingError> {
        let Self { file, extensions } = self;
        // A stored copy of `NAME@VERSION` keeps that name.
        let name = file.name.clone();
        let version = extensions
            .server
            .as_ref()
            .and_then(|server| server.version.as_ref());
        if let Some(base) = version.and_then(|version| name.strip_suffix(&format!("@{version}"))) {
            base.clone_into(&mut file.name);
        }
        extensions
            .workload
            .iter()
            .try_for_each(|workload| workload.complete(file))?;
        if extensions.is_external() {
            self.validate_external()?;
        } else {
            let message = "[[fault]] is for an existing cluster; add `addresses`, or use [[action]]";
            require(extensions.faults.is_empty(), &["fault"], message)?;
            file.validate()?;
        }
        let Self { file, extensions } = self;
        file.name = name;
        let speaks_protocol = file
            .client
            .as_ref()
            .is_none_or(|client| ["json-lines", "command"].contains(&client.driver()));
        let message = "only the drivers json-lines and command take this key; remove it";
        require(
            !extensions.sessions || speaks_protocol && file.as_maelstrom().is_none(),
            &["sessions"],
            message,
        )?;
        let has_programs = extensions.server.is_some() || !extensions.requires.is_empty();
        let mut modes = extensions.read_modes.iter();
        for (is_wrong, key, message) in [
            (
                file.processes.is_empty() && (has_programs || extensions.observers),
                "command",
                "`server`, `requires` and `observers` need templates; move `command` into a [[process]] table",
            ),
            (
                has_programs && (file.install.is_some() || file.has_containers()),
                "server",
                "`install` or the image provides the programs; remove `server` and `requires`",
            ),
            (
                extensions.observers && !file.groups.is_empty(),
                "observers",
                "a file cannot have both observers and groups; remove one of them",
            ),
            (
                !extensions.observers && modes.any(|mode| mode.on_observers),
                "read-mode",
                "`on-observers` needs observers; set `observers = true`",
            ),
            (
                !extensions.logs.is_empty() && (file.processes.is_empty() || file.has_containers()),
                "logs",
                "`logs` needs [[process]] tables without an image; make the server log to its standard output instead",
            ),
            (
                extensions.majority && file.failover.is_some(),
                "failover",
                "`majority` decides whether a failover is expected; remove `failover`",
            ),
            (
                extensions.clients == Some(0),
                "clients",
                "`clients` is 0; give at least 1",
            ),
        ] {
            require(!is_wrong, &[key], message)?;
        }
        for name in extensions.ranges.keys() {
            require(
                file.options.contains_key(name),
                &["ranges", name],
                "there is no such option; add it to [options]",
            )?;
        }
        for (index, precondition) in extensions.preconditions.iter().enumerate() {
            let has_one = precondition.error.is_some() != precondition.note.is_some();
            require(
                has_one,
                &["precondition", &index.to_string()],
                "give either `error` or `note`",
            )?;
        }
        extensions
            .server
            .as_ref()
            .map_or(Ok(()), super::server::Server::check)
    }

    /// The text of an equivalent file, which works from any directory.
    ///
    /// # Panics
    /// Never: all fields can be written as TOML.
    #[must_use]
    pub fn to_toml(&self) -> String {
        if self.extensions.is_empty() {
            return self.file.to_toml();
        }
        let mut table = toml::Table::try_from(&self.file).expect("all values came from TOML");
        self.extensions.add_to(&mut table);
        table.to_string()
    }

    pub(super) fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        let (system, server) = (&self.file.name, self.extensions.server.as_ref());
        if let Some(server) = server.filter(|_| name == PROGRAM) {
            return match (&server.version, Path::new(value).exists()) {
                (Some(_), _) => Err(format!(
                    "{system} already selects a program; omit either the version or the option `{name}`"
                )),
                (None, false) => Err(format!(
                    "{system} option `{name}` refers to {value}, which does not exist"
                )),
                (None, true) => Ok(()),
            };
        }
        if !self.file.options.contains_key(name) {
            let known: Vec<&str> = self
                .file
                .options
                .keys()
                .map(String::as_str)
                .chain(server.map(|_| PROGRAM))
                .collect();
            return Err(match known.is_empty() {
                true => format!("{system} has no options"),
                false => format!(
                    "unknown {system} option `{name}`; known options: {}",
                    known.join(", ")
                ),
            });
        }
        match self.extensions.ranges.get(name) {
            Some([low, high])
                if !value
                    .parse()
                    .is_ok_and(|number: u64| (*low..=*high).contains(&number)) =>
            {
                Err(format!(
                    "{system} option `{name}` takes an integer from {low} to {high}, not `{value}`"
                ))
            }
            _ => Ok(()),
        }
    }

    /// The notes of the preconditions that apply, or the first error. `host` is the first node.
    pub(super) fn check_preconditions(&self, host: &Host) -> Result<Vec<String>, String> {
        let mut notes = Vec::new();
        for (index, precondition) in self.extensions.preconditions.iter().enumerate() {
            let renderer = self.file.renderer(host, "precondition", index).placed(false);
            let message = || {
                if !renderer.holds(Some(&precondition.condition))? {
                    return Ok(None);
                }
                if !precondition.unless.is_empty() {
                    let mut command = renderer.task("unless", &precondition.unless, false)?.command();
                    if command
                        .stdin(Stdio::null())
                        .output()
                        .is_ok_and(|output| output.status.success())
                    {
                        return Ok(None);
                    }
                }
                let text = precondition.error.as_ref().or(precondition.note.as_ref());
                text.map(|text| renderer.text(&[], text)).transpose()
            };
            match message().map_err(|error: SettingError| self.file.explain(&error))? {
                Some(error) if precondition.error.is_some() => return Err(error),
                note => notes.extend(note),
            }
        }
        Ok(notes)
    }
}
