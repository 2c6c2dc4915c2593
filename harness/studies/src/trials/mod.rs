//! Executes the runs of every command that has more than one.
//!
//! A command proposes a `Trial`, and reads its results or its error. Each is a child process, because a run must enter its sandbox
//! before it has threads.

pub(crate) mod capacity;
pub(crate) mod child;
pub(crate) mod retention;
pub(crate) mod stalls;
pub(crate) mod status;
mod summary;
mod trial;

use std::io;
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::{Pid, getpriority_process, setpriority_process};
use tokio::runtime::{self, Runtime};
use tokio::sync::watch;
use tokio::task::JoinSet;

pub(crate) use self::child::Finished;
pub use self::child::Stored;
pub(crate) use self::summary::RunSummary;
pub(crate) use self::trial::Trial;
pub use self::trial::{Kind, command_of, failure_line, received_options, repeat_command_line};
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::options::Options;
use crate::run::interrupt;

/// The priority of a child and its nodes, as an increment of the nice value.
#[derive(Clone, Copy)]
pub(crate) enum Priority {
    Normal = 0,
    /// It yields to runs that need a low latency.
    Low = 8,
    /// It gets only the CPU time that runs leave.
    Idle = 39,
}

/// The running children, each with a `T` that identifies it. Dropping this kills them.
///
/// The first SIGINT or SIGTERM is forwarded, so that the runs heal their faults and report. The second ends the process.
pub(crate) struct Trials<T> {
    running: JoinSet<(T, Result<Finished>)>,
    runtime: Runtime,
    interrupts: watch::Receiver<Option<Exit>>,
    /// The signal for the children: the first that this process receives, or that of [`Self::interrupt`].
    forwarded: watch::Sender<Option<Exit>>,
    /// Whether the children write to the terminal, and so must stay in its foreground process group.
    pub(crate) shares_terminal: bool,
    begun: Instant,
    budget: Duration,
}

impl<T: Send + 'static> Trials<T> {
    /// Starts a thread, so call this after probing the sandbox. The `budget` begins now.
    pub(crate) fn new(budget: Option<Duration>) -> Result<Self> {
        let failed = |error: io::Error| Failure::host(format!("preparing to start runs: {error}"));
        // The worker handles signals and drains pipes, also while the caller computes.
        let runtime = runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .map_err(failed)?;
        let interrupts = runtime.block_on(async { interrupt::listen() }).map_err(failed)?;
        let forwarded = watch::Sender::new(None);
        let (mut received, sender) = (interrupts.clone(), forwarded.clone());
        runtime.spawn(async move {
            if let Ok(exit) = received.wait_for(Option::is_some).await {
                sender.send_replace(*exit);
            }
        });
        Ok(Self {
            running: JoinSet::new(),
            runtime,
            shares_terminal: false,
            interrupts,
            forwarded,
            begun: Instant::now(),
            budget: budget.unwrap_or(Duration::MAX),
        })
    }

    /// The exit code of the first signal, if there was one.
    pub(crate) fn interrupted(&self) -> Option<Exit> {
        *self.interrupts.borrow()
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    /// Replaces the budget, which still counts from the start.
    pub(crate) fn set_budget(&mut self, budget: Duration) {
        self.budget = budget;
    }

    /// The rest of the budget.
    pub(crate) fn left(&self) -> Duration {
        self.budget.saturating_sub(self.elapsed())
    }

    /// By how much the budget has been exceeded.
    pub(crate) fn overtime(&self) -> Duration {
        self.elapsed().saturating_sub(self.budget)
    }

    /// The number of children that [`next`](Self::next) has not returned yet.
    pub(crate) fn running(&self) -> usize {
        self.running.len()
    }

    /// Starts a child, and returns its process ID.
    pub(crate) fn start(&mut self, tag: T, trial: Trial, priority: Priority) -> Result<Pid> {
        let _context = self.runtime.enter();
        let mut command = tokio::process::Command::from(trial.0);
        if !self.shares_terminal {
            // In this process group, Ctrl-C would reach the run twice, and the second signal ends it without results.
            command.process_group(0);
        }
        let child = command
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| cannot_start(&error))?;
        let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        // If this fails, the other runs are only slower.
        let _ = getpriority_process(None).and_then(|own| setpriority_process(pid, own + priority as i32));
        let finished = Finished::wait_for(child, self.forwarded.subscribe());
        self.running.spawn(async { (tag, finished.await) });
        Ok(pid.expect("the child had not been awaited"))
    }

    /// Waits for the next child to exit. Returns `None` after the `timeout`, or if none is running.
    pub(crate) fn next(&mut self, timeout: Duration) -> Option<(T, Result<Finished>)> {
        let next = async { tokio::time::timeout(timeout, self.running.join_next()).await };
        Some(
            self.runtime
                .block_on(next)
                .ok()??
                .expect("waiting for a child does not panic"),
        )
    }

    /// Makes all children heal their faults and report, as after Ctrl-C.
    pub(crate) fn interrupt(&self) {
        self.forwarded.send_replace(Some(Exit::Interrupted));
    }

    /// Kills all children. The kernel destroys their clusters with them.
    pub(crate) fn cancel(&mut self) {
        self.runtime.block_on(self.running.shutdown());
    }
}

