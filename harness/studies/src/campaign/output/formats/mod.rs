//! The formats of a report for terminals and CI systems.

mod junit;
mod markdown;
mod prometheus;
mod text;

pub use markdown::STEP_SUMMARY_MAX;

use crate::campaign::execution::builds::Target;
use crate::campaign::output::report::Report;
use crate::campaign::output::summary::Findings;
use crate::campaign::planning::plan::Unit;
use crate::campaign::storage::record::Record;
use crate::campaign::tracking::signature_history::Sighting;

/// A unit in one line, without its result.
pub(crate) fn title(unit: &Unit) -> String {
    // The settings of a mutant come from its recipe.
    let suffix = unit.mutant.is_none().then(|| Target::of(unit).suffix());
    format!(
        "{}{}: {}, seed {}",
        unit.subject(),
        suffix.unwrap_or_default(),
        unit.conditions(),
        unit.seed
    )
}

/// The command that reproduces a violation, from the directory of its run if that still exists.
fn reproduction(findings: &Findings, record: &Record) -> String {
    let run = record.run.as_ref().and_then(|run| {
        let mut runs = findings.folders.iter().map(|directory| directory.join(run));
        runs.find(|run| run.is_dir())
    });
    match run {
        Some(run) => crate::rerun::repro(&run.display().to_string()),
        None => record.command(),
    }
}

/// The signatures that no bug stands for: those of mutants and of unconfirmed findings.
fn other_signatures(report: &Report) -> Vec<&Sighting> {
    let all = report.findings.sightings.iter().flatten();
    all.filter(|it| report.needs_signature(it)).collect()
}
