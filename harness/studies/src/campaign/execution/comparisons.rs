//! Executes a comparison, and records a result, the runs and the findings of each of its systems.

use std::collections::BTreeMap;
use std::path::Path;

use splitbrain_reports::assessment::Limit;
use splitbrain_reports::comparison::{Comparison, Run, Scenario};
use splitbrain_reports::results::{RunResults, RunVerdict};
use splitbrain_runner::config::registry::Registry;

use super::builds::Target;
use super::tracker::{BUILD_CHANGED, Tracker};
use super::units::Shard;
use crate::bugs::Checks;
use crate::campaign::output::formats::title;
use crate::campaign::planning::comparisons::Compared;
use crate::campaign::planning::plan::Unit;
use crate::campaign::storage::event::Event;
use crate::campaign::storage::record::{Circumstances, Record};
use crate::catalog;
use crate::config::draw_seed;
use crate::config::plan::Plan;
use crate::failure::Result;
use crate::output;
use crate::store::RunDirectory;
use crate::trials::retention::{results_in, runs_below};
use crate::trials::status::roughly;
use crate::trials::{Finished, RunSummary, Trial};

impl Shard<'_, '_> {
    /// The trial of the comparison whose first unit has this position.
    pub(super) fn comparison(
        &mut self,
        place: usize,
        compared: &Compared,
        registry: &Registry,
    ) -> Result<Trial> {
        let units = &self.plan.units[self.plan.group(place)];
        let store = self.directory.store(&units[0]);
        // An attempt whose campaign was killed may have found something.
        self.tracker.add_findings_below(&store, units, registry)?;
        let names = Vec::from_iter(units.iter().map(|it| it.system.as_str())).join(" and ");
        let time = roughly(crate::campaign::planning::comparisons::duration(units));
        output::note(&format!("comparing {names}, for at least {time}"));
        compared
            .options
            .trial(units[0].seed, self.tracker.builds.label(), store)
    }

    /// Stores the results of a comparison. After a signal, it keeps only the findings, so that the comparison runs again.
    pub(super) fn keep_comparison(
        &mut self,
        place: usize,
        started: &str,
        child: &Finished,
        registry: &Registry,
    ) -> Result<()> {
        let units = &self.plan.units[self.plan.group(place)];
        let store = self.directory.store(&units[0]);
        let verify = |unit| self.tracker.builds.verify(&Target::of(unit), self.plan, registry);
        if let Err(failure) = units.iter().try_for_each(verify) {
            for run in runs_below(&store) {
                results_in(&run)
                    .map(|it| self.tracker.add_doubtful(BUILD_CHANGED, &it, &run))
                    .transpose()?;
            }
            return Err(failure);
        }
        self.tracker.add_findings_below(&store, units, registry)?;
        let (comparison, directory) = (child.reply::<Comparison>(), store.join("latest"));
        comparison
            .iter()
            .try_for_each(|it| self.tracker.add_unchecked_violations(it))?;
        if child.was_interrupted {
            return Ok(());
        }
        self.directory.check_room()?;
        if let Some((comparison, compared)) = comparison.as_ref().zip(units[0].compared.as_ref()) {
            let event = Event::Compared {
                series: compared.series.clone(),
                directory: self.tracker.relative(&directory),
                comparison: Box::new(comparison.summarized()),
            };
            event.store(self.directory)?;
        }
        let share = child.duration / units.len() as u32;
        let mut records = Vec::new();
        for unit in self.pending(place)? {
            let at = Circumstances {
                started: started.to_owned(),
                wall_ms: Some(share.as_millis() as u64),
                jobs: 1,
                run: None,
            };
            let results = comparison
                .as_ref()
                .map(|it| self.tracker.add_compared(unit, it, &directory, registry));
            let message = || format!("the comparison produced no results: {}", child.failure());
            records.push(match results.transpose()?.flatten() {
                Some(results) => (unit, Record::of(self.plan, unit, &results, at)),
                None => (unit, Record::without_results(self.plan, unit, &message(), at)),
            });
        }
        // Storing the first unit's record compacts the runs of all.
        for (unit, record) in records.into_iter().rev() {
            let record = self.record(unit, record)?;
            self.progress.finished(&record, unit, Some(child.duration));
        }
        Ok(())
    }
}

