//! Executes the runs of a comparison as child processes.

use std::path::Path;
use std::time::Duration;

use splitbrain_reports::comparison::Run;
use splitbrain_reports::results::RunVerdict;
use tokio::runtime::{self, Runtime};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::plan::PlannedRun;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::program::{Stored, last_words, this_program, wait};
use crate::rerun;
use crate::run::interrupt;
use crate::store::{ComparisonFolder, RunFolder};
use crate::test_file::Test;

/// A finished run.
#[derive(Debug)]
pub(super) struct ChildRun {
    /// Its results and its directory, if it produced any.
    pub(super) stored: Option<Stored>,
    /// The last lines of its standard error.
    pub(super) stderr: String,
}

impl ChildRun {
    /// Its entry in `comparison.json`.
    pub(super) fn summary(&self, contestant: &str, test: &Test, comparison: &ComparisonFolder) -> Run {
        let mut run = Run {
            contestant: contestant.to_owned(),
            voters: test.layout().voters as u64,
            observers: test.requested_observers() as u64,
            seed: test.seed,
            verdict: RunVerdict::HarnessError,
            reason: format!("the run produced no results; its output: {}", self.stderr),
            report: None,
            command: test.command.clone(),
            ok: 0,
            faults_scheduled: test.schedule.events.len() as u64,
            faults_proven: 0,
        };
        if let Some(Stored { results, folder }) = &self.stored {
            run.verdict = results.verdict;
            run.reason.clone_from(&results.reason);
            run.report = RunFolder::open(folder).ok().map(|directory| {
                let report = directory.report();
                let relative = report.strip_prefix(comparison.path()).unwrap_or(&report);
                relative.display().to_string()
            });
            run.ok = results.ops.ok;
            run.faults_scheduled = results.faults_scheduled as u64;
            run.faults_proven = results.faults.iter().filter(|fault| fault.proven).count() as u64;
        }
        run
    }
}

/// Executes runs, and forwards signals to them.
pub(super) struct Launcher {
    runtime: Runtime,
    interrupts: watch::Receiver<Option<Exit>>,
}

impl Launcher {
    /// # Errors
    /// [`Failure::Host`] if the signal handlers cannot be installed.
    pub(super) fn new() -> Result<Self> {
        let runtime = runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| Failure::host(format!("starting the runtime: {error}")))?;
        let interrupts = runtime
            .block_on(async { interrupt::listen() })
            .map_err(|error| Failure::host(format!("listening for signals: {error}")))?;
        Ok(Self { runtime, interrupts })
    }

    /// The exit code of the first signal, if there was one.
    pub(super) fn interrupted(&self) -> Option<Exit> {
        *self.interrupts.borrow()
    }

    /// Executes one run, which is kept in `store`. After a signal it heals its faults, and reports what it has found.
    ///
    /// # Errors
    /// [`Failure::Host`] if it cannot be started.
    pub(super) fn run(&self, run: &PlannedRun, store: &Path) -> Result<ChildRun> {
        self.runtime.block_on(async { self.start(run, store)?.await })
    }

    /// Executes the runs, `jobs` at a time. A run that a signal prevented has no entry, and one that could not be started has no
    /// results.
    pub(super) fn run_all(&self, runs: &[PlannedRun], store: &Path, jobs: usize) -> Vec<Option<ChildRun>> {
        self.runtime.block_on(async {
            // Signals are noticed only while the runtime polls for events.
            tokio::time::sleep(Duration::from_millis(1)).await;
            let mut finished: Vec<Option<ChildRun>> = runs.iter().map(|_| None).collect();
            let (mut waiting, mut running) = (runs.iter().enumerate(), JoinSet::new());
            loop {
                while running.len() < jobs
                    && self.interrupted().is_none()
                    && let Some((index, run)) = waiting.next()
                {
                    let child = self.start(run, store);
                    running.spawn(async move { (index, async { child?.await }.await) });
                }
                let Some(ended) = running.join_next().await else {
                    return finished;
                };
                let (index, result) = ended.expect("waiting for a child does not panic");
                let child = result.unwrap_or_else(|failure| ChildRun {
                    stored: None,
                    stderr: failure.to_string(),
                });
                finished[index] =
                    Some(child).filter(|child| child.stored.is_some() || self.interrupted().is_none());
            }
        })
    }

    fn start(
        &self,
        run: &PlannedRun,
        store: &Path,
    ) -> Result<impl Future<Output = Result<ChildRun>> + use<>> {
        let mut test = run.test.clone();
        test.store = store.to_owned();
        let mut command = tokio::process::Command::from(this_program()?);
        command.args(["run", "--json"]);
        command.args(rerun::words(&test, run.all_read_modes));
        // In this process group, Ctrl-C would reach the run twice, and the second signal ends it without results.
        let child = command.process_group(0).spawn();
        let child = child.map_err(|error| Failure::host(format!("cannot start a run: {error}")))?;
        let interrupts = self.interrupts.clone();
        Ok(async move {
            let output = wait(child, interrupts).await.0;
            let output = output.map_err(|error| Failure::host(format!("waiting for a run: {error}")))?;
            Ok(ChildRun {
                stored: Stored::parse(&output.stdout),
                stderr: last_words(&output.stderr),
            })
        })
    }
}
