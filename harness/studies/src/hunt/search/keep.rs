//! Moving the failing runs of a hunt to the user's store.

use std::path::{Path, PathBuf};

use splitbrain_reports::results::RunResults;
use splitbrain_runner::config::registry::Registry;

use super::Search;
use crate::bugs::{Faults, Identity, Occurrence, single_build};
use crate::failure::Result;
use crate::hunt::findings::Finding;
use crate::hunt::record::Found;
use crate::hunt::swarm;
use crate::hunt::trial::Trial;
use crate::output;
use crate::report::redraw::redraw;
use crate::report::write::store_results;
use crate::report::{cause, scenario::describe_named_faults};
use crate::rerun::repro;
use crate::shrink::target::Target;
use crate::store::{new_entry, point_latest};
use crate::trials::retention::{move_run, update_paths};
use crate::utc::Utc;

/// The most runs that `--keep-going` keeps.
const FINDINGS_MAX: usize = 50;
/// It keeps more runs than these for one finding only if they show it more precisely, or after unrelated faults.
const OTHER_RUNS_MAX: usize = 5;

impl Search<'_> {
    /// Makes a run the result of the hunt. A write error cannot hide it.
    pub(super) fn keep(&mut self, results: RunResults, run: &Path, trial: &Trial) {
        let mut found = describe(&results, run, trial);
        if let Err(failure) = adopt(&mut found, results, run, self.directory, &self.field.registry) {
            self.status.print(&format!("error: {failure}"));
        }
        found
            .run
            .iter()
            .for_each(|to| self.observed.all.relocate(run, to));
        self.record.found = Some(found);
    }

    /// Keeps a failing run, unless earlier ones have shown all its bugs.
    pub(super) fn keep_if_new(&mut self, results: RunResults, run: &Path, trial: &Trial) {
        let (build, mut bugs) = (single_build(), Occurrence::all(&results));
        let suspects =
            |bugs: &[Occurrence]| Faults::from_iter(bugs.iter().flat_map(|it| it.suspects.clone()));
        let (all_bugs, all_suspects) = (bugs.len(), suspects(&bugs));
        for (at, known) in self.findings.iter_mut().enumerate() {
            let (before, symptoms) = (
                bugs.len(),
                Vec::from_iter(known.bugs.iter().map(|it| it.symptom.clone())),
            );
            bugs.retain(|found| {
                let same = known.bugs.iter_mut().find(|it| it.is(found, &build));
                same.map(|it| it.add(found, &build)).is_none()
            });
            known.runs += u64::from(bugs.len() < before);
            if before > 0 && bugs.is_empty() {
                // A campaign needs these runs to tell this bug from a known one.
                let is_needed = known.bugs.iter().map(|it| &it.symptom).ne(&symptoms)
                    || known
                        .suspects
                        .iter()
                        .all(|it| !it.is_empty() && it.is_disjoint(&all_suspects));
                if !is_needed && known.suspects.contains(&all_suspects) {
                    return self.discard(run);
                }
                if !is_needed && known.other_runs.len() >= OTHER_RUNS_MAX {
                    known.other_runs_deleted += 1;
                    return self.discard(run);
                }
                return self.keep_other_run((at, all_suspects), results, run, trial);
            }
        }
        if bugs.iter().any(|it| !self.is_known(it)) {
            self.shorten();
        }
        let faults = suspects(&bugs);
        let mut found = describe(&results, run, trial);
        // The run's own title may name a bug that is already known.
        if let Some(new) = bugs.first().filter(|_| bugs.len() < all_bugs) {
            (found.what, found.reason) = (
                new.title(),
                [vec![new.summary.clone()], new.known_bugs.clone()]
                    .concat()
                    .join("; "),
            );
        }
        let mut finding = Finding {
            found,
            workload: trial.workload().unwrap_or_default().to_owned(),
            faults: Vec::from_iter(faults.clone()),
            after_seconds: self.trials.elapsed().as_secs_f64(),
            runs: 1,
            bugs: bugs.iter().map(|it| Identity::new(it, &build)).collect(),
            other_runs: Vec::new(),
            other_runs_deleted: 0,
            suspects: vec![faults],
        };
        if self.findings.len() == FINDINGS_MAX {
            output::note_once(&format!("note: only the first {FINDINGS_MAX} findings are kept"));
            return self.discard(run);
        }
        let directory = self.directory_of(trial);
        if let Err(failure) =
            directory.and_then(|to| adopt(&mut finding.found, results, run, &to, &self.field.registry))
        {
            self.status.print(&format!("error: {failure}"));
        }
        self.status
            .print(&format!("found: {}", output::shortened(&finding.found.reason)));
        finding
            .found
            .run
            .iter()
            .for_each(|to| self.observed.all.relocate(run, to));
        self.record.found.get_or_insert_with(|| finding.found.clone());
        self.findings.push(finding);
    }

    fn is_known(&self, found: &Occurrence) -> bool {
        self.known_bugs.iter().any(|it| it.is(found, &single_build()))
    }

    /// Ends the hunt early, so that its campaign has time to investigate a new bug.
    fn shorten(&mut self) {
        if let Some(budget) = self.budget_after_finding.take() {
            self.budget = budget.max(self.trials.elapsed()).min(self.budget);
            self.trials.set_budget(self.budget);
        }
    }

    /// Keeps a run that shows the finding at this position after other faults.
    fn keep_other_run(
        &mut self,
        (at, suspects): (usize, Faults),
        results: RunResults,
        run: &Path,
        trial: &Trial,
    ) {
        let mut found = describe(&results, run, trial);
        if let Err(failure) = self
            .directory_of(trial)
            .and_then(|to| adopt(&mut found, results, run, &to, &self.field.registry))
        {
            self.status.print(&format!("error: {failure}"));
        }
        found
            .run
            .iter()
            .for_each(|to| self.observed.all.relocate(run, to));
        self.findings[at].other_runs.extend(found.run);
        self.findings[at].suspects.push(suspects);
    }

    /// The first finding goes to the hunt's directory, and each other to a new one beside it.
    fn directory_of(&self, trial: &Trial) -> Result<PathBuf> {
        let family = self.directory.parent().filter(|_| self.record.found.is_some());
        match family.and_then(|it| it.parent().zip(it.file_name())) {
            Some((store, name)) => {
                new_entry(store, &name.to_string_lossy(), &Utc::now().compact(), trial.seed)
            }
            None => Ok(self.directory.to_owned()),
        }
    }
}

