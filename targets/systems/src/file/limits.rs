//! The `[[limit]]` tables: the settings of a file that keep something out of the test.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use splitbrain_drivers::settings::SettingError;

use super::check::require;
use super::{Strings, SystemSpec, is_default};

/// One `[[limit]]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Setting {
    text: String,
    /// The values that remove it. Without any, it always applies.
    #[serde(default, skip_serializing_if = "is_default")]
    options: Strings,
    /// The workloads that it concerns; empty for all.
    #[serde(default, skip_serializing_if = "is_default")]
    workloads: Vec<String>,
}

impl SystemSpec {
    /// Rejects the table at `place` if it names an option that the file does not have.
    pub(crate) fn check_option_names(&self, options: &Strings, place: &[&str]) -> Result<(), SettingError> {
        for name in options.0.keys() {
            let message = format!("there is no option `{name}`; add it to [options]");
            require(self.options.contains_key(name), place, &message)?;
        }
        Ok(())
    }

    pub(super) fn check_limits(&self) -> Result<(), SettingError> {
        for (index, limit) in self.limits.iter().enumerate() {
            self.check_option_names(&limit.options, &["limit", &index.to_string()])?;
        }
        Ok(())
    }

    /// Adopts the limits that the servers of an included system have with these options.
    pub(super) fn inherit_limits(&mut self, included: &Self, group: &str, options: &Strings) {
        for (text, settings) in included.limits("", options) {
            let advice = match settings.join(", ") {
                none if none.is_empty() => none,
                settings => format!("; to remove this limit, set {settings} in the `options` of the group"),
            };
            self.limits.push(Setting {
                text: format!("in {group}, {text}{advice}"),
                options: Strings::default(),
                workloads: Vec::new(),
            });
        }
    }

    /// The limits of a run with this workload and these options. Each has its text, and the `NAME=VALUE` settings that
    /// would remove it.
    #[must_use]
    pub fn limits(&self, workload: &str, chosen: &BTreeMap<String, String>) -> Vec<(&str, Vec<String>)> {
        let value = |name: &String| chosen.get(name).or(self.options.0.get(name));
        let mut limits = Vec::new();
        for limit in &self.limits {
            let differing = limit
                .options
                .0
                .iter()
                .filter(|(name, stock)| value(name) != Some(stock));
            let settings: Vec<String> = differing.map(|(name, stock)| format!("{name}={stock}")).collect();
            let is_removed = settings.is_empty() && !limit.options.0.is_empty();
            if !is_removed && (limit.workloads.is_empty() || limit.workloads.iter().any(|it| it == workload))
            {
                limits.push((limit.text.as_str(), settings));
            }
        }
        limits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "name = 'a'\nclient.driver = 'etcd'\nprocess = [{ command = ['a'] }]\noptions = { tick = 5, poll = false }\n";

    #[test]
    fn a_limit_applies_until_its_options_have_their_stock_values() {
        let limits = "limit = [{ text = 'fast', options = { tick = 50, poll = true }, workloads = ['set'] }, { text = 'always' }]";
        let spec = SystemSpec::parse(&format!("{FILE}{limits}")).unwrap();
        let of = |workload, chosen: &[(&str, &str)]| {
            let chosen = chosen
                .iter()
                .map(|(name, value)| (name.to_string(), value.to_string()));
            let limits = spec.limits(workload, &chosen.collect());
            Vec::from_iter(
                limits
                    .iter()
                    .map(|(text, settings)| format!("{text} {}", settings.join(","))),
            )
        };
        assert_eq!(of("set", &[]), ["fast poll=true,tick=50", "always "]);
        assert_eq!(of("set", &[("poll", "true")]), ["fast tick=50", "always "]);
        assert_eq!(of("set", &[("poll", "true"), ("tick", "50")]), ["always "]);
        assert_eq!(of("register", &[]), ["always "]);
    }

    #[test]
    fn a_limit_cannot_name_an_unknown_option() {
        let error = SystemSpec::parse(&format!("{FILE}limit = [{{ text = 'a', options.tock = 1 }}]"));
        assert!(error.unwrap_err().to_string().contains("no option `tock`"));
    }
}
