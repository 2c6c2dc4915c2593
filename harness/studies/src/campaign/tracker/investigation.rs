//! Shrinks the first run of a new bug, to learn which faults it needs, and measures how often it fails. This must
//! happen on the nightly run of its discovery, because the next build may no longer have the bug.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::bug::Bug;
use super::event::{Event, Investigated};
use super::reproducer::Reproducer;
use super::tonight::{Interruption, Tonight};
use crate::bugs::{FailureRate, Faults, Occurrence, Replay, Symptom};
use crate::executor::retention::{results_in, runs_below};
use crate::executor::{Batches, parse_json, this_program};
use crate::failure::Result;
use crate::output;
use crate::shrink::record::{End, Shrunk};
use crate::shrink::rule::Tally;

/// Shrinking may take as long as this many runs,
const SHRINK_RUNS: u32 = 12;
/// and is not tried with time for fewer than these.
const SHRINK_RUNS_MIN: u32 = 5;
/// What a run takes beyond its load, roughly.
const OVERHEAD: Duration = Duration::from_secs(3);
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
}

impl Tonight<'_> {
    /// Investigates the bugs that are new or have returned, for at most the time that is `left`.
    pub(crate) fn investigate(&mut self, left: Duration) -> Result<Interruption> {
        let mut executor = Batches::new(Some(left.min(self.share)))?;
        let mut tried = BTreeSet::new();
        while executor.interrupted().is_none() {
            // An investigation can show that other occurrences are a known bug.
            let ledger = self.ledger()?;
            let pending = ledger
                .bugs
                .iter()
                .filter(|bug| bug.needs_investigation() && !tried.contains(&bug.id));
            let pending: Vec<_> = pending
                .filter_map(|bug| Some((bug, bug.tonight.candidate.as_ref()?)))
                .collect();
            let Some(&(bug, (run, occurrence, reproducer))) = pending.first() else {
                break;
            };
            tried.insert(bug.id.clone());
            let is_here = self.directory.path().join(run).is_dir() && !reproducer.arguments.is_empty();
            if let (true, Some(_claimed)) = (is_here, self.directory.claim(self.lock_place(&bug.id))?) {
                let (original, time) = (reproducer.clone(), executor.left() / pending.len() as u32);
                let case = Case {
                    bug,
                    run,
                    occurrence,
                    original,
                };
                self.examine(&mut executor, case, time)?;
            }
        }
        Ok(executor.interrupted())
    }

    fn examine(&mut self, executor: &mut Batches, mut case: Case<'_>, time: Duration) -> Result<()> {
        let (begun, run_time) = (executor.elapsed(), case.original.duration() + OVERHEAD);

        let has_faults = !case.occurrence.preceding.is_empty();
        let mut shrunk = None;
        if has_faults && !case.bug.is_investigated {
            shrunk = self.try_without_faults(executor, &case, begun + time)?;
        }
        let budget = (run_time * SHRINK_RUNS).min((begun + time).saturating_sub(executor.elapsed()));
        if has_faults && shrunk.is_none() && budget >= run_time * SHRINK_RUNS_MIN {
            output::note(&format!("shrinking bug {}: {}", case.bug.id, case.bug.symptom));
            shrunk = self.shrink(executor, &mut case, budget)?;
        }
        if shrunk.is_none() && !case.bug.is_investigated {
            self.measure(executor, &mut case, begun + time)?;
        }
        // Without a measurement, the next run that shows the bug is investigated instead.
        if shrunk.is_none() && case.original.rate.runs == 0 || executor.interrupted().is_some() {
            return Ok(());
        }
        let (shrunk, smallest) = shrunk.map(|(faults, run, it)| ((faults, run), it)).unzip();
        let smallest = smallest.filter(|it| it.id() != case.original.id());
        Event::Investigated(Investigated {
            run: case.run.to_owned(),
            symptom: case.occurrence.symptom.clone(),
            shrunk,
            reproducers: smallest.into_iter().chain([case.original]).collect(),
        })
        .store(self.directory)
    }

    /// Runs the test without its faults. One failure proves that the bug needs none, and has the result of [`Self::shrink`].
    fn try_without_faults(
        &mut self,
        executor: &mut Batches,
        case: &Case<'_>,
        deadline: Duration,
    ) -> Result<Option<(Faults, PathBuf, Reproducer)>> {
        let (symptom, mut control) = (&case.occurrence.symptom, case.original.without_faults());
        let mut failed = None;
        for attempt in 0..MEASURED_RUNS_MAX {
            let is_done = if failed.is_some() {
                control.rate.failed >= MEASURED_FAILURES
            } else {
                attempt >= CONTROL_RUNS
            };
            // Time for one run with the faults remains.
            if is_done
                || executor.elapsed() + 2 * control.duration() > deadline
                || executor.interrupted().is_some()
            {
                break;
            }
            let command = self.command(&control, &control.target, &case.bug.id)?;
            let Some(run) = self.execute(executor, command, &control.target)?.stored() else {
                break;
            };
            let is_expected = |it: &Occurrence| it.symptom.matches(symptom);
            self.add_extra_run(
                (&case.bug.system, &control.target),
                &run.results,
                &run.directory,
                is_expected,
            )?;
            let outcome = symptom.replayed(&run.results);
            // The first failure selects this test, so it does not count.
            control.rate.runs +=
                u32::from(outcome == Replay::Clean || outcome == Replay::Failed && failed.is_some());
            control.rate.failed += u32::from(outcome == Replay::Failed && failed.is_some());
            failed = failed.or_else(|| {
                self.relative(&run.directory)
                    .filter(|_| outcome == Replay::Failed)
            });
        }
        Ok(failed.map(|run| (Faults::new(), run, control)))
    }

    /// The faults that the bug needs, the shrunk run and its reproducer, if that run shows the same symptom.
    fn shrink(
        &mut self,
        executor: &mut Batches,
        case: &mut Case<'_>,
        budget: Duration,
    ) -> Result<Option<(Faults, PathBuf, Reproducer)>> {
        let (symptom, target) = (&case.occurrence.symptom, case.original.target.clone());
        let (mut command, store) = (this_program()?, self.store_of(&case.bug.id));
        command
            .args(["shrink", "--json"])
            .arg(self.directory.path().join(case.run));
        command
            .arg(format!("--budget={}s", budget.as_secs()))
            .arg("--store")
            .arg(&store);
        let child = self.execute(executor, command, &target)?;
        // `shrink` keeps the runs that failed in another way, also if it has no result.
        for run in runs_below(&store) {
            if let Some(results) = results_in(&run) {
                // The trials are too short to distinguish lost writes from stale reads reliably.
                let is_expected = |it: &Occurrence| {
                    it.symptom.matches(symptom)
                        || it.symptom == Symptom::Updates && matches!(symptom, Symptom::StaleReads { .. })
                };
                self.add_extra_run((&case.bug.system, &target), &results, &run, is_expected)?;
            }
        }
        let Some(shrunk) = parse_json::<Shrunk>(&child.output.stdout) else {
            return Ok(None);
        };
        let occurrences = results_in(&shrunk.run)
            .iter()
            .flat_map(Occurrence::all)
            .collect::<Vec<_>>();
        let same = occurrences.into_iter().find(|it| it.symptom.matches(symptom));
        let (Some(same), Some(run)) = (same, self.relative(&shrunk.run)) else {
            return Ok(None);
        };
        let rate = |tally: Tally| FailureRate {
            failed: tally.failed,
            runs: tally.of,
        };
        if shrunk.repetitions.is_none() && !shrunk.same_nodes {
            case.original.rate = rate(shrunk.whole);
        }
        let mut reproducer = Reproducer::of_run(&shrunk.run, &target)?;
        reproducer.rate = rate(shrunk.again);
        let faults = if shrunk.end == End::Minimal {
            same.preceding
        } else {
            same.suspects
        };
        Ok(Some((faults, run, reproducer)))
    }

    /// Repeats the original run, until the executor's clock reaches `deadline`.
    fn measure(&mut self, executor: &mut Batches, case: &mut Case<'_>, deadline: Duration) -> Result<()> {
        let (build, original) = (self.builds.of(&case.original.target), &mut case.original);
        for _ in 0..MEASURED_RUNS_MAX {
            let has_time =
                executor.elapsed() + original.duration() <= deadline && executor.interrupted().is_none();
            if !has_time || original.rate.failed >= MEASURED_FAILURES {
                break;
            }
            let command = self.command(original, &original.target, &case.bug.id)?;
            let Some(run) = self.execute(executor, command, &original.target)?.stored() else {
                break;
            };
            let is_expected = |it: &Occurrence| case.bug.explains(it, &build);
            self.add_extra_run(
                (&case.bug.system, &original.target),
                &run.results,
                &run.directory,
                is_expected,
            )?;
            let outcome = self.outcome(case.bug, &original.target, &run.results);
            original.rate.runs += u32::from(outcome != Replay::Inconclusive);
            original.rate.failed += u32::from(outcome == Replay::Failed);
            let FailureRate { failed, runs } = original.rate;
            output::note(&format!(
                "repeating bug {}: {failed} of {runs} conclusive runs failed",
                case.bug.id
            ));
        }
        Ok(())
    }
}
