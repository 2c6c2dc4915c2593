//! Replays the known bugs before the units of a nightly run, to learn which are still there.

use std::time::Duration;

use splitbrain_reports::build::Build;
use splitbrain_reports::results::{RunResults, RunVerdict};

use super::bug::Bug;
use super::event::{Event, Replayed};
use super::ledger::Ledger;
use super::reproducer::Reproducer;
use super::targets::TargetId;
use super::tonight::{Interruption, Tonight};
use crate::bugs::{Occurrence, Replay};
use crate::campaign::planning::partition::Partition;
use crate::config::draw_seed;
use crate::executor::Batches;
use crate::failure::Result;
use crate::output;
use crate::store::compaction::{self, Keep};

/// The most replays of one bug on one target in one nightly run. Clean replays add up over nightly runs.
const REPLAYS_MAX: usize = 30;
/// The most replays that only refine the failure rate, or that test a fixed bug.
const CHECKS_MAX: usize = 3;
/// A fixed bug is replayed until a regression would be missed with at most this probability.
const REGRESSION_RISK: f64 = 0.2;
/// After this many inconclusive replays in a nightly run, the next reproducer is used.
const INCONCLUSIVE_MAX: usize = 2;

impl Tonight<'_> {
    /// Replays the bugs of this shard in turns, the open ones first.
    pub(crate) fn replay(&mut self, partition: Partition, keep: Keep) -> Result<Interruption> {
        let mut bugs: Vec<&Bug> = self.bugs_of(partition).collect();
        if bugs.is_empty() {
            return Ok(None);
        }
        // What the budget did not reach on one nightly run comes first on the next.
        bugs.sort_by_key(|bug| &bug.last_replayed);
        let (open, fixed): (Vec<&Bug>, Vec<&Bug>) = bugs.into_iter().partition(|bug| bug.is_open());
        let [mut open, mut fixed]: [Vec<String>; 2] =
            [open, fixed].map(|bugs| bugs.iter().map(|bug| bug.id.clone()).collect());
        let mut executor = Batches::new(Some(self.share.saturating_sub(self.time_of_replays(partition)?)))?;
        // The many replays that prove one fix must not displace all regression tests, nor the reverse.
        open = self.replay_each(&mut executor, open, Duration::ZERO, keep)?;
        let reserved = if open.is_empty() {
            Duration::ZERO
        } else {
            executor.left() / 2
        };
        fixed = self.replay_each(&mut executor, fixed, reserved, keep)?;
        for mut ids in [open, fixed] {
            while !ids.is_empty() {
                ids = self.replay_each(&mut executor, ids, Duration::ZERO, keep)?;
            }
        }
        Ok(executor.interrupted())
    }

    /// Replays each bug once while more than the `reserved` time is left. Returns those that may need more replays.
    fn replay_each(
        &mut self,
        executor: &mut Batches,
        ids: Vec<String>,
        reserved: Duration,
        keep: Keep,
    ) -> Result<Vec<String>> {
        let mut pending = Vec::new();
        for id in ids {
            if executor.interrupted().is_some() {
                return Ok(Vec::new());
            }
            if executor.left() < reserved {
                pending.push(id);
            } else if let Some(_claimed) = self.directory.claim(self.lock_place(&id))?
                && self.replay_once(executor, &id)?
            {
                compaction::collect(&self.store_of(&id), keep)?;
                pending.push(id);
            }
        }
        Ok(pending)
    }

    /// Replays a bug if that is still needed and possible, and returns whether it was.
    fn replay_once(&mut self, executor: &mut Batches, id: &str) -> Result<bool> {
        let ledger = self.ledger()?;
        let was_open = self.known.bugs.iter().any(|bug| bug.id == id && bug.is_open());
        let Some(bug) = ledger.bugs.iter().find(|bug| bug.id == id) else {
            return Ok(false);
        };
        let next = next_replay(bug, was_open).filter(|(_, it)| it.duration() <= executor.left());
        let Some((target, reproducer)) = next else {
            return Ok(false);
        };
        let target = ledger.targets.target(target).clone();
        let child = self.execute(executor, self.command(reproducer, &target, id)?, &target)?;
        let (outcome, problem) = match child.stored() {
            Some(run) => {
                self.add_extra_run((&bug.system, &target), &run.results, &run.directory, |_| false)?;
                let outcome = outcome(bug, &ledger, &run.results, &self.builds.of(&target));
                (outcome, why_inconclusive(run.results))
            }
            None => (
                Replay::Inconclusive,
                format!("the reproducer cannot run: {}", child.stderr()),
            ),
        };
        if child.was_interrupted && outcome != Replay::Failed {
            return Ok(false);
        }
        let result = match outcome {
            Replay::Failed => "failed again",
            Replay::Clean => "clean",
            Replay::Inconclusive => "inconclusive",
        };
        output::note(&format!(
            "replay of bug {id}: {result}, {:.1} s",
            child.duration.as_secs_f64()
        ));
        let replayed = Replayed {
            bug: id.to_owned(),
            reproducer: reproducer.id(),
            target: target.key(),
            outcome,
            problem: (outcome == Replay::Inconclusive).then(|| output::shortened(&problem)),
            nonce: draw_seed(),
            wall_ms: child.duration.as_millis() as u64,
        };
        Event::Replayed(replayed).store(self.directory).map(|()| true)
    }
}

