//! The fields of `comparison.json` that cannot be in [`Comparison`] or [`Row`], because programs construct those.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::Value;

use super::results::{Comparison, Row, Setting};
use super::scenarios::Scenario;
use crate::assessment::Assessment;
use crate::results::{JOINT, RunVerdict};

/// All of `comparison.json`. It is one object, in which each row includes its [`RowDetails`].
#[derive(Clone, Debug, PartialEq)]
pub struct DetailedComparison {
    /// The results under the shared faults.
    pub base: Comparison,
    /// The matrix of read modes by scenarios, column by column. It is empty if no scenario was selected.
    pub scenarios: Vec<Scenario>,
    /// By system, what its runs observed.
    pub assessments: BTreeMap<String, Assessment>,
    rows: BTreeMap<RowKey, RowDetails>,
}

/// The voters, the observers, the contestant and the read mode.
type RowKey = (u64, u64, String, String);

fn key(setting: &Setting, row: &Row) -> RowKey {
    (
        setting.voters,
        setting.observers,
        row.contestant.clone(),
        row.read_mode.clone(),
    )
}

/// Further fields of a [`Row`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RowDetails {
    /// The name of the anomaly, if the claim is violated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub anomaly: Option<String>,
    /// Whether a client read at another node than before. If not, a session model held only per connection.
    pub clients_moved: bool,
    /// Whether the claim assumes that the drift of the clocks is bounded.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub trusts_clocks: bool,
    /// Whether one of its runs overloaded the host, so that its latencies and its availability are unreliable.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub overloaded: bool,
}

/// Earlier versions did not record whether clients moved. Their results are shown without the qualifier.
impl Default for RowDetails {
    fn default() -> Self {
        Self {
            anomaly: None,
            clients_moved: true,
            trusts_clocks: false,
            overloaded: false,
        }
    }
}

impl DetailedComparison {
    /// A comparison with its scenarios, and the details of its rows in the order of the settings and their rows.
    #[must_use]
    pub fn new(base: Comparison, scenarios: Vec<Scenario>, details: Vec<RowDetails>) -> Self {
        let settings = base.settings.iter();
        let keys = settings.flat_map(|setting| setting.rows.iter().map(|row| key(setting, row)));
        Self {
            rows: keys.zip(details).collect(),
            assessments: BTreeMap::new(),
            base,
            scenarios,
        }
    }

    /// The details of a row of this setting.
    #[must_use]
    pub fn details(&self, setting: &Setting, row: &Row) -> RowDetails {
        self.rows.get(&key(setting, row)).cloned().unwrap_or_default()
    }

    /// The violations that no row shows, such as those of `replication`: each system with the subject of the finding.
    #[must_use]
    pub fn violated_invariants(&self) -> BTreeSet<(&str, &str)> {
        let mut violated = BTreeSet::new();
        for (system, assessment) in &self.assessments {
            for finding in &assessment.findings {
                // A joint claim names several read modes.
                let is_subject = |row: &Row| {
                    row.contestant == *system
                        && finding.subject.split(JOINT).any(|mode| mode == row.read_mode)
                };
                let has_row = self.settings.iter().flat_map(|it| &it.rows).any(is_subject);
                if finding.verdict() == RunVerdict::Violation && !has_row {
                    violated.insert((system.as_str(), finding.subject.as_str()));
                }
            }
        }
        violated
    }

    fn to_value(&self) -> serde_json::Result<Value> {
        let mut json = serde_json::to_value(&self.base)?;
        if !self.scenarios.is_empty() {
            json["scenarios"] = serde_json::to_value(&self.scenarios)?;
        }
        if !self.assessments.is_empty() {
            json["assessments"] = serde_json::to_value(&self.assessments)?;
        }
        for (i, setting) in self.settings.iter().enumerate() {
            for (j, row) in setting.rows.iter().enumerate() {
                let details = serde_json::to_value(self.details(setting, row))?;
                for (name, value) in details.as_object().into_iter().flatten() {
                    json["settings"][i]["rows"][j][name] = value.clone();
                }
            }
        }
        Ok(json)
    }

    fn from_value(json: &Value) -> serde_json::Result<Self> {
        let base = Comparison::deserialize(json)?;
        let scenarios = Option::deserialize(&json["scenarios"])?.unwrap_or_default();
        let settings = json["settings"].as_array().into_iter().flatten();
        let rows = settings
            .filter_map(|setting| setting["rows"].as_array())
            .flatten();
        let details = rows.map(RowDetails::deserialize).collect::<Result<_, _>>()?;
        Ok(Self {
            assessments: Option::deserialize(&json["assessments"])?.unwrap_or_default(),
            ..Self::new(base, scenarios, details)
        })
    }
}

impl From<Comparison> for DetailedComparison {
    fn from(base: Comparison) -> Self {
        Self::new(base, Vec::new(), Vec::new())
    }
}

impl Deref for DetailedComparison {
    type Target = Comparison;

    fn deref(&self) -> &Comparison {
        &self.base
    }
}

impl DerefMut for DetailedComparison {
    fn deref_mut(&mut self) -> &mut Comparison {
        &mut self.base
    }
}

impl Serialize for DetailedComparison {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_value().map_err(ser::Error::custom)?.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for DetailedComparison {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::from_value(&Value::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}