impl Tracker<'_> {
    /// Records the findings of the runs in a store, each for the units whose system it has tested.
    fn add_findings_below(&mut self, store: &Path, units: &[Unit], registry: &Registry) -> Result<()> {
        for run in runs_below(store) {
            let Some(results) = results_in(&run).filter(|it| !it.assessment.findings.is_empty()) else {
                continue;
            };
            let plan = plan_of(&run, registry)?;
            match results.interrupted && results.verdict != RunVerdict::Violation {
                true => self.add_doubtful("in an interrupted run", &results, &run)?,
                false => {
                    for finding in results.assessment.findings.iter().filter(|it| !it.confirmed) {
                        self.add_unconfirmed(finding.sentence(), &run)?;
                    }
                    for unit in units.iter().filter(|it| has_system(it, &plan)) {
                        self.add_run(unit, &results, &run, registry)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Records the runs of a unit's system, and returns its results in the form of a run's.
    fn add_compared(
        &mut self,
        unit: &Unit,
        comparison: &Comparison,
        directory: &Path,
        registry: &Registry,
    ) -> Result<Option<RunResults>> {
        let contestant = unit
            .compared
            .as_ref()
            .and_then(|it| comparison.contestants.get(it.position));
        let Some((label, system)) = contestant.and_then(|it| comparison.systems.get_key_value(&it.label))
        else {
            return Ok(None);
        };
        let assessment = comparison.assessments.get(label).cloned().unwrap_or_default();
        let findings = assessment.findings.iter().map(|it| it.verdict());
        let mut all = RunResults {
            verdict: findings.fold(system.verdict, RunVerdict::max),
            reason: system.reason.clone(),
            command: unit.command(),
            assessment,
            ..RunResults::default()
        };
        let (mut summaries, mut clean) = (Vec::new(), BTreeMap::<Checks, u32>::new());
        for (test, run) in runs(comparison).filter(|(_, run)| run.contestant == *label) {
            let path = run
                .report
                .as_ref()
                .and_then(|it| Some(directory.join(it).parent()?.to_owned()));
            let results = path.as_deref().and_then(results_in);
            // Without a finding, the unit's own verdict is the error, and a retry may replace it.
            if run.verdict == RunVerdict::HarnessError
                && !all.assessment.findings.is_empty()
                && results.as_ref().is_none_or(|it| it.system_error.is_none())
            {
                Event::Error(format!("{}: {}", title(unit), run.reason)).store(self.directory)?;
            }
            let Some((path, results)) = path.zip(results) else {
                continue;
            };
            let mut summary = RunSummary::new(test, &plan_of(&path, registry)?, &results);
            (summary.verdict, summary.run) = (run.verdict, self.relative(&path));
            summaries.push(summary);
            if let Some(checks) = Checks::of_clean_run(&results).filter(|_| run.verdict == RunVerdict::Pass) {
                *clean.entry(checks).or_default() += 1;
            }
            all.ops.ok += results.ops.ok;
            all.load_seconds += results.load_seconds;
        }
        self.add_runs(unit, summaries)?;
        self.add_clean_runs(unit, draw_seed(), clean.into_iter().collect())?;
        self.add_limits(&unit.system, all.assessment.limits.clone())?;
        let untested = (0..)
            .zip(comparison.untested_of(|it| it == label))
            .map(|(at, sentence)| {
                let detail = format!("not tested: {}", sentence.trim_end_matches('.'));
                Limit::of_run(&format!("untested-cells-{at}"), detail, None)
            });
        self.add_limits(&unit.system, untested)?;
        if let Some(detail) = system.gap.clone() {
            Event::Gap {
                unit: unit.id.clone(),
                detail,
            }
            .store(self.directory)?;
        }
        Ok(Some(all))
    }

    /// Records what the comparison has found in a run whose own claim was weaker, as under a stalled clock. No replay of that
    /// run could fail, so it is not tracked as a bug.
    fn add_unchecked_violations(&self, comparison: &Comparison) -> Result<()> {
        for finding in comparison.assessments.values().flat_map(|it| &it.findings) {
            let Some(run) = &finding.run else { continue };
            let own = results_in(run).map_or(Vec::new(), |it| it.assessment.findings);
            if !own.iter().any(|it| it.covers(finding)) {
                self.add_unconfirmed(finding.sentence(), run)?;
            }
        }
        Ok(())
    }
}

/// The runs of a comparison, each with the name of its scenario.
fn runs(comparison: &Comparison) -> impl Iterator<Item = (&str, &Run)> {
    let of_scenarios = comparison
        .scenarios
        .iter()
        .flat_map(|it| it.runs.iter().map(|run| (it.name.as_str(), run)));
    comparison
        .runs
        .iter()
        .map(|run| (Scenario::RANDOM, run))
        .chain(of_scenarios)
}

fn plan_of(run: &Path, registry: &Registry) -> Result<Plan> {
    splitbrain_runner::read_plan(&RunDirectory::open(run)?, registry)
}

/// Whether a run has tested the system of a unit, with the same mutant.
fn has_system(unit: &Unit, run: &Plan) -> bool {
    let mutant = run.mutant.as_ref().map(|it| format!("{}/{it}", run.system));
    unit.system.trim_end_matches(catalog::FILE_SUFFIX) == run.system.trim_end_matches(catalog::FILE_SUFFIX)
        && unit.described_by.is_some() == run.spec().path().is_some()
        && unit.argument("mutant") == mutant.as_deref()
}
