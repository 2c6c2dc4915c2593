//! What a hunt learns from each finished run.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use splitbrain_nemesis::events::FileEvent;
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::results::{Claim, ClaimVerdict, FaultRecord, NemesisEvent, RunResults, RunVerdict};
use splitbrain_runner::{history::read_nemesis, logs};

use super::{REFUSED_MAX, Search, TRIED, has_seed};
use crate::assess::names::{FAILOVER, LOAD_COMPLETED, STALL_SITES};
use crate::bugs::Checks;
use crate::config::plan::Plan;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::hunt::crash_points::Outcome;
use crate::hunt::effort::has_served;
use crate::hunt::events::observations;
use crate::hunt::generator::DEFAULT_RUN;
use crate::hunt::record::Failed;
use crate::hunt::swarm::with_options;
use crate::hunt::throttle;
use crate::hunt::trial::Trial;
use crate::output;
use crate::run::coverage;
use crate::shrink::is_lost_service;
use crate::store::RunDirectory;
use crate::trials::RunSummary;
use crate::trials::capacity::children_cpu_seconds;
use crate::trials::retention::{prune, remove, results_in, runs_in};
use crate::trials::stalls::has_worked;
use crate::trials::{Finished, Stored};

/// How many runs with different errors are kept.
const FAILED_MAX: usize = 5;

