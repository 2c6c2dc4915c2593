//! Compose files, read into the same description that a system file gives.
//!
//! ```text
//! YAML ─▶ interpolation ─▶ services in their long syntax ─▶ SystemSpec
//! ```
//!
//! The long syntax is that of `docker compose config`, so the two can be compared.

mod features;
mod node;
mod overrides;
mod service;
mod system;
mod variables;
mod yaml;

use std::path::{Component, Path, PathBuf};

use serde_json::{Map, Value};

pub use system::SpecError;
pub use variables::Environment;

use crate::file::dependency_cycle;
use crate::input_file::{self, CONFIG_MIB_MAX};

type Object = Map<String, Value>;

/// How deeply `include` and `extends` may be nested. A cycle reaches it.
const NESTING_MAX: usize = 12;
/// The limit on the number of files that a project reads.
const FILES_MAX: usize = 1_000;
/// The top-level sections that `include` imports.
const SECTIONS: [&str; 5] = ["services", "volumes", "networks", "configs", "secrets"];

/// A compose file with everything that it includes or extends.
#[derive(Debug)]
pub struct Project {
    /// The document, with the enabled services in their long syntax.
    pub model: Value,
    /// What was ignored or changed, a sentence each.
    pub warnings: Vec<String>,
    /// The variables of all its environment files.
    pub file_variables: Vec<(String, String)>,
    path: PathBuf,
    override_file: Option<PathBuf>,
    variables: Environment,
    files_read: usize,
}

/// Whether the path has the extension of a compose file.
#[must_use]
pub fn is_compose_file(path: &Path) -> bool {
    path.extension()
        .is_some_and(|extension| extension == "yaml" || extension == "yml")
}

/// The variables that the text of an environment file sets.
///
/// # Errors
/// The cause and the fix, if it is invalid.
pub fn env_variables(text: &str) -> Result<Environment, String> {
    variables::env_file(&text.replace("\r\n", "\n"), &Environment::new(), &mut Vec::new())
}

impl Project {
    /// Reads a compose file with these environment variables.
    ///
    /// # Errors
    /// The cause and the fix, if it cannot be read or is invalid.
    pub fn read(path: &Path, variables: Environment) -> Result<Self, String> {
        let path = clean(&std::path::absolute(path).map_err(|error| error.to_string())?);
        let mut project = Self {
            model: Value::Null,
            warnings: Vec::new(),
            file_variables: Vec::new(),
            path: path.clone(),
            override_file: overrides::find(&path),
            variables,
            files_read: 0,
        };
        let mut model = project.load(&path, 0)?;
        let profiles = project
            .variables
            .get("COMPOSE_PROFILES")
            .cloned()
            .unwrap_or_default();
        let is_active = |name: &Value| {
            profiles
                .split(',')
                .any(|active| active == "*" || name == active.trim())
        };
        let mut services = fields(&model["services"]).clone();
        services.retain(|_, service| {
            list(&service["profiles"]).is_empty() || list(&service["profiles"]).iter().any(is_active)
        });
        check_dependencies(&mut services)?;
        model["services"] = services.into();
        project.model = model;
        Ok(project)
    }

    /// The directory of the file.
    #[must_use]
    pub fn dir(&self) -> &Path {
        dir_of(&self.path)
    }

    /// The name and the path of each secret that is a file.
    pub fn secret_files(&self) -> impl Iterator<Item = (&str, &Path)> {
        let secrets = fields(&self.model["secrets"]).iter();
        secrets.filter_map(|(name, secret)| Some((name.as_str(), Path::new(secret["file"].as_str()?))))
    }