/// What a replay says about its bug. A crash at the exact line of another bug says nothing.
fn outcome(bug: &Bug, ledger: &Ledger, results: &RunResults, build: &Build) -> Replay {
    let is_of_other = |found: Occurrence| {
        let mut bugs = ledger.bugs.iter().filter(|it| it.system == bug.system);
        !bug.identity.is_at(&found)
            && bugs.any(|it| it.identity.is_at(&found) && it.identity.explains(&found, build))
    };
    let mut explained = Occurrence::all(results)
        .into_iter()
        .filter(|it| bug.identity.explains(it, build));
    match bug.identity.replayed(results, build) {
        Replay::Failed if explained.all(is_of_other) => Replay::Inconclusive,
        outcome => outcome,
    }
}

/// The reason for a replay that is neither a failure nor clean.
fn why_inconclusive(results: RunResults) -> String {
    match (results.verdict, results.assessment.gaps.first()) {
        (RunVerdict::Pass, _) => {
            "the test no longer has the claim, the assertion or the forbidden pattern that failed; \
            restore it, or list the bug as a known issue"
                .to_owned()
        }
        (_, Some(gap)) => gap.detail.clone(),
        (_, None) => results.reason,
    }
}

/// The target and the reproducer to replay next, unless this nightly run has enough replays of the bug. Targets take turns.
pub(super) fn next_replay(bug: &Bug, was_open: bool) -> Option<(TargetId, &Reproducer)> {
    let targets = bug.tonight.targets.iter().copied();
    let pending = targets.filter_map(|target| Some((target, next_reproducer(bug, target, was_open)?)));
    pending.min_by_key(|(target, _)| bug.tonight.replays.iter().filter(|it| it.0 == *target).count())
}

fn next_reproducer(bug: &Bug, target: TargetId, was_open: bool) -> Option<&Reproducer> {
    let replays = bug.tonight.replays.iter().filter(|it| it.0 == target);
    let replays: Vec<(String, Replay)> = replays.map(|(_, id, outcome)| (id.clone(), *outcome)).collect();
    let count = |outcome| replays.iter().filter(|(_, it)| *it == outcome).count();
    let is_usable = |reproducer: &&Reproducer| {
        let inconclusive = (reproducer.id(), Replay::Inconclusive);
        let of_it = replays.iter().filter(|(id, _)| *id == inconclusive.0).count();
        let failures = replays.iter().filter(|it| **it == inconclusive).count();
        failures < INCONCLUSIVE_MAX || 2 * failures <= of_it
    };
    let reproducer = bug.reproducers.iter().find(is_usable)?;
    let clean = count(Replay::Clean);
    let is_enough = match (bug.tonight.bad_targets.contains(&target), was_open) {
        _ if count(Replay::Failed) > 0 || replays.len() >= REPLAYS_MAX => true,
        (true, _) => clean >= CHECKS_MAX,
        (false, true) => bug.is_fixed_on(target),
        (false, false) => {
            clean >= CHECKS_MAX.min(reproducer.rate.clean_runs_needed(REGRESSION_RISK) as usize)
        }
    };
    (!is_enough).then_some(reproducer)
}
