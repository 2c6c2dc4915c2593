//! Reads `nemesis.jsonl`, which has the faults, roles and clocks of a run.

use std::path::Path;

use serde::de::DeserializeOwned;
use splitbrain_reports::results::NemesisEvent;

use crate::failure::{Failure, Result};

/// Reads `nemesis.jsonl`, as far as it has complete lines.
///
/// # Errors
/// [`Failure::Input`], which names the line that is not an event.
pub fn read_nemesis(path: &Path) -> Result<Vec<NemesisEvent>> {
    read_json_lines(path)
}

/// The same for any file that a run appends to.
pub(crate) fn read_json_lines<T: DeserializeOwned>(path: &Path) -> Result<Vec<T>> {
    let fail = |place: String, error: &dyn std::fmt::Display| {
        Failure::Input(format!("{}{place}: {error}", path.display()))
    };
    let bytes = std::fs::read(path).map_err(|error| fail(String::new(), &error))?;
    // A kill may have truncated the last line.
    let lines = bytes
        .split_inclusive(|byte| *byte == b'\n')
        .filter(|line| line.ends_with(b"\n"));
    (1..)
        .zip(lines)
        .map(|(number, line)| {
            serde_json::from_slice(line).map_err(|error| fail(format!(":{number}"), &error))
        })
        .collect()
}
