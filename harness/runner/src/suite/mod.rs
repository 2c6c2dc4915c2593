//! The test suite of a run: its test commands, the assertions that its programs report, and its forbidden log patterns.
//!
//! A thread executes the suite beside the load, and the run tells it when to take each [`Step`].

mod commands;
mod ledger;
mod selection;
mod steps;
mod tail;
mod watch;

use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::mpsc::Receiver;
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};

pub(crate) use ledger::{ALWAYS, FORBIDDEN_LOG};

use crate::cluster::nodes::Cluster;
use crate::config::plan::Plan;
use crate::config::suite::Settings;
use crate::failure::{Result, host};
use crate::faults::quiet::Quiet;
use crate::history::Clock;
use crate::logs::search::{Found, Search};
use crate::recording::{Journal, SuiteOutcome};

/// The steps of a suite, in order. Any of them can be skipped by ending it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Waits for the setup signal, and finds the test templates.
    SetUp = 1,
    /// Runs the commands that precede the faults.
    First,
    /// Runs the drivers, until the next step.
    Load,
    /// Runs the commands that follow the faults.
    Last,
    End,
}

/// What the run and the thread share.
#[derive(Debug, Default)]
struct Signals {
    ordered: AtomicU8,
    completed: AtomicU8,
    has_violation: AtomicBool,
    /// Why the suite cannot go on.
    error: OnceLock<String>,
}

/// A suite in progress.
pub(crate) struct Suite {
    signals: Arc<Signals>,
    /// The search that the capture of the logs must apply.
    pub(crate) search: Search,
    thread: Option<JoinHandle<(ledger::Ledger, Context)>>,
}

impl Suite {
    /// Starts the thread, if the system has a suite.
    pub(crate) fn start(
        test: &Plan,
        cluster: &Arc<Cluster>,
        journal: &Arc<Journal>,
        quiet: &Arc<Quiet>,
        clock: Clock,
    ) -> Result<Option<Self>> {
        let Some(settings) = Settings::of(test)? else {
            return Ok(None);
        };
        let signals = Arc::<Signals>::default();
        let (search, found) = Search::new(settings.forbidden_logs.clone());
        let context = Context {
            found,
            settings,
            signals: Arc::clone(&signals),
            cluster: Arc::clone(cluster),
            journal: Arc::clone(journal),
            quiet: Arc::clone(quiet),
            clock,
        };
        let thread = thread::Builder::new()
            .name("suite".to_owned())
            .spawn(move || (steps::run(&context), context));
        Ok(Some(Self {
            signals,
            search,
            thread: Some(thread.map_err(|error| host("starting the test suite", &error))?),
        }))
    }

    pub(crate) fn order(&self, step: Step) {
        self.signals.ordered.store(step as u8, Ordering::SeqCst);
    }

    /// Whether the step is complete, or will never be.
    pub(crate) fn has_completed(&self, step: Step) -> bool {
        self.signals.completed.load(Ordering::SeqCst) >= step as u8
            || self.thread.as_ref().is_none_or(JoinHandle::is_finished)
    }

    pub(crate) fn has_violation(&self) -> bool {
        self.signals.has_violation.load(Ordering::SeqCst)
    }

    pub(crate) fn error(&self) -> Option<&String> {
        self.signals.error.get()
    }

    /// Kills the remaining commands. Must be called while the nodes still run, or commands would fail for that reason.
    /// `finish_capture` must search the rest of the logs, which include the output of those commands.
    pub(crate) fn end(mut self, finish_capture: impl FnOnce()) -> SuiteOutcome {
        self.order(Step::End);
        let panicked = || SuiteOutcome {
            error: Some("the test suite panicked".to_owned()),
            ..SuiteOutcome::default()
        };
        let ended = self.thread.take().and_then(|thread| thread.join().ok());
        finish_capture();
        ended.map_or_else(panicked, |(mut ledger, context)| {
            context.take_forbidden_lines(&mut ledger);
            ledger.outcome
        })
    }
}

impl Drop for Suite {
    fn drop(&mut self) {
        self.order(Step::End);
    }
}

/// What the thread of a suite works with.
struct Context {
    found: Receiver<Found>,
    settings: Settings,
    signals: Arc<Signals>,
    cluster: Arc<Cluster>,
    journal: Arc<Journal>,
    quiet: Arc<Quiet>,
    clock: Clock,
}
