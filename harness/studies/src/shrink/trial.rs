//! Smaller runs on trial: each is run by the rule, and takes the place of the best so far if it fails as that did.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use splitbrain_reports::results::{RunResults, RunVerdict};

use super::bug::{Bug, is_lost_service};
use super::player::{Play, Played, Stop};
use super::progress::Progress;
use super::record::{Other, Step};
use super::rule::{self, Tally};
use super::setup::Setup;
use super::target::Target;
use crate::options::Options;
use crate::trials::retention::{link_run, remove};

/// So many fresh runs mostly show whether the smallest stands.
const FRESH_RUNS: u32 = 8;
/// The greatest part of the budget that is kept for them.
const RESERVED_PART: u32 = 2;

/// The smallest run so far that fails.
#[derive(Clone)]
pub(super) struct Best {
    pub(super) setup: Setup,
    pub(super) results: RunResults,
    /// The run of it that failed last.
    pub(super) folder: PathBuf,
}

/// Tries smaller and smaller runs.
pub(super) struct Bench {
    pub(super) player: Box<dyn Play>,
    pub(super) progress: Progress,
    /// The name of the runs in the store.
    pub(super) name: String,
    /// The bugs of the stored run. Any other finding is reported.
    pub(super) known: Vec<Bug>,
    pub(super) steps: Vec<Step>,
    pub(super) others: Vec<Other>,
    /// Whether a run of each kind of trouble is kept already.
    has_kept_trouble: bool,
    /// The names of the warnings that have been reported.
    warnings: BTreeSet<String>,
}

/// What one run showed.
pub(super) enum Shown {
    /// It has a finding. Its directory still exists.
    Broken(Box<RunResults>, PathBuf),
    /// It broke none.
    Held,
    /// There can be no such run; why.
    Impossible(String),
}

impl Bench {
    pub(super) fn new(player: Box<dyn Play>, progress: Progress, name: String, known: Vec<Bug>) -> Self {
        Self {
            player,
            progress,
            name,
            known,
            steps: Vec::new(),
            others: Vec::new(),
            has_kept_trouble: false,
            warnings: BTreeSet::new(),
        }
    }

    /// Runs it once. A run that broke no claim leaves nothing but the first that the host failed.
    pub(super) fn run(
        &mut self,
        setup: &Setup,
        options: &Options,
        reserve: Duration,
        step: &mut Step,
    ) -> Result<Shown, Stop> {
        let (results, folder) = match self.player.play(setup, options, reserve)? {
            Played::Judged(results, folder) => (results, folder),
            Played::Refused(why) => return Ok(Shown::Impossible(why)),
        };
        for warning in &results.assessment.warnings {
            if self.warnings.insert(warning.name.clone()) {
                let run = preserve(&folder);
                self.progress
                    .say(&format!("warning, kept: {}: {}", warning.detail, run.display()));
            }
        }
        if !results.assessment.findings.is_empty() {
            return Ok(Shown::Broken(results, folder));
        }
        match results.verdict {
            RunVerdict::Pass | RunVerdict::Violation => {}
            RunVerdict::Unknown | RunVerdict::HarnessError => step.without_verdict += 1,
        }
        if results.verdict == RunVerdict::HarnessError && !self.has_kept_trouble {
            self.has_kept_trouble = true;
            self.progress.say(&format!(
                "a run ended with a harness or host failure, and is kept: {}: {}",
                folder.display(),
                results.reason
            ));
        } else {
            // Among many repetitions, some trigger usually misses its event.
            if results.verdict == RunVerdict::Unknown && step.without_verdict == 1 && !setup.is_repeated() {
                self.progress
                    .say(&format!("a run had no verdict: {}", results.reason));
            }
            remove(&folder);
        }
        Ok(Shown::Held)
    }

    /// Records the findings of a run that are neither known nor explained by `bug`. The first run with each is preserved, so
    /// the caller may remove this one.
    pub(super) fn note_others(&mut self, results: &RunResults, directory: &Path, bug: Option<&Bug>) {
        let (bug, mut copy) = (bug.filter(|bug| bug.is_in(results)), None);
        for finding in &results.assessment.findings {
            if self
                .known
                .iter()
                .chain(bug)
                .any(|it| it.explains(finding, results))
            {
                continue;
            }
            let mut target = Target::of_finding(finding);
            let line = finding.message.as_ref().filter(|_| !is_lost_service(finding));
            if let Some(detail) = finding.location.as_ref().or(line) {
                target.anomaly = Some(format!("{}: {detail}", target.anomaly.unwrap_or_default()));
            }
            if !finding.confirmed {
                target.anomaly = Some(format!("{}, unconfirmed", target.anomaly.unwrap_or_default()));
            }
            if let Some(other) = self.others.iter_mut().find(|other| other.target == target) {
                other.times += 1;
                continue;
            }
            let run = finding.run.clone();
            let run = run.unwrap_or_else(|| copy.get_or_insert_with(|| preserve(directory)).clone());
            self.progress
                .say(&format!("another failure, kept: {target}: {}", run.display()));
            self.others.push(Other {
                target,
                times: 1,
                run,
            });
        }
    }

    /// Removes the runs that were completed in advance and are not needed.
    pub(super) fn discard(&mut self, bug: Option<&Bug>) {
        for (results, directory) in self.player.take_unused() {
            self.note_others(&results, &directory, bug);
            remove(&directory);
        }
    }
}

/// A copy of a run that stays when the run is removed. If there can be none, its files are lost, and a note says so.
fn preserve(run: &Path) -> PathBuf {
    let copy = run.with_extension("kept");
    if !copy.exists()
        && let Err(error) = link_run(run, &copy)
    {
        crate::output::note(&format!("error: cannot keep {}: {error}", copy.display()));
    }
    copy
}

