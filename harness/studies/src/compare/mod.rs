//! Systems and read modes side by side: the same seeds, load and faults, run after run.
//!
//! ```text
//! plan ─▶ for each seed, shape of the cluster and contestant: a run of its own ─▶ pool ─▶ write ─▶ table
//! exit 2        a child of this program, kept in a store within the folder         by row   files    stdout
//! ```
//!
//! Runs are paired: those of one seed and shape have the same schedule of faults, the same mix of requests, and the
//! same number of clients. The scenarios follow in runs of their own. A comparison decides no verdict: the worst of its runs is its own.

mod available;
mod child_run;
mod contestants;
mod example;
mod headline;
mod joint;
mod matrix;
mod nightly;
mod options;
mod overview;
mod pacing;
mod plan;
mod pool;
mod scenarios;
mod table;

pub(crate) use matrix::text as matrix_text;
pub use nightly::NightlyOptions;
pub use options::ComparisonOptions;
pub use scenarios::Scenario;

use std::time::Duration;

use splitbrain_reports::comparison::{Comparison, Run, Setting, comparison_page};
use splitbrain_reports::results::{ClaimVerdict, RunVerdict};
use splitbrain_runner::config::registry::Registry;

use self::child_run::{Assessments, ChildRun};
use self::contestants::Entrant;
use self::headline::verdict;
use self::plan::{Plan, PlannedRun, Shape};
use self::pool::Pool;
use self::scenarios::{Column, Selection, Subject};
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::output;
use crate::output::Print;
use crate::run;
use crate::store::{self, ComparisonDirectory, RunDirectory};
use crate::trials::{Batches, Stored};
use crate::utc::Utc;

/// Runs the comparison, writes its files and prints its table.
///
/// # Errors
/// [`Failure::Usage`] if the options ask for what cannot be; [`Failure::Host`] if the host does not allow a run.
pub fn run_comparison(options: &ComparisonOptions, registry: &Registry, print: Print<'_>) -> Result<Exit> {
    let mut plan = options.plan(registry)?;
    store::check_writable(&plan.store)?;
    output::note(&format!("seed {}", plan.seed));
    let started = Utc::now();
    let folder = ComparisonDirectory::create(&plan.store, &plan.name, &started.compact(), plan.seed)?;
    let selection = Selection::probe(&plan.scenarios)?;
    let mut trials = Batches::new(None)?;
    let mut calibrations = Vec::new();
    if let Some(time) = pacing::slowest(&plan, &mut trials, &folder, &mut calibrations)? {
        output::note(&format!("faults are scaled to a failover time of {time}"));
        let options = ComparisonOptions {
            failover_time: Some(time),
            seed: Some(plan.seed),
            ..options.clone()
        };
        plan = options.plan(registry)?;
    }
    let mut field = Field::new(&plan, &folder);
    for (planned, child) in &calibrations {
        field.add_calibration(planned, child);
    }
    for (number, planned) in (1..).zip(&plan.runs) {
        if trials.interrupted().is_some() {
            break;
        }
        output::note(&format!(
            "run {number} of {}: {}",
            plan.runs.len(),
            field.describe(planned)
        ));
        let child = ChildRun::from(Ok(trials.run(planned.trial(&folder.runs())?)?));
        field.take(
            planned,
            &child.repeat_if_stalled(planned, &mut trials, &folder.runs()),
            registry,
        )?;
    }
    // The results of the runs so far must survive an error in the scenarios.
    let mut subjects = field.subjects();
    calibrations.clear();
    let measured =
        pacing::measure_for_scenarios(&plan, &mut subjects, &mut trials, &folder, &mut calibrations);
    let columns = measured
        .and_then(|()| selection.run(&subjects, &mut trials, &folder, &mut field.assessments, registry));
    for (planned, child) in &calibrations {
        field.add_calibration(planned, child);
    }
    let failure = columns
        .as_ref()
        .err()
        .map(|failure| format!("the scenarios did not run: {failure}"));
    let mut comparison = field.finish(&started.readable(), columns.unwrap_or_default())?;
    if let Some(failure) = failure {
        comparison.notes.push(failure.clone());
        for system in comparison
            .systems
            .values_mut()
            .filter(|it| it.verdict < RunVerdict::HarnessError)
        {
            (system.verdict, system.reason) = (RunVerdict::HarnessError, failure.clone());
        }
        if comparison.verdict < RunVerdict::HarnessError {
            (comparison.verdict, comparison.reason) = (RunVerdict::HarnessError, failure);
        }
    }
    let json = serde_json::to_string(&comparison).expect("results are plain data") + "\n";
    RunDirectory::write(&folder.json(), json.as_bytes())?;
    draw(&folder, &comparison)?;
    print(&match options.json {
        true => json,
        false => table::text(&comparison, &folder.page(), output::width()),
    });
    // A violation that was found all the same outranks a signal.
    let interrupted = trials.interrupted().unwrap_or(Exit::Pass);
    Ok(run::exit(comparison.verdict).worst(interrupted))
}

