//! Smaller runs as they are really run, within a budget of wall time.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use splitbrain_reports::results::RunResults;

use super::setup::Setup;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::options::Options;
use crate::store::RunDirectory;
use crate::trials::capacity::{batch_size, children_cpu_seconds};
use crate::trials::retention::{remove, results_in, runs_in};
use crate::trials::{Batches, Finished, Stored, Trial};

/// What a run is thought to take beyond its load while none has ended: starting, healing, judging, drawing.
const BEYOND_LOAD: Duration = Duration::from_secs(4);

/// Why no more is tried.
#[derive(Debug)]
pub(super) enum Stop {
    /// What is left of the budget would not do for the next run.
    Budget,
    /// A signal.
    Signal(Exit),
    /// The harness or the host failed.
    Failed(Failure),
}

/// What became of a run.
pub(super) enum Played {
    /// It was judged. Its folder.
    Judged(Box<RunResults>, PathBuf),
    /// There can be no such run; why.
    Refused(String),
}

/// What runs a setup.
pub(super) trait Play {
    /// Makes a setup ready to be played: its schedule as a file.
    ///
    /// # Errors
    /// [`Failure::Host`] if it cannot be written.
    fn options(&mut self, setup: &Setup, name: &str) -> Result<Options>;

    /// Runs once. `reserve` is what must be left of the budget thereafter.
    ///
    /// # Errors
    /// [`Stop`] if it was not run, or was cut short: it then shows nothing.
    fn play(
        &mut self,
        setup: &Setup,
        options: &Options,
        reserve: Duration,
    ) -> std::result::Result<Played, Stop>;

    /// How many runs the host can sustain at once.
    fn jobs(&self) -> usize {
        1
    }

    /// Executes these runs of similar length at once. The next calls of `play` must ask for them in this order.
    ///
    /// # Errors
    /// As `play`.
    fn play_ahead(
        &mut self,
        _setup: &Setup,
        _runs: &[&Options],
        _reserve: Duration,
    ) -> std::result::Result<(), Stop> {
        Ok(())
    }

    /// The runs of the last setup that were completed but not returned.
    fn take_unused(&mut self) -> Vec<(RunResults, PathBuf)> {
        Vec::new()
    }

    /// How long a run probably takes: its load, and the mean overhead of earlier runs or the recovery wait.
    fn estimate(&self, setup: &Setup) -> Duration;

    /// The part of the estimate that only a failing run needs, because it waits for a recovery.
    fn recovery_wait(&self) -> Duration {
        Duration::ZERO
    }

    /// What may be spent yet.
    fn left(&self) -> Duration;

    /// Since it began.
    fn elapsed(&self) -> Duration;

    /// How many runs there were.
    fn runs(&self) -> u32;
}

/// Starts runs as children. Those of a repeated schedule mostly wait, so several run in parallel.
pub(super) struct Player {
    trials: Batches,
    /// The store of the runs.
    store: PathBuf,
    /// Of all runs together.
    beyond_load: Duration,
    recovery_wait: Duration,
    runs: u32,
    setups: u32,
    /// How many runs the machine can sustain, by the CPU time of the last ones.
    jobs: usize,
    /// Completed runs. Their order does not depend on their results.
    ready: Vec<Finished>,
}

impl Player {
    /// # Errors
    /// [`Failure::Host`] if signals cannot be listened for.
    pub(super) fn new(store: &Path, budget: Duration, recovery_wait: Duration) -> Result<Self> {
        fs::create_dir_all(store).map_err(|error| Failure::not_writable(store, &error))?;
        Ok(Self {
            trials: Batches::new(Some(budget))?,
            store: store.to_owned(),
            beyond_load: Duration::ZERO,
            recovery_wait,
            runs: 0,
            setups: 0,
            jobs: 1,
            ready: Vec::new(),
        })
    }

