//! The merged event log of a run, and the explanation of its first anomaly (`cause.json`).

use serde::{Deserialize, Serialize};

use crate::page::json_for_script;
use crate::report::TimeRange;

/// One event: a line of a log, a fault, a role change or an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Nanoseconds on the history's clock.
    pub time: u64,
    /// The node at which it happened, if there is exactly one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Its origin, such as `stderr`, `fault`, `role` or `client`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub source: String,
    /// The key of the operation that it is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// One line of text.
    pub text: String,
}

impl Entry {
    /// An event without a key.
    #[must_use]
    pub fn new(time: u64, node: Option<&str>, source: &str, text: String) -> Self {
        Self {
            time,
            node: node.map(str::to_owned),
            source: source.to_owned(),
            key: None,
            text,
        }
    }

    /// Its time in seconds, to the millisecond.
    #[must_use]
    pub fn seconds(&self) -> String {
        format!("{:.3}", self.time as f64 / 1e9)
    }

    /// Its node, or else an empty string.
    #[must_use]
    pub fn place(&self) -> &str {
        self.node.as_deref().unwrap_or_default()
    }
}

/// What a run observed around its first anomaly.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Cause {
    /// The time of the anomaly, if it has one.
    pub anomaly_ns: Option<u64>,
    /// Irregular elections, a sentence each. A run that passes can have them too.
    pub warnings: Vec<String>,
    /// The affected operations, with the faults and leader changes that preceded the anomaly, in time order.
    pub events: Vec<Entry>,
    /// How many more anomalies followed, in a sentence.
    pub others: Option<String>,
    /// Log lines whose pattern never occurred before the first fault or in a passing run, the most relevant first.
    pub unusual: Vec<Entry>,
}

/// A row of the log in a report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The event.
    pub entry: Entry,
    /// Whether its pattern is unusual, as for [`Cause::unusual`].
    pub is_unusual: bool,
    /// How many similar lines that follow are folded into it.
    pub folded: u64,
}

impl Row {
    /// A row into which nothing is folded.
    #[must_use]
    pub fn new(entry: Entry, is_unusual: bool) -> Self {
        Self {
            entry,
            is_unusual,
            folded: 0,
        }
    }
}

/// The part of the event log that a report contains.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Excerpt {
    /// The rows, in time order.
    pub rows: Vec<Row>,
    /// The number of events that are neither shown nor folded.
    pub omitted: u64,
}

impl Excerpt {
    /// The data of the page's script. Times are microseconds, as on the timeline.
    pub(crate) fn json(&self, cause: &Cause, span: TimeRange) -> Option<String> {
        let rows = self.rows.iter().map(
            |Row {
                 entry,
                 is_unusual,
                 folded,
             }| {
                (
                    span.micros(entry.time),
                    entry.place(),
                    &entry.source,
                    &entry.text,
                    u8::from(*is_unusual),
                    folded,
                )
            },
        );
        let data = (
            cause.anomaly_ns.map(|at| span.micros(at)),
            rows.collect::<Vec<_>>(),
        );
        (!self.rows.is_empty()).then(|| json_for_script(&data))
    }
}