    fn warn(&mut self, warning: String) {
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    fn warn_unset(&mut self, names: Vec<String>) {
        for name in names {
            self.warn(format!("the variable {name} is not set, so it is empty"));
        }
    }

    fn read_text(&mut self, path: &Path) -> Result<String, String> {
        self.files_read += 1;
        if self.files_read > FILES_MAX {
            return Err(format!(
                "the project reads more than {FILES_MAX} files; use fewer `include` and `extends`"
            ));
        }
        input_file::read(path, CONFIG_MIB_MAX)
            .map_err(|error| format!("cannot read {}: {error}", path.display()))
    }

    fn env_file(&mut self, path: &Path, outer: &Environment) -> Result<Environment, String> {
        let mut unset = Vec::new();
        let parsed = variables::env_file(&self.read_text(path)?, outer, &mut unset);
        self.warn_unset(unset);
        let parsed = parsed.map_err(|error| format!("{}: {error}", path.display()))?;
        self.file_variables.extend(parsed.clone());
        Ok(parsed)
    }

    /// An interpolated file.
    fn document(&mut self, path: &Path) -> Result<Value, String> {
        let is_main = path == self.path;
        let place = |error: String| {
            if is_main {
                error
            } else {
                format!("{}: {error}", path.display())
            }
        };
        let is_override = self.override_file.as_deref() == Some(path);
        let mut document = yaml::parse(&self.read_text(path)?, is_override).map_err(place)?;
        if is_override && document.is_null() {
            document = Object::new().into();
        }
        if !document.is_object() {
            return Err(place("it is not a compose file; add `services`".to_owned()));
        }
        let mut unset = Vec::new();
        if !self.variables.contains_key("COMPOSE_PROJECT_NAME") {
            let mut name = document["name"].clone();
            if let Some(file) = self.override_file.clone() {
                // Its errors are reported when it is read in full.
                let other = yaml::parse(&self.read_text(&file)?, true).unwrap_or_default();
                name = other.get("name").cloned().unwrap_or(name);
            }
            let stated = variables::interpolate(&text(&name), &self.variables, &mut unset)?;
            let dir = dir_of(path).file_name().unwrap_or_default().to_string_lossy();
            let name = if stated.is_empty() {
                dir.to_lowercase()
            } else {
                stated
            };
            let name = name.replace(|c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c), "");
            self.variables.insert(
                "COMPOSE_PROJECT_NAME".to_owned(),
                name.trim_start_matches(['-', '_']).to_owned(),
            );
        }
        interpolate(&mut document, &self.variables, &mut unset).map_err(place)?;
        self.warn_unset(unset);
        Ok(document)
    }

    /// A file with its `.env`, its services in their long syntax, and its includes.
    fn load(&mut self, path: &Path, depth: usize) -> Result<Value, String> {
        if depth > NESTING_MAX {
            return Err(format!(
                "{} includes itself; remove the `include`",
                path.display()
            ));
        }
        let dir = dir_of(path);
        if dir.join(".env").is_file() {
            let outer = self.variables.clone();
            self.variables = self.env_file(&dir.join(".env"), &outer)?;
            self.variables.extend(outer);
        }
        let document = self.document(path)?;
        let override_file = self.override_file.clone().filter(|_| depth == 0);
        let changes = override_file
            .as_ref()
            .map(|file| self.document(file))
            .transpose()?;
        // Environment files are read after merging, because `environment` takes precedence over those of both files.
        let overridden: Vec<String> = changes
            .iter()
            .flat_map(|it| fields(&it["services"]).keys().cloned())
            .collect();
        let mut model = document.clone();
        for section in SECTIONS {
            model[section] = fields(&document[section]).clone().into();
        }
        for name in fields(&document["services"]).keys() {
            let service = self.service(&document, dir, name, 0).and_then(|service| {
                if overridden.contains(name) {
                    Ok(service)
                } else {
                    self.with_env_files(service)
                }
            });
            model["services"][name] = service.map_err(|error| format!("service {name}: {error}"))?;
        }
        for include in list(&document["include"]) {
            let file = if include.is_object() {
                &include["path"]
            } else {
                include
            };
            if list(file).len() != 1 || fields(include).len() > 1 {
                return Err("`include` with overrides, `env_file` or `project_directory` is unsupported; give one path".to_owned());
            }
            let outer = self.variables.clone();
            let included = self.load(Path::new(&self.host_path(dir, &text(&list(file)[0]))), depth + 1)?;
            self.variables = outer;
            for section in SECTIONS {
                for (name, value) in fields(&included[section]) {
                    if section == "services"
                        && fields(&model[section]).get(name).is_some_and(|own| own != value)
                    {
                        return Err(format!(
                            "the service {name} is also in an included file; remove one, or use `extends`"
                        ));
                    }
                    model[section][name] = value.clone();
                }
            }
        }
        if let Some((file, changes)) = override_file.zip(changes) {
            self.apply_override(&mut model, changes)
                .map_err(|error| format!("{}: {error}", file.display()))?;
            self.warn(format!(
                "{} is applied too, as by `docker compose up`",
                file.display()
            ));
        }
        for (name, service) in fields(&model["services"]).clone() {
            if overridden.contains(&name) {
                model["services"][&name] = self
                    .with_env_files(service)
                    .map_err(|error| format!("service {name}: {error}"))?;
            }
        }
        for section in ["configs", "secrets"] {
            for (name, config) in fields(&model[section]).clone() {
                if let Some(file) = config["file"].as_str() {
                    model[section][&name]["file"] = self.host_path(dir, file).into();
                }
            }
        }
        Ok(model)
    }

