//! Shrinks the first run of a new bug, to learn which faults it needs, and measures how often it fails. This must
//! happen on the nightly run of its discovery, because the next build may no longer have the bug.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use splitbrain_reports::results::RunResults;

use super::bug::Bug;
use super::event::{Event, Investigated};
use super::reproducer::Reproducer;
use super::tonight::{BUILD_CHANGED, Interruption, Tonight};
use crate::bugs::{FailureRate, Faults, Occurrence, Replay, Symptom};
use crate::campaign::planning::partition::Partition;
use crate::executor::retention::{results_in, runs_below};
use crate::executor::{Batches, parse_json, this_program};
use crate::failure::Result;
use crate::output;
use crate::shrink::record::{End, Shrunk};
use crate::shrink::rule::Tally;
use crate::store::compaction::Keep;

/// Shrinking may take as long as this many runs,
const SHRINK_RUNS: u32 = 12;
/// and is not tried with time for fewer than these.
const SHRINK_RUNS_MIN: u32 = 5;
/// How often a test is tried without its faults.
const CONTROL_RUNS: u32 = 2;
/// A run is repeated until it has failed this often,
const MEASURED_FAILURES: u32 = 4;
/// or has been repeated this often.
const MEASURED_RUNS_MAX: u32 = 12;

/// One run of a bug that is being investigated.
struct Case<'a> {
    bug: &'a Bug,
    /// Relative to the directory of the nightly run.
    run: &'a Path,
    occurrence: &'a Occurrence,
    original: Reproducer,
    /// When the investigation must end, on the executor's clock.
    deadline: Duration,
}

/// A smaller test that shows the bug.
struct Reduced {
    /// The faults that the bug needs, unless shrinking ended before it had established them.
    needs: Option<Faults>,
    run: PathBuf,
    test: Reproducer,
}

