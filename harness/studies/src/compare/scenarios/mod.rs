//! Scenarios that try to refute the next stronger model of each read mode.
//!
//! Random faults rarely produce the conditions under which a read mode differs from a stronger one. Each scenario produces one such
//! condition in short runs of its own, which do not count for latency or availability.

mod cells;
mod definition;
mod plan;

pub(super) use cells::Observation;
pub use definition::Scenario;
pub(super) use plan::Subject;

use std::fs;
use std::num::NonZeroUsize;

use splitbrain_nemesis::facility::Facility;
use splitbrain_nemesis::sandbox;
use splitbrain_reports::comparison::{self as report, Cell, Row, RowDetails, Run};
use splitbrain_reports::results::{RunResults, RunVerdict};

use self::cells::Finished;
use self::plan::Group;
use super::child_run::{Assessments, ChildRun};
use super::plan::PlannedRun;
use crate::check::RunHistory;
use crate::executor::{self, Batches};
use crate::failure::{Failure, Result};
use crate::output;
use crate::store::{ComparisonFolder, RunFolder};
use crate::verdict::evidence::TRIGGERS_FIRED;

/// The most clusters that run at a time.
const JOBS_MAX: usize = 8;

/// The results of one scenario.
pub(super) struct Column {
    pub(super) scenario: Scenario,
    observations: Vec<Observation>,
    runs: Vec<Run>,
    /// The runs that count for the verdict. The others show only that the system cannot run the scenario.
    pub(super) counted: Vec<Run>,
    /// Whether a signal kept one of its runs from starting.
    pub(super) is_interrupted: bool,
}

/// The index of a column, and the read modes that one run tests in it.
type Position = (usize, Group);

/// The selected scenarios, each with the reason if this host cannot run it.
pub(super) struct Selection(Vec<(Scenario, Option<String>)>);

impl Selection {
    /// Probes the host. The process must not have threads yet.
    ///
    /// # Errors
    /// [`Failure::Host`] if the probe cannot be started.
    pub(super) fn probe(scenarios: &[Scenario]) -> Result<Self> {
        if scenarios.is_empty() {
            return Ok(Self(Vec::new()));
        }
        let probe = sandbox::probe_only(&[Facility::Cuts, Facility::Resets]);
        let probe = probe.map_err(|error| {
            Failure::host(format!(
                "cannot check the host for the scenarios: {error}; run `splitbrain doctor`"
            ))
        })?;
        let missing = |scenario: Scenario| {
            scenario
                .needs()
                .iter()
                .find_map(|facility| probe.lacks(*facility))
        };
        let selected = scenarios
            .iter()
            .map(|it| (*it, missing(*it).map(ToString::to_string)));
        Ok(Self(selected.collect()))
    }

