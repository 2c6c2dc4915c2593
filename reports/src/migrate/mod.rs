//! Converts the data that earlier releases stored to the current formats, when it is opened.
//!
//! Other code can therefore assume current data. The files are never rewritten, because hashes identify the plans and
//! events of a campaign. The names and sentences that are matched here are part of the stored formats, and never change.

mod assessment;
mod campaign;
mod commands;
mod night;
mod results;
mod test_file;

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

pub use campaign::{event, record, setup};
pub use commands::{argument, command, hashed_argument};
pub use night::{FinishedUnit, night};
pub(crate) use results::results;
pub use results::{fault, faults};
pub use test_file::test;

/// Converts `comparison.json`.
pub(crate) fn comparison(json: &mut Value) {
    set_default(json, "workload", "register".into());
    command_field(json);
    elements(json, "runs").for_each(command_field);
    for row in elements(json, "settings").flat_map(|setting| elements(setting, "rows")) {
        // Session models were reported without the qualifier "per connection".
        set_default(row, "clients_moved", true.into());
    }
}

/// The directories of the attempts to reproduce a run that has no `repro.jsonl`. Releases up to 3574462 wrote none.
pub fn attempts(run: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(run.join("repro/repro")).into_iter().flatten();
    entries.flatten().map(|entry| entry.path())
}

/// The elements of an array in an object. Parsing reports a value of another type later.
fn elements<'a>(object: &'a mut Value, key: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    object
        .get_mut(key)
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
}

fn set_default(object: &mut Value, key: &str, value: Value) {
    if let Some(fields) = object.as_object_mut() {
        fields.entry(key).or_insert(value);
    }
}

fn command_field(object: &mut Value) {
    if let Some(Value::String(line)) = object.get_mut("command") {
        *line = command(line);
    }
}
