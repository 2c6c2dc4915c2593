//! Executes the units of a shard, each as a child process, and stores their records.

use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use splitbrain_reports::results::{RunResults, RunVerdict};
use splitbrain_runner::config::registry::Registry;

use super::builds::Target;
use super::estimate::Estimate;
use super::hunts::{self, keeps_going};
use super::progress::Progress;
use super::run::Execution;
use super::tracker::{BUILD_CHANGED, Interruption, Tracker};
use crate::campaign::planning::hunts::HUNT_MIN;
use crate::campaign::planning::plan::{Plan, Unit};
use crate::campaign::planning::planned_file::PlannedFile;
use crate::campaign::storage::directory::{CampaignDirectory, Claimed};
use crate::campaign::storage::event::Event;
use crate::campaign::storage::record::{Circumstances, Record};
use crate::campaign::tracking::stored_options;
use crate::failure::Result;
use crate::options::Options;
use crate::output;
use crate::store::compaction::{self, Keep};
use crate::trials::retention::results_in;
use crate::trials::status::roughly;
use crate::trials::{Finished, Priority, Trials};
use crate::utc::Utc;

/// How often the progress is shown during a comparison, which can take many minutes.
const COMPARISON_PROGRESS: Duration = Duration::from_mins(1);

/// After a new bug, planned tests leave this part of the budget for its investigation.
const RESERVED_PART: u32 = 4;

/// How the units have ended.
pub(super) struct Ended<'a> {
    pub(super) interruption: Interruption,
    /// An open-ended hunt with a finding, which may have left time unused.
    pub(super) shortened_hunt: Option<&'a Unit>,
}

pub(super) fn execute<'a>(
    tracker: &mut Tracker<'a>,
    options: &Execution,
    registry: &Registry,
) -> Result<Ended<'a>> {
    let mut shard = Shard::new(tracker, options)?;
    let result = shard.run(registry);
    shard.progress.status.finish();
    result.map(|interruption| Ended {
        interruption,
        shortened_hunt: shard.shortened_hunt,
    })
}

pub(super) struct Shard<'a, 'b> {
    pub(super) tracker: &'b mut Tracker<'a>,
    pub(super) directory: &'a CampaignDirectory,
    pub(super) plan: &'a Plan,
    jobs: usize,
    pub(super) options: &'b Execution,
    shortened_hunt: Option<&'a Unit>,
    /// The positions in the plan of the units to run.
    queue: VecDeque<usize>,
    trials: Trials<Running>,
    /// When each running unit began, by its position.
    since: BTreeMap<usize, Instant>,
    estimate: Estimate,
    pub(super) progress: Progress,
}

/// A unit that is running.
struct Running {
    place: usize,
    started: String,
    /// Held until the result is stored.
    _claimed: Claimed,
}

impl<'a, 'b> Shard<'a, 'b> {
    fn new(tracker: &'b mut Tracker<'a>, options: &'b Execution) -> Result<Self> {
        let (directory, plan) = (tracker.directory, tracker.plan);
        let records = directory.records(plan)?;
        let places = (0..plan.units.len()).filter(|at| plan.is_in_shard(*at, options.partition));
        let (pending, finished): (Vec<usize>, Vec<usize>) =
            places.partition(|at| is_pending(records[*at].as_ref(), options));
        let mut queue = Vec::from_iter(pending.iter().map(|at| plan.group(*at).start));
        queue.dedup();
        let mut estimate = Estimate::default();
        for place in finished.iter().filter(|at| plan.units[**at].compared.is_none()) {
            if let Some(wall_ms) = records[*place].as_ref().and_then(|it| it.wall_ms) {
                estimate.finished(&plan.units[*place], Duration::from_millis(wall_ms));
            }
        }
        Ok(Self {
            directory,
            plan,
            options,
            jobs: options.jobs.max(1),
            progress: Progress::start(pending.len() + finished.len(), finished.len()),
            queue: queue.into(),
            trials: Trials::new(tracker.budget.left())?,
            since: BTreeMap::new(),
            estimate,
            shortened_hunt: None,
            tracker,
        })
    }

    /// The time for the next open-ended hunt. The remaining units are all such hunts, and share the budget.
    fn hunt_time(&self) -> Duration {
        // A comparison's new bug would not shorten a hunt that misses it.
        let has_comparison = self.plan.units.iter().any(|it| it.compared.is_some());
        let left = if has_comparison {
            self.unreserved()
        } else {
            self.trials.left()
        };
        left / (self.queue.len() + 1).div_ceil(self.jobs) as u32
    }

    /// The time for further units. A new bug can be measured only while its build is there, so that takes precedence.
    fn unreserved(&self) -> Duration {
        let total = self.tracker.budget.total.filter(|_| self.tracker.has_new_bug);
        self.trials
            .left()
            .saturating_sub(total.unwrap_or_default() / RESERVED_PART)
    }

