//! Replays the known bugs, to learn which are still there.

use std::time::Duration;

use splitbrain_reports::build::Build;
use splitbrain_reports::results::{RunResults, RunVerdict, SystemError};
use splitbrain_runner::config::registry::Registry;

use super::pool::Pool;
use super::tracker::{Interruption, Tracker};
use crate::bugs::{Occurrence, Replay};
use crate::campaign::storage::event::{Event, Replayed};
use crate::campaign::tracking::RISK;
use crate::campaign::tracking::{Bug, Clues, Ledger, Reproducer, State, TargetId};
use crate::config::draw_seed;
use crate::failure::Result;
use crate::output;
use crate::trials::Finished;

/// The most replays of one bug on one target in one nightly run. Clean replays add up over nightly runs.
const REPLAYS_MAX: usize = 30;
/// The most replays that only refine the failure rate, or that test a fixed bug.
const CHECKS_MAX: usize = 3;
/// The most replays that decide whether a finding is a known bug, or a new one with its symptom.
const COMPARISONS_MAX: usize = 12;
/// A fixed bug is replayed until a regression would be missed with at most this probability.
const REGRESSION_RISK: f64 = 0.2;
/// After this many inconclusive replays in a nightly run, the next reproducer is used.
const INCONCLUSIVE_MAX: usize = 2;

/// A replay that has started.
#[derive(Clone, PartialEq)]
struct Running {
    bug: String,
    target: TargetId,
    reproducer: String,
}

impl Tracker<'_> {
    /// Replays the bugs of this shard in turns, for about this `time`.
    pub(super) fn replay(&mut self, time: Duration, registry: &Registry) -> Result<Interruption> {
        let (mut ids, mut claims) = (Vec::new(), Vec::new());
        for bug in self.bugs_of_shard() {
            if let Some(claim) = self.directory.claim(self.lock_place(&bug.id))? {
                ids.push(bug.id.clone());
                claims.push(claim);
            }
        }
        if ids.is_empty() {
            return Ok(None);
        }
        let (mut pool, mut ledger) = (Pool::new(self.plan, &self.budget, registry)?, self.ledger()?);
        let mut running: Vec<Running> = Vec::new();
        loop {
            let left = time.saturating_sub(pool.elapsed());
            match self
                .choose(&ledger, &ids, &running, left)
                .filter(|_| pool.interrupted().is_none())
            {
                Some((bug, target, reproducer)) if pool.has_room() => {
                    let trial = self.repetition(reproducer, ledger.target(target), &bug.id)?;
                    let (bug, reproducer) = (bug.id.clone(), reproducer.id());
                    running.push(Running {
                        bug,
                        target,
                        reproducer,
                    });
                    pool.start(running[running.len() - 1].clone(), trial)?;
                }
                None if running.is_empty() => break,
                _ => {}
            }
            if let Some((ended, child)) = pool.next() {
                self.add_replay(&ledger, &ended, &child?, running.len(), registry)?;
                running.remove(running.iter().position(|it| *it == ended).unwrap_or_default());
                ledger = self.ledger()?;
            }
        }
        for id in &ids {
            self.compact(id)?;
        }
        Ok(pool.interrupted())
    }

    /// The next replay that is needed and fits into the time that is `left`.
    fn choose<'a>(
        &self,
        ledger: &'a Ledger,
        ids: &[String],
        running: &[Running],
        left: Duration,
    ) -> Option<(&'a Bug, TargetId, &'a Reproducer)> {
        let known = self.known.bugs.iter().filter(|it| ids.contains(&it.id));
        let candidates = known.filter_map(|before| {
            let bug = &ledger.bugs[ledger.position(&before.id)?];
            let own = running.iter().filter(|it| it.bug == bug.id);
            let targets = Vec::from_iter(own.map(|it| it.target));
            let (target, reproducer) = next_replay(bug, before.is_open(), &targets)?;
            let started = bug.tonight.replays.len() + targets.len();
            // Otherwise, a reproducer that is longer than this phase would never run.
            let left = if started == 0 && before.is_open() {
                left.max(self.budget.until(0.75))
            } else {
                left
            };
            // Every bug gets one replay, and then open bugs come first. What one nightly run omits comes first in the next.
            let rank = (started > 0, !before.is_open(), started, &before.last_replayed);
            (reproducer.wall_time() <= left).then_some((rank, (bug, target, reproducer)))
        });
        candidates.min_by_key(|(rank, _)| *rank).map(|(_, next)| next)
    }

    fn add_replay(
        &mut self,
        ledger: &Ledger,
        replay: &Running,
        child: &Finished,
        parallel: usize,
        registry: &Registry,
    ) -> Result<()> {
        let (Some(at), target) = (ledger.position(&replay.bug), ledger.target(replay.target)) else {
            return Ok(());
        };
        let bug = &ledger.bugs[at];
        self.verify_build(target, child, registry)?;
        let stored = child.stored();
        let is_failed_start = stored.as_ref().is_some_and(|it| is_failed_start(&it.results));
        let (outcome, problem) = match stored {
            Some(mut run) => {
                self.add_extra_run(bug, target, (&run.results, &run.directory), |_| false, registry)?;
                let test = bug.reproducers.iter().find(|it| it.id() == replay.reproducer);
                let gaps = test.map_or_else(Vec::new, |it| it.excuse_gaps(&mut run.results));
                let outcome = outcome((ledger, at), &run.results, replay.target, &self.builds.of(target));
                self.add_excused_gaps(bug, outcome, &gaps)?;
                (outcome, why_inconclusive(run.results))
            }
            None => (
                Replay::Inconclusive,
                format!("the reproducer cannot run: {}", child.failure()),
            ),
        };
        if child.was_interrupted && outcome != Replay::Failed {
            return Ok(());
        }
        let seconds = child.duration.as_secs_f64();
        output::note(&format!("replay of bug {}: {outcome}, {seconds:.1} s", bug.id));
        Event::Replayed(Replayed {
            bug: bug.id.clone(),
            reproducer: replay.reproducer.clone(),
            target: target.key(),
            outcome,
            problem: (outcome == Replay::Inconclusive).then(|| output::shortened(&problem)),
            is_failed_start,
            nonce: draw_seed(),
            wall_ms: child.duration.as_millis() as u64 / parallel as u64,
        })
        .store(self.directory)
    }
}