impl Search<'_> {
    /// Learns from a finished run. Returns whether it is a finding.
    pub(super) fn take(&mut self, [trial, fitted]: [Trial; 2], child: &Finished) -> Result<bool> {
        let _ = fs::remove_file(self.faults(&trial));
        let was_background = self.background.remove(&trial.seed);
        // The kernel reports only the sum, so runs that end at the same moment may be charged for each other.
        let cpu_seconds = children_cpu_seconds() - self.cpu_seconds;
        self.cpu_seconds += cpu_seconds;
        let stored = child.stored();
        self.shares.charge(
            trial.seed,
            cpu_seconds,
            stored.as_ref().is_some_and(|it| has_worked(&it.results)),
        );
        let acceleration = stored.as_ref().and_then(|it| {
            let faster = it.faster_run.as_ref().map(|run| &run.acceleration);
            faster.or(it.acceleration.as_ref()).cloned()
        });
        let speed = self.governor.speed();
        if let Some(run) = &acceleration {
            self.governor.learn(run, self.trials.running());
            if stored.as_ref().is_some_and(|it| is_overloaded(&it.results)) {
                self.governor.back_off(run);
            }
        }
        // The times of a starved run are too long.
        let was_too_fast =
            acceleration.is_some_and(|run| run.suggested_speed.is_some()) && self.governor.speed() < speed;
        match was_too_fast || was_background {
            true => self.pacing.repeat_probe(&trial),
            false => self
                .pacing
                .learn(&trial, stored.as_ref().map(|stored| &stored.results)),
        }
        self.governor
            .observe(self.pacing.failover_time().map(|time| time.0));
        let Some(stored) = stored else {
            self.crash_points.learn(trial.seed, Outcome::default());
            let unchecked = unchecked_run(&self.directory.join(TRIED), trial.seed);
            if let Some(run) = &unchecked {
                self.observed.add_unchecked(run);
            }
            if child.was_interrupted {
                return Ok(false);
            }
            let (is_refused, message) = (
                child.was_rejected(),
                with_options(&trial, &child.failure().to_string()),
            );
            // If the very first run cannot start, the user must fix something first.
            match self.first == Some(trial.seed) {
                true if is_refused => return Err(Failure::Usage(message)),
                true if child.exited_with(Exit::Host) => return Err(Failure::host(message)),
                _ => self.refuse(&message, is_refused)?,
            }
            if !is_refused {
                let reason = format!("a run ended without results: {message}");
                self.note_failed(&reason, unchecked.as_deref().unwrap_or(self.directory));
            }
            return Ok(false);
        };
        let (results, run) = (&stored.results, stored.directory.clone());
        if self.keeps_runs {
            let json = serde_json::json!({"strategy": trial.strategy, "cpu_seconds": cpu_seconds});
            RunDirectory::write(&run.join("trial.json"), json.to_string().as_bytes())?;
        }
        self.observed.add(results, &run);
        stored
            .faster_run
            .iter()
            .for_each(|faster| self.discard(&faster.directory));
        self.refused = 0;
        if results.ops.ok > 0 || results.is_only_suite() || results.error_of_system().is_some() {
            self.starts.learn(&trial, results.load_seconds > 0.0);
        }
        // A run in which no claim was decided has tested nothing.
        let is_decided = |claim: &Claim| claim.verdict != ClaimVerdict::Unknown;
        let is_checked = results.verdict != RunVerdict::HarnessError && results.claims.iter().any(is_decided);
        self.record.runs +=
            u64::from(is_checked || has_worked(results) && results.error_of_system().is_some());
        self.record.load_seconds += results.load_seconds;
        self.record.faults += results.faults.len() as u64;
        self.record.ops += results.ops.ok;
        let is_starved = stored
            .acceleration
            .as_ref()
            .is_some_and(|it| it.suggested_speed.is_some());
        // Starvation alone can cause an election.
        if let Some(failovers) = self.record.failovers.as_mut().filter(|_| !is_starved) {
            *failovers += failovers_under_faults(results);
        }
        let is_complete = !results.interrupted && self.record.weigh_evidence(results);
        if is_complete {
            self.observed.add_complete(results, &run);
        }
        let has_lost_service = results.assessment.findings.iter().any(is_lost_service);
        let is_effective = is_complete && is_checked && !has_lost_service;
        if is_effective && stored.faster_run.is_none() {
            let load = Duration::try_from_secs_f64(results.load_seconds).unwrap_or_default() / speed;
            self.beyond_load = self.beyond_load.max(child.duration.saturating_sub(load));
        }
        let is_whole = results.assessment.gaps.iter().all(|it| it.name != LOAD_COMPLETED);
        self.observed
            .shortened
            .extend((!is_whole).then(|| trial.strategy.clone()));
        if let Some(checks) =
            Checks::of_clean_run(results).filter(|_| is_effective && is_whole && has_served(results))
        {
            *self.clean_runs.entry(checks).or_default() += 1;
        }
        self.effort
            .add(&trial.strategy, child.duration, results, is_effective);
        self.field.untested.learn(results, trial.workload(), is_effective);
        if trial.strategy == DEFAULT_RUN {
            self.field.untested.default_run &= !(is_effective && is_whole);
            self.needs_default_run = self.field.untested.default_run
                && results.assessment.findings.is_empty()
                && !std::mem::replace(&mut self.has_repeated_default_run, true);
        }
        self.stalls.learn(&fitted, results);
        self.groups
            .iter_mut()
            .for_each(|groups| groups.learn(results, is_effective));
        // A starved run fails its requests at any rate, and so may one with stalls.
        let has_stalls = fitted.schedule.kinds().contains(&FaultKind::Stall);
        if let Some(rate) = throttle::rate(&fitted, &self.field)
            .filter(|_| !results.interrupted && !is_starved && !was_background && !has_stalls)
        {
            self.field.throttle.learn(rate, results);
        }
        let file_events = RunDirectory::open(&run).map_or_default(|run| run.file_events());
        self.coverage.merge(coverage::read(&run));
        self.field.learn_stalls(&results.faults);
        let mut gaps = results.assessment.gaps.iter();
        if let Some(gap) = gaps.find(|it| self.names_stall && it.name == STALL_SITES) {
            let advice = gap.advice.as_deref().unwrap_or_default();
            self.cannot_stall = Some(format!("{}; {advice}, or omit the fault", gap.detail));
        }
        let faults = if is_checked { &results.faults[..] } else { &[] };
        if !faults.is_empty() || is_checked && trial.schedule.events.is_empty() {
            self.untried.retain(|name| *name != trial.strategy);
        }
        let is_test = is_complete && has_served(results);
        // A run whose files are missing adds nothing.
        if let Ok(directory) = RunDirectory::open(&run)
            && let Ok(plan) = splitbrain_runner::read_plan(&directory, &self.field.registry)
        {
            self.learn_events((&plan, &directory), is_test, faults, &file_events);
            let mut summary = RunSummary::new(&trial.strategy, &plan, results);
            summary.wall_ms = Some(child.duration.as_millis() as u64);
            // The hunt's own conditions replace those on the schedule of one run.
            if is_effective && is_test && results.assessment.findings.is_empty() {
                (summary.verdict, summary.reason) = (RunVerdict::Pass, String::new());
            }
            self.executed.push(summary);
        }
        (self.generator.steps).learn(&fitted, faults, is_test, &mut self.corpus.combinations);
        if self.field.learn_syncs(faults, &file_events) {
            output::note(
                "note: the nodes do not sync their files under load, so faults no longer wait for a sync",
            );
        }
        let outcome = Outcome {
            faults,
            events: &file_events,
            is_complete: is_test,
        };
        let is_systematic = self.crash_points.learn(trial.seed, outcome);
        if is_systematic {
            self.field.election_steps = self.crash_points.election_steps();
            self.field.compaction_steps = self.crash_points.compaction_steps();
        }
        self.corpus.runs += 1;
        self.save_corpus();
        Ok(self.settle(stored, trial, child.was_interrupted, is_complete))
    }

    /// Records what the nodes of a run were observed to do.
    fn learn_events(
        &mut self,
        (test, run): (&Plan, &RunDirectory),
        is_test: bool,
        faults: &[FaultRecord],
        files: &[FileEvent],
    ) {
        // A trigger for a role refers to the nodes with clients.
        let own = Vec::from_iter(
            test.node_groups()[0]
                .nodes
                .iter()
                .map(|it| it.name(test.first_node())),
        );
        let mut roles = read_nemesis(&run.nemesis()).unwrap_or_default();
        roles.retain(|it| matches!(it, NemesisEvent::Node { node, .. } if own.contains(node)));
        let lines = logs::timeline(run, None, &[], std::iter::empty());
        let observations = observations(lines, &roles, (files, test.first_node()), faults);
        self.events.learn(
            &observations,
            &test.faults.schedule,
            if is_test { faults } else { &[] },
        );
    }

    /// Keeps or removes a run. Returns whether it ends the hunt.
    fn settle(&mut self, stored: Stored, trial: Trial, was_interrupted: bool, is_complete: bool) -> bool {
        let (verdict, run) = (stored.results.verdict, stored.directory.clone());
        let has_finding = stored.results.assessment.confirmed().next().is_some();
        let is_finding = verdict == RunVerdict::Violation || has_finding && has_worked(&stored.results);
        if is_finding && self.keeps_going {
            self.keep_if_new(stored.results, &run, &trial);
            return false;
        }
        if verdict == RunVerdict::Violation || is_finding && !self.field.system.is_bundled() {
            self.keep(stored.results, &run, &trial);
            return true;
        }
        match verdict {
            RunVerdict::HarnessError if !was_interrupted => {
                let is_kept = self.note_failed(&with_options(&trial, &stored.results.reason), &run);
                if is_finding && self.crashed.is_none() {
                    self.crashed = Some((stored, trial, Instant::now()));
                } else if !is_kept {
                    self.discard(&run);
                }
            }
            RunVerdict::Unknown if !is_complete && !was_interrupted => {
                // The summary describes the last one.
                if let Some(earlier) = self.incomplete.replace(run) {
                    self.discard(&earlier);
                }
            }
            _ => self.discard(&run),
        }
        false
    }

    /// Removes a run, unless it holds the evidence of something that was observed.
    pub(super) fn discard(&self, run: &Path) {
        if !self.keeps_runs && self.observed.all.runs().all(|kept| kept != run) {
            remove(run);
        }
    }

    /// Saves the corpus. A failure is reported once, and hides no violation.
    fn save_corpus(&mut self) {
        if let Some(Err(failure)) = self.memory.as_ref().map(|path| self.corpus.write(path)) {
            output::note_once(&format!("error: {failure}"));
        }
    }

    /// Continues after a run that could not be started, unless several in a row could not.
    fn refuse(&mut self, message: &str, is_refused: bool) -> Result<()> {
        self.refused += 1;
        match self.refused {
            REFUSED_MAX.. => Err(Failure::host(format!(
                "no run can be started; the last one printed:\n{message}"
            ))),
            1 if is_refused => {
                self.status
                    .print(&format!("a run could not be started: {message}"));
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Records a run that ended with an error. Returns whether it is the first with that error, and is therefore kept.
    fn note_failed(&mut self, reason: &str, run: &Path) -> bool {
        let (failed, message) = (&mut self.record.failed, output::normalized(reason));
        let is_same = |known: &&mut Failed| output::normalized(&known.reason) == message;
        if let Some(known) = failed.iter_mut().find(is_same) {
            known.times += 1;
            return false;
        }
        if failed.len() == FAILED_MAX {
            return false;
        }
        failed.push(Failed {
            reason: reason.to_owned(),
            times: 1,
            run: run.to_owned(),
        });
        let (run, reason) = (run.display(), output::shortened(reason));
        self.status
            .print(&format!("a run ended with an error: {run}: {reason}"));
        true
    }

    /// Removes the temporary files, and the runs that are not kept.
    pub(in crate::hunt) fn tidy(&self) {
        let found = self.record.found.iter().filter_map(|found| found.run.as_deref());
        let failed = self.record.failed.iter().map(|failed| failed.run.as_path());
        let found = found.chain(self.findings.iter().filter_map(|it| it.found.run.as_deref()));
        let kept: Vec<&Path> = failed
            .chain(found)
            .chain(self.incomplete.as_deref())
            .chain(self.observed.all.runs())
            .collect();
        if !self.keeps_runs {
            prune(&self.directory.join(TRIED), &kept);
        }
        let _ = fs::remove_dir(self.directory);
    }
}

/// The failovers of a run, or 0 if its leader changed only after the healing, for which the old leader may be necessary.
fn failovers_under_faults(results: &RunResults) -> u64 {
    let condition = results.evidence.iter().find(|it| it.name == FAILOVER);
    // Faults that name their nodes have no such condition. Only a failover during its fault has a duration.
    let has_one = condition.map_or(results.failover_ms.is_some(), |it| it.met);
    results.failovers.filter(|_| has_one).unwrap_or(0)
}

/// The last run with this seed, if it has recorded an operation but has no results. A repetition shares the seed.
fn unchecked_run(store: &Path, seed: u64) -> Option<PathBuf> {
    let runs = runs_in(store).into_iter();
    let run = runs.filter(|it| has_seed(it, seed)).max()?;
    let history = File::open(RunDirectory::open(&run).ok()?.history()).ok()?;
    // The first line is a header.
    let has_operation = BufReader::new(history).lines().nth(1).is_some();
    (has_operation && results_in(&run).is_none()).then_some(run)
}

/// Whether most requests timed out, although no fault was ever injected.
fn is_overloaded(results: &RunResults) -> bool {
    results.faults.is_empty() && results.ops.info > results.ops.ok
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn an_election_after_the_healing_is_not_a_failover() {
        let count = |met: Option<bool>, failover_ms| {
            let condition =
                |met| serde_json::json!({"name": FAILOVER, "met": met, "required": true, "detail": ""});
            failovers_under_faults(&RunResults {
                failovers: Some(2),
                failover_ms,
                evidence: Vec::from_iter(met.map(|met| serde_json::from_value(condition(met)).unwrap())),
                ..RunResults::default()
            })
        };
        assert_eq!([count(Some(true), None), count(None, Some(900.0))], [2, 2]);
        assert_eq!([count(Some(false), None), count(None, None)], [0, 0]);
    }

    #[test]
    fn only_the_last_run_of_a_seed_with_an_operation_is_unchecked() {
        let store = tempfile::tempdir().unwrap();
        let create = |time, seed, history| {
            let run = RunDirectory::create(store.path(), "hunt", time, seed, &[]).unwrap();
            fs::write(run.test_json(), "").unwrap();
            fs::write(run.history(), history).unwrap();
            run.path().to_owned()
        };
        create("1", 7, "header\noperation\n");
        let repetition = create("2", 7, "header\noperation\n");
        create("3", 17, "header\n");
        let found = [7, 17, 8].map(|seed| unchecked_run(store.path(), seed));
        assert_eq!(found, [Some(repetition), None, None]);
    }
}