/// Draws the page, with links to those pages of runs that are there: `gc` takes them from runs that passed.
///
/// # Errors
/// [`Failure::Host`] if it cannot be written.
fn draw(folder: &ComparisonDirectory, comparison: &Comparison) -> Result<()> {
    let is_there = |page: &String| folder.path().join(page).is_file();
    let mut comparison = comparison.clone();
    for run in &mut comparison.runs {
        run.report = run.report.take().filter(is_there);
    }
    for scenario in &mut comparison.scenarios {
        let examples = scenario.cells.iter_mut().flat_map(|cell| &mut cell.example);
        let runs = scenario.runs.iter_mut().map(|run| &mut run.report);
        for report in examples.map(|example| &mut example.report).chain(runs) {
            *report = report.take().filter(is_there);
        }
    }
    for row in comparison
        .settings
        .iter_mut()
        .flat_map(|setting| &mut setting.rows)
    {
        for example in row.stale_example.iter_mut().chain(&mut row.counterexample) {
            example.report = example.report.take().filter(is_there);
        }
    }
    RunDirectory::write(&folder.page(), comparison_page(&comparison).as_bytes())
}

/// Draws the page again from what the folder holds.
///
/// # Errors
/// [`Failure::Input`] if `comparison.json` is none; [`Failure::Host`] if the page cannot be written.
pub fn redraw(folder: &ComparisonDirectory) -> Result<()> {
    let path = folder.json();
    let fail = |error: &dyn std::fmt::Display| Failure::Input(format!("{}: {error}", path.display()));
    let text = std::fs::read_to_string(&path).map_err(|error| fail(&error))?;
    draw(
        folder,
        &Comparison::from_json(&text).map_err(|error| fail(&error))?,
    )
}

/// Everything that was run so far.
struct Field<'a> {
    plan: &'a Plan,
    folder: &'a ComparisonDirectory,
    /// By shape, then by entrant.
    pools: Vec<Vec<Pool>>,
    /// By entrant: the median failover time of each run, in milliseconds.
    failovers_ms: Vec<Vec<f64>>,
    /// By entrant: the longest time from the start of a cluster to its first response.
    start_ups: Vec<Duration>,
    runs: Vec<Run>,
    notes: Vec<String>,
    assessments: Assessments,
}

impl<'a> Field<'a> {
    fn new(plan: &'a Plan, folder: &'a ComparisonDirectory) -> Self {
        let pools = |shape: &Shape| {
            let is_of_registers = plan.workload.ops.is_none();
            let pool = |entrant: &Entrant| {
                let modes = entrant.modes_in(shape.observers).len();
                Pool::new(entrant.label(), modes, is_of_registers)
            };
            plan.entrants.iter().map(pool).collect()
        };
        Self {
            plan,
            folder,
            pools: plan.shapes.iter().map(pools).collect(),
            failovers_ms: vec![Vec::new(); plan.entrants.len()],
            start_ups: vec![Duration::ZERO; plan.entrants.len()],
            runs: Vec::new(),
            notes: Vec::new(),
            assessments: plan.assessments.clone(),
        }
    }

