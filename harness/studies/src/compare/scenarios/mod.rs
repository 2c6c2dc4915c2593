//! Scenarios that try to refute the next stronger model of each read mode.
//!
//! Random faults rarely produce the conditions under which a read mode differs from a stronger one. Each scenario produces one such
//! condition in short runs of its own, which do not count for latency or availability.

mod cells;
mod column;
mod conditions;
mod definition;
mod isolation;
mod plan;
mod stalled_clock;

pub(super) use cells::Observation;
pub(super) use column::Column;
pub use definition::Scenario;
pub(super) use plan::Subject;

use std::collections::BTreeMap;
use std::fs;
use std::num::NonZeroUsize;
use std::time::Duration;

use splitbrain_nemesis::host_feature::HostFeature;
use splitbrain_nemesis::sandbox;
use splitbrain_reports::comparison::{self as report, Cell, Row};
use splitbrain_runner::config::registry::Registry;

use self::plan::Group;
use super::child_run::{Assessments, ChildRun};
use super::plan::PlannedRun;
use crate::failure::{Failure, Result};
use crate::output;
use crate::store::ComparisonDirectory;
use crate::trials::{self, Batches};

/// The directory of the schedules, in that of the comparison.
const SCHEDULES: &str = "scenarios";
/// The most clusters that run at a time.
const JOBS_MAX: usize = 8;
/// How often a scenario is run at most, until its condition has arisen for every read mode.
const ATTEMPTS: usize = 3;

/// One run of a scenario.
struct Job<'a> {
    subject: &'a Subject<'a>,
    /// The index of its column.
    column: usize,
    group: Group,
    run: PlannedRun,
}

pub(super) struct Selection {
    /// The selected scenarios, each with the reason if this host cannot run it.
    scenarios: Vec<(Scenario, Option<String>)>,
    /// Whether it can count disk syncs.
    has_fuse: bool,
}

impl Selection {
    /// Probes the host. The process must not have threads yet.
    ///
    /// # Errors
    /// [`Failure::Host`] if the probe cannot be started.
    pub(super) fn probe(scenarios: &[Scenario]) -> Result<Self> {
        if scenarios.is_empty() {
            return Ok(Self {
                scenarios: Vec::new(),
                has_fuse: false,
            });
        }
        let probe = sandbox::probe_only(&[
            HostFeature::Cuts,
            HostFeature::Resets,
            HostFeature::Queues,
            HostFeature::Disks,
        ]);
        let probe = probe.map_err(|error| {
            Failure::host(format!(
                "cannot check the host for the scenarios: {error}; run `splitbrain doctor`"
            ))
        })?;
        let missing = |scenario: Scenario| {
            scenario
                .needs()
                .iter()
                .find_map(|facility| probe.unavailable(*facility))
        };
        let selected = scenarios
            .iter()
            .map(|it| (*it, missing(*it).map(ToString::to_string)));
        Ok(Self {
            scenarios: selected.collect(),
            has_fuse: probe.unavailable(HostFeature::Disks).is_none(),
        })
    }

