//! Carrying out a plan: each unit as a child of its own, as a person would start it.

use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use splitbrain_reports::results::{RunResults, RunVerdict};

use crate::campaign::execution::builds::{Builds, Target};
use crate::campaign::execution::estimate::Estimate;
use crate::campaign::execution::progress::Progress;
use crate::campaign::planning::hunts;
use crate::campaign::planning::partition::Partition;
use crate::campaign::planning::plan::{Plan, Unit};
use crate::campaign::storage::directory::{CampaignFolder, Claimed};
use crate::campaign::storage::record::{Circumstances, Record};
use crate::campaign::tracking::{BUILD_CHANGED, Event, Tonight};
use crate::executor::retention::results_in;
use crate::executor::status::roughly;
use crate::executor::{Executor, Finished, Priority, this_program};
use crate::exit::Exit;
use crate::failure::Result;
use crate::output;
use crate::store;
use crate::store::compaction::{self, Keep};
use crate::utc::Utc;

pub use crate::compat::campaign::{RunOptions, run};

/// How a plan is executed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Execution {
    /// The shard of this machine.
    pub partition: Partition,
    /// The number of parallel runs.
    pub jobs: usize,
    /// Overrides the plan's budget.
    pub budget: Option<Duration>,
    /// The runs that are not compacted.
    pub keep: Keep,
    /// Whether to repeat the units that ended with a harness error and without a finding.
    pub retries_harness_errors: bool,
    /// The label of the tested build.
    pub build: Option<String>,
}

impl Default for Execution {
    fn default() -> Self {
        Self {
            partition: Partition::WHOLE,
            jobs: 1,
            budget: None,
            keep: Keep::All,
            retries_harness_errors: false,
            build: None,
        }
    }
}

/// Executes the remaining units of a plan. Returns the exit code of the signal that interrupted it, if one did.
///
/// # Errors
/// If the build has changed, a run cannot be started, or its result cannot be stored. Earlier results remain.
pub fn execute(folder: &CampaignFolder, plan: &Plan, options: &Execution) -> Result<Option<Exit>> {
    folder.check_room()?;
    store::check_writable(&folder.runs())?;
    let builds = Builds::record(folder, plan, options.build.as_deref())?;
    let budget = options.budget.or(plan.header.budget.map(|budget| budget.0));
    let mut tracker = Tonight::new(folder, plan, builds, budget)?;
    if let Some(interrupted) = tracker.replay(options.partition, options.keep)? {
        return Ok(Some(interrupted));
    }
    let mut campaign = Campaign::new(folder, plan, options, &mut tracker)?;
    let result = campaign.play();
    campaign.progress.status.finish();
    let left = campaign.executor.left();
    drop(campaign);
    match result? {
        Some(interrupted) => Ok(Some(interrupted)),
        None => tracker.investigate(options.partition, left, options.keep),
    }
}

struct Campaign<'a, 'b> {
    tracker: &'b mut Tonight<'a>,
    folder: &'a CampaignFolder,
    plan: &'a Plan,
    jobs: usize,
    keep: Keep,
    retries_harness_errors: bool,
    /// Places in the plan of the units to run.
    queue: VecDeque<usize>,
    executor: Executor<Running>,
    /// Since when each unit runs, by its place.
    since: BTreeMap<usize, Instant>,
    estimate: Estimate,
    progress: Progress,
}

/// A unit that is running.
struct Running {
    place: usize,
    started: String,
    /// Held until the result is stored.
    _claimed: Claimed,
}