    fn describe(&self, run: &PlannedRun) -> String {
        format!(
            "{}, {}, seed {}",
            self.plan.entrants[run.entrant].label(),
            self.plan.shapes[run.shape].describe(),
            run.test.seed
        )
    }

    /// Adds the findings, warnings and failure of a run that measured a failover time. Its faults differ from those of the
    /// other systems, so it counts for no figure.
    fn add_calibration(&mut self, planned: &PlannedRun, child: &ChildRun) {
        let label = self.plan.entrants[planned.entrant].label();
        child.add_to(&mut self.assessments, &label);
        if let Some(cause) = pacing::incomplete(child) {
            self.notes.push(format!(
                "A run that measured the failover time of {label} did not complete: {cause}"
            ));
        }
        let results = child.stored.as_ref().map(|stored| &stored.results);
        let Some(results) = results.filter(|it| !it.assessment.findings.is_empty()) else {
            return;
        };
        let mut run = child.summary(&label, &planned.test, self.folder);
        run.command.clone_from(&results.command);
        run.reason.insert_str(0, "while measuring the failover time: ");
        output::note(&format!("  {}", run.reason));
        let report = run.report.as_deref().unwrap_or_default();
        self.pools[planned.shape][planned.entrant].add_violations(&planned.test, results, report);
        self.runs.push(run);
    }

    /// Adds a finished run. One without results is reported, unless it is the first: then the host allows none.
    fn take(&mut self, planned: &PlannedRun, child: &ChildRun, registry: &Registry) -> Result<()> {
        let voters = self.plan.shapes[planned.shape].voters;
        let label = self.plan.entrants[planned.entrant].label();
        let mut run = child.summary(&label, &planned.test, self.folder);
        child.add_to(&mut self.assessments, &label);
        let Some(Stored {
            results, directory, ..
        }) = &child.stored
        else {
            if self.runs.is_empty() {
                return Err(Failure::host(format!(
                    "the first run produced no results: {}",
                    child.failure
                )));
            }
            output::note(&run.reason);
            self.runs.push(run);
            return Ok(());
        };
        let left = RunDirectory::open(directory)?;
        let report = run.report.clone().unwrap_or_default();
        let pool = &mut self.pools[planned.shape][planned.entrant];
        self.failovers_ms[planned.entrant].extend(results.failover_ms);
        let start_up = &mut self.start_ups[planned.entrant];
        *start_up = Duration::from_millis(results.first_ok_ms.unwrap_or_default() as u64).max(*start_up);
        // A run whose failover was slower than planned for has replaced some of its faults.
        let added = splitbrain_runner::read_plan(&left, registry)
            .and_then(|test| pool.add(&test, usize::from(voters), &left, results, &report));
        if let Err(failure) = added {
            // The other runs are worth something without this one.
            output::note(&failure.to_string());
            if run.verdict < RunVerdict::HarnessError {
                (run.verdict, run.reason) = (RunVerdict::HarnessError, failure.to_string());
            }
            self.runs.push(run);
            return Ok(());
        }
        // A claim of several read modes together has no row of its own.
        let modes = planned.test.read_modes.len();
        for claim in results
            .claims
            .iter()
            .skip(modes)
            .filter(|claim| claim.verdict == ClaimVerdict::Unknown)
        {
            self.notes.push(format!(
                "{}: {} could not be checked: {}",
                self.describe(planned),
                claim.read_mode,
                claim.reason
            ));
        }
        output::note(&format!("  {}", run.reason));
        self.runs.push(run);
        Ok(())
    }