    /// Runs the scenarios on every subject.
    ///
    /// # Errors
    /// [`Failure::Host`] if a schedule cannot be written.
    pub(super) fn run(
        &self,
        subjects: &[Subject<'_>],
        trials: &mut Batches,
        directory: &ComparisonDirectory,
        assessments: &mut Assessments,
        registry: &Registry,
    ) -> Result<Vec<Column>> {
        let mut columns = Vec::from_iter(self.scenarios.iter().map(|(it, _)| Column::new(*it)));
        // A measurement must not compete with runs of a higher load for the CPU, and real servers need more of it.
        let mut batches = BTreeMap::<_, Vec<Job<'_>>>::new();
        for subject in subjects.iter().filter(|_| !self.scenarios.is_empty()) {
            for job in self.plan(subject, directory, &mut columns, registry)? {
                let scenario = columns[job.column].scenario;
                let key = batch_of(scenario, subject);
                batches.entry(key).or_default().push(job);
            }
        }
        for ((_, concurrency), mut pending) in batches {
            for attempt in 0..ATTEMPTS {
                if !pending.is_empty() && trials.interrupted().is_none() {
                    let count = output::plural(pending.len() as u64, "run");
                    let again = if attempt > 0 {
                        " again, to test the remaining read modes"
                    } else {
                        ""
                    };
                    output::note(&format!("scenarios: {count}{again}"));
                }
                let batch: Result<_> = pending
                    .iter()
                    .map(|job| job.run.trial(&directory.runs()))
                    .collect();
                let mut finished = trials.run_all(batch?, concurrency).into_iter();
                for job in &pending {
                    let was_prevented =
                        |child: &trials::Finished| child.was_interrupted && child.stored().is_none();
                    let child = finished
                        .next()
                        .filter(|it| !it.as_ref().is_ok_and(was_prevented))
                        .map(|it| ChildRun::from(it).repeat_if_stalled(&job.run, trials, &directory.runs()));
                    let (column, label) = (&mut columns[job.column], job.subject.entrant.label());
                    column.is_interrupted |= child.is_none();
                    child.iter().for_each(|child| child.add_to(assessments, &label));
                    match child {
                        Some(child) => {
                            column.add(
                                job,
                                &child,
                                directory,
                                &mut assessments.entry(label).or_default().lasting,
                                registry,
                            );
                        }
                        None => column.skip(&label, &job.group, "the comparison was interrupted"),
                    }
                }
                pending.retain(|job| !columns[job.column].missed(job).is_empty());
                // Read modes are measured one after the other, so a repetition of fewer is shorter.
                for job in pending
                    .iter_mut()
                    .filter(|job| columns[job.column].scenario == Scenario::ReadCost)
                {
                    job.group = columns[job.column].missed(job);
                    job.run = job.subject.run(
                        Scenario::ReadCost,
                        &job.group,
                        &directory.path().join(SCHEDULES),
                        self.has_fuse,
                        registry,
                    )?;
                }
            }
        }
        Ok(columns)
    }

    /// The runs of a subject. What cannot run is recorded in `columns`.
    fn plan<'a>(
        &self,
        subject: &'a Subject<'a>,
        directory: &ComparisonDirectory,
        columns: &mut [Column],
        registry: &Registry,
    ) -> Result<Vec<Job<'a>>> {
        let schedules = directory.path().join(SCHEDULES);
        fs::create_dir_all(&schedules).map_err(|error| Failure::not_writable(&schedules, &error))?;
        let mut runs = Vec::new();
        for (position, (scenario, missing)) in self.scenarios.iter().enumerate() {
            for group in subject.groups(*scenario) {
                let run = match subject
                    .unsupported_reason(*scenario, &group)?
                    .or(missing.as_deref())
                {
                    Some(reason) => Err(Failure::Usage(reason.to_owned())),
                    None => subject.run(*scenario, &group, &schedules, self.has_fuse, registry),
                };
                match run {
                    Ok(run) => runs.push(Job {
                        subject,
                        column: position,
                        group,
                        run,
                    }),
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
pub(super) fn matrix(rows: &[Row], has_faults: bool, columns: Vec<Column>) -> Vec<report::Scenario> {
    if columns.is_empty() {
        return Vec::new();
    }
    let mut modes: Vec<(&str, &str)> = Vec::new();
    for row in rows {
        if !modes.contains(&(&row.contestant, &row.read_mode)) {
            modes.push((&row.contestant, &row.read_mode));
        }
    }
    let random = modes.iter().filter_map(|(label, mode)| {
        cells::of_random_faults(
            rows.iter()
                .filter(|row| row.contestant == *label && row.read_mode == *mode),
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

/// The batch of a run, with the number of its runs that execute at a time.
fn batch_of(scenario: Scenario, subject: &Subject<'_>) -> ((bool, bool), usize) {
    (
        (scenario != Scenario::ReadCost, !scenario.is_measurement()),
        concurrency(subject),
    )
}

/// About how long these scenarios take without repetitions.
pub(super) fn duration(scenarios: &[Scenario], subjects: &[Subject<'_>]) -> Result<Duration> {
    let mut batches = BTreeMap::<_, Vec<Duration>>::new();
    for subject in subjects {
        for scenario in scenarios {
            for group in subject.groups(*scenario) {
                if subject.unsupported_reason(*scenario, &group)?.is_none() {
                    let time = subject.start_up + subject.load_time(*scenario, &group)?;
                    batches
                        .entry(batch_of(*scenario, subject))
                        .or_default()
                        .push(time);
                }
            }
        }
    }
    let of_batch = |((_, jobs), times): ((_, usize), Vec<Duration>)| {
        times.iter().sum::<Duration>() / jobs.min(times.len()) as u32
    };
    Ok(batches.into_iter().map(of_batch).sum())
}

/// How many clusters run at a time. Bundled nodes need about half a core at these rates, but a real server may need a core to start.
fn concurrency(subject: &Subject<'_>) -> usize {
    let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let jobs = if subject.entrant.system.is_bundled() {
        2 * cores
    } else {
        cores / 4
    };
    jobs.clamp(1, JOBS_MAX)
}