/// What a replay says about the bug at a position. Its symptom says nothing if it may belong to another bug.
fn outcome((ledger, at): (&Ledger, usize), results: &RunResults, target: TargetId, build: &Build) -> Replay {
    let bug = &ledger.bugs[at];
    let is_own = |occurrence: &Occurrence| {
        let is_ambiguous = occurrence.symptom.is_vague()
            && !bug.identity.symptom.is_vague()
            && ledger.has_other_bug(bug, occurrence, build);
        let clues = Clues {
            system: &bug.system,
            occurrence,
            target,
            build,
            unit: None,
            replayed: Some(&bug.id),
            alternates: &[],
        };
        !is_ambiguous && ledger.find(clues) == Some(at)
    };
    let found = Occurrence::all(results);
    match bug.identity.replayed(results, &bug.faults, build) {
        _ if found.iter().any(is_own) => Replay::Failed,
        Replay::Clean => Replay::Clean,
        Replay::Failed | Replay::Inconclusive => Replay::Inconclusive,
    }
}

fn is_failed_start(results: &RunResults) -> bool {
    results.system_error == Some(SystemError::NoStart)
        || Occurrence::all(results).iter().any(|it| it.is_failed_start)
}

/// The reason for a replay that is neither a failure nor clean.
fn why_inconclusive(results: RunResults) -> String {
    match (results.verdict, results.assessment.gaps.first()) {
        (RunVerdict::Pass, _) => {
            "the test no longer has the claim, the assertion or the forbidden pattern that failed; \
            restore it, or close the bug with `campaign close`"
                .to_owned()
        }
        (_, Some(gap)) if results.assessment.findings.is_empty() => gap.detail.clone(),
        _ => results.reason,
    }
}

/// The target and the reproducer to replay next, unless the bug has enough replays, including those that are `running` on
/// these targets. Targets take turns.
pub(crate) fn next_replay<'a>(
    bug: &'a Bug,
    was_open: bool,
    running: &[TargetId],
) -> Option<(TargetId, &'a Reproducer)> {
    let candidates = bug.tonight.targets.iter().filter_map(|&target| {
        let running = running.iter().filter(|it| **it == target).count();
        let started = running + bug.tonight.replays.iter().filter(|it| it.0 == target).count();
        let reproducer = bug.reproducers.iter().find(|it| is_usable(bug, it, target))?;
        let is_needed = started < REPLAYS_MAX && running < missing(bug, was_open, reproducer, target);
        is_needed.then_some((started, (target, reproducer)))
    });
    candidates
        .min_by_key(|(started, _)| *started)
        .map(|(_, next)| next)
}

fn is_usable(bug: &Bug, reproducer: &Reproducer, target: TargetId) -> bool {
    let (id, replays) = (reproducer.id(), bug.tonight.replays.iter());
    let outcomes = Vec::from_iter(replays.filter(|it| it.0 == target && it.1 == id).map(|it| it.2));
    let inconclusive = outcomes.iter().filter(|it| **it == Replay::Inconclusive).count();
    inconclusive < INCONCLUSIVE_MAX || 2 * inconclusive <= outcomes.len()
}

/// How many more replays are needed on a target, if all are clean.
fn missing(bug: &Bug, was_open: bool, reproducer: &Reproducer, target: TargetId) -> usize {
    let tonight = &bug.tonight;
    let wanted = match () {
        () if tonight.count(target, Replay::Failed) > 0 || bug.state == State::Closed && !bug.is_quiet() => 0,
        () if tonight.unstarted_targets.contains(&target) => 0,
        () if tonight.known_bad_targets.contains(&target) => CHECKS_MAX,
        () if tonight.bad_targets.contains(&target) => COMPARISONS_MAX,
        () if was_open => return bug.replays_missing(reproducer, target) as usize,
        () if bug.is_failed_start => 1,
        () if tonight.contested_targets.contains(&target) => {
            COMPARISONS_MAX.min(reproducer.rate.clean_runs_needed(RISK) as usize)
        }
        () => CHECKS_MAX.min(reproducer.rate.clean_runs_needed(REGRESSION_RISK) as usize),
    };
    wanted.saturating_sub(tonight.count(target, Replay::Clean))
}
