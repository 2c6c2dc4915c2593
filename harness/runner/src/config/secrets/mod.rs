//! The secrets that a plan has without declaring them, and its configuration without them.
//!
//! A stored configuration has a [reference](references) in the place of each secret, so that it can run again. All other
//! text is masked by [`splitbrain_drivers::secrets`], to which the values are added.

mod discovery;
mod patterns;
pub mod references;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use splitbrain_drivers::secrets::MASK;
pub use splitbrain_drivers::secrets::{is_plain, known};
use splitbrain_systems::SystemSpec;
use splitbrain_systems::compose::{env_variables, is_compose_file};

pub use patterns::has_private_key;
use patterns::{definitions, secret_of_file};
pub use patterns::{is_env_file, is_program};
use references::{Values, reference, substituted};

use super::plan::Plan;
use crate::failure::Result;

/// Where a value is replaced.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
enum Scope {
    /// Wherever it occurs.
    Everywhere,
    /// Only where it is defined, because it may also occur as ordinary text.
    Definitions,
    /// As the whole value of `--option`, which contains a secret.
    Option,
}

#[derive(Clone, Serialize, Deserialize)]
struct Secret {
    /// The name of its reference.
    name: String,
    value: String,
    scope: Scope,
    /// The variables of environment files that have this value. They define it, whatever their names.
    variables: Vec<String>,
}

impl Secret {
    fn new(name: String, value: &str, scope: Scope) -> Self {
        Self {
            name,
            value: value.to_owned(),
            scope,
            variables: Vec::new(),
        }
    }
}

/// The secrets of one plan.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Secrets(Vec<Secret>);

impl Secrets {
    /// Finds the secrets of a plan, and masks them in all further output of this process.
    pub(super) fn of(plan: &Plan) -> Self {
        let mut options = Vec::from_iter(plan.settings.clone());
        let upgrade = plan.upgrade_to.as_ref().and_then(|target| target.split_once('='));
        options.extend(upgrade.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let mut secrets = match plan.spec() {
            spec if spec.path().is_some() => Self::of_system(spec, &options),
            spec if spec.has_file() => Self::of_host(),
            _ => Self::default(),
        };
        for (option, value) in &options {
            secrets.scan(option, value, false);
        }
        for (option, value) in options {
            let is_defined = !definitions(&option, &value, false).is_empty() && !discovery::is_stock(&value);
            let is_secret = is_defined || secrets.searched().any(|it| value.contains(&it.value));
            if let Some(name) = references::option_name(&option, &value, is_secret) {
                secrets.0.push(Secret::new(name, &value, Scope::Option));
            }
        }
        secrets.register();
        secrets
    }

    fn searched(&self) -> impl Iterator<Item = &Secret> {
        self.0.iter().filter(|it| it.scope == Scope::Everywhere)
    }

    fn register(&self) {
        self.searched()
            .for_each(|it| splitbrain_drivers::secrets::add(&it.value));
    }

    fn values(&self) -> Values {
        self.0
            .iter()
            .map(|it| (it.name.clone(), it.value.clone()))
            .collect()
    }

    /// The value of `key`, with references in the place of its secrets.
    fn masked(&self, key: &str, text: &str, in_program: bool) -> String {
        let with_value = |value: &str| {
            self.0
                .iter()
                .find(|it| it.scope != Scope::Option && it.value == value)
        };
        let defined = definitions(key, text, in_program).into_iter();
        let mut places =
            Vec::from_iter(defined.filter_map(|(_, at)| Some((at.start, with_value(&text[at])?))));
        for secret in self.searched() {
            places.extend(text.match_indices(&secret.value).map(|(at, _)| (at, secret)));
        }
        let variable = with_value(text).filter(|it| it.variables.iter().any(|name| name == key));
        places.extend(variable.map(|it| (0, it)));
        places.sort_by_key(|(at, secret)| (*at, std::cmp::Reverse(secret.value.len())));
        let (mut masked, mut end) = (String::new(), 0);
        for (start, secret) in places {
            if start >= end {
                masked.extend([&text[end..start], &reference(&secret.name)]);
                end = start + secret.value.len();
            }
        }
        masked + &text[end..]
    }

    /// A document without these secrets. Unlike those that templates declare, they do not occur by chance.
    #[must_use]
    pub fn masked_text(&self, text: String) -> String {
        self.searched()
            .fold(text, |text, it| text.replace(&it.value, MASK))
    }

    /// The value of an option, or its reference.
    pub(super) fn masked_option(&self, value: &str) -> String {
        let secret = self
            .0
            .iter()
            .find(|it| it.scope == Scope::Option && it.value == value);
        secret.map_or_else(|| value.to_owned(), |it| reference(&it.name))
    }

    /// The value of `--upgrade-to`, which may be an option.
    pub(super) fn masked_upgrade(&self, target: &str) -> String {
        match target.split_once('=') {
            Some((name, value)) => format!("{name}={}", self.masked_option(value)),
            None => target.to_owned(),
        }
    }

    /// The reference for a variable of an environment file. Equal secrets share one, so that it is supplied once.
    fn masked_variable(&self, name: &str, value: String) -> String {
        if value.is_empty() || value.starts_with(references::OPEN) {
            return value;
        }
        let known = self
            .0
            .iter()
            .find(|it| it.scope != Scope::Option && it.value == value);
        let known = known.map(|it| it.name.clone());
        let is_taken = |name: &str| self.0.iter().any(|it| it.name == name);
        reference(&known.unwrap_or_else(|| references::free_name(name, is_taken)))
    }

    /// What may be stored of a file: only the names in an environment file, and nothing of a private key.
    #[must_use]
    pub fn masked_file(&self, path: &Path, text: &str) -> Option<String> {
        if is_env_file(path) {
            let export = if text.contains("export ") { "export " } else { "" };
            let line = |(name, value): (String, String)| {
                format!("{export}{name}='{}'\n", self.masked_variable(&name, value))
            };
            return Some(env_variables(text).ok()?.into_iter().map(line).collect());
        }
        // The file may have changed since the secrets were found.
        let mut secrets = self.clone();
        secrets.add_file(path, text);
        let key = secret_of_file(path, text).unwrap_or_default();
        (!has_private_key(text)).then(|| secrets.masked(&key, text, is_program(path)))
    }
}

impl Plan {
    /// Its secrets. A stored plan has references instead.
    #[must_use]
    pub fn secrets(&self) -> &Secrets {
        &self.resolved.secrets
    }

