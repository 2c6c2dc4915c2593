//! Finds a small and reliable reproducer for a new bug, and measures how often it fails. This must happen while the build has
//! the bug, because the failure rate decides how many clean replays show a fix.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use splitbrain_reports::results::RunResults;
use splitbrain_runner::config::registry::Registry;

use super::pool::Pool;
use super::tracker::{Interruption, Tracker};
use crate::bugs::{FailureRate, Faults, Occurrence, Replay};
use crate::campaign::storage::event::{Event, Investigated};
use crate::campaign::tracking::{Bug, Reproducer, State};
use crate::failure::Result;
use crate::output;
use crate::shrink::ShrinkOptions;
use crate::shrink::first_trials;
use crate::shrink::record::{End, Shrunk};
use crate::trials::Finished;
use crate::trials::retention::{results_in, runs_below};
use crate::units::Span;

/// Shrinking may take as long as this many runs, or as the second number if the campaign has no budget.
const SHRINK_RUNS: [u32; 2] = [40, 12];
/// It is not tried with time for fewer runs than these.
const SHRINK_RUNS_MIN: u32 = 8;
/// How many of the first trials of `shrink` compete with the original test.
const SMALLER_TESTS_MAX: usize = 2;
/// The tests are repeated until one has failed this often,
const MEASURED_FAILURES: u32 = 4;
/// or there have been this many runs.
const MEASURED_RUNS_MAX: u32 = 16;

/// One run of a bug that is being investigated.
struct Case<'a> {
    bug: &'a Bug,
    /// Relative to the directory of the nightly run.
    run: &'a Path,
    occurrence: &'a Occurrence,
    original: &'a Reproducer,
    /// When the investigation must end, on the pool's clock.
    deadline: Duration,
}

/// A test that may become the reproducer.
struct Candidate {
    test: Reproducer,
    started: u32,
    /// A run of it with the symptom of the case, and the faults before that.
    example: Option<(PathBuf, Faults)>,
    /// The violations of other bugs that it has shown instead.
    others: Vec<Occurrence>,
}

impl Candidate {
    fn new(test: Reproducer) -> Self {
        Self {
            test,
            started: 0,
            example: None,
            others: Vec::new(),
        }
    }

    /// Whether it has shown both the bug and another one, which may then be the same.
    fn alternates(&self, original: &Reproducer) -> bool {
        !self.others.is_empty() && (self.test.rate.failed > 0 || self.test.has_test_of(original))
    }

    /// How likely its next run is to fail. Running and inconclusive runs count as clean, so that the others get their turn.
    fn promise(&self) -> f64 {
        let (failed, runs) = (self.test.rate.failed, self.started);
        FailureRate { failed, runs }.expected()
    }
}