impl Tonight<'_> {
    /// Investigates the bugs that are new or have returned, and looks for those that they hide, for at most the time that
    /// is `left`.
    pub(crate) fn investigate(
        &mut self,
        partition: Partition,
        left: Duration,
        keep: Keep,
    ) -> Result<Interruption> {
        let mut executor = Batches::new(Some(left.min(self.share)))?;
        // The IDs of bugs and of units.
        let mut tried = BTreeSet::new();
        while executor.interrupted().is_none() {
            // An investigation can show that other occurrences are a known bug.
            let ledger = self.ledger()?;
            let pending = ledger
                .bugs
                .iter()
                .filter(|bug| bug.needs_investigation() && !tried.contains(&bug.id));
            let mut pending =
                Vec::from_iter(pending.filter_map(|bug| Some((bug, bug.tonight.candidate.as_ref()?))));
            pending.sort_by_key(|(bug, _)| bug.is_investigated);
            // New bugs come first. The others may have failed to shrink on many nights.
            let has_new = pending.first().is_some_and(|(bug, _)| !bug.is_investigated);
            let mut masked = self.masked(&ledger, partition)?;
            masked.retain(|it| !tried.contains(&it.unit.id));
            if let Some(masked) = masked.first().filter(|_| !has_new) {
                tried.insert(masked.unit.id.clone());
                match masked.time(Reproducer::duration) <= executor.left() {
                    true => self.unmask(&mut executor, masked, keep)?,
                    false => self.leave_masked(masked.unit)?,
                }
                continue;
            }
            let Some(&(bug, (run, occurrence, reproducer))) = pending.first() else {
                break;
            };
            tried.insert(bug.id.clone());
            let is_here = self.directory.path().join(run).is_dir() && !reproducer.arguments.is_empty();
            if let (true, Some(_claimed)) = (is_here, self.directory.claim(self.lock_place(&bug.id))?) {
                let reserved = masked
                    .first()
                    .map_or(Duration::ZERO, |it| it.time(Reproducer::wall_time));
                let time = executor.left().saturating_sub(reserved.min(executor.left() / 2));
                let deadline = executor.elapsed() + time / pending.len() as u32;
                let case = Case {
                    bug,
                    run,
                    occurrence,
                    original: reproducer.clone(),
                    deadline,
                };
                self.examine(&mut executor, case)?;
            }
        }
        Ok(executor.interrupted())
    }

    fn examine(&mut self, executor: &mut Batches, mut case: Case<'_>) -> Result<()> {
        let (has_faults, is_new) = (!case.occurrence.preceding.is_empty(), !case.bug.is_investigated);
        let mut reduced = None;
        if has_faults && is_new {
            reduced = self.try_without_faults(executor, &case)?;
        }
        let run_time = case.original.wall_time();
        let budget = (run_time * SHRINK_RUNS).min(case.deadline.saturating_sub(executor.elapsed()));
        if has_faults && reduced.is_none() && budget >= run_time * SHRINK_RUNS_MIN {
            output::note(&format!(
                "shrinking bug {}: {}",
                case.bug.id,
                case.occurrence.title()
            ));
            reduced = self.shrink(executor, &mut case, budget)?;
        }
        if reduced.is_none() && is_new {
            case.original.rate = self.measure(executor, &case, &case.original, case.deadline)?;
        }
        // Without a measurement, the next run that shows the bug is investigated instead.
        if reduced.is_none() && case.original.rate.runs == 0 || executor.interrupted().is_some() {
            return Ok(());
        }
        let (shrunk, smallest) = reduced.map(|it| (it.needs.zip(Some(it.run)), it.test)).unzip();
        let smallest = smallest.filter(|it| it.id() != case.original.id());
        Event::Investigated(Investigated {
            run: case.run.to_owned(),
            symptom: case.occurrence.symptom.clone(),
            location: case.occurrence.location.clone(),
            shrunk: shrunk.flatten(),
            reproducers: smallest.into_iter().chain([case.original]).collect(),
        })
        .store(self.directory)
    }

    /// Runs a test once, if it can end before `deadline`. Returns what it says about the bug, and its directory.
    fn attempt(
        &mut self,
        executor: &mut Batches,
        case: &Case<'_>,
        test: &Reproducer,
        deadline: Duration,
    ) -> Result<Option<(Replay, PathBuf)>> {
        if executor.elapsed() + test.wall_time() > deadline || executor.interrupted().is_some() {
            return Ok(None);
        }
        let command = self.command(test, &test.target, &case.bug.id)?;
        let Some(run) = self.execute(executor, command, &test.target)?.stored() else {
            return Ok(None);
        };
        let (mut bug, build) = (case.bug.identity.clone(), self.builds.of(&test.target));
        if run.results.faults.is_empty() {
            bug.faults.clear();
        }
        let is_expected = |it: &Occurrence| bug.explains(it, &build);
        self.add_extra_run(
            (&case.bug.system, &test.target),
            &run.results,
            &run.directory,
            is_expected,
        )?;
        let is_certain = Occurrence::all(&run.results)
            .iter()
            .any(|it| self.is_same(case, it));
        let outcome = match bug.replayed(&run.results, &build) {
            // Another test may only stand for this one if it fails in the same way.
            Replay::Failed if !is_certain && test.id() != case.original.id() => Replay::Inconclusive,
            outcome => outcome,
        };
        Ok(Some((outcome, run.directory)))
    }

    /// Repeats a test, until its failure rate is known or the executor's clock reaches `deadline`.
    fn measure(
        &mut self,
        executor: &mut Batches,
        case: &Case<'_>,
        test: &Reproducer,
        deadline: Duration,
    ) -> Result<FailureRate> {
        let mut rate = test.rate;
        for _ in 0..MEASURED_RUNS_MAX {
            if rate.failed >= MEASURED_FAILURES {
                break;
            }
            let Some((outcome, _)) = self.attempt(executor, case, test, deadline)? else {
                break;
            };
            rate.runs += u32::from(outcome != Replay::Inconclusive);
            rate.failed += u32::from(outcome == Replay::Failed);
            let FailureRate { failed, runs } = rate;
            output::note(&format!(
                "repeating bug {}: {failed} of {runs} conclusive runs failed",
                case.bug.id
            ));
        }
        Ok(rate)
    }

    /// Runs the test without its faults. One failure proves that the bug needs none.
    fn try_without_faults(&mut self, executor: &mut Batches, case: &Case<'_>) -> Result<Option<Reduced>> {
        let mut test = case.original.without_faults();
        // Time for one run with the faults remains.
        let deadline = case.deadline.saturating_sub(test.wall_time());
        for _ in 0..CONTROL_RUNS {
            match self.attempt(executor, case, &test, deadline)? {
                // This failure selects the test, so it does not count.
                Some((Replay::Failed, run)) => {
                    test.rate = self.measure(executor, case, &test, case.deadline)?;
                    let needs = Some(Faults::new());
                    return Ok(self.relative(&run).map(|run| Reduced { needs, run, test }));
                }
                Some((outcome, _)) => test.rate.runs += u32::from(outcome == Replay::Clean),
                None => break,
            }
        }
        Ok(None)
    }

    /// The result of `shrink`, if that shows the same symptom.
    fn shrink(
        &mut self,
        executor: &mut Batches,
        case: &mut Case<'_>,
        budget: Duration,
    ) -> Result<Option<Reduced>> {
        let target = case.original.target.clone();
        let (mut command, store) = (this_program()?, self.store_of(&case.bug.id));
        command
            .args(["shrink", "--json"])
            .arg(self.directory.path().join(case.run))
            .arg(format!("--bug={}", case.occurrence.selector()))
            .arg(format!("--budget={}s", budget.as_secs()))
            .arg("--store")
            .arg(&store);
        let before = runs_below(&store);
        let child = self.execute(executor, command, &target);
        // `shrink` keeps the runs that failed in another way, also if it has no result.
        for run in runs_below(&store).iter().filter(|run| !before.contains(run)) {
            match (results_in(run), &child) {
                (Some(results), Ok(_)) => self.add_trial(case, &results, run)?,
                (Some(results), Err(_)) => self.add_doubtful(BUILD_CHANGED, &results, run)?,
                (None, _) => {}
            }
        }
        let Some(shrunk) = parse_json::<Shrunk>(&child?.output.stdout) else {
            return Ok(None);
        };
        let occurrences = results_in(&shrunk.run)
            .into_iter()
            .flat_map(|it| Occurrence::all(&it));
        let same = occurrences.into_iter().find(|it| self.is_same(case, it));
        let (Some(same), Some(run)) = (same, self.relative(&shrunk.run)) else {
            return Ok(None);
        };
        let rate = |tally: Tally| FailureRate {
            failed: tally.failed,
            runs: tally.of,
        };
        if !shrunk.from_diagnosis && shrunk.repetitions.is_none() && !shrunk.same_nodes {
            case.original.rate = rate(shrunk.whole);
        }
        let mut test = Reproducer::of_run(&shrunk.run, &target)?;
        test.rate = rate(shrunk.again);
        Ok(Some(Reduced {
            needs: needed_faults(shrunk.end, same),
            run,
            test,
        }))
    }

    /// Whether a smaller test shows the bug. A less precise symptom does not count if another open bug explains it.
    fn is_same(&self, case: &Case<'_>, found: &Occurrence) -> bool {
        let (original, build) = (case.occurrence, self.builds.of(&case.original.target));
        let mut others = self
            .known
            .bugs
            .iter()
            .filter(|it| it.is_open() && it.id != case.bug.id && it.system == case.bug.system);
        found.location == original.location
            && found.symptom.matches(&original.symptom)
            && (found.symptom == original.symptom || !others.any(|it| it.identity.explains(found, &build)))
    }

    /// Records what a trial of `shrink` showed besides the bug.
    fn add_trial(&mut self, case: &Case<'_>, results: &RunResults, run: &Path) -> Result<()> {
        let symptom = &case.occurrence.symptom;
        let is_too_short = matches!(symptom, Symptom::StaleReads { .. })
            && Symptom::all(results).contains(&Symptom::Updates)
            && Symptom::are_all_missed_writes(results);
        if is_too_short {
            let summary = format!(
                "a shortened test of the bug {} ended without returning the writes that its reads missed, so they may be lost",
                case.bug.id
            );
            self.add_warning(&case.bug.id, summary, run)?;
        }
        let is_expected = |it: &Occurrence| match it.symptom {
            Symptom::Updates if is_too_short => true,
            _ => it.symptom.matches(symptom) && it.location == case.occurrence.location,
        };
        self.add_extra_run(
            (&case.bug.system, &case.original.target),
            results,
            run,
            is_expected,
        )
    }
}

/// The faults of a shrunk run, if they are all needed. One type is, because the test has passed without any.
fn needed_faults(end: End, shrunk: Occurrence) -> Option<Faults> {
    (end == End::Minimal || shrunk.preceding.len() <= 1).then_some(shrunk.preceding)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unfinished_shrink_does_not_establish_several_faults() {
        let needs = |end, kinds: &[&str]| {
            let faults = Faults::from_iter(kinds.iter().map(|it| (*it).to_owned()));
            needed_faults(end, Occurrence::new(Symptom::Updates, "", faults.clone(), faults))
                .map(|it| it.len())
        };
        assert_eq!(needs(End::Minimal, &["kill", "pause"]), Some(2));
        assert_eq!(needs(End::Budget, &["kill", "pause"]), None);
        assert_eq!(needs(End::Budget, &["kill"]), Some(1));
    }
}