    /// Whether another unit may start. A comparison runs alone, because it measures times.
    fn has_room(&self) -> bool {
        let mut places = self.since.keys().chain(self.queue.front());
        let is_exclusive = places.any(|at| self.plan.units[*at].compared.is_some());
        self.trials.running() < if is_exclusive { 1 } else { self.jobs }
    }

    fn is_comparing(&self) -> bool {
        self.since
            .keys()
            .any(|at| self.plan.units[*at].compared.is_some())
    }

    fn fits(&self, unit: &Unit) -> bool {
        if unit.is_open_ended() {
            return self.hunt_time() >= HUNT_MIN;
        }
        // The budget was checked for the comparisons, and a night without one would say little.
        unit.compared.is_some() || self.estimate.of(unit) <= self.unreserved()
    }

    fn run(&mut self, registry: &Registry) -> Result<Interruption> {
        let (mut over_budget, mut of_others) = (Vec::new(), 0);
        let mut changed = Vec::new();
        if self.jobs > 1 && self.queue.len() > 1 && self.queue.iter().any(|at| self.plan.units[*at].is_search)
        {
            output::note(
                "note: a hunt uses all idle CPUs, so units beside it may be slow or `unknown`; use --jobs 1 to avoid that",
            );
        }
        // After an error, no unit starts, but the results of the running ones are stored.
        let mut failure = None;
        loop {
            while self.has_room() && failure.is_none() && self.trials.interrupted().is_none() {
                let Some(place) = self.queue.pop_front() else {
                    break;
                };
                if !self.fits(&self.plan.units[place]) {
                    over_budget.push(self.plan.units[place].id.clone());
                    continue;
                }
                let mut files = self.plan.units[self.plan.group(place)]
                    .iter()
                    .flat_map(|it| &it.described_by);
                if let Err(problem) = files.try_for_each(PlannedFile::check) {
                    changed.push(problem);
                    continue;
                }
                match self.begin(place, registry) {
                    Ok(true) => {}
                    Ok(false) => of_others += 1,
                    Err(failed) => failure = Some(failed),
                }
            }
            self.show_progress();
            if self.trials.running() == 0 {
                break;
            }
            let timeout = if self.is_comparing() {
                COMPARISON_PROGRESS
            } else {
                Duration::MAX
            };
            let Some((ended, child)) = self.trials.next(timeout) else {
                continue;
            };
            self.since.remove(&ended.place);
            if let Err(failed) = child.and_then(|child| self.keep(ended, &child, registry)) {
                failure = failure.or(Some(failed));
            }
        }
        if let Some(failure) = failure {
            return Err(failure);
        }
        if !over_budget.is_empty() {
            let units = output::plural(over_budget.len() as u64, "unit");
            Event::OverBudget(over_budget).store(self.directory)?;
            output::note(&format!("{units} not run: the remaining budget is too small"));
        }
        if let Some(problem) = changed.first() {
            let units = output::plural(changed.len() as u64, "unit");
            output::note(&format!("{units} not run: {problem}"));
        }
        if of_others > 0 {
            let units = output::plural(of_others, "unit");
            output::note(&format!("{units} left to another process, which is running them"));
        }
        Ok(self.trials.interrupted())
    }

    /// Starts a unit, unless it has finished. Returns false if another process is running it.
    fn begin(&mut self, place: usize, registry: &Registry) -> Result<bool> {
        let unit = &self.plan.units[place];
        let Some(claimed) = self.directory.claim(place)? else {
            return Ok(false);
        };
        if self.pending(place)?.is_empty() {
            self.progress.skipped();
            return Ok(true);
        }
        if unit.compared.is_none() && self.adopt(unit, registry)? {
            return Ok(true);
        }
        self.directory.check_room()?;
        let store = self.directory.store(unit);
        let trial = match &unit.compared {
            Some(compared) => self.comparison(place, compared, registry)?,
            None if unit.is_search => self.tracker.hunt(unit, unit.seed, self.hunt_time())?,
            None => self.tracker.trial(Options {
                store: Some(store),
                ..stored_options(&unit.arguments)?
            })?,
        };
        let running = Running {
            place,
            started: Utc::now().compact(),
            _claimed: claimed,
        };
        self.trials.start(running, trial, Priority::Normal)?;
        self.since.insert(place, Instant::now());
        Ok(true)
    }