    /// The systems for the scenarios: those that served their clients under the shared faults.
    fn subjects(&self) -> Vec<Subject<'a>> {
        let plan = self.plan;
        let subject = |(index, entrant): (usize, &'a Entrant)| {
            let label = entrant.label();
            self.runs
                .iter()
                .find(|run| run.contestant == label && run.ok > 0)?;
            let runs = plan.runs.iter().filter(|run| run.entrant == index);
            let observers = runs.clone().map(|run| plan.shapes[run.shape].observers).max()?;
            let failover_ms = self.failovers_ms[index].iter().copied().reduce(f64::max);
            Some(Subject {
                entrant,
                modes: entrant.modes_in(observers),
                base: runs.min_by_key(|run| run.test.cluster.nodes.len())?,
                start_up: self.start_ups[index],
                failover: failover_ms.map(|ms| Duration::from_secs_f64(ms / 1e3)),
            })
        };
        plan.entrants.iter().enumerate().filter_map(subject).collect()
    }

    fn finish(self, started: &str, columns: Vec<Column>) -> Result<Comparison> {
        let Self {
            plan,
            pools,
            runs,
            mut notes,
            mut failovers_ms,
            assessments,
            ..
        } = self;
        for (entrant, times_ms) in failovers_ms.iter_mut().enumerate() {
            if pools.iter().any(|of_shape| of_shape[entrant].overloaded > 0) {
                times_ms.clear();
            }
        }
        let result = |(entrant, times_ms): (&Entrant, &mut Vec<f64>)| {
            (
                entrant.label(),
                headline::of_system(&entrant.label(), (&runs, &columns, plan.runs.len()), times_ms),
            )
        };
        let systems = plan.entrants.iter().zip(&mut failovers_ms).map(result).collect();
        notes.extend(pacing::note(plan, &systems));
        notes.extend(pacing::changed_timeouts(plan));
        let (mut settings, mut of_shared_faults) = (Vec::new(), Vec::new());
        let smallest = plan.shapes.iter().map(|shape| shape.voters).min();
        for (shape, of_shape) in plan.shapes.iter().zip(&pools) {
            let of_size: &[Column] = if Some(shape.voters) == smallest {
                &columns
            } else {
                &[]
            };
            let mut setting = Setting {
                voters: u64::from(shape.voters),
                observers: u64::from(shape.observers),
                rows: Vec::new(),
                updates: Vec::new(),
            };
            for (pool, entrant) in of_shape.iter().zip(&plan.entrants) {
                if !columns.is_empty() {
                    of_shared_faults.extend(pool.rows(&[])?);
                }
                let mut rows = pool.rows(of_size)?;
                let modes = entrant.modes_in(shape.observers);
                for row in &mut rows {
                    row.trusts_clocks = modes
                        .iter()
                        .any(|it| it.name == row.read_mode && it.trusts_clocks);
                }
                if !rows.is_empty() {
                    setting.rows.extend(rows);
                    setting.updates.push(pool.updates());
                }
            }
            settings.push(setting);
        }
        let faults_scheduled = plan
            .runs
            .iter()
            .map(|run| run.test.faults.schedule.events.len() as u64)
            .sum();
        let (verdict, reason) = verdict(&runs, &columns, plan.runs.len());
        let overloaded = pools
            .iter()
            .flatten()
            .map(|it| it.overloaded)
            .chain(columns.iter().map(|it| it.overloaded))
            .sum();
        let mut comparison = Comparison {
            verdict,
            reason,
            name: plan.name.clone(),
            started: started.to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            seed: plan.seed,
            command: plan.command.clone(),
            workload: plan.workload.name.to_owned(),
            faults_scheduled,
            contestants: plan.entrants.iter().map(|entrant| entrant.contestant()).collect(),
            settings,
            runs,
            configuration: configuration(plan),
            notes,
            scenarios: scenarios::matrix(&of_shared_faults, faults_scheduled > 0, columns),
            assessments: child_run::conclude(assessments),
            systems,
        };
        let qualifications = headline::qualifications(&comparison, overloaded);
        comparison.reason += &qualifications;
        Ok(comparison)
    }
}