    /// Runs the scenarios on every subject.
    ///
    /// # Errors
    /// [`Failure::Host`] if a schedule cannot be written.
    pub(super) fn run(
        &self,
        subjects: &[Subject<'_>],
        executor: &mut Batches,
        directory: &ComparisonFolder,
        assessments: &mut Assessments,
    ) -> Result<Vec<Column>> {
        let column = |(scenario, _): &(Scenario, _)| Column {
            scenario: *scenario,
            observations: Vec::new(),
            runs: Vec::new(),
            counted: Vec::new(),
            is_interrupted: false,
        };
        let mut columns: Vec<Column> = self.0.iter().map(column).collect();
        for subject in subjects.iter().filter(|_| !self.0.is_empty()) {
            let label = subject.entrant.label();
            let planned = self.plan(subject, directory, &mut columns)?;
            let (runs, positions): (Vec<_>, Vec<_>) = planned.into_iter().unzip();
            if !runs.is_empty() && executor.interrupted().is_none() {
                let count = output::plural(runs.len() as u64, "run");
                output::note(&format!("scenarios of {label}: {count}"));
            }
            let commands: Result<_> = runs.iter().map(|run| run.command(&directory.runs())).collect();
            let mut finished = executor.run_all(commands?, jobs(subject)).into_iter();
            for (run, (position, group)) in runs.iter().zip(&positions) {
                let was_prevented =
                    |child: &executor::Finished| child.was_interrupted && child.stored().is_none();
                let child = finished
                    .next()
                    .filter(|it| !it.as_ref().is_ok_and(was_prevented))
                    .map(|it| ChildRun::from(it).repeat_if_stalled(run, executor, &directory.runs()));
                let column = &mut columns[*position];
                column.is_interrupted |= child.is_none();
                child.iter().for_each(|child| child.add_to(assessments, &label));
                match child {
                    Some(child) => column.add(&label, group, run, &child, directory),
                    None => column.skip(&label, group, "the comparison was interrupted"),
                }
            }
        }
        Ok(columns)
    }

    /// The runs of a subject, each with its position in the matrix. What cannot run is recorded in `columns`.
    fn plan(
        &self,
        subject: &Subject<'_>,
        directory: &ComparisonFolder,
        columns: &mut [Column],
    ) -> Result<Vec<(PlannedRun, Position)>> {
        let schedules = directory.path().join("scenarios");
        fs::create_dir_all(&schedules).map_err(|error| Failure::not_writable(&schedules, &error))?;
        let mut runs = Vec::new();
        for (position, (scenario, missing)) in self.0.iter().enumerate() {
            for group in subject.groups(*scenario) {
                let run = match subject
                    .unsupported_reason(*scenario, &group)?
                    .or(missing.as_deref())
                {
                    Some(reason) => Err(Failure::Usage(reason.to_owned())),
                    None => subject.run(*scenario, &group, &schedules),
                };
                match run {
                    Ok(run) => runs.push((run, (position, group))),
                    Err(Failure::Usage(reason)) => {
                        columns[position].skip(&subject.entrant.label(), &group, &reason);
                    }
                    Err(failure) => return Err(failure),
                }
            }
        }
        Ok(runs)
    }
}

/// The matrix: a column for the `rows` of the shared faults, if there were any, and one for each scenario. It is empty
/// without scenarios.
pub(super) fn matrix(
    rows: &[(Row, RowDetails)],
    has_faults: bool,
    columns: Vec<Column>,
) -> Vec<report::Scenario> {
    if columns.is_empty() {
        return Vec::new();
    }
    let mut modes: Vec<(&str, &str)> = Vec::new();
    for (row, _) in rows {
        if !modes.contains(&(&row.contestant, &row.read_mode)) {
            modes.push((&row.contestant, &row.read_mode));
        }
    }
    let random = modes.iter().filter_map(|(label, mode)| {
        cells::of_random_faults(
            rows.iter()
                .filter(|(row, _)| row.contestant == *label && row.read_mode == *mode),
        )
    });
    let random = report::Scenario::new(
        report::Scenario::RANDOM,
        "Random faults",
        "The runs in which all systems get the same faults. Only these count for latency and availability.",
        random.collect(),
    );
    let of_column = |column: Column| {
        let cell = |(label, mode): &(&str, &str)| match column.observation(label, mode) {
            Some(observation) => observation.cell.clone(),
            None => Cell::not_tested(label, mode, "it served no request under the random faults"),
        };
        let (scenario, cells) = (column.scenario, modes.iter().map(cell).collect());
        let mut shown =
            report::Scenario::new(scenario.name(), scenario.title(), scenario.description(), cells);
        shown.runs = column.runs;
        shown
    };
    has_faults
        .then_some(random)
        .into_iter()
        .chain(columns.into_iter().map(of_column))
        .collect()
}

/// How many clusters run at a time. Bundled nodes are almost idle at these rates, but a real server may need a core to start.
fn jobs(subject: &Subject<'_>) -> usize {
    let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let jobs = if subject.entrant.system.is_bundled() {
        2 * cores
    } else {
        cores / 4
    };
    jobs.clamp(1, JOBS_MAX)
}

impl Column {
    /// What it showed about a read mode of the system with this label.
    pub(super) fn observation(&self, label: &str, read_mode: &str) -> Option<&Observation> {
        let mut observations = self.observations.iter();
        observations.find(|it| it.cell.contestant == label && it.cell.read_mode == read_mode)
    }

    fn skip(&mut self, label: &str, group: &Group, reason: &str) {
        let cells = group
            .iter()
            .map(|mode| Observation::not_tested(label, mode.name, reason));
        self.observations.extend(cells);
    }

    fn add(
        &mut self,
        label: &str,
        group: &Group,
        planned: &PlannedRun,
        child: &ChildRun,
        directory: &ComparisonFolder,
    ) {
        let mut run = child.summary(label, &planned.test, directory);
        let observed = child
            .stored
            .as_ref()
            .zip(run.report.as_deref())
            .map(|(stored, report)| {
                let file = RunFolder::open(&stored.directory)?.history();
                let read = RunHistory::read(&planned.test, &file)
                    .map_err(|error| Failure::host(error.to_string()))?;
                let finished = Finished {
                    scenario: self.scenario,
                    label,
                    test: &planned.test,
                    results: &stored.results,
                    history: &read.history,
                    is_routed: planned.test.system()?.properties().driver.routes_requests(),
                    directory: &stored.directory,
                    report,
                };
                finished.observations(group)
            });
        match observed {
            Some(Ok(observations)) => self.observations.extend(observations),
            Some(Err(failure)) if run.verdict < RunVerdict::HarnessError => {
                (run.verdict, run.reason) = (RunVerdict::HarnessError, failure.to_string());
                self.skip(label, group, &run.reason);
            }
            _ => self.skip(label, group, &run.reason),
        }
        run.reason
            .insert_str(0, &format!("scenario {}: ", self.scenario.name()));
        if run.verdict != RunVerdict::Pass {
            output::note(&format!("  {}", run.reason));
        }
        let is_unable = child
            .stored
            .as_ref()
            .is_some_and(|stored| is_unavailable(&stored.results));
        if !(run.verdict == RunVerdict::Unknown && is_unable) {
            self.counted.push(run.clone());
        }
        self.runs.push(run);
    }
}

/// Whether a run lacks only the writes that were to end a fault. A correct system may be unavailable during one.
fn is_unavailable(results: &RunResults) -> bool {
    let gaps = &results.assessment.gaps;
    let is_complete =
        results.faults.len() == results.faults_scheduled && results.assessment.findings.is_empty();
    is_complete && !gaps.is_empty() && gaps.iter().all(|it| it.name == TRIGGERS_FIRED)
}