impl<'a, 'b> Campaign<'a, 'b> {
    fn new(
        folder: &'a CampaignFolder,
        plan: &'a Plan,
        options: &Execution,
        tracker: &'b mut Tonight<'a>,
    ) -> Result<Self> {
        let records = folder.records(plan)?;
        let of_part = |place: &usize| options.partition.has(*place);
        let places: Vec<usize> = (0..plan.units.len()).filter(of_part).collect();
        let is_left = |at: &usize| is_left(records[*at].as_ref(), options.retries_harness_errors);
        let queue: VecDeque<usize> = places.iter().copied().filter(is_left).collect();
        let mut estimate = Estimate::default();
        let mut spent = tracker.time_of_replays(options.partition)?;
        spent += time_of_interrupted(&Event::all(folder)?, plan, options.partition);
        for place in &places {
            // What is run again has its time once more.
            if let Some(record) = records[*place].as_ref().filter(|_| !is_left(place))
                && let Some(wall) = record.wall_ms.map(Duration::from_millis)
            {
                estimate.finished(&plan.units[*place], wall);
                spent += wall.div_f64(record.jobs.max(1) as f64);
            }
        }
        let jobs = options.jobs.max(1);
        // A campaign that goes on after a reboot has not got all its time once more.
        let budget = options.budget.or(plan.header.budget.map(|budget| budget.0));
        let budget = budget.map(|budget| budget.saturating_sub(spent));
        Ok(Self {
            tracker,
            folder,
            plan,
            jobs,
            keep: options.keep,
            retries_harness_errors: options.retries_harness_errors,
            progress: Progress::start(places.len(), places.len() - queue.len()),
            queue,
            executor: Executor::new(budget)?,
            since: BTreeMap::new(),
            estimate,
        })
    }

