//! The references that replace secrets in a stored configuration, `[secret:NAME]`, and the values of a reproduction.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use splitbrain_systems::SystemSpec;

use super::{Secrets, map_strings};
use crate::config::catalog;
use crate::failure::{FIX_PREFIX, Failure, Result};

pub(super) const OPEN: &str = "[secret:";
/// The prefix of the environment variable that supplies the value of a reference.
pub const SUPPLIED: &str = "SPLITBRAIN_SECRET_";
/// The prefix of the names of options. It separates them from the names that a system file determines.
const OPTION: &str = "OPTION_";

/// Values by the names of their references.
pub(crate) type Values = BTreeMap<String, String>;

/// Those of the environment, and the secret options of this process.
fn values_of_process() -> MutexGuard<'static, Values> {
    static VALUES: LazyLock<Mutex<Values>> = LazyLock::new(|| {
        let supplied =
            |(name, value): (String, String)| Some((name.strip_prefix(SUPPLIED)?.to_owned(), value));
        let variables = super::host_variables()
            .into_iter()
            .filter(|(_, value)| !value.is_empty());
        Mutex::new(variables.filter_map(supplied).collect())
    });
    VALUES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The variables with which a child process resolves the references in its arguments.
#[must_use]
pub fn environment() -> Vec<(String, String)> {
    let values = values_of_process();
    Vec::from_iter(
        values
            .iter()
            .map(|(name, value)| (format!("{SUPPLIED}{name}"), value.clone())),
    )
}

/// The supplied values that belong to a system file.
pub(super) fn supplied() -> Values {
    let mut values = values_of_process().clone();
    values.retain(|name, _| !name.starts_with(OPTION));
    values
}

/// The name of an option's value, if it has one or `is_secret`. The tests of a campaign may give one option several
/// values, so these names are unique in the process.
pub(super) fn option_name(option: &str, value: &str, is_secret: bool) -> Option<String> {
    let mut values = values_of_process();
    let known = values
        .iter()
        .find(|(name, known)| name.starts_with(OPTION) && *known == value);
    known.map(|(name, _)| name.clone()).or_else(|| {
        let name =
            is_secret.then(|| free_name(&format!("{OPTION}{option}"), |it| values.contains_key(it)))?;
        values.insert(name.clone(), value.to_owned());
        Some(name)
    })
}

/// `key` as the name of a variable, with a number if that is taken.
pub(super) fn free_name(key: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let base = key.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    let base = base.trim_matches('_').to_ascii_uppercase();
    let (mut name, mut number) = (base.clone(), 1);
    while is_taken(&name) {
        number += 1;
        name = format!("{base}_{number}");
    }
    name
}

pub(super) fn reference(name: &str) -> String {
    format!("{OPEN}{name}]")
}

/// The name that begins the text after [`OPEN`], and the text after its reference.
fn split_name(text: &str) -> Option<(&str, &str)> {
    let is_in_name = |c: char| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_';
    text.split_once(']')
        .filter(|(name, _)| !name.is_empty() && name.chars().all(is_in_name))
}

/// The names of the references in a text.
#[must_use]
pub fn names(text: &str) -> BTreeSet<&str> {
    let parts = text.split(OPEN).skip(1);
    parts.filter_map(|part| Some(split_name(part)?.0)).collect()
}

/// Replaces the references that have a value.
pub(crate) fn substituted(text: &str, values: &Values) -> String {
    let mut parts = text.split(OPEN);
    let mut result = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match split_name(part).and_then(|(name, rest)| Some([values.get(name)?.as_str(), rest])) {
            Some(replaced) => result.extend(replaced),
            None => result.extend([OPEN, part]),
        }
    }
    result
}

/// The values of the references in a text: from the environment, or else from the file that `spec` is a copy of.
pub(crate) fn resolve(text: &str, spec: Option<&SystemSpec>) -> Result<Values> {
    let (names, mut values) = (names(text), values_of_process().clone());
    let is_incomplete = names.iter().any(|name| !values.contains_key(*name));
    let origin = spec
        .and_then(|spec| spec.secrets_from.as_deref())
        .filter(|_| is_incomplete);
    if let Some(original) = origin.and_then(|path| catalog::read_spec(path).ok()) {
        for (name, value) in Secrets::of_system(&original, &[]).values() {
            values.entry(name).or_insert(value);
        }
    }
    let missing = Vec::from_iter(names.into_iter().filter(|name| !values.contains_key(*name)));
    if missing.is_empty() {
        return Ok(values);
    }
    Err(Failure::Usage(format!(
        "the test needs secrets that were not stored with it: {}\n  {FIX_PREFIX}{}",
        missing.join(", "),
        export_command(missing.iter().copied())
    )))
}

/// The shell command that supplies these values.
pub fn export_command<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    let assignments = names.into_iter().map(|name| format!("{SUPPLIED}{name}=VALUE"));
    format!("export {}", Vec::from_iter(assignments).join(" "))
}

/// A system with the values of its references.
pub(crate) fn restored(spec: SystemSpec) -> Result<SystemSpec> {
    let text = spec.to_toml();
    if names(&text).is_empty() {
        return Ok(spec);
    }
    let values = resolve(&text, Some(&spec))?;
    Ok(map_strings(&spec, &mut |_, text| substituted(text, &values)))
}
