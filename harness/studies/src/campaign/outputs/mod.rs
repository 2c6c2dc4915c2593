//! What was found of a night, for people in a terminal and for machines.

mod junit;
mod markdown;
mod prometheus;
mod text;

pub use junit::junit;
pub use markdown::{STEP_SUMMARY_MAX, markdown};
pub use prometheus::prometheus;
pub use text::text;

use super::findings::Findings;
use super::plan::Unit;
use super::record::Record;

/// A unit in a line, without what it came to.
pub(super) fn title(unit: &Unit) -> String {
    format!("{}: {}, seed {}", unit.subject(), unit.conditions(), unit.seed)
}

/// How a violation is run again: by the folder of its run, where that is still there.
fn again(findings: &Findings, record: &Record) -> String {
    let run = record.run.as_ref().and_then(|run| {
        let mut runs = findings.folders.iter().map(|folder| folder.join(run));
        runs.find(|run| run.is_dir())
    });
    match run {
        Some(run) => crate::rerun::repro(&run.display().to_string()),
        None => record.command.clone(),
    }
}
