//! Divides the budget of a shard among its phases.
//!
//! Replays come first, then the units, and then the investigation of new bugs. A phase gets the time that earlier ones have not
//! used, and an open-ended hunt takes the rest.

use std::time::Duration;

use splitbrain_runner::config::registry::Registry;

use super::pool::Budget;
use super::tracker::{Interruption, Tracker};
use super::units::{self, is_pending};
use crate::campaign::planning::comparisons;
use crate::campaign::planning::hunts::check_budget;
use crate::campaign::planning::partition::Partition;
use crate::campaign::planning::plan::Plan;
use crate::campaign::storage::directory::CampaignDirectory;
use crate::campaign::storage::event::Event;
use crate::exit::Exit;
use crate::failure::Result;
use crate::store;
use crate::store::compaction::Keep;

/// How a plan is executed.
#[derive(Clone, Debug)]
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
pub fn execute(
    directory: &CampaignDirectory,
    plan: &Plan,
    options: &Execution,
    registry: &Registry,
) -> Result<Option<Exit>> {
    let total = options.budget.or(plan.header.budget.map(|budget| budget.0));
    let is_open_ended = plan.units.iter().any(|it| it.is_open_ended());
    total.filter(|_| is_open_ended).map(check_budget).transpose()?;
    let own = plan
        .units
        .iter()
        .enumerate()
        .filter(|(at, _)| plan.is_in_shard(*at, options.partition));
    let own = Vec::from_iter(own.map(|(_, unit)| unit));
    total
        .map(|it| comparisons::check_budget(own.iter().copied(), it))
        .transpose()?;
    directory.check_room()?;
    store::check_writable(&directory.runs())?;
    let mut tracker = Tracker::new(directory, plan, options, registry)?;
    tracker.budget = Budget::new(total, spent(&tracker, options)?);

    // Planned tests have a fixed length, and need more of the budget than a hunt.
    let only_hunts = is_open_ended && own.iter().all(|it| it.compared.is_none());
    let share = if only_hunts { 0.5 } else { 0.25 };
    let mut interruption = tracker.replay(tracker.budget.until(share), registry)?;
    if interruption.is_none() && is_open_ended {
        interruption = tracker.investigate(tracker.budget.until(share), registry)?;
    }
    if interruption.is_some() {
        return Ok(interruption);
    }
    let ended = units::execute(&mut tracker, options, registry)?;
    if ended.interruption.is_some() {
        return Ok(ended.interruption);
    }
    match (tracker.follow_up(registry)?, ended.shortened_hunt) {
        (None, Some(unit)) => tracker.continue_hunt(unit, registry),
        (interruption, _) => Ok(interruption),
    }
}

impl Tracker<'_> {
    /// Spends the rest of the budget on the findings. Replays come first, because they decide which bugs are new.
    pub(super) fn follow_up(&mut self, registry: &Registry) -> Result<Interruption> {
        let mut interruption = self.replay(self.budget.until(1.0) / 2, registry)?;
        if interruption.is_none() {
            interruption = self.investigate(self.budget.until(1.0), registry)?;
        }
        match interruption {
            None => self.replay(self.budget.until(1.0), registry),
            some => Ok(some),
        }
    }
}

/// The part of a shard's budget that was used before a restart.
fn spent(tracker: &Tracker<'_>, options: &Execution) -> Result<Duration> {
    let (plan, events) = (tracker.plan, Event::all(tracker.directory)?);
    let replays = events.iter().map(|event| match event {
        Event::Replayed(it) if tracker.bugs_of_shard().any(|bug| bug.id == it.bug) => it.wall_ms,
        _ => 0,
    });
    let records = (0..).zip(tracker.directory.records(plan)?);
    // A unit that runs again gets its time again.
    let finished = records
        .filter(|(at, it)| plan.is_in_shard(*at, options.partition) && !is_pending(it.as_ref(), options));
    let units = finished.filter_map(|(_, it)| it.and_then(|it| Some(it.wall_ms? / it.jobs.max(1) as u64)));
    Ok(Duration::from_millis(replays.chain(units).sum())
        + time_of_interrupted(&events, plan, options.partition))
}

/// The part of a shard's budget that its interrupted hunts have used.
fn time_of_interrupted(events: &[Event], plan: &Plan, partition: Partition) -> Duration {
    let is_in_shard = |id: &String| {
        let place = plan.units.iter().position(|unit| unit.id == *id);
        place.is_some_and(|place| plan.is_in_shard(place, partition))
    };
    let spent_ms = events.iter().map(|event| match event {
        Event::Interrupted { unit, spent_ms, .. } if is_in_shard(unit) => *spent_ms,
        _ => 0,
    });
    Duration::from_millis(spent_ms.sum())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::synthetic;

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
