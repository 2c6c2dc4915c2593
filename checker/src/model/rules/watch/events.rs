//! Parses the values of a watch history.

use rustc_hash::FxHashMap;

use crate::call::{Call, Datum};
use crate::codec::Placeholders;
use crate::model::lower::{int, ok_result, wrong_value};

/// The number that stands for a key.
pub(super) type Key = u32;

/// A put, or a delete if it has no value.
#[derive(Clone, Copy)]
pub(super) struct Change {
    pub(super) revision: i64,
    pub(super) key: Key,
    pub(super) value: Option<i64>,
}

/// The events that a watch returned.
pub(super) struct Received {
    pub(super) from: i64,
    pub(super) changes: Vec<Change>,
    /// The revision of each progress notification, and the number of changes before it.
    pub(super) progress: Vec<(i64, usize)>,
    /// The oldest remaining revision, if a compaction cancelled the watch.
    pub(super) compacted: Option<i64>,
}

impl Received {
    /// The revision up to which the watcher must have received all changes.
    pub(super) fn last_revision(&self) -> Option<i64> {
        let changes = self.changes.iter().map(|change| change.revision);
        let revisions = changes.chain(self.progress.iter().map(|(revision, _)| *revision));
        revisions.max().filter(|last| *last >= self.from)
    }
}

/// Numbers the keys and values, which may be of any type.
#[derive(Default)]
pub(super) struct Keys {
    numbers: FxHashMap<Datum, Key>,
    names: Vec<Datum>,
    values: Placeholders,
}

impl Keys {
    fn number(&mut self, key: &Datum) -> Key {
        if let Some(number) = self.numbers.get(key) {
            return *number;
        }
        let number = self.names.len() as Key;
        self.numbers.insert(key.clone(), number);
        self.names.push(key.clone());
        number
    }

    pub(super) fn bytes(&self) -> usize {
        3 * size_of_val(&self.names[..]) + self.values.bytes()
    }

    /// A change as a verb phrase in the past tense.
    pub(super) fn describe(&self, key: Key, value: Option<i64>) -> String {
        let key = &self.names[key as usize];
        value.map_or_else(
            || format!("deleted {key}"),
            |value| format!("put {} under {key}", self.values.restore(&value.to_string())),
        )
    }

    /// The key and the value that a `put` or a `delete` requests.
    pub(super) fn requested(&mut self, call: &Call) -> Result<(Key, Option<i64>), String> {
        let [_, key, value] = triple(call, &call.argument)?;
        let value = match &*call.f {
            "delete" => None,
            _ => Some(
                self.values
                    .number(value)
                    .ok_or_else(|| wrong_value(call, "a value other than nil", value))?,
            ),
        };
        Ok((self.number(key), value))
    }

    /// The change that a successful `put` or `delete` made. The delete of an absent key makes none.
    pub(super) fn acknowledged(&mut self, call: &Call) -> Result<Option<Change>, String> {
        let Some(result) = ok_result(call) else {
            return Ok(None);
        };
        match (&*call.f, triple(call, result)?) {
            ("delete", [Datum::Nil, ..]) => Ok(None),
            _ => self.change(call, result).map(Some),
        }
    }

    /// The events that a `watch` returned, whatever its outcome.
    pub(super) fn received(&mut self, call: &Call) -> Result<Option<Received>, String> {
        let from = int(call, &call.argument)?;
        if from == 0 {
            return Err(
                "a watch from revision 0 may start at the current revision, as in etcd, or at the first; \
                record the revision at which it started"
                    .to_owned(),
            );
        }
        match ok_result(call) {
            Some(events) => self.events(call, from, events).map(Some),
            // The value of an unsuccessful watch may instead be its argument or its error.
            None => Ok(call
                .answer
                .as_ref()
                .and_then(|events| self.events(call, from, events).ok())),
        }
    }

    fn events(&mut self, call: &Call, from: i64, result: &Datum) -> Result<Received, String> {
        let events =
            (result.elements()).ok_or_else(|| wrong_value(call, "a list of [revision key value]", result))?;
        let mut received = Received {
            from,
            changes: Vec::with_capacity(events.len()),
            progress: Vec::new(),
            compacted: None,
        };
        for event in events {
            match event.as_sequence() {
                Some([kind, revision]) if kind.as_name() == Some("progress") => {
                    let notification = (int(call, revision)?, received.changes.len());
                    received.progress.push(notification);
                }
                Some([kind, oldest]) if kind.as_name() == Some("compacted") => {
                    received.compacted = Some(oldest.as_int().unwrap_or(i64::MAX));
                }
                _ => received.changes.push(self.change(call, event)?),
            }
        }
        Ok(received)
    }

    fn change(&mut self, call: &Call, event: &Datum) -> Result<Change, String> {
        let [revision, key, value] = triple(call, event)?;
        Ok(Change {
            revision: int(call, revision)?,
            key: self.number(key),
            value: self.values.number(value),
        })
    }
}

fn triple<'a>(call: &Call, value: &'a Datum) -> Result<&'a [Datum; 3], String> {
    let items = value.as_sequence().and_then(|items| items.try_into().ok());
    items.ok_or_else(|| wrong_value(call, "[revision key value]", value))
}