    /// The units that must still run, among those that are executed with the one at this position.
    pub(super) fn pending(&self, place: usize) -> Result<Vec<&'a Unit>> {
        let mut pending = Vec::new();
        for unit in &self.plan.units[self.plan.group(place)] {
            let known = self.directory.record(self.plan, unit)?;
            pending.extend(is_pending(known.as_ref(), self.options).then_some(unit));
        }
        Ok(pending)
    }

    /// Stores the result of a run that outlived its campaign's process. A repetition might miss its finding.
    fn adopt(&mut self, unit: &Unit, registry: &Registry) -> Result<bool> {
        let latest = self.directory.store(unit).join("latest");
        if keeps_going(unit) && latest.exists() {
            // That is only the latest finding, and does not show that the hunt used its budget.
            return self.leave_unfinished(unit, None, registry).map(|()| false);
        }
        let Some(results) = results_in(&latest).filter(may_be_adopted) else {
            return Ok(false);
        };
        self.tracker.add_unit(unit, &results, registry)?;
        let run = self.run_directory(unit);
        let started = run
            .as_deref()
            .and_then(|run| run.rsplit('/').next()?.split('-').next());
        let at = Circumstances {
            started: started.unwrap_or_default().to_owned(),
            wall_ms: None,
            jobs: self.jobs,
            run: run.clone(),
        };
        let record = self.record(unit, Record::of(self.plan, unit, &results, at))?;
        self.progress.finished(&record, unit, None);
        Ok(true)
    }

    /// Keeps the findings of an interrupted hunt, but stores no record, so that it runs again.
    fn leave_unfinished(
        &mut self,
        unit: &Unit,
        results: Option<&RunResults>,
        registry: &Registry,
    ) -> Result<()> {
        self.tracker.add_unfinished_hunt(unit, results, registry)?;
        // The link is missing if the hunt found nothing.
        let _ = fs::remove_file(self.directory.store(unit).join("latest"));
        Ok(())
    }

    /// Stores the result of a child, unless it was interrupted without a violation.
    fn keep(&mut self, ended: Running, child: &Finished, registry: &Registry) -> Result<()> {
        let plan = self.plan;
        let unit = &plan.units[ended.place];
        if unit.compared.is_some() {
            return self.keep_comparison(ended.place, &ended.started, child, registry);
        }
        let jobs = if unit.is_open_ended() { 1 } else { self.jobs };
        let results = match unit.is_search {
            true => hunts::results(unit, child),
            false => child.stored().map(|stored| stored.results),
        };
        let verdict = results.as_ref().map(|results| results.verdict);
        // A run that was being checked when the signal arrived is complete.
        let was_stopped = match &results {
            Some(results) if !is_host_failure(results) => was_interrupted(results) || is_shutdown(results),
            _ => child.was_interrupted,
        };
        let is_unfinished_hunt =
            keeps_going(unit) && (child.was_interrupted || results.as_ref().is_some_and(|it| it.interrupted));
        if is_unfinished_hunt || unit.is_search && was_stopped {
            let event = Event::Interrupted {
                unit: unit.id.clone(),
                started: ended.started.clone(),
                spent_ms: child.duration.div_f64(jobs as f64).as_millis() as u64,
            };
            event.store(self.directory)?;
        }
        if was_stopped && !is_unfinished_hunt {
            if let Some(results) = &results {
                // The signal may have ended the node, but the crash may also be real.
                let run = self.directory.store(unit).join("latest");
                self.tracker
                    .add_doubtful("in an interrupted run", results, &run)?;
            }
            // Otherwise, a restart would adopt the run. The link may not exist yet.
            let _ = fs::remove_file(self.directory.store(unit).join("latest"));
            return Ok(());
        }
        if let Err(failure) = self.tracker.builds.verify(&Target::of(unit), self.plan, registry) {
            let latest = self.directory.store(unit).join("latest");
            if let Some(results) = &results {
                self.tracker.add_doubtful(BUILD_CHANGED, results, &latest)?;
            }
            let _ = fs::remove_file(latest);
            return Err(failure);
        }
        if unit.is_search {
            self.tracker.add_runs_of_hunt(unit, child)?;
        }
        if is_unfinished_hunt {
            return self.leave_unfinished(unit, results.as_ref(), registry);
        }
        if verdict.is_none_or(|verdict| verdict == RunVerdict::HarnessError) {
            // A full disk is an error of the campaign, and not the result of the unit.
            self.directory.check_room().inspect_err(|_| {
                let _ = fs::remove_file(self.directory.store(unit).join("latest"));
            })?;
        }
        // Before the record, which marks the unit as finished.
        if let Some(results) = &results {
            self.tracker.add_unit(unit, results, registry)?;
            if unit.is_open_ended() && results.assessment.confirmed().next().is_some() {
                self.shortened_hunt = Some(unit);
            }
        }
        let at = Circumstances {
            started: ended.started,
            wall_ms: u64::try_from(child.duration.as_millis()).ok(),
            jobs,
            run: self.run_directory(unit),
        };
        let record = match &results {
            Some(results) => Record::of(self.plan, unit, results, at),
            None => {
                let failure = child.failure();
                Record::without_results(
                    self.plan,
                    unit,
                    &format!("the run produced no results: {failure}"),
                    at,
                )
            }
        };
        let record = self.record(unit, record)?;
        self.estimate.finished(unit, child.duration);
        self.progress.finished(&record, unit, Some(child.duration));
        Ok(())
    }

    /// Stores the record of a unit, which replaces that of an earlier harness error.
    pub(super) fn record(&self, unit: &Unit, mut record: Record) -> Result<Record> {
        if let Some(before) = self.directory.record(self.plan, unit)? {
            record.replace(&before);
        }
        self.directory.keep(unit, &record)?;
        // A run is compacted only after its record is stored, because a restart would adopt it until then.
        let compacted = match self.options.keep {
            Keep::Failures => self.directory.store(unit),
            Keep::All | Keep::Newest(_) => self.directory.runs(),
        };
        // The runs of a comparison are stored under its first unit.
        if compacted.is_dir() {
            compaction::collect(&compacted, self.options.keep)?;
        }
        Ok(record)
    }

    /// The directory of a unit's newest run, relative to the campaign's.
    fn run_directory(&self, unit: &Unit) -> Option<String> {
        let store = self.directory.store(unit);
        let within = fs::read_link(store.join("latest")).ok()?;
        let path = Path::new("runs").join(&unit.id).join(within);
        Some(path.to_string_lossy().into_owned())
    }

    /// The units that are not finished: those running, and those waiting.
    fn units_left(&self) -> impl Iterator<Item = &Unit> {
        let places = self.since.keys().chain(&self.queue);
        places.map(|place| &self.plan.units[*place])
    }

    fn show_progress(&mut self) {
        let is_late = self.is_comparing() && self.trials.left().is_zero();
        if is_late || self.units_left().any(Unit::is_open_ended) {
            let estimate = match is_late {
                true => format!(
                    "{} so far; the comparison continues beyond the budget",
                    roughly(self.trials.elapsed())
                ),
                false => format!("about {} left", roughly(self.trials.left())),
            };
            return self
                .progress
                .show(self.trials.running(), self.queue.len(), &estimate);
        }
        let left = self.estimate.of_all(self.units_left(), self.jobs);
        // The running units have done a part of their work.
        let done: Duration = self
            .since
            .iter()
            .map(|(place, begun)| begun.elapsed().min(self.estimate.of(&self.plan.units[*place])))
            .sum();
        let left = left.map(|left| left.saturating_sub(done.div_f64(self.jobs as f64)));
        let budget = self.trials.left();
        let estimate = match left {
            None => "no estimate yet".to_owned(),
            Some(left) if left > budget => format!(
                "{} of work left, and a budget of {}: not all will be run",
                roughly(left),
                roughly(budget)
            ),
            Some(left) => format!("about {} left", roughly(left)),
        };
        self.progress
            .show(self.trials.running(), self.queue.len(), &estimate);
    }
}

