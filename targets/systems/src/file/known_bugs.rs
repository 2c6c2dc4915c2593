//! The `[[known-bug]]` tables: the published bugs and the documented anomalies of a server, by version.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use splitbrain_drivers::settings::SettingError;

use super::check::require;
use super::{Strings, SystemSpec, is_default};
use crate::version_numbers;

/// One `[[known-bug]]`. A finding must meet each condition that it states, and one element of each list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct KnownBug {
    text: String,
    url: String,
    /// Ranges such as `3.4.0..3.4.21`, which end before the first fixed version.
    #[serde(default, skip_serializing_if = "is_default")]
    versions: Vec<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    anomalies: Vec<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    messages: Vec<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    faults: Vec<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    read_modes: Vec<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    workloads: Vec<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    options: Strings,
    #[serde(default, skip_serializing_if = "is_default")]
    nodes: Option<usize>,
}

/// A finding, and the run that has it.
pub struct Symptoms<'a> {
    /// The version of the system, if it is known.
    pub version: Option<&'a str>,
    /// The names of its anomalies.
    pub anomalies: &'a [&'a str],
    /// Its summary and its evidence, and the last output of its node.
    pub messages: &'a [&'a str],
    /// The types of the faults before it.
    pub faults: &'a [&'a str],
    /// The read modes that it concerns.
    pub read_modes: &'a [&'a str],
    /// The workload.
    pub workload: &'a str,
    /// The options of the system.
    pub options: &'a BTreeMap<String, String>,
    /// The number of nodes.
    pub nodes: usize,
}

/// The bounds of a range. An empty one is open.
fn bounds(range: &str) -> Option<[Vec<u32>; 2]> {
    let (from, to) = range.split_once("..")?;
    let is_valid = |text: &str| text.is_empty() || text.split('.').all(|it| it.parse::<u32>().is_ok());
    (is_valid(from) && is_valid(to)).then(|| [from, to].map(numbers))
}

/// The numbers of a version such as `10.11.6-MariaDB`, without trailing zeros.
fn numbers(version: &str) -> Vec<u32> {
    let end = version
        .find(|c: char| !c.is_ascii_digit() && c != '.')
        .unwrap_or(version.len());
    let mut numbers = version_numbers(&version[..end]);
    while numbers.pop_if(|last| *last == 0).is_some() {}
    numbers
}

impl KnownBug {
    fn fits(&self, found: &Symptoms<'_>, defaults: &Strings) -> bool {
        let any =
            |list: &[String], fits: &dyn Fn(&str) -> bool| list.is_empty() || list.iter().any(|it| fits(it));
        let version = found.version.map(numbers).filter(|it| !it.is_empty());
        let has_version = |range: &str| {
            let both = bounds(range).zip(version.as_ref());
            both.is_some_and(|([from, to], version)| from <= *version && (to.is_empty() || *version < to))
        };
        let value = |name: &String| found.options.get(name).or(defaults.0.get(name));
        any(&self.versions, &has_version)
            && any(&self.anomalies, &|name| found.anomalies.contains(&name))
            && any(&self.messages, &|text| {
                found.messages.iter().any(|it| it.contains(text))
            })
            && any(&self.faults, &|kind| {
                found.faults.iter().any(|it| kind == *it || kind == "any")
            })
            && any(&self.read_modes, &|name| found.read_modes.contains(&name))
            && any(&self.workloads, &|name| name == found.workload)
            && self
                .options
                .0
                .iter()
                .all(|(name, wanted)| value(name) == Some(wanted))
            && self.nodes.is_none_or(|nodes| nodes == found.nodes)
    }
}

impl SystemSpec {
    pub(super) fn check_known_bugs(&self) -> Result<(), SettingError> {
        for (index, bug) in self.known_bugs.iter().enumerate() {
            let place = ["known-bug", &index.to_string()];
            let has_symptom = [&bug.anomalies, &bug.messages, &bug.read_modes]
                .iter()
                .any(|it| !it.is_empty());
            require(
                has_symptom,
                &place,
                "it would fit every finding; add `anomalies`, `messages` or `read-modes`",
            )?;
            for range in &bug.versions {
                let message =
                    format!("`{range}` is not a range of versions; write one such as 3.4.0..3.4.21");
                require(bounds(range).is_some(), &place, &message)?;
            }
            self.check_option_names(&bug.options, &place)?;
        }
        Ok(())
    }

    /// The text and the address of each known bug that fits a finding.
    #[must_use]
    pub fn known_bugs(&self, found: &Symptoms<'_>) -> Vec<(&str, &str)> {
        let fitting = self
            .known_bugs
            .iter()
            .filter(|bug| bug.fits(found, &self.options));
        fitting.map(|bug| (bug.text.as_str(), bug.url.as_str())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(keys: &str) -> Result<SystemSpec, String> {
        let file =
            "name = 'a'\nclient.driver = 'etcd'\nprocess = [{ command = ['a'] }]\noptions.sync = false";
        SystemSpec::parse(&format!("{file}\n[[known-bug]]\ntext = 't'\nurl = 'u'\n{keys}"))
            .map_err(|it| it.to_string())
    }

    fn fits(keys: &str, version: Option<&str>) -> bool {
        let found = Symptoms {
            version,
            anomalies: &["lost-write"],
            messages: &["panic: out of range"],
            faults: &["power"],
            read_modes: &["local"],
            workload: "set",
            options: &BTreeMap::new(),
            nodes: 1,
        };
        !parse(&format!("anomalies = ['crash', 'lost-write']\n{keys}"))
            .unwrap()
            .known_bugs(&found)
            .is_empty()
    }

    #[test]
    fn a_range_ends_before_the_fixed_version() {
        let keys = "versions = ['3.4.0..3.4.21', '3.10..']";
        for version in ["3.4", "3.4.20-rc1", "3.10.0", "12"] {
            assert!(fits(keys, Some(version)), "{version}");
        }
        for version in [
            Some("3.3.99"),
            Some("3.4.21"),
            Some("3.5.1"),
            Some("nightly"),
            None,
        ] {
            assert!(!fits(keys, version), "{version:?}");
        }
    }

    #[test]
    fn every_stated_condition_must_hold() {
        for (key, fitting, other) in [
            ("messages", "['out of range']", "['EOF']"),
            ("faults", "['kill', 'power']", "['kill']"),
            ("read-modes", "['local']", "['quorum']"),
            ("workloads", "['set']", "['log']"),
            ("options.sync", "false", "true"),
            ("nodes", "1", "3"),
        ] {
            assert_eq!(
                [fitting, other].map(|value| fits(&format!("{key} = {value}"), None)),
                [true, false],
                "{key}"
            );
        }
    }

    #[test]
    fn an_entry_that_cannot_be_matched_is_rejected() {
        for (keys, error) in [
            ("", "every finding"),
            ("messages = ['a']\nversions = ['3.4']", "not a range"),
            ("messages = ['a']\noptions.tock = 1", "no option `tock`"),
        ] {
            assert!(parse(keys).unwrap_err().contains(error), "{keys}");
        }
    }
}