impl Tracker<'_> {
    /// Investigates the bugs of this nightly run that need it, for at most this `time`.
    pub(super) fn investigate(&mut self, time: Duration, registry: &Registry) -> Result<Interruption> {
        let (mut pool, mut tried) = (Pool::new(self.plan, &self.budget, registry)?, BTreeSet::new());
        while pool.interrupted().is_none() {
            let ledger = self.ledger()?;
            let pending = ledger.bugs.iter().filter(|bug| bug.needs_investigation());
            let pending = pending.filter_map(|bug| Some((bug, bug.tonight.candidate.as_ref()?)));
            // The ID of a new bug can change with its evidence, so its identity counts too.
            let mut pending = Vec::from_iter(pending.filter(|(bug, (run, found, _))| {
                !tried.contains(&bug.id) && !tried.contains(&format!("{} {}", run.display(), found.title()))
            }));
            pending.sort_by_key(|(bug, _)| (!bug.needs_reproducer(), bug.investigations));
            let Some(&(bug, (run, occurrence, original))) = pending.first() else {
                break;
            };
            tried.extend([
                bug.id.clone(),
                format!("{} {}", run.display(), occurrence.title()),
            ]);
            let is_here = self.directory.path().join(run).is_dir() && !original.arguments.is_empty();
            if let (true, Some(_claimed)) = (is_here, self.directory.claim(self.lock_place(&bug.id))?) {
                let share = time.saturating_sub(pool.elapsed()) / pending.len() as u32;
                let deadline = pool.elapsed() + share;
                self.examine(
                    &mut pool,
                    &Case {
                        bug,
                        run,
                        occurrence,
                        original,
                        deadline,
                    },
                    registry,
                )?;
            }
        }
        Ok(pool.interrupted())
    }

    fn examine(&mut self, pool: &mut Pool<usize>, case: &Case<'_>, registry: &Registry) -> Result<()> {
        let mut candidates = Vec::new();
        if case.bug.needs_reproducer() {
            candidates = self.candidates(case, registry);
            self.measure(pool, case, &mut candidates, registry)?;
        }
        let mut result = Investigated {
            run: case.run.to_owned(),
            symptom: case.occurrence.symptom.clone(),
            location: case.occurrence.location.clone(),
            shrunk: None,
            example: None,
            alternates: Vec::new(),
            reproducers: Vec::new(),
        };
        select(candidates, case.original, &mut result);
        // Without a budget, there is no spare time to shrink a test whose faults are known.
        let is_small = result
            .shrunk
            .as_ref()
            .is_some_and(|it| it.0.is_empty() || self.budget.total.is_none());
        let is_small = is_small || case.occurrence.preceding.is_empty();
        let run_time = result.reproducers.first().unwrap_or(case.original).wall_time();
        let budget = run_time * SHRINK_RUNS[usize::from(self.budget.total.is_none())];
        let budget = budget.min(case.deadline.saturating_sub(pool.elapsed()));
        let has_alternates = !result.alternates.is_empty();
        let shrinks = !(is_small || has_alternates)
            && budget >= run_time * SHRINK_RUNS_MIN
            && pool.interrupted().is_none();
        if shrinks {
            self.shrink(pool, case, budget, &mut result, registry)?;
        }
        // Without a measurement, the next run that shows the bug is investigated instead.
        if shrinks && pool.interrupted().is_none()
            || has_alternates
            || result.reproducers.iter().any(|it| it.rate.runs > 0)
        {
            Event::Investigated(result).store(self.directory)?;
        }
        self.compact(&case.bug.id)
    }

    /// The tests to measure, the smallest first: one without faults, the first trials of `shrink`, and the original.
    fn candidates(&self, case: &Case<'_>, registry: &Registry) -> Vec<Candidate> {
        let mut tests = vec![case.original.without_faults()];
        tests.retain(|it| !it.has_test_of(case.original));
        if !case.occurrence.preceding.is_empty() {
            // A run that cannot be shrunk can still be repeated.
            let smaller = first_trials(&self.directory.path().join(case.run), registry).unwrap_or_default();
            let smaller = smaller.into_iter().take(SMALLER_TESTS_MAX);
            tests.extend(smaller.map(|it| Reproducer::of_trial(&it, &case.original.target)));
        }
        tests.push(case.original.clone());
        tests.into_iter().map(Candidate::new).collect()
    }

    /// Repeats the most promising test, until the failure rate of one is known or the time is over.
    fn measure(
        &mut self,
        pool: &mut Pool<usize>,
        case: &Case<'_>,
        all: &mut [Candidate],
        registry: &Registry,
    ) -> Result<()> {
        loop {
            let considered = if needs_no_fault(all, case.original) {
                1
            } else {
                all.len()
            };
            let is_measured = all.iter().any(|it| it.alternates(case.original))
                || all[..considered]
                    .iter()
                    .any(|it| it.test.rate.failed >= MEASURED_FAILURES)
                || all.iter().map(|it| it.started).sum::<u32>() >= MEASURED_RUNS_MAX;
            let fits = |at: &usize| pool.elapsed() + all[*at].test.wall_time() <= case.deadline;
            let next = (0..considered)
                .rev()
                .filter(fits)
                .max_by(|a, b| all[*a].promise().total_cmp(&all[*b].promise()));
            match next.filter(|_| !is_measured && pool.interrupted().is_none()) {
                Some(at) if pool.has_room() => {
                    let test = &all[at].test;
                    pool.start(at, self.repetition(test, &test.target, &case.bug.id)?)?;
                    all[at].started += 1;
                }
                None if pool.running() == 0 => return Ok(()),
                _ => {}
            }
            if let Some((at, child)) = pool.next() {
                self.add_repetition(case, &mut all[at], &child?, registry)?;
            }
        }
    }

    fn add_repetition(
        &mut self,
        case: &Case<'_>,
        candidate: &mut Candidate,
        child: &Finished,
        registry: &Registry,
    ) -> Result<()> {
        let (bug, target) = (case.bug, &case.original.target);
        self.verify_build(target, child, registry)?;
        let Some(run) = child.stored() else {
            if child.was_interrupted {
                return Ok(());
            }
            let output = output::shortened(&child.failure().to_string());
            let summary =
                format!("a repetition of a bug's test produced no results; fix this error: {output}");
            return self.add_warning("no-results", summary, &self.store_of(&bug.id));
        };
        let (build, found) = (self.builds.of(target), Occurrence::all(&run.results));
        self.add_extra_run(
            bug,
            target,
            (&run.results, &run.directory),
            |it| bug.has_symptom(it, &build),
            registry,
        )?;
        let mut excused = run.results.clone();
        let gaps = [case.original, &candidate.test].map(|it| it.excuse_gaps(&mut excused));
        let faults = if run.results.faults.is_empty() {
            &Faults::new()
        } else {
            &bug.faults
        };
        let is_variant = |it: &Occurrence| {
            bug.first_bad_build == build
                && bug.identity.may_vary_as(it)
                && !self.known.has_other_bug(bug, it, &build)
        };
        let outcome = match found.iter().any(is_variant) {
            true => Replay::Failed,
            false => bug.identity.replayed(&excused, faults, &build),
        };
        self.add_excused_gaps(bug, outcome, &gaps.concat())?;
        if outcome == Replay::Failed {
            candidate.test.add_failure(&run.results);
        } else if bug.state == State::New {
            let others = found.iter().filter(|it| bug.identity.may_vary_as(it));
            candidate.others.extend(others.cloned());
        }
        let rate = &mut candidate.test.rate;
        rate.runs += u32::from(outcome != Replay::Inconclusive);
        // The bug's other anomalies may need a second defect. If they counted, its fix would be mistaken for that of the bug.
        if let Some(same) = found.into_iter().find(|it| self.is_same(case, it)) {
            rate.failed += u32::from(outcome == Replay::Failed);
            candidate.example = self.relative(&run.directory).map(|run| (run, same.preceding));
        }
        let (faults, seconds) = (
            output::plural(run.results.faults.len() as u64, "fault"),
            child.duration.as_secs_f64(),
        );
        output::note(&format!(
            "repeating bug {} with {faults}: {outcome}, {seconds:.1} s",
            bug.id
        ));
        Ok(())
    }

    /// Adds the result of `shrink`, if that shows the same symptom.
    fn shrink(
        &mut self,
        pool: &mut Pool<usize>,
        case: &Case<'_>,
        budget: Duration,
        result: &mut Investigated,
        registry: &Registry,
    ) -> Result<()> {
        output::note(&format!(
            "shrinking bug {}: {}",
            case.bug.id,
            case.occurrence.title()
        ));
        let (target, store) = (&case.original.target, self.store_of(&case.bug.id));
        let run = self
            .directory
            .path()
            .join(result.example.as_deref().unwrap_or(case.run));
        let trial = ShrinkOptions::trial(
            run,
            case.occurrence.selector(),
            Span::seconds(budget.as_secs()),
            store.clone(),
        )?;
        let before = runs_below(&store);
        pool.start(0, trial)?;
        let child = loop {
            if let Some((_, child)) = pool.next() {
                break child?;
            }
        };
        let is_same_build = self.verify_build(target, &child, registry);
        // `shrink` keeps the runs that failed in another way, also if it has no result.
        for run in runs_below(&store).iter().filter(|run| !before.contains(run)) {
            match (results_in(run), &is_same_build) {
                (Some(results), Ok(())) => self.add_trial(case, &results, run, registry)?,
                (Some(results), Err(_)) => self.add_doubtful(super::tracker::BUILD_CHANGED, &results, run)?,
                (None, _) => {}
            }
        }
        is_same_build?;
        let shrunk = child.reply::<Shrunk>();
        let Some((results, shrunk)) = shrunk.and_then(|it| Some((results_in(&it.run)?, it))) else {
            return Ok(());
        };
        let same = Occurrence::all(&results)
            .into_iter()
            .find(|it| self.is_same(case, it));
        let (Some(same), Some(run)) = (same, self.relative(&shrunk.run)) else {
            return Ok(());
        };
        let mut test = Reproducer::of_run(&shrunk.run, target, registry)?;
        test.add_failure(&results);
        (test.rate.failed, test.rate.runs) = (shrunk.again.failed, shrunk.again.of);
        if result.reproducers.iter().all(|it| !it.has_test_of(&test)) {
            result.reproducers.insert(0, test);
        }
        // One type of fault is needed, because the test has passed without any.
        let is_minimal = shrunk.end == End::Minimal || same.preceding.len() <= 1;
        result.shrunk = is_minimal.then(|| (same.preceding, run.clone()));
        result.example = Some(run);
        Ok(())
    }

    /// Whether another run can be the example of the case. A less precise symptom may be that of another bug.
    fn is_same(&self, case: &Case<'_>, found: &Occurrence) -> bool {
        let build = self.builds.of(&case.original.target);
        found.location == case.occurrence.location
            && found.symptom.matches(&case.occurrence.symptom)
            && (found.symptom == case.occurrence.symptom
                || !self.known.has_other_bug(case.bug, found, &build))
    }

    /// Records what a trial of `shrink` showed besides the bug.
    fn add_trial(
        &mut self,
        case: &Case<'_>,
        results: &RunResults,
        run: &Path,
        registry: &Registry,
    ) -> Result<()> {
        let (target, build) = (&case.original.target, self.builds.of(&case.original.target));
        let is_expected = |it: &Occurrence| case.bug.has_symptom(it, &build);
        self.add_extra_run(case.bug, target, (results, run), is_expected, registry)
    }
}