/// Whether a unit with this record must run.
pub(super) fn is_pending(known: Option<&Record>, options: &Execution) -> bool {
    known.is_none_or(|record| options.retries_harness_errors && record.is_retriable())
}

/// Whether a signal ended a run early, before any finding.
fn was_interrupted(results: &RunResults) -> bool {
    results.interrupted && results.verdict != RunVerdict::Violation && results.assessment.findings.is_empty()
}

fn is_host_failure(results: &RunResults) -> bool {
    results.verdict == RunVerdict::HarnessError && results.assessment.findings.is_empty()
}

/// Whether a run without a record counts as the result of its unit. A harness error does not: a shutdown ends the nodes before
/// the run, and a user who has repaired the host and removed the record wants a repetition.
fn may_be_adopted(results: &RunResults) -> bool {
    !is_host_failure(results) && !is_shutdown(results) && !was_interrupted(results)
}

/// Whether the signal that interrupted a run may also have ended its nodes.
fn is_shutdown(results: &RunResults) -> bool {
    results.verdict == RunVerdict::HarnessError && results.interrupted
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::assess::names::INTERRUPTED;

    #[test]
    fn only_a_complete_run_or_a_violation_is_adopted() {
        use RunVerdict::{HarnessError, Pass, Unknown, Violation};
        let cut = format!("{INTERRUPTED}; log could not be checked");
        for (verdict, reason, expected) in [
            (Pass, "all claims held", true),
            (Unknown, "too little was tested", true),
            (Unknown, cut.as_str(), false),
            (HarnessError, "n1 died", false),
            (Violation, "log is not linearizable", true),
            (Violation, cut.as_str(), true),
        ] {
            let results = RunResults {
                verdict,
                interrupted: reason == cut,
                ..RunResults::default()
            };
            assert_eq!(may_be_adopted(&results), expected, "{verdict:?} {reason}");
        }
    }
}