    /// Finds the secrets of a stored plan. One of an earlier release contains their values.
    pub fn find_secrets(&mut self) {
        self.draft().resolved.secrets = Secrets::of(self);
    }

    /// The plan as it is stored.
    #[must_use]
    pub fn masked(&self) -> Self {
        let (mut plan, secrets) = (self.clone(), self.secrets());
        if let Some(spec) = Some(self.spec()).filter(|spec| spec.path().is_some()) {
            let mut masked = map_strings(spec, &mut |key, text| secrets.masked(key, text, false));
            if masked != *spec || is_compose_file(&spec.file) {
                masked.secrets_from.get_or_insert_with(|| spec.file.clone());
            }
            plan.draft().spec = masked;
        }
        for value in plan.draft().settings.values_mut() {
            *value = secrets.masked_option(value);
        }
        plan.draft().upgrade_to = self.upgrade_to.as_deref().map(|it| secrets.masked_upgrade(it));
        // The options of a plan from an earlier release may have the values of secrets.
        let options = &mut plan.draft().options;
        for setting in options.option.iter_mut().chain(&mut options.upgrade_to) {
            *setting = secrets.masked_upgrade(setting);
        }
        if plan.options != self.options {
            plan.draft().command = plan.options.command();
        }
        plan
    }

    /// The plan with references for the variables of environment files that a compose file has put into its commands and
    /// files. [`masked`](Self::masked) replaces only secrets there, which keeps a stored run readable.
    #[must_use]
    pub fn without_file_variables(&self) -> Self {
        fn replace(value: &mut Value, is_free_text: bool, variables: &[&Secret]) {
            match value {
                Value::String(text) if is_free_text => {
                    for variable in variables {
                        let parts = text.split_inclusive(']').map(|part| {
                            let (own, name) =
                                part.split_at(part.find(references::OPEN).unwrap_or(part.len()));
                            own.replace(&variable.value, &reference(&variable.name)) + name
                        });
                        *text = parts.collect();
                    }
                }
                Value::Array(all) => all.iter_mut().for_each(|it| replace(it, is_free_text, variables)),
                Value::Object(fields) => fields.iter_mut().for_each(|(key, it)| {
                    let is_free =
                        ["command", "entrypoint", "env", "template", "undo"].contains(&key.as_str());
                    replace(it, is_free_text || is_free, variables);
                }),
                _ => {}
            }
        }
        let mut variables = Vec::from_iter(self.secrets().0.iter().filter(|it| !it.variables.is_empty()));
        let mut plan = self.masked();
        if !variables.is_empty() {
            variables.sort_by_key(|it| std::cmp::Reverse(it.value.len()));
            let mut spec = serde_json::to_value(plan.spec()).expect("a system is plain data");
            replace(&mut spec, false, &variables);
            plan.draft().spec = SystemSpec::deserialize(&spec).expect("only free text has changed");
        }
        plan
    }