    fn play(&mut self) -> Result<Option<Exit>> {
        let (mut over_budget, mut of_others) = (Vec::new(), 0);
        let mut changed = Vec::new();
        if self.jobs > 1 && self.queue.len() > 1 && self.queue.iter().any(|at| self.plan.units[*at].is_search)
        {
            output::note(
                "note: a hunt uses all idle CPUs, so units beside it may be slow or `unknown`; use --jobs 1 to avoid that",
            );
        }
        // What fails stops new units; those that are running come to their end, and what they find is kept.
        let mut failure = None;
        loop {
            while self.executor.running() < self.jobs
                && failure.is_none()
                && self.executor.interrupted().is_none()
            {
                let Some(place) = self.queue.pop_front() else {
                    break;
                };
                // A new bug can be shrunk only while its build is there, so that takes precedence over further units.
                let reserved = self.tracker.reserved;
                if self.estimate.of(&self.plan.units[place]) > self.executor.left().saturating_sub(reserved) {
                    over_budget.push(self.plan.units[place].id.clone());
                    continue;
                }
                if let Some(file) = &self.plan.units[place].described_by
                    && let Err(problem) = file.check()
                {
                    changed.push(problem);
                    continue;
                }
                match self.begin(place) {
                    Ok(true) => {}
                    Ok(false) => of_others += 1,
                    Err(failed) => failure = Some(failed),
                }
            }
            self.tell();
            let Some((ended, child)) = self.executor.next(Duration::MAX) else {
                break;
            };
            self.since.remove(&ended.place);
            if let Err(failed) = child.and_then(|child| self.keep(ended, &child)) {
                failure = failure.or(Some(failed));
            }
        }
        if let Some(failure) = failure {
            return Err(failure);
        }
        if !over_budget.is_empty() {
            let units = output::plural(over_budget.len() as u64, "unit");
            Event::OverBudget(over_budget).store(self.folder)?;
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
        Ok(self.executor.interrupted())
    }

    /// Starts a unit. None of it happens if another process runs it, or has finished it since.
    fn begin(&mut self, place: usize) -> Result<bool> {
        let unit = &self.plan.units[place];
        let Some(claimed) = self.folder.claim(place)? else {
            return Ok(false);
        };
        let known = self.folder.record(self.plan, unit)?;
        if !is_left(known.as_ref(), self.retries_harness_errors) {
            self.progress.skipped();
            return Ok(true);
        }
        if self.adopt(unit)? {
            return Ok(true);
        }
        self.folder.check_room()?;
        let mut command = this_program()?;
        command
            .args([unit.verb(), "--json"])
            .args(&unit.arguments)
            .arg("--store")
            .arg(self.folder.store(unit))
            .args(self.tracker.builds.label_option());
        if keeps_going(unit) {
            command.arg("--keep-going");
        }
        match unit.is_search {
            true => command
                .arg("--no-simulator")
                .arg("--corpus")
                .arg(self.folder.corpus(unit)?),
            false => command.arg(format!("--name={}", self.plan.header.campaign)),
        };
        let running = Running {
            place,
            started: Utc::now().compact(),
            _claimed: claimed,
        };
        self.executor.start(running, command, Priority::Normal)?;
        self.since.insert(place, Instant::now());
        Ok(true)
    }

    /// Keeps the result of a run that came to its end while nobody was left to keep it: it is not run a second time,
    /// since what it found might not be found again.
    fn adopt(&mut self, unit: &Unit) -> Result<bool> {
        let latest = self.folder.store(unit).join("latest");
        if keeps_going(unit) && latest.exists() {
            // That is only the latest finding, and does not show that the hunt used its budget.
            return self.leave_unfinished(unit, None).map(|()| false);
        }
        let Some(results) = results_in(&latest).filter(may_be_adopted) else {
            return Ok(false);
        };
        self.tracker.add_unit(unit, &results)?;
        let run = self.run_folder(unit);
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
    fn leave_unfinished(&mut self, unit: &Unit, results: Option<&RunResults>) -> Result<()> {
        self.tracker.add_unfinished_hunt(unit, results)?;
        // The link is missing if the hunt found nothing.
        let _ = fs::remove_file(self.folder.store(unit).join("latest"));
        Ok(())
    }

    /// Keeps what a child found. Not if it was cut short, unless it found a violation: that is one however short the run.
    fn keep(&mut self, ended: Running, child: &Finished) -> Result<()> {
        let unit = &self.plan.units[ended.place];
        let results = match unit.is_search {
            true => hunts::results(unit, &child.output),
            false => child.stored().map(|stored| stored.results),
        };
        let verdict = results.as_ref().map(|results| results.verdict);
        // The run itself says whether it was cut short: one that was being judged when the signal came has said all.
        let was_cut_short = match &results {
            Some(results) if !is_host_failure(results) => was_interrupted(results) || is_shutdown(results),
            _ => child.was_interrupted,
        };
        let is_unfinished_hunt =
            keeps_going(unit) && (child.was_interrupted || results.as_ref().is_some_and(|it| it.interrupted));
        if is_unfinished_hunt || unit.is_search && was_cut_short {
            let event = Event::Interrupted {
                unit: unit.id.clone(),
                started: ended.started.clone(),
                spent_ms: child.duration.div_f64(self.jobs as f64).as_millis() as u64,
            };
            event.store(self.folder)?;
        }
        if was_cut_short && !is_unfinished_hunt {
            if let Some(results) = &results {
                // The signal may have ended the node, but the crash may also be real.
                let run = self.folder.store(unit).join("latest");
                self.tracker
                    .add_doubtful("in an interrupted run", results, &run)?;
            }
            // So that nobody takes it for a run that came to its end. That there was none yet is no trouble.
            let _ = fs::remove_file(self.folder.store(unit).join("latest"));
            return Ok(());
        }
        if let Err(failure) = self.tracker.builds.verify(&Target::of(unit), self.plan) {
            let latest = self.folder.store(unit).join("latest");
            if let Some(results) = &results {
                self.tracker.add_doubtful(BUILD_CHANGED, results, &latest)?;
            }
            let _ = fs::remove_file(latest);
            return Err(failure);
        }
        if is_unfinished_hunt {
            return self.leave_unfinished(unit, results.as_ref());
        }
        if verdict.is_none_or(|verdict| verdict == RunVerdict::HarnessError) {
            // Where the disk is full, that is what failed, not the unit.
            self.folder.check_room().inspect_err(|_| {
                let _ = fs::remove_file(self.folder.store(unit).join("latest"));
            })?;
        }
        // Before the record, which marks the unit as finished.
        if let Some(results) = &results {
            self.tracker.add_unit(unit, results)?;
        }
        let at = Circumstances {
            started: ended.started,
            wall_ms: u64::try_from(child.duration.as_millis()).ok(),
            jobs: self.jobs,
            run: self.run_folder(unit),
        };
        let record = match &results {
            Some(results) => Record::of(self.plan, unit, results, at),
            None => {
                let said = child.stderr();
                Record::without_results(
                    self.plan,
                    unit,
                    &format!("the run produced no results; its output: {said}"),
                    at,
                )
            }
        };
        let record = self.record(unit, record)?;
        self.estimate.finished(unit, child.duration);
        self.progress.finished(&record, unit, Some(child.duration));
        Ok(())
    }

    /// Keeps what a unit found, in the place of the failure of the harness or the host for which it was run again.
    fn record(&self, unit: &Unit, mut record: Record) -> Result<Record> {
        if let Some(before) = self.folder.record(self.plan, unit)? {
            record.replace(&before);
        }
        self.folder.keep(unit, &record)?;
        // Only what is recorded may shrink, and before that the run is what would be taken in. How many others are whole matters
        // only where their number does.
        let shrinking = match self.keep {
            Keep::Failures => self.folder.store(unit),
            Keep::All | Keep::Newest(_) => self.folder.runs(),
        };
        compaction::collect(&shrinking, self.keep)?;
        Ok(record)
    }

    /// The folder that a unit's newest run left, from the campaign's.
    fn run_folder(&self, unit: &Unit) -> Option<String> {
        let store = self.folder.store(unit);
        let within = fs::read_link(store.join("latest")).ok()?;
        let path = Path::new("runs").join(&unit.id).join(within);
        Some(path.to_string_lossy().into_owned())
    }

    /// The units that are not finished: those running, and those waiting.
    fn units_left(&self) -> impl Iterator<Item = &Unit> {
        let places = self.since.keys().chain(&self.queue);
        places.map(|place| &self.plan.units[*place])
    }

    fn tell(&mut self) {
        let left = self.estimate.of_all(self.units_left(), self.jobs);
        // What the running ones have behind them is not left.
        let behind: Duration = self
            .since
            .iter()
            .map(|(place, begun)| begun.elapsed().min(self.estimate.of(&self.plan.units[*place])))
            .sum();
        let left = left.map(|left| left.saturating_sub(behind.div_f64(self.jobs as f64)));
        let budget = self.executor.left();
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
            .tell(self.executor.running(), self.queue.len(), &estimate);
    }
}

/// The part of a shard's budget that its interrupted hunts have used.
fn time_of_interrupted(events: &[Event], plan: &Plan, partition: Partition) -> Duration {
    let is_in_shard = |id: &String| {
        let place = plan.units.iter().position(|unit| unit.id == *id);
        place.is_some_and(|place| partition.has(place))
    };
    let spent_ms = events.iter().map(|event| match event {
        Event::Interrupted { unit, spent_ms, .. } if is_in_shard(unit) => *spent_ms,
        _ => 0,
    });
    Duration::from_millis(spent_ms.sum())
}

/// Whether a unit is a hunt that continues past its findings. A known bug must not end the search for new ones.
fn keeps_going(unit: &Unit) -> bool {
    unit.is_search && unit.mutant.is_none()
}

/// Whether a unit is to be run, after what it has found.
fn is_left(known: Option<&Record>, retries_harness_errors: bool) -> bool {
    known.is_none_or(|record| retries_harness_errors && record.is_retriable())
}

/// Whether a signal ended a run before its time, and it found nothing by then.
fn was_interrupted(results: &RunResults) -> bool {
    results.interrupted && results.verdict != RunVerdict::Violation && results.assessment.findings.is_empty()
}

fn is_host_failure(results: &RunResults) -> bool {
    results.verdict == RunVerdict::HarnessError && results.assessment.findings.is_empty()
}

/// Whether what a run left is taken for the result of its unit, though nobody was there when it ended. Not a failure of the
/// harness or the host: a machine that goes down ends the nodes of a run before the run itself, and whoever has mended the
/// host and removed the unit's file wants it run again.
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
    use crate::campaign::synthetic;
    use crate::verdict::decision::INTERRUPTED;

    #[test]
    fn only_a_run_that_came_to_its_end_is_adopted_and_a_violation_always() {
        use RunVerdict::{HarnessError, Pass, Unknown, Violation};
        let cut = format!("{INTERRUPTED}; log could not be judged");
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

    #[test]
    fn each_interrupted_hunt_counts_against_the_budget_of_its_shard() {
        let plan = synthetic::plan("2026-01-31", 2);
        let events =
            [(0, 1_000), (0, 2_000), (1, 4_000)].map(|(place, spent_ms): (usize, u64)| Event::Interrupted {
                unit: plan.units[place].id.clone(),
                started: String::new(),
                spent_ms,
            });
        let seconds = |partition| time_of_interrupted(&events, &plan, partition).as_secs();
        assert_eq!(seconds(Partition::WHOLE), 7);
        assert_eq!(seconds("slice:1/2".parse().unwrap()), 3);
    }
}
