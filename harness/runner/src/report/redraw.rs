//! The page and plots of a stored run, drawn again.

use std::fs;

use splitbrain_reports::results::RunResults;

use super::write;
use crate::check::RunHistory;
use crate::check::long::Long;
use crate::config::registry::Registry;
use crate::failure::{Failure, Result};
use crate::history::read_nemesis;
use crate::output;
use crate::store::RunDirectory;

/// Renders `report.html` and the plots for these results of a run.
///
/// # Errors
/// [`Failure::Input`] if a file cannot be read, [`Failure::Host`] if one cannot be written.
pub fn redraw(folder: &RunDirectory, results: &RunResults, registry: &Registry) -> Result<()> {
    let plan = crate::read_plan(folder, registry)?;
    plan.workload()?;
    let file = folder.history();
    let shown = results
        .counterexample
        .as_ref()
        .map_or(&[][..], |found| &found.ops);
    let run = match Long::of(&plan, &file, Some(results.ops.total)) {
        Some(long) => long.sample(shown, &mut |_| {})?,
        None => RunHistory::read(&plan, &file).map_err(|error| Failure::Input(error.to_string()))?,
    };
    for warning in &run.warnings {
        output::note(&format!("note: {}: {warning}", folder.history().display()));
    }
    let nemesis = match folder.nemesis().exists() || folder.history().exists() {
        true => read_nemesis(&folder.nemesis())?,
        // The results have the faults too.
        false => {
            output::note(&format!(
                "note: {} is missing, so the report does not show which node was leader when; `splitbrain \
                 repro {} --runs 1` creates a complete run with the same seed",
                folder.nemesis().display(),
                folder.path().display()
            ));
            Vec::new()
        }
    };
    let plots = folder.plots();
    fs::create_dir_all(&plots).map_err(|error| Failure::not_writable(&plots, &error))?;
    write::store_report(folder, &plan, results, &run, &nemesis)
}

/// The content of `results.json`.
///
/// # Errors
/// [`Failure::Input`] if it is missing or invalid.
pub fn read_results(folder: &RunDirectory) -> Result<RunResults> {
    folder.read_results()
}