/// Whether the first candidate has no faults, and has failed. Faults could then only provoke other bugs, which would hide its fix.
fn needs_no_fault(all: &[Candidate], original: &Reproducer) -> bool {
    all.first()
        .is_some_and(|it| it.test.rate.failed > 0 && it.test.has_test_of(&original.without_faults()))
}

/// Keeps the original and the tests that have failed, the best first, and the faults that the best one establishes.
fn select(mut candidates: Vec<Candidate>, original: &Reproducer, result: &mut Investigated) {
    let control = candidates
        .iter()
        .find(|it| it.test.has_test_of(&original.without_faults()));
    let has_control = control.is_some_and(|it| it.test.rate.runs > 0);
    if needs_no_fault(&candidates, original) {
        candidates.truncate(1);
    }
    let alternating = candidates.iter().filter(|it| it.alternates(original));
    result.alternates = alternating.flat_map(|it| it.others.clone()).collect();
    candidates.retain(|it| it.test.rate.failed > 0 || it.test.has_test_of(original));
    candidates.sort_by_key(|it| (!it.test.is_reliable(), it.test.rate.failed == 0));
    if let Some((run, faults)) = candidates.first().and_then(|it| it.example.clone()) {
        result.shrunk = (faults.len() <= usize::from(has_control)).then(|| (faults, run.clone()));
        result.example = Some(run);
    }
    result.reproducers = candidates.into_iter().map(|it| it.test).collect();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bugs::Symptom;
    use crate::campaign::synthetic;

    #[test]
    fn a_test_that_shows_only_another_anomaly_does_not_replace_one_with_the_symptom() {
        let mut original = Reproducer::of_unit(&synthetic::plan("2026-01-01", 2).units[0]);
        original.arguments.push("--nemesis=kill".to_owned());
        let tests = [original.without_faults(), original.clone()];
        for (has_symptom, kept) in [
            ([false, true], &[1][..]),
            ([true, true], &[0]),
            ([false, false], &[1]),
        ] {
            let candidates = tests.iter().zip(has_symptom).map(|(test, has_symptom)| {
                let mut candidate = Candidate::new(test.clone());
                candidate.test.rate = FailureRate {
                    failed: 4 * u32::from(has_symptom),
                    runs: 4,
                };
                candidate.example = has_symptom.then(Default::default);
                candidate
            });
            let mut result = Investigated {
                run: PathBuf::new(),
                symptom: Symptom::Updates,
                location: None,
                shrunk: None,
                example: None,
                alternates: Vec::new(),
                reproducers: Vec::new(),
            };
            select(candidates.collect(), &original, &mut result);
            let ids = Vec::from_iter(result.reproducers.iter().map(Reproducer::id));
            assert_eq!(ids, Vec::from_iter(kept.iter().map(|at| tests[*at].id())));
        }
    }
}