    /// The absolute form of a path in a file of `dir`.
    fn host_path(&self, dir: &Path, path: &str) -> String {
        let path = match (path.strip_prefix('~'), self.variables.get("HOME")) {
            (Some(rest), Some(home)) => format!("{home}{rest}"),
            _ => path.to_owned(),
        };
        clean(&dir.join(path)).display().to_string()
    }
}

/// Drops optional dependencies on disabled services, and rejects other missing ones and cycles.
fn check_dependencies(services: &mut Object) -> Result<(), String> {
    let names: Vec<String> = services.keys().cloned().collect();
    let mut graph = Vec::new();
    for (name, service) in names.iter().zip(services.values_mut()) {
        if let Some(Value::Object(needs)) = service.get_mut("depends_on") {
            needs.retain(|other, how| names.contains(other) || is_true(&how["required"]));
        }
        let index = |other: &String| {
            let missing = || {
                format!(
                    "service {name} depends on {other}, which is undefined or in an inactive profile; correct `depends_on`, or set COMPOSE_PROFILES"
                )
            };
            names.iter().position(|name| name == other).ok_or_else(missing)
        };
        graph.push((
            name.as_str(),
            fields(&service["depends_on"])
                .keys()
                .map(index)
                .collect::<Result<_, _>>()?,
        ));
    }
    dependency_cycle(&graph).map_or(Ok(()), Err)
}

fn interpolate(value: &mut Value, variables: &Environment, unset: &mut Vec<String>) -> Result<(), String> {
    match value {
        Value::String(text) => *text = variables::interpolate(text, variables, unset)?,
        Value::Array(items) => items
            .iter_mut()
            .try_for_each(|item| interpolate(item, variables, unset))?,
        Value::Object(fields) => fields
            .values_mut()
            .try_for_each(|field| interpolate(field, variables, unset))?,
        _ => {}
    }
    Ok(())
}

fn dir_of(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

/// Removes `.` and `..` without reading the file system, as Compose does.
fn clean(path: &Path) -> PathBuf {
    let mut cleaned = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir => drop(cleaned.pop()),
            part => cleaned.push(part),
        }
    }
    cleaned
}

/// A scalar as text. Null is empty.
fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Number(number) if number.is_f64() => number.as_f64().unwrap_or_default().to_string(),
        other => other.to_string(),
    }
}

/// A list, or a single value as a list.
fn list(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        single => std::slice::from_ref(single),
    }
}

fn texts(value: &Value) -> Vec<String> {
    list(value).iter().map(text).collect()
}

/// The fields of a mapping. Anything else has none.
fn fields(value: &Value) -> &Object {
    static NONE: std::sync::LazyLock<Object> = std::sync::LazyLock::new(Object::new);
    value.as_object().unwrap_or(&NONE)
}

/// A boolean may be a string, because it can be interpolated.
fn is_true(value: &Value) -> bool {
    matches!(text(value).to_lowercase().as_str(), "true" | "yes" | "y" | "on")
}

#[cfg(test)]
mod tests;
