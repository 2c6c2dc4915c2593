//! Replays the known bugs before the units of a nightly run, to learn which are still there.

use std::collections::VecDeque;

use splitbrain_reports::results::{RunResults, RunVerdict};

use super::bug::Bug;
use super::event::{Event, Replayed};
use super::reproducer::Reproducer;
use super::tonight::{Interruption, Tonight};
use crate::bugs::Replay;
use crate::campaign::builds::Target;
use crate::campaign::partition::Partition;
use crate::config::draw_seed;
use crate::executor::Batches;
use crate::failure::Result;
use crate::output;
use crate::store::compaction::{self, Keep};

/// The most replays of one bug in one nightly run. Clean replays add up over nightly runs.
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
        let queues: [VecDeque<String>; 2] =
            [open, fixed].map(|bugs| bugs.iter().map(|bug| bug.id.clone()).collect());
        let mut executor = Batches::new(Some(self.share.saturating_sub(self.time_of_replays(partition)?)))?;
        for mut queue in queues {
            while let Some(id) = queue.pop_front().filter(|_| executor.interrupted().is_none()) {
                let Some(_claimed) = self.directory.claim(self.lock_place(&id))? else {
                    continue;
                };
                if self.replay_once(&mut executor, &id)? {
                    compaction::collect(&self.store_of(&id), keep)?;
                    queue.push_back(id);
                }
            }
        }
        Ok(executor.interrupted())
    }

    /// Replays a bug if that is still needed and possible, and returns whether it was.
    fn replay_once(&mut self, executor: &mut Batches, id: &str) -> Result<bool> {
        let ledger = self.ledger()?;
        let was_open = self.known.bugs.iter().any(|bug| bug.id == id && bug.is_open());
        let Some(bug) = ledger.bugs.iter().find(|bug| bug.id == id) else {
            return Ok(false);
        };
        let Some(reproducer) = next_reproducer(bug, was_open).filter(|it| it.duration() <= executor.left())
        else {
            return Ok(false);
        };
        let Some(target) = reproducer
            .target
            .successor(&bug.system, &Target::all(self.plan))
            .cloned()
        else {
            return Ok(false);
        };
        let child = self.execute(executor, self.command(reproducer, &target, id)?, &target)?;
        let (outcome, problem) = match child.stored() {
            Some(run) => {
                self.add_extra_run((&bug.system, &target), &run.results, &run.directory, |_| false)?;
                let outcome = bug.identity.replayed(&run.results, &self.builds.of(&target));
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

/// The reason for a replay that is neither a failure nor clean.
fn why_inconclusive(results: RunResults) -> String {
    match (results.verdict, results.assessment.gaps.first()) {
        (RunVerdict::Pass, _) => "the test no longer has the claim or the assertion that failed".to_owned(),
        (_, Some(gap)) => gap.detail.clone(),
        (_, None) => results.reason,
    }
}

/// The reproducer to replay next, unless this nightly run has enough replays of the bug.
pub(super) fn next_reproducer(bug: &Bug, was_open: bool) -> Option<&Reproducer> {
    let replays = &bug.tonight.replays;
    let count = |outcome| replays.iter().filter(|(_, it)| *it == outcome).count();
    let is_usable = |reproducer: &&Reproducer| {
        let inconclusive = (reproducer.id(), Replay::Inconclusive);
        let of_it = replays.iter().filter(|(id, _)| *id == inconclusive.0).count();
        let failures = replays.iter().filter(|it| **it == inconclusive).count();
        failures < INCONCLUSIVE_MAX || 2 * failures <= of_it
    };
    let reproducer = bug.reproducers.iter().find(is_usable)?;
    let clean = count(Replay::Clean);
    let is_enough = match (bug.tonight.is_build_bad, was_open) {
        _ if count(Replay::Failed) > 0 || replays.len() >= REPLAYS_MAX => true,
        (true, _) => clean >= CHECKS_MAX,
        (false, true) => bug.has_enough_clean_replays(),
        (false, false) => {
            clean >= CHECKS_MAX.min(reproducer.rate.clean_runs_needed(REGRESSION_RISK) as usize)
        }
    };
    (!is_enough).then_some(reproducer)
}