/// Trials whose caller waits for each list of runs.
pub(crate) type Batches = Trials<usize>;

impl Batches {
    /// Executes one trial.
    pub(crate) fn run(&mut self, trial: Trial) -> Result<Finished> {
        self.start(0, trial, Priority::Normal)?;
        self.next(Duration::MAX).expect("a child is running").1
    }

    /// Executes the trials, `jobs` at a time, and returns their results in the same order. The list ends before the
    /// first trial that a signal prevented.
    pub(crate) fn run_all(&mut self, trials: Vec<Trial>, jobs: usize) -> Vec<Result<Finished>> {
        let mut finished = Vec::new();
        for (index, trial) in trials.into_iter().enumerate() {
            if self.running() >= jobs {
                finished.extend(self.next(Duration::MAX));
            }
            if self.interrupted().is_some() {
                break;
            }
            if let Err(failure) = self.start(index, trial, Priority::Normal) {
                finished.push((index, Err(failure)));
            }
        }
        finished.extend(std::iter::from_fn(|| self.next(Duration::MAX)));
        finished.sort_by_key(|(index, _)| *index);
        finished.into_iter().map(|(_, result)| result).collect()
    }
}

/// Executes one run for a command that has no partial results, and so ends with its run at a signal. `what` names the run
/// in an error. Unlike [`Trials`], this also works within an asynchronous runtime.
///
/// The run is repeated once if it stalled on a busy host.
pub(crate) fn run_alone(options: &Options, what: &str) -> Result<Stored> {
    let run = || run_once(&mut Trial::run(options)?.0, what);
    Ok(stalls::repeat_if_stalled(run()?, run))
}

/// Executes a command that prints the results of one run.
///
/// # Errors
/// [`Failure::Host`] if it cannot be started, or prints none.
pub fn run_once(command: &mut Command, what: &str) -> Result<Stored> {
    let begun = Instant::now();
    let output = command.output().map_err(|error| cannot_start(&error))?;
    Finished {
        output,
        duration: begun.elapsed(),
        was_interrupted: false,
    }
    .results(what)
}

fn cannot_start(error: &io::Error) -> Failure {
    let fix = "the program was replaced or removed; run the same command again";
    Failure::Host {
        problem: format!("cannot start a run: {error}"),
        fix: (error.kind() == io::ErrorKind::NotFound).then(|| fix.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_keeps_its_order_and_survives_a_command_that_cannot_start() {
        let commands = ["false", "/no/such/program", "true"].map(|it| Trial::program(Command::new(it)));
        let results = Batches::new(None).unwrap().run_all(commands.into(), 2);
        let codes = results.iter().map(|it| it.as_ref().ok()?.output.status.code());
        assert_eq!(Vec::from_iter(codes), [Some(1), None, Some(0)]);
    }

    #[test]
    fn an_error_of_a_child_keeps_its_type_and_its_fix() {
        let failure_of = |script: &str, line: &str| {
            let mut shell = command_of(std::path::Path::new("sh"));
            shell.args(["-c", script, "sh", line]);
            Batches::new(None)
                .unwrap()
                .run(Trial::program(shell))
                .unwrap()
                .failure()
        };
        let sent = Failure::Host {
            problem: "error: no room".to_owned(),
            fix: Some("make some".to_owned()),
        };
        let received = failure_of(r#"printf %s "$1"; echo 'error: other' >&2"#, &failure_line(&sent));
        assert_eq!(format!("{received:?}"), format!("{sent:?}"));
        let crash = failure_of("echo panicked >&2; exit 101", "").to_string();
        assert!(crash.contains("101") && crash.ends_with("panicked"), "{crash}");
    }

    #[test]
    fn a_child_receives_the_options_that_its_parent_has_sent() {
        let command = "splitbrain run --option a=1,,2 --concurrency 2n --rate 33.3 --mix read=1,write=2 --availability 0.5 \
        --arrivals uniform --key-distribution zipf --fault-time 1s-1500ms --fault-weights kill=2 --timing targeted \
        --latency 2ms --read-cost=network --speed auto --control outage --coverage --build b --seed 18446744073709551615";
        for options in [Options::default(), Options::from_command(command).unwrap()] {
            let sent = serde_json::to_string(&options).unwrap();
            assert_eq!(serde_json::from_str::<Options>(&sent).unwrap(), options);
        }
    }
}
