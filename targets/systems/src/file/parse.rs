//! Parsing a system file, and checking that its keys and options are consistent.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use splitbrain_drivers::settings::{Host, SettingError};

use super::check::require;
use super::{SystemFileError, SystemSpec, location};
use crate::input_file::{self, CONFIG_MIB_MAX};
use crate::installation::PROGRAM;

impl SystemSpec {
    /// Reads a file.
    ///
    /// # Errors
    /// If it cannot be read, or is invalid.
    pub fn read(path: &Path) -> Result<Self, SystemFileError> {
        Self::read_within(path, &[])
    }

    /// The same for a file that these `parents` include, each the next.
    pub(super) fn read_within(path: &Path, parents: &[PathBuf]) -> Result<Self, SystemFileError> {
        let path = fs::canonicalize(path)?;
        let files = [parents, std::slice::from_ref(&path)].concat();
        if let Some(first) = parents.iter().position(|parent| *parent == path) {
            let names = files[first..]
                .iter()
                .map(|it| it.file_name().unwrap_or_default().to_string_lossy());
            return Err(SystemFileError::Wrong(format!(
                "the files include each other: {}; remove one `system`",
                Vec::from_iter(names).join(" -> ")
            )));
        }
        Self::parse_within(&input_file::read(&path, CONFIG_MIB_MAX)?, &files)
    }

    /// Parses the text of a file.
    ///
    /// # Errors
    /// If it is invalid.
    pub fn parse(text: &str) -> Result<Self, SystemFileError> {
        Self::parse_within(text, &[])
    }

    /// The same for the text of the last of these `files`, if there are any.
    fn parse_within(text: &str, files: &[PathBuf]) -> Result<Self, SystemFileError> {
        let mut parsed = location::deserialize(text).map_err(|mut error| {
            error.set_input(Some(text));
            error
        })?;
        let path = files.last();
        let dir = path.map(|path| path.parent().unwrap_or(Path::new("/")).join(&parsed.folder));
        let checked = parsed.include_systems(dir.as_ref().unwrap_or(&parsed.folder.clone()), files);
        checked
            .and_then(|()| parsed.validate())
            .map_err(|error| SystemFileError::Wrong(location::describe(text, &error)))?;
        if let Some((path, dir)) = path.zip(dir) {
            (parsed.file, parsed.folder) = (path.clone(), dir);
        }
        Ok(parsed)
    }

    pub(crate) fn validate(&mut self) -> Result<(), SettingError> {
        // A stored copy of `NAME@VERSION` keeps that name.
        let name = self.name.clone();
        let version = self.server.as_ref().and_then(|server| server.version.as_ref());
        if let Some(base) = version.and_then(|version| name.strip_suffix(&format!("@{version}"))) {
            base.clone_into(&mut self.name);
        }
        self.normalize_groups()?;
        if let Some(workload) = self.workload.clone() {
            workload.complete(self)?;
        }
        if self.is_external() {
            self.validate_external()?;
        } else {
            let message = "[[fault]] is for an existing cluster; add `addresses`, or use [[action]]";
            require(self.faults.is_empty(), &["fault"], message)?;
            self.validate_managed()?;
        }
        self.name = name;
        let message = "only the drivers json-lines and command take this key; remove it";
        require(!self.sessions || self.can_have_sessions(), &["sessions"], message)?;
        let has_programs = self.server.is_some() || !self.requires.is_empty();
        let mut modes = self.read_modes.iter();
        for (is_wrong, key, message) in [
            (
                self.processes.is_empty() && (has_programs || self.observers),
                "command",
                "`server`, `requires` and `observers` need templates; move `command` into a [[process]] table",
            ),
            (
                has_programs && (self.install.is_some() || self.has_containers()),
                "server",
                "`install` or the image provides the programs; remove `server` and `requires`",
            ),
            (
                self.observers && !self.groups.is_empty(),
                "observers",
                "a file cannot have both observers and groups; remove one of them",
            ),
            (
                !self.observers && modes.any(|mode| mode.on_observers),
                "read-mode",
                "`on-observers` needs observers; set `observers = true`",
            ),
            (
                !self.logs.is_empty() && (self.processes.is_empty() || self.has_containers()),
                "logs",
                "`logs` needs [[process]] tables without an image; make the server log to its standard output instead",
            ),
            (
                self.majority && self.failover.is_some(),
                "failover",
                "`majority` decides whether a failover is expected; remove `failover`",
            ),
            (
                self.clients == Some(0),
                "clients",
                "`clients` is 0; give at least 1",
            ),
        ] {
            require(!is_wrong, &[key], message)?;
        }
        for name in self.ranges.keys() {
            require(
                self.options.contains_key(name),
                &["ranges", name],
                "there is no such option; add it to [options]",
            )?;
        }
        for (index, precondition) in self.preconditions.iter().enumerate() {
            let has_one = precondition.error.is_some() != precondition.note.is_some();
            require(
                has_one,
                &["precondition", &index.to_string()],
                "give either `error` or `note`",
            )?;
        }
        self.server
            .as_ref()
            .map_or(Ok(()), super::server::Server::check)?;
        self.check_swarm()?;
        self.check_limits()?;
        self.check_known_bugs()?;
        self.validate_membership()
    }

    pub(crate) fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        let (system, server) = (&self.name, self.server.as_ref());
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
        if !self.options.contains_key(name) {
            let known: Vec<&str> = self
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
        match self.ranges.get(name) {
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
        for (index, precondition) in self.preconditions.iter().enumerate() {
            let renderer = self.renderer(host, "precondition", index).placed(false);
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
            match message().map_err(|error: SettingError| self.explain(&error))? {
                Some(error) if precondition.error.is_some() => return Err(error),
                note => notes.extend(note),
            }
        }
        Ok(notes)
    }
}