    /// Completes these runs at once, and leaves the first at the end of `ready`.
    fn run(&mut self, runs: &[&Options]) -> std::result::Result<(), Stop> {
        let batch: Result<_> = runs.iter().rev().map(|options| Trial::run(options)).collect();
        let batch = batch.map_err(Stop::Failed)?;
        let cpu_before = children_cpu_seconds();
        let finished: Result<_> = self.trials.run_all(batch, runs.len()).into_iter().collect();
        if let Some(exit) = self.trials.interrupted() {
            self.ready = finished.unwrap_or_default();
            return Err(Stop::Signal(exit));
        }
        self.ready = finished.map_err(Stop::Failed)?;
        let duration = self.ready.iter().map(|run| run.duration).sum();
        self.jobs = batch_size(duration, children_cpu_seconds() - cpu_before);
        Ok(())
    }
}

/// The results and the directory of a run. Removes the faster run that it repeats, unless that holds evidence.
fn unpack(stored: Stored) -> (RunResults, PathBuf) {
    if let Some(faster) = &stored.faster_run
        && stored
            .results
            .assessment
            .runs()
            .all(|run| run != faster.directory)
    {
        remove(&faster.directory);
    }
    (stored.results, stored.directory)
}

impl Play for Player {
    fn elapsed(&self) -> Duration {
        self.trials.elapsed()
    }

    fn left(&self) -> Duration {
        self.trials.left()
    }

    fn runs(&self) -> u32 {
        self.runs
    }

    fn jobs(&self) -> usize {
        self.jobs
    }

    fn play_ahead(
        &mut self,
        setup: &Setup,
        runs: &[&Options],
        reserve: Duration,
    ) -> std::result::Result<(), Stop> {
        if self.estimate(setup) + reserve > self.left() {
            return Err(Stop::Budget);
        }
        let earlier = runs_in(&self.store);
        self.run(runs).inspect_err(|_| {
            // A run that is interrupted while it starts prints no results, and so does not name its directory.
            runs_in(&self.store)
                .iter()
                .filter(|it| !earlier.contains(it) && results_in(it).is_none())
                .for_each(|it| remove(it));
        })
    }

    fn take_unused(&mut self) -> Vec<(RunResults, PathBuf)> {
        self.ready
            .drain(..)
            .filter_map(|run| run.stored())
            .map(unpack)
            .collect()
    }

    fn estimate(&self, setup: &Setup) -> Duration {
        let beyond_load = match self.runs {
            0 => BEYOND_LOAD + self.recovery_wait,
            // Passing runs lower the mean, but the budget must allow the next run to fail.
            runs => (self.beyond_load / runs).max(self.recovery_wait),
        };
        setup.expected() + beyond_load
    }

    fn recovery_wait(&self) -> Duration {
        self.recovery_wait
    }

    fn options(&mut self, setup: &Setup, name: &str) -> Result<Options> {
        let mut test = setup.original().clone();
        crate::system_files::keep_system(&mut test, &self.store)?;
        let mut file = None;
        if !setup.schedule().events.is_empty() {
            self.setups += 1;
            let path = file.insert(self.store.join(format!("faults-{}.toml", self.setups)));
            RunDirectory::write(path, setup.schedule_text().as_bytes())?;
        }
        let mut options = setup.options(file);
        (options.name, options.store) = (Some(name.to_owned()), Some(self.store.clone()));
        options.system.clone_from(&test.options.system);
        Ok(options)
    }

    fn play(
        &mut self,
        setup: &Setup,
        options: &Options,
        reserve: Duration,
    ) -> std::result::Result<Played, Stop> {
        if self.ready.is_empty() {
            let jobs = if setup.is_repeated() { self.jobs } else { 1 };
            self.play_ahead(setup, &vec![options; jobs], reserve)?;
        }
        let run = self.ready.pop().expect("at least one run was completed");
        if run.was_rejected() {
            return Ok(Played::Refused(run.failure().to_string()));
        }
        let (results, folder) = unpack(run.results("a run").map_err(Stop::Failed)?);
        self.runs += 1;
        self.beyond_load += run.duration.saturating_sub(setup.expected());
        Ok(Played::Judged(Box::new(results), folder))
    }
}
