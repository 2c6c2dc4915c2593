//! Smaller runs as they are really run, within a budget of wall time.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;
use splitbrain_reports::results::RunResults;
use tokio::runtime::{self, Runtime};
use tokio::sync::watch;

use super::setup::Setup;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::program::{Stored, last_words, this_program, wait};
use crate::rerun;
use crate::run::interrupt;
use crate::schedule_file;
use crate::store::RunFolder;

/// What a run is thought to take beyond its load while none has ended: starting, healing, judging, drawing.
const BEYOND_LOAD: Duration = Duration::from_secs(4);

/// The most runs in parallel, and the share of the processors that they may use. More load would change their timing.
const JOBS_MAX: usize = 3;
const CPU_SHARE_MAX: f64 = 0.6;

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
    fn arguments(&mut self, setup: &Setup, name: &str) -> Result<Vec<String>>;

    /// Runs once. `reserve` is what must be left of the budget thereafter.
    ///
    /// # Errors
    /// [`Stop`] if it was not run, or was cut short: it then shows nothing.
    fn play(
        &mut self,
        setup: &Setup,
        arguments: &[String],
        reserve: Duration,
    ) -> std::result::Result<Played, Stop>;

    /// Removes the runs of the last setup that were completed in advance and are not needed.
    fn discard(&mut self) {}

    /// How long a run probably takes: its load, and what runs took beyond theirs so far, in the mean.
    fn estimate(&self, setup: &Setup) -> Duration;

    /// What may be spent yet.
    fn left(&self) -> Duration;

    /// Since it began.
    fn elapsed(&self) -> Duration;

    /// How many runs there were.
    fn runs(&self) -> u32;
}

/// Starts runs as children. Those of a repeated schedule mostly wait, so several run in parallel.
pub(super) struct Player {
    runtime: Runtime,
    interrupts: watch::Receiver<Option<Exit>>,
    /// The store of the runs.
    store: PathBuf,
    begun: Instant,
    budget: Duration,
    /// Of all runs together.
    beyond_load: Duration,
    runs: u32,
    setups: u32,
    /// How many runs the machine can sustain, by the CPU time of the last ones.
    jobs: usize,
    /// Completed runs with their durations. Their order does not depend on their results.
    ready: Vec<(Output, Duration)>,
}

impl Player {
    /// # Errors
    /// [`Failure::Host`] if signals cannot be listened for.
    pub(super) fn new(store: &Path, budget: Duration) -> Result<Self> {
        let fail = |error: std::io::Error| Failure::host(format!("starting the runtime: {error}"));
        let runtime = runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(fail)?;
        let interrupts = runtime.block_on(async { interrupt::listen() }).map_err(fail)?;
        fs::create_dir_all(store).map_err(|error| Failure::not_writable(store, &error))?;
        Ok(Self {
            runtime,
            interrupts,
            store: store.to_owned(),
            begun: Instant::now(),
            budget,
            beyond_load: Duration::ZERO,
            runs: 0,
            setups: 0,
            jobs: 1,
            ready: Vec::new(),
        })
    }

    /// The directories of the runs in the store.
    fn directories(&self) -> Vec<PathBuf> {
        let children = |path: PathBuf| {
            let entries = fs::read_dir(path).into_iter().flatten().flatten();
            entries
                .filter(|entry| entry.file_type().is_ok_and(|it| it.is_dir()))
                .map(|entry| entry.path())
        };
        children(self.store.clone()).flat_map(children).collect()
    }

