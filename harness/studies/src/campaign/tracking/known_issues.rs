//! The reviewed file of bugs that do not fail the gate.

use std::path::Path;

use serde::{Deserialize, Serialize};
use splitbrain_systems::input_file::{self, CONFIG_MIB_MAX};
use toml::value::Datetime;

use crate::campaign::planning::plan::check_night;
use crate::failure::{Failure, Result};

/// The contents of the file.
#[derive(Clone, Debug, Default)]
pub struct KnownIssues(pub(crate) Vec<KnownIssue>);

/// An acknowledged bug.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct KnownIssue {
    pub(crate) id: String,
    pub(crate) link: String,
    /// The last date on which it applies.
    pub(crate) expires: Option<String>,
    /// The date up to which it also covers regressions.
    #[serde(skip_serializing_if = "Option::is_none")]
    renewed: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    issue: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    id: String,
    link: String,
    /// A TOML date, or the same as a string.
    expires: Option<toml::Value>,
    renewed: Option<toml::Value>,
}

impl KnownIssues {
    /// Reads the file.
    ///
    /// # Errors
    /// [`Failure::Usage`] if it cannot be read, or an entry is invalid.
    pub fn read(path: &Path) -> Result<Self> {
        let text = input_file::read(path, CONFIG_MIB_MAX).map_err(|error| error.to_string());
        let issues = text.and_then(|text| Self::parse(&text));
        issues.map_err(|problem| {
            Failure::Usage(format!(
                "cannot use the known issues {}: {problem}",
                path.display()
            ))
        })
    }

    pub(crate) fn parse(text: &str) -> std::result::Result<Self, String> {
        let file: File = toml::from_str(text).map_err(|error| error.to_string().trim_end().to_owned())?;
        let mut issues: Vec<KnownIssue> = Vec::new();
        for Entry {
            id,
            link,
            expires,
            renewed,
        } in file.issue
        {
            let id = id.trim().to_ascii_lowercase();
            if issues.iter().any(|known| known.id == id) {
                return Err(format!("the bug {id} has two entries; remove one"));
            }
            if link.trim().is_empty() {
                return Err(format!("the bug {id} has an empty `link`; name its ticket"));
            }
            let read = |key: &str, value: Option<toml::Value>| {
                let invalid =
                    || format!("`{key}` of the bug {id} is not a date; write one such as 2026-01-31");
                value.map(|it| date(&it).ok_or_else(invalid)).transpose()
            };
            let (expires, renewed) = (read("expires", expires)?, read("renewed", renewed)?);
            issues.push(KnownIssue {
                id,
                link,
                expires,
                renewed,
            });
        }
        Ok(Self(issues))
    }
}

fn date(value: &toml::Value) -> Option<String> {
    let text = value
        .as_str()
        .map(str::to_owned)
        .or_else(|| value.as_datetime().map(Datetime::to_string))?;
    (check_night(&text).is_ok() && !text.contains('.')).then_some(text)
}

impl KnownIssue {
    /// Whether it no longer applies to the nightly run with this label.
    pub(crate) fn has_expired(&self, night: &str) -> bool {
        self.expires
            .as_deref()
            .is_some_and(|expires| expires < date_of(night))
    }

    /// Whether it covers a bug that regressed or spread on the nightly run with this label.
    pub(crate) fn covers(&self, worsened: &str) -> bool {
        self.renewed.as_deref() >= Some(date_of(worsened))
    }
}

/// The date in the label of a nightly run.
pub(crate) fn date_of(night: &str) -> &str {
    night.split('.').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(keys: &str) -> std::result::Result<KnownIssue, String> {
        KnownIssues::parse(&format!("[[issue]]\nid = 'AB12'\n{keys}")).map(|mut it| it.0.remove(0))
    }

    #[test]
    fn an_entry_applies_through_its_expiry_date() {
        for date in ["2026-01-31", "'2026-01-31'"] {
            let issue = parse(&format!("link = 'x'\nexpires = {date}")).unwrap();
            assert_eq!(issue.id, "ab12");
            assert!(!issue.has_expired("2026-01-31.2") && issue.has_expired("2026-02-01"));
        }
    }

    #[test]
    fn an_invalid_entry_is_named() {
        for (keys, problem) in [
            ("", "link"),
            ("link = ' '", "empty `link`"),
            ("link = 'x'\nexpires = 'soon'", "not a date"),
            ("link = 'x'\nexpiry = 2026-01-31", "expiry"),
            ("link = 'x'\n[[issue]]\nid = 'ab12'\nlink = 'y'", "two entries"),
        ] {
            assert!(parse(keys).unwrap_err().contains(problem), "{keys}");
        }
    }
}