fn title(results: &RunResults) -> String {
    let first = Target::all(results).into_iter().next();
    first.map_or_else(|| "a violation".to_owned(), |target| target.to_string())
}

fn describe(results: &RunResults, run: &Path, trial: &Trial) -> Found {
    let system_error = results.error_of_system();
    let evidence = results
        .assessment
        .confirmed()
        .take(1)
        .flat_map(splitbrain_reports::assessment::Finding::details);
    let sentences = [results.reason.clone()]
        .into_iter()
        .chain(evidence)
        .chain([swarm::cluster(trial)]);
    Found {
        what: match system_error {
            Some(error) => error.label().to_owned(),
            None => title(results),
        },
        system_error,
        reason: Vec::from_iter(sentences).join("; "),
        events: None,
        strategy: Some(trial.strategy.clone()),
        again: repro(&run.display().to_string()),
        run: Some(run.to_owned()),
    }
}

/// Moves a run to `directory`, and updates its files and `found` accordingly.
fn adopt(
    found: &mut Found,
    mut results: RunResults,
    run: &Path,
    directory: &Path,
    registry: &Registry,
) -> Result<()> {
    move_run(run, directory)?;
    found.run = Some(directory.to_owned());
    found.again = repro(&directory.display().to_string());
    if let Some(store) = directory.parent().and_then(Path::parent) {
        point_latest(store, directory)?;
    }
    let (run, test) = update_paths(directory, None, registry)?;
    results.command.clone_from(&test.command);
    store_results(&run, &results)?;
    if let Err(failure) = redraw(&run, &results, registry) {
        // The report can be regenerated from the stored results.
        output::note(&format!("error: {failure}"));
    }
    found.events = describe_named_faults(&results, &cause::stored(&run));
    Ok(())
}
