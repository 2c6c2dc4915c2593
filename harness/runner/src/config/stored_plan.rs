//! `test.json`, the stored form of a plan.

use std::path::Path;
use std::{fmt, fs};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use splitbrain_nemesis::schedule::{FaultKind, FaultName};
use splitbrain_reports::migrate;
use splitbrain_systems::{SystemSpec, catalog_spec};

use super::options::Options;
use super::plan::{FaultPlan, Parts, Plan, with_program_hint};
use super::registry::Registry;
use crate::failure::{Failure, Result};

type StoredFaults = FaultPlan<String, FaultName>;

/// Options as the words of their command.
pub(super) mod arguments {
    use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer, de};

    use crate::config::options::Options;

    pub(in crate::config) fn serialize<S: Serializer>(
        options: &Options,
        output: S,
    ) -> Result<S::Ok, S::Error> {
        options.words().serialize(output)
    }

    pub(in crate::config) fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<Options, D::Error> {
        Options::from_stored(&Vec::<String>::deserialize(input)?).map_err(de::Error::custom)
    }
}

/// What `test.json` has: the plan, and the options that it uses as they were given.
#[derive(Serialize)]
struct Written<'a> {
    #[serde(flatten)]
    parts: &'a Parts,
    #[serde(flatten)]
    given: Map<String, Value>,
}

fn given(options: &Options) -> Map<String, Value> {
    let always = [
        ("move_every", json!(options.move_every)),
        ("fault_time", json!(options.fault_time)),
        ("fault_gap", json!(options.fault_gap)),
        ("timing", json!(options.timing.unwrap_or_default())),
        ("schedule_file", json!(options.schedule)),
    ];
    let if_set = [
        ("availability", json!(options.availability)),
        ("flood_rate", json!(options.flood_rate)),
        ("writes_avoid_faults", json!(options.writes_avoid_faults)),
        ("latency", json!(options.latency)),
        ("read_cost", json!(options.read_cost)),
        ("failover_time", json!(options.failover_time)),
        ("recovery_time", json!(options.recovery_time)),
        (
            "stop_on_violation",
            json!(options.stop_on_violation.filter(|it| *it)),
        ),
        ("fault_weights", json!(options.fault_weights)),
        ("fault_overlap", json!(options.fault_overlap)),
        ("control", json!(options.control)),
    ];
    let all = always
        .into_iter()
        .chain(if_set.into_iter().filter(|(_, value)| !value.is_null()));
    all.map(|(name, value)| (name.to_owned(), value)).collect()
}

impl StoredFaults {
    fn resolve(self, known: &[FaultKind]) -> std::result::Result<FaultPlan, String> {
        let kinds = self.kinds.iter().map(|name| FaultKind::find(name, known));
        let variants = self.variants.iter().map(|name| name.resolve(known));
        Ok(FaultPlan {
            kinds: kinds.collect::<std::result::Result<_, _>>()?,
            variants: variants.collect::<std::result::Result<_, _>>()?,
            schedule: self.schedule.resolve(known)?,
            is_paced: self.is_paced,
            unavailable: self.unavailable,
            measured_failover_time: self.measured_failover_time,
            omission: self.omission,
        })
    }
}

impl Plan {
    /// Reads the plan with which a run began. [`read_plan`](crate::read_plan) also applies what the run adapted.
    ///
    /// # Errors
    /// [`Failure::Input`] if the file is cut off or invalid, or if a newer version has written it.
    pub fn read(path: &Path, registry: &Registry) -> Result<Self> {
        let fail = |place: String, error: &dyn fmt::Display| {
            Failure::Input(format!("{}{place}: {error}", path.display()))
        };
        let fail_at =
            |error: &serde_json::Error| fail(format!(":{}:{}", error.line(), error.column()), error);
        let text = fs::read_to_string(path).map_err(|error| fail(String::new(), &error))?;
        not_newer(path, &text)?;
        let mut stored: Value = serde_json::from_str(&text).map_err(|error| fail_at(&error))?;
        migrate::test(&mut stored, |system| {
            let spec = catalog_spec(system)?.ok().filter(SystemSpec::has_server)?;
            serde_json::to_value(spec).ok()
        });
        let command = stored["command"].as_str().unwrap_or_default();
        let invalid = |error: &dyn fmt::Display| with_program_hint(fail(String::new(), error), command);
        let mut parts = Parts::deserialize(&stored).map_err(|error| invalid(&error))?;
        let faults = StoredFaults::deserialize(&stored).map_err(|error| invalid(&error))?;
        parts.faults = faults
            .resolve(&registry.fault_kinds())
            .map_err(|error| invalid(&error))?;
        if !parts.spec.has_file() {
            parts.spec = SystemSpec::of_code(&parts.system);
        }
        parts.resolved.registry = registry.clone();
        Ok(Self::of(parts))
    }

    /// The file's text, which has references in the place of secrets.
    ///
    /// # Panics
    /// Never: all fields can be written as JSON.
    #[must_use]
    pub fn to_json(&self) -> String {
        let parts = &*self.masked();
        serde_json::to_string_pretty(&Written {
            parts,
            given: given(&parts.options),
        })
        .expect("a test is plain data")
            + "\n"
    }
}

/// Refuses what a newer version has kept: its fields may mean something else.
fn not_newer(path: &Path, text: &str) -> Result<()> {
    #[derive(Deserialize)]
    struct Version {
        splitbrain: String,
    }
    let Ok(Version { splitbrain: theirs }) = serde_json::from_str(text) else {
        // What is wrong with it is told by who reads the whole of it.
        return Ok(());
    };
    let ours = env!("CARGO_PKG_VERSION");
    if numbers(&theirs) <= numbers(ours) {
        return Ok(());
    }
    Err(Failure::Input(format!(
        "{} was written by Splitbrain {theirs}, but this is {ours}; use that version or a newer one",
        path.parent().unwrap_or(path).display()
    )))
}

/// The numbers of a version, `1.20.3`, to be compared.
fn numbers(version: &str) -> Vec<u64> {
    let numbers = version.split(|c: char| !c.is_ascii_digit());
    numbers.filter_map(|number| number.parse().ok()).take(3).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_by_their_numbers() {
        assert!(numbers("0.10.0") > numbers("0.9.9"));
        assert!(numbers("0.1.0") == numbers("0.1.0-rc") && numbers("1.0.0") > numbers("0.99.0"));
    }

    /// By whatever command it is read: what is kept of a newer version may mean something else.
    #[test]
    fn what_a_newer_version_has_kept_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("test.json");
        let refused = |text: &str| {
            fs::write(&path, text).unwrap();
            Plan::read(&path, &Registry::default()).unwrap_err().to_string()
        };
        assert!(refused("{\"splitbrain\": \"9.0.0\"}").contains("was written by Splitbrain 9.0.0"));
        assert!(refused("{\"splitbrain\": \"0.0.1\"}").contains("missing field"));
    }
}
