//! The files that are derived from the recording of a run: its results, its schedule and its report.

use std::fs;

use splitbrain_reports::assessment::Gap;
use splitbrain_reports::results::RunResults;

use super::history::count_events;
use super::names::RUN_FINISHED;
use super::rules::completeness;
use super::{Assessed, assess, decision};
use crate::config::plan::Plan;
use crate::config::registry::Registry;
use crate::config::schedule_file;
use crate::failure::{Failure, Result};
use crate::masking;
use crate::recording::Facts;
use crate::report::{redraw, write};
use crate::store::RunDirectory;

impl Assessed {
    /// Writes the derived files. Returns the errors, which prevent a pass but hide no violation.
    pub(crate) fn store(&mut self, directory: &RunDirectory, mut errors: Vec<String>) -> Vec<String> {
        // Events are masked when they are written, but errors and facts that were never written may quote a secret.
        self.results = masking::masked_results(std::mem::take(&mut self.results));
        let (run, results) = (&self.run, &mut self.results);
        let (plan, plots) = (&run.plan, directory.plots());
        let mut files = Vec::new();
        if let Some(messages) = &run.messages {
            files.push((
                directory.messages(),
                serde_json::to_string(&messages.diagram).expect("it is plain data"),
            ));
        }
        if let Some(acceleration) = &self.acceleration {
            files.push((
                directory.speed(),
                masking::masked_document(serde_json::to_value(acceleration).expect("it is plain data"))
                    .to_string(),
            ));
        }
        if !plan.faults.schedule.events.is_empty() {
            files.push((
                directory.schedule(),
                schedule_file::to_toml(&plan.faults.schedule, &results.faults, plan.first_node()),
            ));
        }
        let mut written = Vec::from_iter(
            files
                .iter()
                .map(|(path, text)| RunDirectory::write(path, text.as_bytes())),
        );
        written.push(fs::create_dir_all(&plots).map_err(|error| Failure::not_writable(&plots, &error)));
        written.push(write::store_report(
            directory,
            plan,
            results,
            &run.examined.run,
            &run.nemesis,
        ));
        errors.extend(written.into_iter().filter_map(|it| Some(it.err()?.to_string())));
        // Last, so that the file lists what else could not be written.
        decision::add_late_errors(results, &errors);
        if let Err(failure) = write::store_results(directory, results) {
            errors.push(failure.to_string());
            decision::add_late_errors(results, &errors[errors.len() - 1..]);
        }
        errors
    }
}

/// The content of `results.json`, unless it is missing, or was written while the run may have been in progress.
fn stored(run: &RunDirectory) -> Result<Option<RunResults>> {
    let results = run.results().exists().then(|| run.read_results()).transpose()?;
    Ok(results.filter(|it| it.assessment.gaps.iter().all(|gap| gap.name != RUN_FINISHED)))
}

/// The results of a run: the stored ones, or else those of its recording. It writes nothing.
///
/// # Errors
/// [`Failure::Input`] if a file cannot be read.
pub fn results(run: &RunDirectory, registry: &Registry) -> Result<RunResults> {
    stored(run)?.map_or_else(|| Ok(assess(run, registry)?.results), Ok)
}

/// The same, but it writes the derived files of a run that has none.
///
/// # Errors
/// As [`results`], and [`Failure::Host`] if a file cannot be written.
pub fn completed(run: &RunDirectory, registry: &Registry) -> Result<RunResults> {
    if let Some(results) = stored(run)? {
        return Ok(results);
    }
    let mut assessed = assess(run, registry)?;
    match assessed.store(run, Vec::new()).pop() {
        Some(error) => Err(Failure::host(error)),
        None => Ok(assessed.results),
    }
}

/// The gap of a run whose history has lost operations since it had these results.
///
/// # Errors
/// [`Failure::Input`] if its configuration or its record cannot be read.
pub fn truncation(run: &RunDirectory, results: &RunResults, registry: &Registry) -> Result<Option<Gap>> {
    let (ops, plan) = (&results.ops, Plan::read(&run.test_json(), registry)?);
    // Without a record, only a lower bound is known, because an indeterminate operation may have no completion.
    let recorded = Facts::read(run)?
        .tally
        .map_or(ops.total + ops.ok + ops.fail, |it| it.events());
    Ok(completeness::truncation(count_events(&plan, run), recorded))
}

/// Writes the report of a run, and its other derived files if its results are missing. Stored results are never replaced, because
/// they may be the only evidence of a finding.
///
/// # Errors
/// As [`completed`].
pub fn report(run: &RunDirectory, registry: &Registry) -> Result<()> {
    let Some(mut results) = stored(run)? else {
        return completed(run, registry).map(drop);
    };
    if let Some(gap) = truncation(run, &results, registry)? {
        crate::output::note(&format!("note: {}", gap.detail));
        results.assessment.gaps.insert(0, gap);
        decision::raise_verdict(&mut results);
    }
    redraw::redraw(run, &results, registry)
}
