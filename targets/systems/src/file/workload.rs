//! The key `workload`: a program that generates operations, performs them and checks their history.

use std::path::Path;

use serde::{Deserialize, Serialize};
use splitbrain_drivers::Driver as _;
use splitbrain_drivers::command::COMMAND;
use splitbrain_drivers::settings::{Host, SettingError};

use super::check::{check_plain_name, require};
use super::{FileClient, Protocol, ReadModeSpec, SystemSpec, Task};
use crate::catalog::PYTHON_HELPER;

/// Runs a Python workload. The two sources come from the environment, so that nothing has to be installed, and they
/// always match this release. The current directory, which may be a stored run, is not searched for modules.
const PYTHON_LOADER: &str = "import sys; sys.path[:] = filter(None, sys.path); import os, types; \
    sys.modules['splitbrain'] = types.ModuleType('splitbrain'); \
    exec(os.environ.pop('SPLITBRAIN_HELPER'), vars(sys.modules['splitbrain'])); \
    exec(os.environ.pop('SPLITBRAIN_HOST'))";
const PYTHON_HOST: &str = include_str!("../../starters/workload_host.py");

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    untagged,
    expecting = "the path of a Python file, or a table with `name` and `command`"
)]
pub(crate) enum WorkloadProgram {
    Python(String),
    Command { name: String, command: Vec<String> },
}

/// The command that runs the workload in a Python file. Its role is still to be appended.
#[must_use]
pub fn python_workload(file: &Path) -> Task {
    let words = ["python3", "-B", "-c", PYTHON_LOADER, &file.to_string_lossy()];
    let env = [
        ("SPLITBRAIN_HELPER", PYTHON_HELPER),
        ("SPLITBRAIN_HOST", PYTHON_HOST),
    ];
    Task {
        name: file
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned(),
        words: words.map(str::to_owned).to_vec(),
        env: env
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .to_vec(),
        ..Task::default()
    }
}

impl WorkloadProgram {
    fn name(&self) -> String {
        match self {
            Self::Python(path) => {
                let stem = Path::new(path).file_stem().unwrap_or_default().to_string_lossy();
                stem.to_lowercase()
                    .replace(|c: char| !c.is_ascii_alphanumeric(), "-")
            }
            Self::Command { name, .. } => name.clone(),
        }
    }

    /// Fills in the keys of the file that follow from it.
    pub(super) fn complete(&self, file: &mut SystemSpec) -> Result<(), SettingError> {
        let name = self.name();
        check_plain_name(&name, &["workload"])?;
        let message = "a Maelstrom program has only Maelstrom's workloads; remove `workload`";
        require(file.protocol == Protocol::Lines, &["workload"], message)?;
        let message = "a file with `workload` serves no other; remove `workloads`";
        require(
            file.workloads.iter().all(|it| *it == name),
            &["workloads"],
            message,
        )?;
        let has_own_mode = |mode: &ReadModeSpec| mode.name != name || mode.claim.is_some();
        let message = "the model of `workload` is the only claim; remove every [[read-mode]]";
        require(!file.read_modes.iter().any(has_own_mode), &["read-mode"], message)?;
        file.workloads = vec![name.clone()];
        file.read_modes = vec![ReadModeSpec {
            name,
            claim: None,
            how: "as the workload's client reads".to_owned(),
            ..file.read_modes.first().cloned().unwrap_or_default()
        }];
        let FileClient(client) = file
            .client
            .get_or_insert_with(|| FileClient(serde_json::Map::new()));
        if !client.contains_key("driver") {
            file.leader &= client.contains_key("status");
            client.insert("driver".to_owned(), COMMAND.name().into());
        }
        Ok(())
    }
}

impl SystemSpec {
    /// The name of the workload that the file's own program defines, if it has one.
    #[must_use]
    pub fn own_workload(&self) -> Option<&str> {
        self.workload.as_ref()?;
        self.workloads.first().map(String::as_str)
    }

    /// The Python file of that workload, as the system file names it.
    #[must_use]
    pub fn workload_file(&self) -> Option<&Path> {
        match self.workload.as_ref()? {
            WorkloadProgram::Python(path) => Some(Path::new(path)),
            WorkloadProgram::Command { .. } => None,
        }
    }

    /// The command of that program, with the variables of `host`. Its role is still to be appended.
    ///
    /// # Errors
    /// If a template is invalid.
    pub fn workload_task(&self, host: &Host) -> Result<Option<Task>, SettingError> {
        Ok(match &self.workload {
            None => None,
            Some(WorkloadProgram::Python(path)) => {
                let mut task = python_workload(&self.folder.join(path));
                task.env.extend(host.env.iter().cloned());
                Some(task)
            }
            Some(WorkloadProgram::Command { command, .. }) => Some(
                self.top_level(host)
                    .placed(false)
                    .task("workload", command, false)?,
            ),
        })
    }
}