    /// Completes `jobs` runs with the same arguments.
    fn run(&mut self, arguments: &[String], jobs: usize) -> std::result::Result<(), Stop> {
        let host = |error: &dyn std::fmt::Display| {
            Stop::Failed(Failure::host(format!("cannot execute a run: {error}")))
        };
        let mut command = this_program().map_err(Stop::Failed)?;
        command.args(["run", "--json"]).args(arguments);
        // A group of its own: Ctrl-C would else reach the run twice, which is to stop hard.
        let mut command = tokio::process::Command::from(command);
        command.process_group(0).kill_on_drop(true);
        let (begun, cpu_before) = (Instant::now(), children_cpu_seconds());
        let signal = || {
            self.interrupts
                .borrow()
                .map_or(Ok(()), |exit| Err(Stop::Signal(exit)))
        };
        self.runtime.block_on(async {
            // A signal may have come between two runs.
            tokio::task::yield_now().await;
            signal()?;
            let mut runs = Vec::new();
            for _ in 0..jobs {
                let ended = wait(
                    command.spawn().map_err(|error| host(&error))?,
                    self.interrupts.clone(),
                );
                runs.push(tokio::spawn(async move { (ended.await.0, begun.elapsed()) }));
            }
            for run in runs {
                let (output, took) = run.await.map_err(|error| host(&error))?;
                self.ready.push((output.map_err(|error| host(&error))?, took));
            }
            signal()
        })?;
        let seconds: f64 = self.ready.iter().map(|(_, took)| took.as_secs_f64()).sum();
        let processors = available_parallelism().map_or(1, usize::from) as f64;
        let fitting = CPU_SHARE_MAX * processors * seconds / (children_cpu_seconds() - cpu_before);
        self.jobs = (fitting as usize).clamp(1, JOBS_MAX);
        Ok(())
    }
}

fn children_cpu_seconds() -> f64 {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN).expect("the arguments are valid");
    (usage.user_time() + usage.system_time()).num_microseconds() as f64 / 1e6
}

impl Play for Player {
    fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    fn left(&self) -> Duration {
        self.budget.saturating_sub(self.elapsed())
    }

    fn runs(&self) -> u32 {
        self.runs
    }

    fn discard(&mut self) {
        for (output, _) in self.ready.drain(..) {
            Stored::parse(&output.stdout).inspect(|stored| remove(&stored.folder));
        }
    }

    fn estimate(&self, setup: &Setup) -> Duration {
        let beyond_load = match self.runs {
            0 => BEYOND_LOAD,
            runs => self.beyond_load / runs,
        };
        setup.expected() + beyond_load
    }

    fn arguments(&mut self, setup: &Setup, name: &str) -> Result<Vec<String>> {
        let mut test = setup.test().clone();
        name.clone_into(&mut test.name);
        test.store.clone_from(&self.store);
        crate::system_files::keep_system(&mut test, &self.store)?;
        if !test.schedule.events.is_empty() {
            self.setups += 1;
            let path = self.store.join(format!("faults-{}.toml", self.setups));
            RunFolder::write(
                &path,
                schedule_file::to_toml(&test.schedule, &[], test.first_node()).as_bytes(),
            )?;
            test.schedule_file = Some(path);
        }
        Ok(rerun::words(&test, setup.all_read_modes()))
    }

    fn play(
        &mut self,
        setup: &Setup,
        arguments: &[String],
        reserve: Duration,
    ) -> std::result::Result<Played, Stop> {
        if self.ready.is_empty() {
            let jobs = if setup.is_repeated() { self.jobs } else { 1 };
            if self.estimate(setup) + reserve > self.left() {
                return Err(Stop::Budget);
            }
            let earlier = self.directories();
            self.run(arguments, jobs).inspect_err(|_| {
                // A run that is interrupted while it starts prints no results, and so does not name its directory.
                self.directories()
                    .iter()
                    .filter(|it| !earlier.contains(it))
                    .for_each(|it| remove(it));
            })?;
        }
        let host = |problem: String| Stop::Failed(Failure::host(problem));
        let (output, took) = self.ready.pop().expect("at least one run was completed");
        match Stored::parse(&output.stdout) {
            Some(Stored { results, folder }) => {
                self.runs += 1;
                self.beyond_load += took.saturating_sub(setup.expected());
                Ok(Played::Judged(Box::new(results), folder))
            }
            _ if output.status.code() == Some(Exit::Usage.code().into()) => {
                Ok(Played::Refused(last_words(&output.stderr)))
            }
            _ => Err(host(format!(
                "a run produced no results; its output:\n{}",
                last_words(&output.stderr)
            ))),
        }
    }
}

/// Removes the folder of a run that nobody will look at. That this fails is told by the disk that fills.
pub(super) fn remove(folder: &Path) {
    let _ = fs::remove_dir_all(folder);
}