/// What all runs share, as one of them has it.
fn configuration(plan: &Plan) -> Vec<(String, String)> {
    let Some(first) = plan.runs.first() else {
        return Vec::new();
    };
    let of_one_run = [
        "system",
        "mutant",
        "options",
        "nodes",
        "client threads",
        "seed",
        "command",
    ];
    let threads = plan.shapes.iter().enumerate().filter_map(|(at, shape)| {
        let run = plan.runs.iter().find(|run| run.shape == at)?;
        Some(format!("{} with {}", run.test.load.concurrency, shape.describe()))
    });
    let threads = format!(
        "{}; {}",
        threads.collect::<Vec<_>>().join(", "),
        first.test.load.mix.who_writes()
    );
    let entrants = plan.entrants.iter().map(|entrant| {
        let mutant = entrant
            .mutant
            .map(|mutant| format!(", with mutant {}", mutant.name))
            .unwrap_or_default();
        (entrant.label(), format!("{}{mutant}", entrant.system.summary()))
    });
    let shared = first.test.configuration().into_iter();
    entrants
        .chain([("client threads".to_owned(), threads)])
        .chain(shared.filter(|(name, _)| !of_one_run.contains(&name.as_str())))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comparison_keeps_what_its_calibration_run_observed() {
        let store = tempfile::tempdir().unwrap();
        let options = ComparisonOptions {
            named: vec!["raft".to_owned()],
            read_modes: vec!["log".to_owned()],
            nodes: vec![3],
            ..ComparisonOptions::default()
        };
        let plan = options.plan(&Registry::default()).unwrap();
        let folder = ComparisonDirectory::create(store.path(), "raft", "20260101T000000Z", 1).unwrap();
        let compare = |results| {
            let stored = Stored {
                results,
                directory: store.path().join("calibration"),
                acceleration: None,
                faster_run: None,
            };
            let child = ChildRun {
                stored: Some(stored),
                failure: String::new(),
            };
            let mut field = Field::new(&plan, &folder);
            field.add_calibration(&plan.runs[0], &child);
            field.finish("", Vec::new()).unwrap()
        };
        let violated = compare(crate::samples::run(&crate::samples::findings()[..1]));
        assert_eq!(violated.verdict, RunVerdict::Violation);
        assert_eq!(violated.settings[0].rows[0].verdict, ClaimVerdict::Invalid);
        assert_eq!(violated.assessments["raft"].findings.len(), 1);
        let warned = compare(crate::samples::warned());
        assert!(warned.runs.is_empty() && !warned.assessments["raft"].warnings.is_empty());
        let mut stalled = crate::samples::run(&[]);
        stalled.stalled_on_busy_host = true;
        let is_noted = |results| {
            compare(results)
                .notes
                .iter()
                .any(|it| it.contains("did not complete"))
        };
        assert!(is_noted(stalled) && !is_noted(crate::samples::warned()));
    }

    #[test]
    fn a_run_without_faults_gives_no_advice_of_its_own() {
        let store = tempfile::tempdir().unwrap();
        let options = ComparisonOptions {
            named: vec!["raft".to_owned()],
            ..ComparisonOptions::default()
        };
        let directory = ComparisonDirectory::create(store.path(), "raft", "20260101T000000Z", 1).unwrap();
        let mut results = crate::samples::run(&[]);
        (results.verdict, results.faults_scheduled) = (RunVerdict::Pass, 0);
        "add --nemesis partition,kill".clone_into(&mut results.reason);
        let child = ChildRun {
            stored: Some(Stored {
                results,
                directory: store.path().join("run"),
                acceleration: None,
                faster_run: None,
            }),
            failure: String::new(),
        };
        let run = child.summary(
            "raft",
            &options.plan(&Registry::default()).unwrap().runs[0].test,
            &directory,
        );
        assert_eq!(run.reason, "every claim held; this run had no faults");
    }
}
