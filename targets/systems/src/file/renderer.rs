//! Rendering the values of one table of a system file.

use splitbrain_drivers::settings::{Host, SettingError};

use super::{Strings, SystemSpec, Task};

/// Renders the values of one table for one node.
pub(super) struct Renderer<'a> {
    pub(super) file: &'a SystemSpec,
    host: &'a Host,
    /// Whether its commands run in a container, where programs are not looked up from the file's directory.
    in_container: bool,
    /// As in [`Task`].
    node: Option<u16>,
    /// The path of the table.
    table: Vec<String>,
}

impl Renderer<'_> {
    pub(super) fn path<'a>(&'a self, keys: &[&'a str]) -> Vec<&'a str> {
        self.table
            .iter()
            .map(String::as_str)
            .chain(keys.iter().copied())
            .collect()
    }

    pub(super) fn text(&self, keys: &[&str], template: &str) -> Result<String, SettingError> {
        self.host
            .variables
            .render(template)
            .map_err(|error| SettingError::in_template(&self.path(keys), error))
    }

    pub(super) fn env(&self, env: &Strings) -> Result<Vec<(String, String)>, SettingError> {
        let own = env
            .iter()
            .map(|(name, value)| Ok((name.clone(), self.text(&["env", name], value)?)));
        self.host.env.iter().cloned().map(Ok).chain(own).collect()
    }

    pub(super) fn arguments(&self, keys: &[&str], command: &[String]) -> Result<Vec<String>, SettingError> {
        let mut words = Vec::new();
        for (index, word) in command.iter().enumerate() {
            let index = index.to_string();
            let path = self.path(&[keys, &[&index]].concat());
            let is_placeholder = |name: &&str| word.replace("${", "").contains(&format!("{{{name}}}"));
            if let Some(name) = ["data", "node", "ip", "dir"]
                .into_iter()
                .find(is_placeholder)
                .filter(|_| !word.contains("{{"))
            {
                return Err(SettingError::at(
                    &path,
                    format!("{{{name}}} is not replaced here; write {{{{ {name} }}}}"),
                ));
            }
            let arguments = self.host.variables.arguments(word);
            words.extend(arguments.map_err(|error| SettingError::in_template(&path, error))?);
        }
        Ok(words)
    }

    pub(super) fn words(&self, keys: &[&str], command: &[String]) -> Result<Vec<String>, SettingError> {
        let mut words = self.arguments(keys, command)?;
        match words.first_mut() {
            Some(_) if self.in_container => {}
            Some(program) => *program = self.file.program(program).display().to_string(),
            None => {
                return Err(SettingError::at(
                    &self.path(keys),
                    "the command is empty; list a program and its arguments",
                ));
            }
        }
        Ok(words)
    }

    pub(super) fn task(&self, key: &str, command: &[String], repeats: bool) -> Result<Task, SettingError> {
        let words = self.words(&[key], command)?;
        Ok(Task {
            name: words[0].rsplit('/').next().unwrap_or_default().to_owned(),
            words,
            env: self.host.env.clone(),
            repeats,
            node: self.node,
            ..Task::default()
        })
    }

    /// The same for commands that run on the node, or on the clients' side.
    pub(super) fn placed(self, on_node: bool) -> Self {
        Self {
            in_container: self.in_container && on_node,
            node: on_node.then_some(self.host.id.0),
            ..self
        }
    }

    pub(super) fn holds(&self, condition: Option<&String>) -> Result<bool, SettingError> {
        let holds = |expression: &String| {
            self.host.variables.check_expression(expression)?;
            self.host.variables.holds(expression)
        };
        condition
            .map_or(Ok(true), holds)
            .map_err(|error| SettingError::in_template(&self.path(&["if"]), error))
    }
}

impl SystemSpec {
    pub(super) fn top_level<'a>(&'a self, host: &'a Host) -> Renderer<'a> {
        Renderer {
            file: self,
            host,
            in_container: self.has_containers() && host.has_aliases(),
            node: None,
            table: Vec::new(),
        }
    }

    pub(super) fn table_renderer<'a>(&'a self, host: &'a Host, key: &str) -> Renderer<'a> {
        Renderer {
            table: vec![key.to_owned()],
            ..self.top_level(host)
        }
    }

    pub(super) fn renderer<'a>(&'a self, host: &'a Host, key: &str, index: usize) -> Renderer<'a> {
        Renderer {
            table: vec![key.to_owned(), index.to_string()],
            ..self.top_level(host)
        }
    }
}
