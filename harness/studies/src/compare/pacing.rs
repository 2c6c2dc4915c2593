//! The failover times of the compared systems. All get the same faults, so these must outlast the slowest failover.

use std::collections::BTreeMap;
use std::fs;

use splitbrain_nemesis::grudge::PartitionShape;
use splitbrain_nemesis::schedule::{FaultSpec, ScheduledFault};
use splitbrain_reports::comparison::SystemResult;
use splitbrain_reports::results::RunVerdict;

use super::child_run::ChildRun;
use super::contestants::Entrant;
use super::plan::{Plan, PlannedRun};
use super::scenarios::{Scenario, Subject};
use crate::calibrate;
use crate::config::options::Options;
use crate::failure::Result;
use crate::output;
use crate::schedule_file;
use crate::store::{ComparisonDirectory, RunDirectory};
use crate::time_scale::{Failover, TimeScale, stretch_for};
use crate::trials::Trial;
use crate::trials::stalls::is_stalled;
use crate::trials::{Batches, Stored};
use crate::units::Span;

const NOT_MEASURED: &str = "note: no failover happened. If it takes over a minute, give --failover-time; if the leader is fixed, set \
                            `failover = false` in the system file";

/// The longest failover time of the systems, if the default faults are too short for it. A third-party system that states none is
/// measured in a short run. That run is added to `kept` if it has a finding or a warning, or did not complete.
///
/// # Errors
/// [`Failure::Host`](crate::failure::Failure::Host) if that run cannot be started.
pub(super) fn slowest(
    plan: &Plan,
    trials: &mut Batches,
    directory: &ComparisonDirectory,
    kept: &mut Vec<(PlannedRun, ChildRun)>,
) -> Result<Option<Span>> {
    let mut slowest = None;
    for (index, entrant) in plan.entrants.iter().enumerate() {
        let Some(run) = plan.runs.iter().find(|run| run.entrant == index) else {
            continue;
        };
        let (test, scale) = (&run.test, TimeScale::of(&run.test)?);
        let faults = test
            .faults
            .schedule
            .events
            .iter()
            .filter(|fault| fault.removes_leader());
        let fault = faults.min_by_key(|fault| !fault.silences_leader());
        let is_unknown = scale.adapts() && scale.failover_time.is_none() && !entrant.system.is_bundled();
        slowest = slowest.max(
            match fault.filter(|_| is_unknown && test.options.schedule.is_none()) {
                Some(fault) if trials.interrupted().is_none() => {
                    measure(entrant, run, fault.variant, trials, directory, kept)?
                }
                _ => scale.failover_time.map(Span),
            },
        );
    }
    Ok(slowest.filter(|time| stretch_for(Some(time.0)) > 1.0))
}

