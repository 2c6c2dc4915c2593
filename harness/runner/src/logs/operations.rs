//! The completed operations of a stored history, as a stream. Both encodings of a run are JSON lines with these fields.

use std::collections::HashMap;
use std::fs::File;
use std::io::{BufRead, BufReader};

use serde::Deserialize;
use serde_json::Value;
use splitbrain_checker::history::Outcome;
use splitbrain_reports::event_log::Entry;

use super::follower::clean;
use super::source;
use crate::store::{RunDirectory, compaction};
use crate::workload::observations::Completion;

#[derive(Deserialize)]
pub(crate) struct Completed {
    pub(crate) time: u64,
    /// The time of its invocation.
    #[serde(skip)]
    pub(crate) start_ns: u64,
    pub(crate) process: u64,
    pub(crate) read_mode: Option<String>,
    #[serde(rename = "type")]
    outcome: String,
    f: String,
    key: Option<u64>,
    #[serde(default)]
    value: Value,
    /// The client's node.
    node: Option<String>,
    pub(crate) served_by: Option<String>,
}

impl Completed {
    /// The node that served it, or else the one that its client used.
    pub(crate) fn receiver(&self) -> Option<&str> {
        self.served_by.as_deref().or(self.node.as_deref())
    }

    pub(crate) fn completion(&self) -> Completion<'_> {
        Completion {
            f: &self.f,
            value: &self.value,
            outcome: match self.outcome.as_str() {
                "ok" => Outcome::Ok,
                "fail" => Outcome::Fail,
                _ => Outcome::Info,
            },
            start_ns: self.start_ns,
            end_ns: self.time,
        }
    }

    /// Whether it has this key, or is a list of `[f, key, ...]` of which one has.
    fn has_key(&self, key: &str) -> bool {
        let is_key = |value: &Value| {
            value.as_str().map_or_else(
                || key.parse::<Value>().is_ok_and(|key| key == *value),
                |text| text == key,
            )
        };
        let mut steps = self
            .value
            .as_array()
            .into_iter()
            .flatten()
            .filter(|step| step[0].is_string());
        self.key.is_some_and(|own| key.parse() == Ok(own)) || steps.any(|step| is_key(&step[1]))
    }
}

/// The history of a run, which may have been compressed.
pub(crate) fn open(run: &RunDirectory) -> Option<Box<dyn BufRead>> {
    match compaction::compressed(&run.history()) {
        Some((packed, _)) => Some(Box::new(packed)),
        None => Some(Box::new(BufReader::new(File::open(run.history()).ok()?))),
    }
}

/// The completions in time order, as far as the history can be read.
pub(crate) fn completed(run: &RunDirectory) -> impl Iterator<Item = Completed> + use<> {
    let lines = open(run)
        .into_iter()
        .flat_map(|input| input.lines().map_while(Result::ok));
    let mut invocations = HashMap::new();
    lines.filter_map(move |line| {
        let mut event: Completed = serde_json::from_str(&line).ok()?;
        if event.outcome == "invoke" {
            invocations.insert(event.process, (event.time, event.node));
            return None;
        }
        (event.start_ns, event.node) = invocations.remove(&event.process).unwrap_or((event.time, None));
        Some(event)
    })
}

/// The operations on one key.
pub fn of_key<'a>(run: &RunDirectory, key: &'a str) -> impl Iterator<Item = Entry> + use<'a> {
    completed(run).filter(|op| op.has_key(key)).map(|op| {
        let text = format!("process {}: {} {} ({})", op.process, op.f, op.value, op.outcome);
        let mut entry = Entry::new(op.time, op.receiver(), source::OPERATION, clean(text.as_bytes()));
        entry.key = Some(key.to_owned());
        entry
    })
}