/// Smaller runs of one bug.
pub(super) struct Shrinker {
    pub(super) bench: Bench,
    pub(super) bug: Bug,
    /// How often the whole failed again.
    pub(super) whole: Tally,
    /// Tries of a round.
    pub(super) times: u32,
    /// The smallest that fails by the rule.
    pub(super) best: Best,
    /// The smallest that stands, or the whole.
    pub(super) standing: Best,
    /// How often that failed in fresh runs; none while it is the whole.
    pub(super) fresh: Option<Tally>,
    /// What was taken since, in order; the best is the last of them.
    pub(super) taken: Vec<Setup>,
    /// Whether the number of nodes is to stay.
    pub(super) keep_nodes: bool,
    /// What was tried and is not taken for failing.
    pub(super) passed: BTreeSet<String>,
    /// Whether the rest of the budget is too small to reserve a part, so that each step is confirmed at once.
    pub(super) is_finishing: bool,
    /// Whether a step was skipped because it did not fit into that rest.
    pub(super) has_skipped: bool,
}

impl Shrinker {
    /// From a whole that failed again so often.
    pub(super) fn new(
        bench: Bench,
        bug: Bug,
        times: u32,
        whole: Best,
        tally: Tally,
        keep_nodes: bool,
    ) -> Self {
        Self {
            bench,
            bug,
            whole: tally,
            times,
            best: whole.clone(),
            standing: whole,
            fresh: None,
            taken: Vec::new(),
            keep_nodes,
            passed: BTreeSet::new(),
            is_finishing: false,
            has_skipped: false,
        }
    }

    /// What must be left of the budget when a run has ended: enough to see whether it stands, but no more than a part of the
    /// budget, or a small one would do for nothing.
    pub(super) fn reserve(&self, setup: &Setup) -> Duration {
        let player = &self.bench.player;
        let budget = player.left() + player.elapsed();
        match self.is_finishing {
            true => player.estimate(setup) * rule::FRESH_MIN,
            false => (player.estimate(setup) * FRESH_RUNS).min(budget / RESERVED_PART),
        }
    }

    /// Whether a smaller run fails, by the rule; then it is the best.
    pub(super) fn fails(&mut self, change: &str, candidate: &Setup) -> Result<bool, Stop> {
        let fingerprint = candidate.fingerprint();
        if fingerprint == self.best.setup.fingerprint() {
            return Ok(true);
        }
        if self.passed.contains(&fingerprint) {
            return Ok(false);
        }
        let player = &self.bench.player;
        // A later candidate may be short enough.
        if self.is_finishing && player.estimate(candidate) + self.reserve(candidate) > player.left() {
            self.has_skipped = true;
            return Ok(false);
        }
        let bench = &mut self.bench;
        let options = bench
            .player
            .options(candidate, &bench.name)
            .map_err(Stop::Failed)?;
        let (each, left) = (bench.player.estimate(candidate), bench.player.left());
        bench
            .progress
            .trying(change, rule::tries_of_trial(self.times), each, left);
        let mut step = empty_step(change);
        let mut tally = Tally::default();
        let mut last = None;
        let taken = rule::fails(self.times, &mut tally, || {
            self.once(candidate, &options, &mut step, &mut last)
        });
        self.bench.discard(Some(&self.bug));
        step.tally = tally;
        step.taken = matches!(taken, Ok(true));
        if tally.of > 0 {
            self.bench
                .progress
                .tried(&step, taken.is_ok(), self.bench.player.runs());
            self.bench.steps.push(step);
        }
        match (taken, last) {
            (Ok(true), Some(best)) => {
                self.taken.push(best.setup.clone());
                self.drop_best();
                self.best = best;
                if self.is_finishing {
                    return self.confirm();
                }
                Ok(true)
            }
            (taken, last) => {
                last.iter().for_each(|last| remove(&last.folder));
                if matches!(taken, Ok(false)) {
                    self.passed.insert(fingerprint);
                }
                match taken {
                    Err(Stop::Budget) if self.is_finishing => {
                        self.has_skipped = true;
                        Ok(false)
                    }
                    taken => taken.map(|_| false),
                }
            }
        }
    }

    fn once(
        &mut self,
        setup: &Setup,
        options: &Options,
        step: &mut Step,
        last: &mut Option<Best>,
    ) -> Result<bool, Stop> {
        let reserve = self.reserve(setup);
        self.once_with(setup, options, reserve, step, last)
    }

    /// Runs it once; whether it failed as the whole did. `last` is then the run, in place of the one before.
    pub(super) fn once_with(
        &mut self,
        setup: &Setup,
        options: &Options,
        reserve: Duration,
        step: &mut Step,
        last: &mut Option<Best>,
    ) -> Result<bool, Stop> {
        match self.bench.run(setup, options, reserve, step)? {
            Shown::Broken(results, folder) if self.bug.is_in(&results) => {
                self.bench.note_others(&results, &folder, Some(&self.bug));
                last.iter().for_each(|last| remove(&last.folder));
                *last = Some(Best {
                    setup: setup.clone(),
                    results: *results,
                    folder,
                });
                Ok(true)
            }
            Shown::Broken(results, folder) => {
                step.otherwise += 1;
                self.bench.note_others(&results, &folder, None);
                remove(&folder);
                Ok(false)
            }
            Shown::Held | Shown::Impossible(_) => Ok(false),
        }
    }
}

pub(super) fn empty_step(change: &str) -> Step {
    Step {
        change: change.to_owned(),
        tally: Tally::default(),
        otherwise: 0,
        without_verdict: 0,
        taken: false,
    }
}
