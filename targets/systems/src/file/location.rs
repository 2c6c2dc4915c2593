//! The line of a system file that an error refers to.

use serde::Deserialize as _;
use splitbrain_drivers::settings::SettingError;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::SystemSpec;
use crate::input_file::{self, CONFIG_MIB_MAX};

/// How much of a line an error quotes.
const QUOTED_CHARS_MAX: usize = 70;

/// Parses TOML. `[[file]]` tables become `files`, because stored copies use the key `file` for their own path.
fn parse(text: &str) -> Result<Spanned<DeTable<'_>>, toml::de::Error> {
    let mut table = DeTable::parse(text)?;
    if table
        .get_ref()
        .get("file")
        .is_some_and(|value| !value.get_ref().is_str())
    {
        rename(table.get_mut(), "file", "files");
    }
    Ok(table)
}

/// Renames a key, unless the new one exists.
fn rename(table: &mut DeTable<'_>, old: &str, new: &'static str) {
    if !table.contains_key(new)
        && let Some((key, value)) = table.remove_entry(old)
    {
        table.insert(Spanned::new(key.span(), new.into()), value);
    }
}

/// Reads the keys of a file. `[[group]]` tables become `group-tables`, because `group` has only their names and sizes.
pub(super) fn deserialize(text: &str) -> Result<SystemSpec, toml::de::Error> {
    let mut table = parse(text)?;
    rename(table.get_mut(), "group", "group-tables");
    SystemSpec::deserialize(toml::Deserializer::from(table))
}

/// The line of the value that an error refers to, or else of the nearest table that exists.
fn line_of(text: &str, error: &SettingError) -> Option<usize> {
    let root = DeValue::Table(parse(text).ok()?.into_inner());
    let (mut value, mut span) = (&root, None);
    for key in &error.path {
        let element = key.parse::<usize>().ok().and_then(|index| value.get(index));
        let Some(next) = element.or_else(|| value.get(key.as_str())) else {
            break;
        };
        (value, span) = (next.get_ref(), Some(next.span()));
    }
    let span = span?;
    let (before, written) = (text.get(..span.start)?, text.get(span)?);
    // TOML drops a newline that follows the opening quotes.
    let skipped = usize::from(
        written
            .get(3..)
            .is_some_and(|rest| rest.starts_with(['\r', '\n'])),
    );
    let within = match value.is_str() {
        true => (error.line - 1 + skipped).min(written.matches('\n').count()),
        false => 0,
    };
    Some(before.matches('\n').count() + within + 1)
}

/// The message of an error, with its line in `text`.
pub(super) fn describe(text: &str, error: &SettingError) -> String {
    let Some(line) = line_of(text, error) else {
        return error.message.clone();
    };
    let quoted = text.lines().nth(line - 1).unwrap_or_default().trim();
    format!(
        "line {line}: {}\n  {line} | {quoted:.QUOTED_CHARS_MAX$}",
        error.message
    )
}

impl SystemSpec {
    /// The message of an error in this file, with the file and the line.
    #[must_use]
    pub fn explain(&self, error: &SettingError) -> String {
        let text = self
            .path()
            .and_then(|path| input_file::read(path, CONFIG_MIB_MAX).ok());
        format!(
            "cannot use the system {}: {}",
            self.reference(),
            describe(&text.unwrap_or_default(), error)
        )
    }
}