    /// The values for the references of a stored plan, and for those in `files`.
    ///
    /// # Errors
    /// [`Failure::Usage`](crate::failure::Failure::Usage), which names all that are missing.
    pub fn secret_values(&self, files: &str) -> Result<BTreeMap<String, String>> {
        references::resolve(&(self.to_json() + files), Some(self.spec()))
    }

    /// A stored plan with the values of its references, for commands that do not start a new run.
    ///
    /// # Errors
    /// Those of [`Self::secret_values`].
    pub fn unmasked(mut self) -> Result<Self> {
        let values = self.secret_values("")?;
        self.substitute(&values);
        self.find_secrets();
        Ok(self)
    }

    /// The same with the secrets of the process that stored it.
    pub(crate) fn with_secrets(mut self, secrets: Secrets) -> Self {
        self.substitute(&secrets.values());
        secrets.register();
        self.draft().resolved.secrets = secrets;
        self
    }

    fn substitute(&mut self, values: &Values) {
        let parts = self.draft();
        if parts.spec.has_file() {
            parts.spec = map_strings(&parts.spec, &mut |_, text| substituted(text, values));
        }
        for text in parts.settings.values_mut().chain(&mut parts.upgrade_to) {
            *text = substituted(text, values);
        }
    }
}

fn host_variables() -> Values {
    let text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
        name.into_string().ok().zip(value.into_string().ok())
    };
    std::env::vars_os().filter_map(text).collect()
}

/// Replaces each string of a system. `change` also gets the key, the flag or the file name that the string belongs to.
fn map_strings(spec: &SystemSpec, change: &mut dyn FnMut(&str, &str) -> String) -> SystemSpec {
    let mut value = serde_json::to_value(spec).expect("a system is plain data");
    visit("", &mut value, change);
    SystemSpec::deserialize(&value).expect("only free text has changed")
}

fn visit(key: &str, value: &mut Value, change: &mut dyn FnMut(&str, &str) -> String) {
    match value {
        Value::String(text) => *text = change(key, text),
        // The passwords of `[client]` may be numbers.
        Value::Number(number) if key.ends_with("password") => {
            let changed = change(key, &number.to_string());
            if changed != number.to_string() {
                *value = changed.into();
            }
        }
        Value::Array(words) => {
            let mut flag = None;
            for word in words {
                let is_flag = |it: &&str| it.starts_with('-') && !it.contains(['=', ' ', '\n']);
                let own = word.as_str().filter(is_flag).map(str::to_owned);
                visit(
                    flag.as_deref().filter(|_| own.is_none()).unwrap_or(key),
                    word,
                    change,
                );
                flag = own;
            }
        }
        // An included system without a file belongs to the catalog.
        Value::Object(fields) if key != "included" || fields.contains_key("file") => {
            let text = |key: &str| fields.get(key).and_then(Value::as_str);
            let file = text("path").zip(text("template"));
            let file = file.and_then(|(path, template)| secret_of_file(Path::new(path), template));
            for (key, value) in fields {
                visit(
                    file.as_ref().filter(|_| key == "template").unwrap_or(key),
                    value,
                    change,
                );
            }
        }
        _ => {}
    }
}