/// Measures the failover times that the scenarios need, and that the shared faults did not show. The shared faults do not change.
///
/// # Errors
/// As for [`slowest`].
pub(super) fn measure_for_scenarios(
    plan: &Plan,
    subjects: &mut [Subject<'_>],
    trials: &mut Batches,
    directory: &ComparisonDirectory,
    kept: &mut Vec<(PlannedRun, ChildRun)>,
) -> Result<()> {
    for subject in subjects {
        if lacks_failover_time(plan, subject)? && trials.interrupted().is_none() {
            let variant = FaultSpec::partition(PartitionShape::IsolatedLeader);
            let time = measure(subject.entrant, subject.base, variant, trials, directory, kept)?;
            subject.failover = time.map(|time| time.0);
        }
    }
    Ok(())
}

fn lacks_failover_time(plan: &Plan, subject: &Subject<'_>) -> Result<bool> {
    let (test, scale) = (&subject.base.test, TimeScale::of(&subject.base.test)?);
    let was_attempted = test.options.schedule.is_none()
        && test
            .faults
            .schedule
            .events
            .iter()
            .any(ScheduledFault::removes_leader);
    Ok(plan.scenarios.iter().any(|it| *it != Scenario::ReadCost)
        && test.load.mix.writers.is_none()
        && scale.failover == Failover::Expected
        && scale.failover_time.or(subject.failover).is_none()
        && !subject.entrant.system.is_bundled()
        && !was_attempted)
}

fn measure(
    entrant: &Entrant,
    run: &PlannedRun,
    variant: FaultSpec,
    trials: &mut Batches,
    directory: &ComparisonDirectory,
    kept: &mut Vec<(PlannedRun, ChildRun)>,
) -> Result<Option<Span>> {
    output::note(&format!("measuring the failover time of {}", entrant.label()));
    for attempt in 1..=calibrate::ATTEMPTS {
        if attempt > 1 {
            output::note("  no failover was measured; repeating with a single fault");
        }
        let time = measure_once(run, variant, attempt, trials, directory, kept)?;
        if time.is_some() || trials.interrupted().is_some() {
            return Ok(time);
        }
    }
    output::note(NOT_MEASURED);
    Ok(None)
}

fn measure_once(
    run: &PlannedRun,
    variant: FaultSpec,
    attempt: u64,
    trials: &mut Batches,
    directory: &ComparisonDirectory,
    kept: &mut Vec<(PlannedRun, ChildRun)>,
) -> Result<Option<Span>> {
    let name = match attempt {
        1 => format!("calibration-{}", run.test.name),
        _ => format!("calibration-{attempt}-{}", run.test.name),
    };
    let (store, file) = (
        directory.path().join(&name),
        directory.path().join(format!("{name}.toml")),
    );
    let schedule = calibrate::schedule(variant, TimeScale::of(&run.test)?.failover_wait(), attempt);
    RunDirectory::write(
        &file,
        schedule_file::to_toml(&schedule, &[], run.test.first_node()).as_bytes(),
    )?;
    let options = Options {
        time_limit: Some(calibrate::LOAD),
        store: Some(store.clone()),
        ..run.test.options_for_schedule(Some(file.clone()))
    };
    let child = ChildRun::from(Ok(trials.run(Trial::run(&options)?)?));
    let results = child.stored.as_ref().map(|stored| &stored.results);
    let time = results.and_then(calibrate::failover_time);
    // A rare bug may not recur in the other runs.
    let has_observation =
        results.is_some_and(|it| !it.assessment.findings.is_empty() || !it.assessment.warnings.is_empty());
    let failure =
        incomplete(&child).inspect(|cause| output::note(&format!("  the measurement failed: {cause}")));
    if has_observation || failure.is_some() {
        kept.push((run.clone(), child));
    } else {
        let _ = (fs::remove_dir_all(&store), fs::remove_file(&file));
    }
    Ok(time)
}

/// Why a run that was to measure a failover time did not complete, unless a finding explains it.
pub(super) fn incomplete(child: &ChildRun) -> Option<String> {
    let Some(Stored {
        results, directory, ..
    }) = &child.stored
    else {
        return Some(child.missing_results());
    };
    let has_failed = results.verdict == RunVerdict::HarnessError || is_stalled(results);
    (has_failed && results.assessment.findings.is_empty())
        .then(|| format!("{}; the run is {}", results.reason, directory.display()))
}

/// A note with the failover time of each system, if at least two have one.
pub(super) fn note(plan: &Plan, systems: &BTreeMap<String, SystemResult>) -> Option<String> {
    let time = |label: String| {
        Some(format!(
            "{label} {:.1} s",
            systems.get(&label)?.failover_ms? / 1e3
        ))
    };
    let times = Vec::from_iter(plan.entrants.iter().map(Entrant::label).filter_map(time));
    (times.len() > 1).then(|| {
        format!(
            "Failover time, during which the majority side is unavailable: {}.",
            times.join(", ")
        )
    })
}

/// A note for each system whose timeouts were changed for the comparison.
pub(super) fn changed_timeouts(plan: &Plan) -> Vec<String> {
    let note = |(index, entrant): (usize, &Entrant)| {
        let options = entrant.system.properties().comparison_options;
        let run = plan.runs.iter().find(|run| run.entrant == index)?;
        (!options.is_empty() && !run.test.settings.is_empty()).then(|| {
            format!(
                "For comparable failover times, {} runs with {}.",
                entrant.label(),
                options.join(", ")
            )
        })
    };
    plan.entrants.iter().enumerate().filter_map(note).collect()
}
